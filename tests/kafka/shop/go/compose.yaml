services:
  web:
    image: debian:stable-slim
    working_dir: /app
    volumes: [".:/app"]
    command: ./shop web
    environment: &settings
      BUG: ${BUG:-}
      DATABASE_URL: postgres://postgres@db/postgres?sslmode=disable
      BROKER: kafka:19092
    ports: ["127.0.0.1:8080:8080"]
    restart: always
    depends_on: &stores
      db: {condition: service_healthy}
      kafka: {condition: service_healthy}
  worker:
    image: debian:stable-slim
    working_dir: /app
    volumes: [".:/app"]
    command: ./shop worker
    environment: *settings
    restart: always
    depends_on: *stores
  db:
    image: postgres:15
    environment: {POSTGRES_HOST_AUTH_METHOD: trust}
    volumes: ["./schema.sql:/docker-entrypoint-initdb.d/schema.sql:ro", "db:/var/lib/postgresql/data"]
    healthcheck: {test: pg_isready -h localhost}
  kafka:
    image: apache/kafka:4.1.2
    ports: ["127.0.0.1:9092:9092"]
    environment:
      KAFKA_NODE_ID: 1
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_LISTENERS: INSIDE://:19092,OUTSIDE://:9092,CONTROLLER://:9093
      KAFKA_ADVERTISED_LISTENERS: INSIDE://kafka:19092,OUTSIDE://localhost:9092
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: INSIDE:PLAINTEXT,OUTSIDE:PLAINTEXT,CONTROLLER:PLAINTEXT
      KAFKA_INTER_BROKER_LISTENER_NAME: INSIDE
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@kafka:9093
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
      KAFKA_NUM_PARTITIONS: 2
    healthcheck: {test: /opt/kafka/bin/kafka-broker-api-versions.sh --bootstrap-server localhost:9092}
volumes:
  db: {}
