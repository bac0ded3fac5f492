journey:
  - GET /products/kettle
  - POST /orders/ada

# What the payment provider answers.
stand_ins:
  api.payments.example:
    POST /v1/charges: {json: {id: "{id}"}}
