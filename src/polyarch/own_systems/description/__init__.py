"""What all rooms know of a system.

``model`` has its services, and ``outside`` the hosts beyond them.  ``settings`` reads ``polyarch.yaml``, with
the help of ``located_yaml`` and ``variables``.  ``masking`` finds its secrets, and ``logs`` keeps its logs.
"""
