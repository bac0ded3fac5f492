services:
  web: {extends: {file: compose.yaml, service: web}}
  redis: {extends: {file: compose.yaml, service: redis}}
volumes: {data: {}}
