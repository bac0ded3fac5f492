"""Arithmetic on a described application: demands, latency, availability, and the sizes that follow."""
