# Published: thousands of streams, several transitions per second of stream. Assumed: all numbers.
application: primevideo
rate: 1000
requests:
  second: {steps: [convert 100ms, detect 200ms]}
machine: {cores: 16, price: 280}
functions: {fee: 11.3s}  # three transitions at 0.025 a thousand, as time of a core
