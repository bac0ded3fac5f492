# Published (2013): 833 requests/s, flash sales of 3,333/s, 72 ms, 1,172 workers on 53 servers. Assumed: the split of the 72 ms, cores, zones.
application: shopify
rate: 3333
zones: 3
requests:
  shop: {share: 95, stale: 10s, steps: [rails 55ms, read shop 3ms, wait 14ms]}
  buy: {share: 5, steps: [rails 55ms, write shop 3ms, wait 14ms]}
machine: {cores: 16, price: 280}
expect: [availability>99.99%]
