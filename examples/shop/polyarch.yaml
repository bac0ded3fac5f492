# What the shop's users do.  Each visit is made by a new user, with cookies of their own.
visits:
  browse:
    - GET /products/{1-100}
  order:
    - 'POST /login {"user": "ada", "password": "example"}'
    - ask: 'POST /orders {"name": "{unique}"}'
      status: 202
      read_back: GET /orders/{unique}   # succeeds once the worker has stored the order
