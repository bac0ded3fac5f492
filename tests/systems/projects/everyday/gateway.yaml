# web gets its tips through the same nginx that sends it the users' requests.
services:
  tips:
    image: nginx:alpine
    ports: ["8080:8000"]
    volumes: ["./gateway.conf:/etc/nginx/conf.d/default.conf:ro"]
    depends_on: [web]
  web:
    image: python:3-slim
    working_dir: /app
    volumes: [".:/app"]
    environment: {BUGS: ""}
    command: python3 app.py web
    expose: ["8000"]
