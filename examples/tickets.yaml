# Ticket sales, described in ten lines: which architecture is the cheapest?
#
#     polyarch choose tickets.yaml

application: tickets
rate: 1500
users: {frankfurt: 70, dallas: 30}
requests:
  browse: {share: 80, stale: 5s, steps: [catalogue 2ms, read seats 0.5ms]}
  hold:   {share: 15, steps: [booking 3ms, write seats 1.5ms]}
  pay:    {share: 5, steps: [payment 5ms, wait 300ms, write orders 2ms, later mail 20ms]}
data: {seats: {keys: 50000, skew: 0.9}}
machine: {cores: 2, price: 35, fails: 4/year, repair: 30min}
expect: [browse.p99<200ms, availability>99.95%, cost<600]
