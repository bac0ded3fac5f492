"""The records that job libraries keep in Redis.  They are transport, so only the jobs in them are reported.

``library`` is the interface, ``records`` asks all libraries, and each other file is one of them."""
