# Ticket sales, described in a few lines: which architecture is the cheapest?
#
#     polyarch choose tickets.yaml

application: tickets
rate: 1500      # requests per second at the peak
average: 200
zones: 3        # paid orders must survive the loss of a zone
users: {frankfurt: 70, dallas: 30}
requests:
  browse: {share: 80, stale: 5s, size: 8kB, steps: [catalogue 2ms, read seats 0.5ms]}
  hold:   {share: 15, size: 1kB, steps: [booking 3ms, write seats 1.5ms]}
  pay:    {share: 5, size: 1kB, steps: [payment 5ms, wait 300ms, write orders 2ms, later mail 20ms]}
data: {seats: {keys: 50000, skew: 0.9, size: 1GB}, orders: {size: 400GB}}
machine: {cores: [2, 4, 8, 16], price: 35, workers: 32, pool: 10}
expect: [browse.p99<200ms, availability>99.95%, cost<1000]
