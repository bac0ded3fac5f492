"""Finds the questions about machines (``machines/``), which are measured on this one."""

from __future__ import annotations

import functools

from polyarch import machines
from polyarch.experiment import catalogue
from polyarch.machines.topic import Topic


@functools.cache
def topics() -> dict[str, type[Topic]]:
    """The topics by name, which is that of the file."""
    return catalogue.discover(catalogue.defining_modules(machines), Topic)  # type: ignore[type-abstract]
