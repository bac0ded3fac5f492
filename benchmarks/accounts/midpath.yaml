# Real design: two application servers with local read replicas, and one primary; no load balancer; 40 USD.
# Published: 220,000 requests a day, short bursts of 50 a second, machines for 12 USD; reads survive the primary.
# Assumed: the length of a burst, the mix, the times, the sizes and the targets.
application: midpath
rate: 50
average: 220000/day
peak: 10s
survive: any
requests:
  get: {share: 90, stale: 5s, size: 5kB, steps: [django 15ms, 3 x read records 1ms]}
  post: {share: 10, size: 1kB, steps: [django 20ms, write records 3ms]}
data: {records: {size: 10GB}}
machine: {cores: [1, 2, 4], price: 12, memory: 2GB}
expect: [p99<500ms, availability>99.9%]
