# Real design: a CDN answers 99.5 % of the requests, and functions read the others from an object store.
# Published: 2 billion requests a month, and 92 million on the busiest day; 16^5 responses of 493 hashes.
# Assumed: the peak, 40 bytes for each hash, the times, a month in the cache, and the target.
application: pwned
rate: 2000
average: 770
requests:
  range: {stale: 30days, size: 20kB, steps: [api 2ms, read hashes 20ms]}
data: {hashes: {keys: 1048576, size: 21GB, store: objects}}
expect: [availability>99.9%]
