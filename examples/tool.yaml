# The description of a tool that is rarely used: it converts documents.
#
#     polyarch choose tool.yaml

application: tool
rate: 500/day
requests:
  convert: {steps: [converter 400ms]}
expect: [p99<5s]
