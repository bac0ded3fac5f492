"""ZooKeeper.  The local Kafka needs none, so ``readers/kafka.py`` leaves its service out."""

from __future__ import annotations

from polyarch.own_systems.products.product import Product
from polyarch.own_systems.products.programs import Container, Program


def _on_local(container: Container) -> Program | None:
    return None if container.words else Program("ZooKeeper", ("/bin/true",), ())


PRODUCT = Product("ZooKeeper", ("zookeeper", "cp-zookeeper"), _on_local)
