"""The user's own systems, unmodified: read, started in private, used and observed.

``system`` makes an architecture of one.  Each room imports only those after it: ``journeys``, ``requests``,
``sandbox``, ``readers``, ``products``, ``instruments`` and ``description``.
"""
