"""Sees, holds and fails the write transactions of SQLite in a program of any language.

A tracer follows the program's system calls during experiments with single requests, and never under a load.
These modules need only the standard library, because an engine runs ``tracer.py`` in a container.
"""
