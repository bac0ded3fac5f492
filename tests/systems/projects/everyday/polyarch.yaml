visits:
  browse: [GET /home]
  order: [GET /cart, "POST /orders/{unique}"]
