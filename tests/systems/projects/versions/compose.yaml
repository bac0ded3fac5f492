x-app: &app
  image: python:3-slim
  working_dir: /app
  volumes: [".:/app"]
  environment: {QUEUE: "${QUEUE:-}", STRICT: "${STRICT:-}"}
  depends_on: {seed: {condition: service_completed_successfully}, redis: {condition: service_started}}
services:
  web:
    <<: *app
    command: python app.py serve
    ports: ["127.0.0.1:8000:8000"]
  back:
    <<: *app
    command: python app.py serve
    expose: [8000]
    profiles: [back]
  worker:
    <<: *app
    command: rq worker --url redis://redis:6379
    profiles: [worker]
  migrate:
    <<: *app
    command: python app.py migrate
    depends_on: [db]
  seed:
    <<: *app
    command: python app.py seed
    depends_on: {migrate: {condition: service_completed_successfully}}
  db:
    image: postgres:17
    environment: {POSTGRES_HOST_AUTH_METHOD: trust}
  redis:
    image: redis:7
