x-app: &app
  image: python:3-slim
  working_dir: /app
  volumes: [".:/app:ro"]
  restart: always
  depends_on: {db: {condition: service_healthy}, redis: {condition: service_started}}
services:
  web: {<<: *app, command: python3 app.py web, ports: ["127.0.0.1:8000:8000"]}
  worker: {<<: *app, command: python3 app.py worker}
  redis: {image: "redis:7", command: redis-server --appendonly yes, volumes: ["keys:/data"]}
  db:
    image: postgres:17
    environment: {POSTGRES_HOST_AUTH_METHOD: trust}
    volumes: ["./tables.sql:/docker-entrypoint-initdb.d/tables.sql:ro", "rows:/var/lib/postgresql/data"]
    healthcheck: {test: pg_isready -h 127.0.0.1 -U postgres, interval: 1s, retries: 60}
volumes: {keys: {}, rows: {}}
