# What the shop's users do, and how to list the orders that it has completed.
ask:
  - GET /products/{1-100}
  - 'POST /login {"user": "ada", "password": "example"}'
