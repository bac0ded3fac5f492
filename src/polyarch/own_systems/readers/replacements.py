"""What a program keeps of the service that it replaces, when ``polyarch.yaml`` gives that a command."""

from __future__ import annotations

from collections.abc import Sequence

from polyarch.own_systems.products import mail_catcher_in
from polyarch.own_systems.readers.compose_merge import FORMER_IMAGE
from polyarch.own_systems.readers.compose_values import as_text
from polyarch.own_systems.readers.located_yaml import Map


def product_in(told: Map, words: Sequence[str]) -> str:
    """The product that a service's own command stands for; empty if it is one of the user's programs."""
    return mail_catcher_in(as_text(told.get(FORMER_IMAGE) or told.get("image")))
