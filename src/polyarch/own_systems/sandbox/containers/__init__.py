"""The sandbox on Docker or Podman: the user's real images, driven through the engine alone.

``derive`` makes a private project of what Compose has read, and ``copies`` replaces writable mounts.  Compose
then builds, pulls and starts it; ``containers`` kills, pauses and restarts its containers.

Each container joins the network of a ``holder``, which has the service's names and addresses.  A holder does
nothing but create sockets for the ``hub``, Polyarch's own container (``own_image``).  Through them the hub
installs ``firewall`` rules that hand it every incoming TCP connection, and connects on from the caller's
network, so that services see each other's real addresses.  A holder stops when its service is killed: the
name and the address disappear, as they do after ``docker kill``.

Users' requests enter through Unix sockets in a shared folder.  If the engine is in a virtual machine, they
pass through a ``tunnel`` in the hub's standard input and output.  The ``sweeper`` removes everything, even if
Polyarch is killed.
"""
