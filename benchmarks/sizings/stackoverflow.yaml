# Published: 209.4 M requests, 447 h of ASP.NET and 168 h of SQL a day; 24 cores. Assumed: peak = 2 x mean, writes, zones, targets.
application: stackoverflow
rate: 4850
zones: 2
requests:
  view: {share: 90, stale: 60s, steps: [web 7.7ms, read posts 2.9ms]}
  post: {share: 10, steps: [web 7.7ms, write posts 2.9ms]}
data: {posts: {keys: 35000000, skew: 0.9}}
machine: {cores: 24, price: 420}
expect: [p99<200ms, availability>99.99%]
