services:
  web:
    image: python:3-slim
    working_dir: /app
    volumes: [".:/app"]
    command: ${PYTHON:-python3} app.py
    depends_on: [db]
    ports: ["127.0.0.1:8000:8000"]
  db:
    image: mariadb
    command: --ssl-cert=/tls/db.pem --ssl-key=/tls/db.pem --require-secure-transport=ON
    environment: {MARIADB_ROOT_PASSWORD: secret, MARIADB_DATABASE: shop}
    volumes: ["./schema.sql:/docker-entrypoint-initdb.d/schema.sql:ro", "./tls:/tls:ro"]
