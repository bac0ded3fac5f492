"""The users of an own system, and their requests.

The ``job`` makes ``visits`` of ``templates``, which are written by hand or read from other ``formats``.
``sending`` takes them to the system over HTTP, and ``messages`` over other protocols.
"""
