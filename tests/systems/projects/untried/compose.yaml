services:
  web:
    image: python:3-slim
    command: python app.py
    working_dir: /app
    volumes: [".:/app"]
    environment: {SCENE: "${SCENE}", PORT: "8000", STORE: "redis:6379"}
    ports: ["127.0.0.1:8000:8000"]
    depends_on: [redis]
  redis:
    image: redis:7
