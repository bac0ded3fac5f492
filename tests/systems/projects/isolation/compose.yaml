services:
  db:
    image: postgres
    environment:
      POSTGRES_PASSWORD: secret
    command: ["postgres", "-c", "default_transaction_isolation=${ISOLATION:-read committed}"]
