# Published (cassandra_kv_compact_ebs): 100,000 reads and 5,000 writes/s, 20,000 GiB, 48 machines of 8 cores, 12 % busy (0.44 ms each). Assumed: the disks, the zones, the target.
application: kv
rate: 105000
zones: 3
requests:
  get: {share: 100, steps: [read kv 0.44ms]}
  put: {share: 5, steps: [write kv 0.44ms]}
data: {kv: {keys: 20000000000, size: 20000GB}}
overheads: {request: 1us, call: 1us}
machine: {cores: 8, price: 131, disk: 1800GB}
expect: [availability>99.99%]
