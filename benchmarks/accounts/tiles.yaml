# Real design: a donated CDN before a cluster of rendering servers, each with 16 or more cores and its own database.
# Published: 36,770 requests a second, 70,000 at the peak, 18 kB for each tile, and disks of 2 TB for the database.
# Assumed: the regions, the popularity of tiles, the share that is rendered anew, the times and the targets.
application: tiles
rate: 70000
average: 36770
survive: any
users: {frankfurt: 50, virginia: 25, singapore: 20, sydney: 5}
requests:
  tile: {stale: 1day, size: 18kB, steps: [web 0.3ms, {0.01 x: [read map 300ms, renderer 700ms]}]}
data: {map: {keys: 1000000, size: 1.5TB}, tile: {keys: 1bn, skew: 1.1}}
expect: [p90<200ms, availability>99.9%]
