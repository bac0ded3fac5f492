"""The runtime of real processes and sockets on this machine."""
