"""What the readers need to replace a well-known image by a program of this machine."""

from polyarch.own_systems.products.catalogue.nginx import nginx_program as nginx_program
from polyarch.own_systems.products.known import find_product as find_product
from polyarch.own_systems.products.programs import Container as Container
from polyarch.own_systems.products.programs import NotInstalled as NotInstalled
from polyarch.own_systems.products.programs import Program as Program
