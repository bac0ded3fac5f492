"""Elasticsearch: the program that replaces its image."""

from __future__ import annotations

from polyarch.own_systems.products.product import Product
from polyarch.own_systems.products.programs import Container, Program, command_of, required


def _on_local(container: Container) -> Program:
    program = required(container.path, "elasticsearch", "install Elasticsearch")
    return Program("Elasticsearch", command_of(container, program, "elasticsearch"), (9200,), root=False)


PRODUCT = Product("Elasticsearch", ("elasticsearch",), _on_local)
