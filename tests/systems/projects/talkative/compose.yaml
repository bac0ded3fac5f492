services:
  web:
    image: python:3-slim
    working_dir: /app
    volumes: [".:/app"]
    command: python3 app.py
    ports: ["127.0.0.1:8000:8000"]
    environment: {PRODUCT: 3b241101-e2bb-4255-8caf-4136c566a962}
    depends_on: [store]
  store:
    image: redis:7
