"""Real programs as roles (PostgreSQL, NATS, Caddy), their simulated stand-ins, and the wires between them."""
