journey: [POST /covers/1, POST /removals/1, POST /covers/2, POST /dials/3, POST /dials/5]
