# A correct application.  BUGS names the bugs that it gets: see tests/systems/everyday_bugs.py.
x-app: &app
  image: python:3-slim
  working_dir: /app
  volumes: [".:/app"]
  environment: {BUGS: "${BUGS:-}", THREADS: "${THREADS:-}"}
services:
  web: {<<: *app, command: python3 app.py web, ports: ["8000:8000"], depends_on: [tips, store]}
  tips: {<<: *app, command: python3 app.py tips, expose: ["8000"]}
  worker: {<<: *app, command: python3 app.py worker, depends_on: [store]}
  store: {image: "redis:7", command: redis-server --appendonly yes, volumes: ["data:/data"]}
volumes: {data: {}}
