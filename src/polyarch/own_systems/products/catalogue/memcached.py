"""memcached: the program that replaces its image."""

from __future__ import annotations

from polyarch.own_systems.products.product import Product
from polyarch.own_systems.products.programs import Container, Program, command_of, required


def _on_local(container: Container) -> Program:
    program = required(container.path, "memcached", "install memcached")
    return Program("memcached", command_of(container, program, "memcached"), (11211,), root=False)


PRODUCT = Product("memcached", ("memcached",), _on_local)
