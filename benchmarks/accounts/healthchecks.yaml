# Real design: 4 load balancers and 3 servers of 6 cores, and PostgreSQL with a standby, of 16 cores; 484 EUR a month.
# Published: 600 requests/s, with spikes of 4,000; redundancy even without one load balancer.
# Assumed: the mix, the times, the data and the targets. The price of a core follows from the bill.
application: healthchecks
rate: 4000
average: 600
requests:
  ping: {share: 98, size: 200B, steps: [pings 0.3ms, read checks 0.2ms, write checks 1ms]}
  page: {share: 2, size: 20kB, steps: [web 20ms, 5 x read checks 0.5ms]}
data: {checks: {keys: 200000, size: 20GB}}
machine: {cores: [6, 16], price: €39}
prices: {traffic: 0, storage: 0}
expect: [p99<200ms, availability>99.99%]
