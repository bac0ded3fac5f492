# Two replicas behind an nginx that waits a minute for a connection.
x-app: &app
  image: python:3-slim
  working_dir: /app
  volumes: [".:/app"]
  environment: {BUGS: ""}
  command: python3 app.py tips
  expose: ["8000"]
services:
  proxy:
    image: nginx:alpine
    ports: ["8080:80"]
    volumes: ["./site.conf:/etc/nginx/conf.d/default.conf:ro"]
    depends_on: [web1, web2]
  web1: *app
  web2: *app
