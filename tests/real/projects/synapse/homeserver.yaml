server_name: localhost
report_stats: false
trusted_key_servers: []
federation_domain_whitelist: []
signing_key: ed25519 example AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA
macaroon_secret_key: example
listeners:
  - {port: 8008, type: http, bind_addresses: [0.0.0.0], resources: [{names: [client]}]}
database:
  name: psycopg2
  allow_unsafe_locale: true
  args: {host: db, user: synapse, password: example, dbname: synapse}
enable_registration: true
enable_registration_without_verification: true
# One account sends all requests.
rc_message: &often {per_second: 1000, burst_count: 1000}
rc_room_creation: *often
rc_joins: {local: *often}
