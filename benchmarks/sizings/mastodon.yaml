# Published (vmst.io): nearly 2 M jobs a day; 25 threads by default. Assumed: peak = 4 x mean, all times.
application: mastodon
rate: 113
requests:
  timeline: {share: 20, steps: [web 40ms, read posts 5ms]}
  job: {share: 93, steps: [web 1ms, later sidekiq 15ms, later wait 500ms, later write posts 3ms]}
machine: {cores: 4, price: 70, workers: 25}
expect: [timeline.p99<1000ms]
