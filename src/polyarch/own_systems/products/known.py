"""Recognises the products of the catalogue by the names of their images and programs."""

from __future__ import annotations

import importlib
import itertools
import pkgutil
import re
from collections.abc import Callable, Collection, Sequence

from polyarch.own_systems.description.images import short_name
from polyarch.own_systems.description.model import Service
from polyarch.own_systems.products import catalogue
from polyarch.own_systems.products.adapter import Adapter
from polyarch.own_systems.products.product import Product
from polyarch.own_systems.products.programs import Container, Program

PRODUCTS: tuple[Product, ...] = tuple(
    importlib.import_module(f"{catalogue.__name__}.{module.name}").PRODUCT
    for module in pkgutil.iter_modules(catalogue.__path__)
)
STORES = {product.name: product for product in PRODUCTS if product.read is not None}
"""The products whose contents can be read."""
REMEDIES = {cause: remedy for product in PRODUCTS for cause, remedy in product.remedies.items()}
ADAPTERS = [adapter for product in PRODUCTS for adapter in product.adapters]
_NAMED = {name: product.name for product in PRODUCTS for name in (*product.images, *product.programs)}


def product_of(image: str, command: Sequence[str] = ()) -> str:
    """``Redis``, ``PostgreSQL``, …; empty for anything else, such as the user's own program."""
    return next((_NAMED[name] for name in map(short_name, (*command[:1], image)) if name in _NAMED), "")


def early_stores(services: Collection[Service]) -> list[str]:
    """The stores that must listen before the services which depend on them first start.  On the user's own
    volumes they start at once, but a run's are empty, and an application may try to connect only once."""
    stores = {service.name: service for service in services if service.what in STORES}
    awaited = {
        name
        for one in services
        if one.name not in stores
        for name, goal in one.needs.items()
        if goal == "started"
    }
    # Kafka may listen only when a service outside its depends_on does.
    early = [name for name, one in stores.items() if not (one.needs or one.completes or one.what == "Kafka")]
    return early if awaited.intersection(early) else []


def find_product(image: str) -> Callable[[Container], Program | None] | None:
    """The function that creates the replacement for an image of this name; None if the image is unknown."""
    return next((product.on_local for product in PRODUCTS if short_name(image) in product.images), None)


def adapter_of(service: Service, image: str) -> Adapter | None:
    """The adapter for the store that a service runs, judged by its image and its command."""
    line = " ".join(service.command if service.command[0].endswith("sh") else service.command[:1])
    found = itertools.chain(
        (one for one in ADAPTERS if re.fullmatch(one.images, short_name(image))),
        (one for one in ADAPTERS if one.name == service.what),
        (one for one in ADAPTERS if re.search(rf"(?:^|/|\bexec |[;&\n] *|-c ){one.program}(?:\s|$)", line)),
    )
    return next(found, None)
