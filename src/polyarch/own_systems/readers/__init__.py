"""Reads Compose files, Procfiles and command lines into a ``Description``; ``detect`` chooses the reader.

``dockerfile`` and ``commands`` find the local programs that stand in for containers.
"""
