"""The user's own systems, unmodified: read from a Compose file or a Procfile, run in networks of their own,
put under load, disturbed, and compared in other setups."""
