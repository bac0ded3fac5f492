"""Finds the questions that no comparison answers: those about machines (``evidence/machines/``), which are
measured on this one, and that of transparency."""

from __future__ import annotations

import functools

from polyarch.evidence import machines
from polyarch.evidence.machines.topic import Topic
from polyarch.evidence.transparency import Transparency
from polyarch.experiment import catalogue


@functools.cache
def machine_topics() -> dict[str, type[Topic]]:
    """The topics about machines by name, which is that of the file."""
    return catalogue.discover(catalogue.defining_modules(machines), Topic)  # type: ignore[type-abstract]


def topics() -> dict[str, type[Topic]]:
    """All topics by name."""
    return {**machine_topics(), Transparency.name: Transparency}
