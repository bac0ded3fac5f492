# Published: the four rates of the 10,000-user reference architecture. Assumed: all times and targets.
application: gitlab
rate: 244
zones: 3
requests:
  api: {share: 200, stale: 1s, steps: [rails 150ms, read db 15ms, gitaly 30ms]}
  web: {share: 20, steps: [rails 400ms, read db 40ms, gitaly 60ms]}
  pull: {share: 20, steps: [rails 30ms, gitaly 400ms]}
  push: {share: 4, steps: [rails 100ms, gitaly 500ms, write db 20ms, later sidekiq 1500ms]}
machine: {cores: 8, price: 140}
expect: [api.p90<1000ms, availability>99.99%]
