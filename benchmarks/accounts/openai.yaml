# Real design: one PostgreSQL primary with a standby, no shards, nearly 50 read replicas in several regions, caches and PgBouncer.
# Published: millions of queries a second, mostly reads; a p99 of some tens of milliseconds; 99.999 % availability.
# Assumed: 2 million queries a second, the mix, the times, the data, the regions, and the machines. The target has four nines.
application: openai
rate: 200000
average: 120000
zones: 3
users: {us-east-1: 50, eu-west-1: 30, ap-southeast-1: 20}
requests:
  read: {share: 97, stale: 1s, steps: [api 1ms, 10 x read accounts 0.3ms]}
  write: {share: 3, steps: [api 1ms, 9 x read accounts 0.3ms, write accounts 1ms]}
data: {accounts: {keys: 800000000, skew: 0.9, size: 4TB}}
machine: {cores: [16, 32, 64, 96], price: 800, memory: 128GB}
expect: [read.p99<50ms, availability>99.99%]
