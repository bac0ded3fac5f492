journey:
  - 'POST /gifts {"gift": "birthday", "amount": 5}'
