services:
  web:
    image: python:3-slim
    command: python web.py
    working_dir: /app
    volumes: [".:/app"]
    ports: ["127.0.0.1:8000:8000"]
