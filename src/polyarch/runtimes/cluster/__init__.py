"""The local runtime on several machines, which Ray provides.

Ray starts an ``outpost`` on each machine.  It has its own janitor, and does what the session asks of a
``Machine`` (``runtimes/local/machine.py``).  Everything still listens on the loopback address; a
``tunnel`` on each machine carries connections of any protocol to the others in TLS. Nodes, components,
faults and measurements therefore know nothing of machines.  Clocks are compared when the session begins,
and each process gets the start time by its own machine's clock.

An own system gets a laboratory on each machine (``labs``), which starts its own processes and mirrors the
state of the others.  The wire on the caller's machine applies faults and records exchanges."""
