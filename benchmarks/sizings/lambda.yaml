# Published (Trek10): 10,000 hits a day of 200 ms at 256 MB. Assumed: peak = 10 x mean, 20 ms of it computing; a nano machine.
application: site
rate: 100000/day
average: 10000/day
requests:
  hit: {steps: [web 20ms, wait 180ms]}
machine: {cores: 1, price: 4.75}
