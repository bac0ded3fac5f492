services:
  web:
    image: eclipse-temurin:25-jre
    working_dir: /srv/app
    volumes: [".:/srv/app"]
    command: java -Xmx512m -jar library.jar
    environment:
      SPRING_DATASOURCE_URL: jdbc:postgresql://db/library?user=library&password=example
      SPRING_JPA_HIBERNATE_DDL_AUTO: update
    ports: ["8080:8080"]
    depends_on: {db: {condition: service_healthy}}
  db:
    image: postgres:17
    environment: {POSTGRES_USER: library, POSTGRES_PASSWORD: example}
    healthcheck: {test: pg_isready -h 127.0.0.1 -U library, interval: 1s, retries: 60}
