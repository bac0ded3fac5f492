"""What the readers need to replace a well-known image by a program of this machine."""

from polyarch.own_systems.products.catalogue.nginx import nginx_program
from polyarch.own_systems.products.known import find_product
from polyarch.own_systems.products.programs import Container, NotInstalled, Program

__all__ = ["Container", "NotInstalled", "Program", "find_product", "nginx_program"]
