"""Where the services of an own system run, with a wire between any two of them.

``interface`` is what a sandbox offers.  ``engine`` implements it with containers, and the other modules with
local programs, in a *laboratory*.

``client`` starts the laboratory.  ``main`` makes its user, PID, mount and network namespaces, and ``server``
runs in them: it gives each process a network (``networks``) and a copy-on-write view of the files
(``filesystem``), and puts wires at the services' names and on their localhost.  Where namespaces are refused,
``shared_network`` rewrites commands and variables instead, and ``fence`` protects real files and servers.
``power`` drops what a process has not synced.  ``polling`` recognises a worker by its calls, and ``threads``
tells whether programs are at work.
"""
