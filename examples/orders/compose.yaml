# A shop of four services.  A product can stay reserved for nobody, and an order can be paid with nothing.
#
#     polyarch break orders
#
# One bug is in products.py, and one in payments.py.  Neither shows unless a call comes late or is refused.

x-service: &service
  image: python:3-slim
  working_dir: /app
  volumes: [".:/app:ro"]
  restart: unless-stopped
  depends_on:
    db: {condition: service_healthy}

services:
  orders:
    <<: *service
    command: python orders.py
    ports: ["127.0.0.1:8000:8000"]

  users:
    <<: *service
    command: python users.py
    expose: ["8000"]

  products:
    <<: *service
    command: python products.py
    expose: ["8000"]

  payments:
    <<: *service
    command: python payments.py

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
