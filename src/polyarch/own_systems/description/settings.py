"""``polyarch.yaml``: what a user tells Polyarch about a system, beside its Compose file."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path

from polyarch.own_systems.description.located_yaml import Map, Place, load
from polyarch.own_systems.description.scripts import expand_script
from polyarch.own_systems.description.variables import interpolate, read_variables

FILE = "polyarch.yaml"
KEYS = {
    "front",
    "ask",
    "audit",
    "outside",
    "stand_ins",
    "allow",
    "visits",
    "journey",
    "login",
    "setup",
    "adapter",
    "members",
    "machines",
    "promises",
    "ignore",
    "once",
    "untested",
    "migration",
    "read_replica",
    "invariants",
}
"""Its fields, besides those of a Compose file."""


def read_settings(main: Path, environment: Mapping[str, str]) -> Map:
    """The settings beside a system's file, with their variables replaced; empty if there are none."""
    file = main.with_name(FILE)
    if not file.is_file():
        return Map(Place(str(file), 1))
    variables = variables_beside(main, environment)
    return load(file, lambda text: interpolate(text, variables), lambda text: expand_script(text, variables))


def variables_beside(main: Path, environment: Mapping[str, str]) -> dict[str, str]:
    """The environment, and the variables of the ``.env`` beside a system's file."""
    dotenv = main.with_name(".env")
    return {**(read_variables(dotenv, environment) if dotenv.is_file() else {}), **environment}


def texts(value: object) -> tuple[str, ...]:
    """A field that holds one text or a list of them."""
    return tuple(map(str, value if isinstance(value, list) else [value] if value else []))
