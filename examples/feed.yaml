# The description of a news feed that is mostly read, on two continents.
#
#     polyarch choose feed.yaml

application: feed
rate: 4000
users: {frankfurt: 60, sydney: 40}
requests:
  scroll: {share: 98, stale: 30s, steps: [timeline 1ms, read posts 4ms]}
  post:   {share: 2, steps: [editor 4ms, write posts 3ms]}
data: {posts: {keys: 20000, skew: 1.1}}
machine: {cores: 2, price: 35, fails: 4/year, repair: 30min}
expect: [scroll.p99<100ms, availability>99.9%]
