"""Traefik: the program that replaces its image."""

from __future__ import annotations

from polyarch.own_systems.products.product import Product
from polyarch.own_systems.products.programs import Container, Program, command_of, required


def _on_local(container: Container) -> Program:
    words = command_of(
        container, required(container.path, "traefik", "install Traefik (conda-forge has it)"), "traefik"
    )
    names = (name for name, _ in container.files.below("/etc/traefik") if name.startswith("traefik."))
    config = next(names, None)
    if config and not any(word.lower().startswith("--configfile") for word in words):
        words = (words[0], f"--configFile=/etc/traefik/{config}", *words[1:])
    return Program("Traefik", words, (80,))


PRODUCT = Product("Traefik", ("traefik",), _on_local)
