# Real design: 4 servers, which answer at once, queue the payloads in memory, and write them to an object store.
# Published: a million requests a minute.
# Assumed: the average, the bytes, the times and the targets.
application: telemetry
rate: 1000000/min
average: 500000/min
requests:
  collect: {upload: 2kB, steps: [collector 0.1ms, later collector 0.1ms, later write payloads 50ms]}
data: {payloads: {store: objects}}
expect: [p99<100ms, availability>99.9%]
