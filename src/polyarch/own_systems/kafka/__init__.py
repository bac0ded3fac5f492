"""Talks to Kafka.  ``broker`` makes the requests, and ``members`` ends the sessions of dead consumers."""
