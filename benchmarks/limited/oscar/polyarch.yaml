setup: [GET /catalogue/, GET /catalogue/field-guide_1/]
visits:
  browse: [GET /catalogue/, GET /catalogue/field-guide_1/]
