# Real design: functions behind a gateway in ten regions, with a managed database; about 150 USD.
# Published: 25 million calls a month, spiky traffic, users around the world, and a median below 30 ms.
# Assumed: the peak, the regions, the times and the sizes.
application: geolocation
rate: 200
average: 25000000/month
peak: 5min
users: {virginia: 25, oregon: 15, frankfurt: 25, singapore: 15, sydney: 10, sao paulo: 10}
requests:
  lookup: {stale: 1day, size: 1kB, steps: [api 5ms, read addresses 1ms, later write usage 1ms]}
data: {addresses: {keys: 100000000, size: 2GB}, usage: {keys: 10000, size: 100MB}}
expect: [p50<30ms, availability>99.9%]
