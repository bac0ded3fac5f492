services:
  web:
    image: python:3-slim
    working_dir: /srv/app
    volumes: [".:/srv/app"]
    command: sh -c "test -e manage.py || env -u DJANGO_SETTINGS_MODULE wagtail start journal .; exec gunicorn --bind 0.0.0.0:8000 --threads 4 journal.wsgi"
    ports: ["8000:8000"]
    environment: {DJANGO_SETTINGS_MODULE: settings}
    restart: unless-stopped
    depends_on: {db: {condition: service_healthy}}
  db:
    image: postgres:17
    restart: unless-stopped
    environment: {POSTGRES_USER: wagtail, POSTGRES_PASSWORD: example}
    healthcheck: {test: pg_isready -h 127.0.0.1 -U wagtail, interval: 1s, retries: 60}
    volumes: ["db:/var/lib/postgresql/data"]
volumes: {db: {}}
