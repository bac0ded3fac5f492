"""The sandbox of local programs, which is called a *laboratory*.

``client`` starts it.  ``main`` makes its user, PID, mount and network namespaces, and ``server`` runs in
them: it gives each process a network and a copy-on-write view of the files (``filesystem``), and puts wires
at the services' names and on their localhost.
"""
