services:
  web:
    image: python:3-slim
    command: python3 /app/app.py
    volumes: [".:/app:ro"]
    environment: {SOUND: "${SOUND:-}"}
    ports: ["127.0.0.1:8000:8000"]
    depends_on: [redis]
  redis:
    image: redis:7
