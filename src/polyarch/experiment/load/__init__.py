"""What drives a system: the load generator, churn, and clients on both sides of a partition.

The ``LoadClient`` of ``generator`` is a node beside the clients.  It starts each visit at its intended time
and writes the history.
"""
