# WORKER is the worker's command, LIBRARY the module that enqueues, and BUG one of "", "twice" and "lost".
x-program: &program
  image: python:3-slim
  working_dir: /app
  volumes: [".:/app"]
  environment:
    LIBRARY: ${LIBRARY:-with_rq}
    BROKER: ${BROKER:-redis://redis}
    BACKEND: ${BACKEND:-redis://redis/1}
    BUG: ${BUG:-}
    REDIS_URL: redis://redis
  restart: always
  depends_on: [db, redis]
services:
  web:
    <<: *program
    command: ${WEB:-python3 web.py}
    ports: ["127.0.0.1:8000:8000"]
  worker:
    <<: *program
    command: ${WORKER:-rq worker --url redis://redis}
  db:
    image: postgres:15
    environment: {POSTGRES_HOST_AUTH_METHOD: trust}
    volumes: ["./schema.sql:/docker-entrypoint-initdb.d/schema.sql:ro"]
  redis:
    image: redis:7
    ports: ["127.0.0.1:6379:6379"]
  rabbitmq:
    image: rabbitmq:3
    profiles: [rabbitmq]
    ports: ["127.0.0.1:5672:5672"]
