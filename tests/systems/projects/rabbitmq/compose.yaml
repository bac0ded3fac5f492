x-app: &app
  image: python:3-slim
  working_dir: /app
  volumes: [".:/app"]
  environment: {BROKER: "amqp://shop:example@broker/shop"}
  depends_on: {broker: {condition: service_healthy}}
services:
  web: {<<: *app, command: python3 app.py, ports: ["8000:8000"]}
  shipper: {<<: *app, command: python3 app.py orders}
  mailer: {<<: *app, command: python3 app.py mails}
  broker:
    image: rabbitmq:3
    environment: {RABBITMQ_DEFAULT_USER: shop, RABBITMQ_DEFAULT_PASS: example, RABBITMQ_DEFAULT_VHOST: shop}
    healthcheck: {test: [CMD, bash, -c, "</dev/tcp/localhost/5672"], interval: 1s, start_period: 120s}
