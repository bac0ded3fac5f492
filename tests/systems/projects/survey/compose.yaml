services:
  web:
    image: python:3
    working_dir: /app
    volumes: [".:/app"]
    command: python web.py
    environment: {CHANGES: "${CHANGES:-}"}
    ports: [8000]
  db:
    image: redis:7
