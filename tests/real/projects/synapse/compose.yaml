services:
  web:
    image: python:3-slim
    working_dir: /srv/app
    volumes: [".:/srv/app"]
    command: synapse_homeserver -c homeserver.yaml
    ports: ["8008:8008"]
    restart: unless-stopped
    depends_on: {db: {condition: service_healthy}}
  db:
    image: postgres:17
    restart: unless-stopped
    environment: {POSTGRES_USER: synapse, POSTGRES_PASSWORD: example}
    healthcheck: {test: pg_isready -h 127.0.0.1 -U synapse, interval: 1s, retries: 60}
    volumes: ["db:/var/lib/postgresql/data"]
volumes: {db: {}}
