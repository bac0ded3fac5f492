# Real design: one virtual machine of 2 cores and 4 GB runs the application, its jobs, PostgreSQL and Redis; 24 USD a month.
# Published: 30 requests a minute as a rule, and room for about 50 a second; the machine and its price.
# Assumed: the mix, the times, the data and the target.
application: shifts
rate: 50
average: 30/min
requests:
  view: {share: 90, size: 10kB, steps: [api 15ms, 3 x read shifts 1ms]}
  sign-up: {share: 10, size: 1kB, steps: [api 15ms, write shifts 2ms, later jobs 10ms, later wait 300ms]}
data: {shifts: {size: 2GB}}
machine: {cores: [2, 4, 8], price: 24, memory: 4GB}
expect: [p99<500ms]
