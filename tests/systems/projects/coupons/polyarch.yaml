journey:
  - {ask: POST /careless, writes: true}
  - {ask: POST /careful, writes: true}
