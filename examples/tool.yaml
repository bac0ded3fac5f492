# The description of a tool that is rarely used: it converts documents.
#
#     polyarch choose tool.yaml

application: tool
rate: 2/min  # in office hours
average: 500/day
requests:
  convert: {size: 200kB, steps: [converter 400ms]}
expect: [p99<5s]
