# The description of a news feed that is mostly read, on two continents.
#
#     polyarch choose feed.yaml

application: feed
rate: 4000
average: 1000
users: {frankfurt: 60, sydney: 40}
requests:
  scroll: {share: 98, stale: 30s, size: 10kB, steps: [timeline 1ms, read posts 4ms]}
  post:   {share: 2, size: 1kB, steps: [editor 4ms, write posts 3ms]}
data: {posts: {keys: 20000, skew: 1.1, size: 50GB}}
prices: {traffic: 0.05, cdn: 0.01}  # per GB
expect: [scroll.p99<100ms, availability>99.9%]
