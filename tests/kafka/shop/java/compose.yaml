services:
  web:
    image: eclipse-temurin:25-jre
    working_dir: /app
    volumes: [".:/app"]
    command: java -Xmx192m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -jar shop.jar web
    environment: &settings
      BUG: ${BUG:-}
      SPRING_DATASOURCE_URL: jdbc:postgresql://db/postgres?user=postgres
      SPRING_KAFKA_BOOTSTRAP_SERVERS: broker:29092
    ports: ["127.0.0.1:8080:8080"]
    restart: always
    depends_on: &stores
      db: {condition: service_healthy}
      kafka: {condition: service_started}
  worker:
    image: eclipse-temurin:25-jre
    working_dir: /app
    volumes: [".:/app"]
    command: java -Xmx96m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -jar shop.jar worker
    environment: *settings
    restart: always
    depends_on: *stores
  db:
    image: postgres:15
    environment: {POSTGRES_HOST_AUTH_METHOD: trust}
    volumes: ["./schema.sql:/docker-entrypoint-initdb.d/schema.sql:ro", "db:/var/lib/postgresql/data"]
    healthcheck: {test: pg_isready -h localhost}
  zookeeper:
    image: confluentinc/cp-zookeeper:7.6.1
    environment: {ZOOKEEPER_CLIENT_PORT: 2181}
  kafka:
    image: confluentinc/cp-kafka:7.6.1
    hostname: broker
    container_name: broker
    depends_on: [zookeeper]
    environment:
      KAFKA_BROKER_ID: 1
      KAFKA_ZOOKEEPER_CONNECT: zookeeper:2181
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://broker:29092,PLAINTEXT_HOST://localhost:9092
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
      KAFKA_NUM_PARTITIONS: 2
volumes:
  db: {}
