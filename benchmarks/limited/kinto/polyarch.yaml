setup:
  - 'PUT /v1/accounts/ada {"data": {"password": "example"}}'
  - PUT /v1/buckets/birds {} -u ada:example
  - PUT /v1/buckets/birds/collections/seen {} -u ada:example
visits:
  note:
    - ask: 'POST /v1/buckets/birds/collections/seen/records {"data": {"title": "Heron {unique}"}} -u ada:example'
      capture: {id: "json:data.id"}
    - GET /v1/buckets/birds/collections/seen/records/{id} -u ada:example
