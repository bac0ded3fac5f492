# Published: 5 M page views and 80 TB a month. Assumed: 20 files a view, peak = 2 x mean, times. The price of traffic comes from the same article as the bill.
application: polyhaven
rate: 80
average: 40
requests:
  page: {share: 5, stale: 1h, steps: [web 30ms, read assets 3ms]}
  file: {share: 95, stale: 1day, size: 0.8MB, steps: [web 2ms, wait 200ms]}
prices: {traffic: 0.05}
expect: [availability>99.9%]
