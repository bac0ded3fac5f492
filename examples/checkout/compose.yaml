# A checkout that can redeem a gift card twice, and charge a customer twice.
#
#     polyarch run checkout/compose.yaml --quick --expect twice=0 --expect race=0
#
# Both bugs are in web.py.  Polyarch stands in for the payment provider, so nothing leaves your machine.

services:
  web:
    image: python:3-slim
    command: python web.py
    working_dir: /app
    volumes: [".:/app:ro"]
    ports: ["127.0.0.1:8000:8000"]
    depends_on:
      db: {condition: service_healthy}

  db:
    image: postgres:17
    environment:
      POSTGRES_HOST_AUTH_METHOD: trust
    volumes:
      - "./tables.sql:/docker-entrypoint-initdb.d/tables.sql:ro"
      - "data:/var/lib/postgresql/data"
    healthcheck:
      test: pg_isready -h 127.0.0.1 -U postgres
      interval: 1s
      retries: 60

volumes:
  data:
