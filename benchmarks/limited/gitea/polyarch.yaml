setup:
  - service: web
    command: >-
      gitea --work-path /data --config /srv/app/app.ini admin user create --username ada
      --password example-7 --email ada@example.com --must-change-password=false
  - 'POST /api/v1/user/repos {"name": "birds"} -u ada:example-7'
  - 'POST /api/v1/repos/ada/birds/issues {"title": "Herons at dawn"} -u ada:example-7'
visits:
  read: [GET /ada/birds/issues, GET /ada/birds/issues/1]
