# Real design: 2 web servers with 8 cores each behind a load balancer, 3 database servers, and a CDN for images.
# Published: 500 to 600 pages a second, 171 million images (1 TB) a day, 6 TB of them, and 64,000 connections.
# Assumed: the peak, the regions, the mix of pages, the times, the database's size and the targets.
application: plentyoffish
rate: 4000
average: 2400
survive: any
users: {virginia: 55, oregon: 25, london: 20}
requests:
  image: {share: 82, stale: 1day, size: 6kB, steps: [read images 1ms]}
  search: {share: 14, stale: 1min, size: 30kB, steps: [web 8ms, read profiles 10ms]}
  message: {share: 4, size: 20kB, steps: [web 8ms, insert messages 3ms]}
data:
  images: {keys: 200000000, skew: 0.9, size: 6TB, store: objects}
  profiles: {keys: 10000000, size: 30GB}
  messages: {keys: 1bn, size: 500GB}
expect: [search.p95<500ms, image.p90<300ms, availability>99.9%]
