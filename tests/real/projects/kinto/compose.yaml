services:
  web:
    image: kinto:released
    working_dir: /srv/app
    volumes: [".:/srv/app"]
    command: kinto start --ini kinto.ini
    ports: ["8888:8888"]
    restart: unless-stopped
    depends_on: {db: {condition: service_healthy}}
  db:
    image: postgres:17
    restart: unless-stopped
    environment: {POSTGRES_USER: kinto, POSTGRES_PASSWORD: example}
    healthcheck: {test: pg_isready -h 127.0.0.1 -U kinto, interval: 1s, retries: 60}
    volumes: ["db:/var/lib/postgresql/data"]
volumes: {db: {}}
