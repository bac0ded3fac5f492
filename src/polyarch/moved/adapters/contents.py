"""The released tables of ``diagnosis.contents``, made from the products' own files."""

from collections.abc import Collection

from polyarch.own_systems.description import Service
from polyarch.own_systems.products import configuration
from polyarch.own_systems.products.known import STORES
from polyarch.own_systems.products.product import Contents

__all__ = ["READERS", "SOCKETS", "Contents", "logins"]

READERS = {name: product.read for name, product in STORES.items()}
SOCKETS = {name: product.socket for name, product in STORES.items()}


def logins(store: Service, services: Collection[Service]) -> list[configuration.Login]:
    """The users and passwords with which the project's own files set up a store, or connect to it."""
    return configuration.logins(STORES[store.what].accounts, store, services)
