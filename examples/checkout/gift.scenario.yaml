journey:
  - POST /cards/{unique}
  - POST /redeem/{unique}
send: POST /redeem/{unique}
hold: UPDATE cards
meanwhile: POST /redeem/{unique}
