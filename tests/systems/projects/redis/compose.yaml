services:
  redis:
    image: redis:7
    command: redis-server --appendonly yes --appendfsync always --requirepass secret
