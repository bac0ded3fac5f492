x-app: &app
  image: python:3-slim
  working_dir: /app
  volumes: [".:/app"]
  environment: {SOUND: "${SOUND:-}"}
  depends_on: [redis]
services:
  web: {<<: *app, command: python3 app.py web, ports: ["127.0.0.1:8000:8000"]}
  bank: {<<: *app, command: python3 app.py bank, expose: ["8000"]}
  worker: {<<: *app, command: python3 app.py worker}
  redis:
    image: redis:7
    command: redis-server --appendonly yes
    volumes: ["data:/data"]
volumes: {data: {}}
