# Real design: a Rails application on Heroku's dynos, with one PostgreSQL database.
# Published: a test with 125,000 requests a minute; the peak hour has 150 times the average load.
# Assumed: that the test's rate is the peak, the ramp, the mix, the times, the sizes and the targets.
application: zeemee
rate: 125000/min
average: 830/min
peak: 1h
ramp: 12h
survive: any
requests:
  view: {share: 70, size: 10kB, steps: [rails 30ms, 4 x read profiles 0.5ms]}
  edit: {share: 30, size: 2kB, steps: [rails 30ms, 2 x read profiles 0.5ms, write profiles 2ms]}
data: {profiles: {keys: 1000000, size: 50GB}}
expect: [p95<400ms, availability>99.9%]
