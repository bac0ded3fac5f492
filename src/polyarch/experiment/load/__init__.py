"""What drives a system: the load generator, churn, and clients on both sides of a partition.

The ``LoadClient`` of ``generator`` is a node beside the clients.  It starts each visit at its intended time
and writes the history.

``churn`` removes peers and brings them back, by a Poisson process or by the distribution of their session
lengths."""
