polyarch: scenario 1
journey:
  - POST /locker
send: POST /locker
hold: SET locker
meanwhile: POST /locker
