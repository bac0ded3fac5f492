x-app: &app
  image: python:3-slim
  working_dir: /app
  volumes: [".:/app", "shared:/shared"]
  environment:
    DATABASE: ${DATABASE}
    PARTNER: ${PARTNER}
    UNLISTED: ${UNLISTED}
    AT_START: ${AT_START:-}
    STORE: store:6379
    SHARED: /shared
    PORT: "8000"
services:
  web:
    <<: *app
    command: python3 app.py web ${WAITS:-}
    restart: always
    depends_on: {store: {condition: service_started}, migrate: {condition: service_completed_successfully}}
    ports: ["127.0.0.1:8000:8000"]
  migrate:
    <<: *app
    command: python3 app.py migration
  retrier:
    <<: *app
    command: python3 app.py retrier
    expose: ["8000"]
    profiles: [waits]
  sleeper:
    <<: *app
    command: python3 app.py sleeper
    profiles: [waits]
  store:
    image: redis:7
    command: redis-server --port 6379
volumes:
  shared:
