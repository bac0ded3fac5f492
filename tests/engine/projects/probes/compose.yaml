x-probe: &probe
  image: python:3-slim
  command: python probe.py
  working_dir: /app
  volumes: [".:/app"]
  expose: ["8000"]

services:
  a:
    <<: *probe
    ports: ["8000:8000"]
    depends_on:
      task: {condition: service_completed_successfully}
  b: *probe
  returning:
    <<: *probe
    restart: always
  task:
    image: python:3-slim
    command: python -c pass
