# Published: the availability goal. Assumed: the load.
application: shop
rate: 100
zones: 2
requests:
  view: {share: 90, steps: [web 10ms, read orders 2ms]}
  buy: {share: 10, steps: [web 10ms, write orders 3ms]}
expect: [availability>99.9%]
