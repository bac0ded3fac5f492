setup:
  - {service: web, command: kinto migrate --ini kinto.ini}
