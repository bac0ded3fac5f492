"""The structure of a system as data: which roles call which, and which modules share a process."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from polyarch.core.node import Attachable, Node, config_of
from polyarch.core.pool import Pool
from polyarch.core.system import Component, System

Wiring = dict[str, dict[str, None]]
"""For each role the roles that it sends messages to, the clients first."""
CLIENTS = "clients"


def wiring(system: System) -> Wiring:
    """The connections between roles, from the wires and addresses that their nodes are given."""
    assert system.client is not None
    roles = {id(node): role.name for role in system.roles.values() for node in role.nodes}

    def leads(value: Any) -> Iterator[str]:
        if isinstance(value, str):
            role, _ = system.role_of(value)
            if role is not None:
                yield role.name
        elif isinstance(value, Pool | Component):
            yield value.role
        elif isinstance(value, Node) and id(value) in roles:
            yield roles[id(value)]
        elif isinstance(value, Mapping):
            yield from known(value.values())
        elif isinstance(value, tuple | list):
            yield from known(value)
        elif isinstance(value, Attachable):
            yield from known(config_of(value) if isinstance(value, Node) else vars(value).values())

    def known(values: Iterable[Any]) -> Iterator[str]:
        for value in values:
            yield from leads(value)

    found = {CLIENTS: dict.fromkeys(known(config_of(system.client)))}
    for role in system.roles.values():
        targets = dict.fromkeys(name for node in role.nodes for name in known(config_of(node)))
        if len(role.nodes) > 1 or role.count == 1:
            targets.pop(role.name, None)  # nodes of one process
        found[role.name] = targets
    return found


def modules(system: System) -> dict[str, tuple[str, ...]]:
    """For each role that is not a third-party program, the classes of the nodes in each of its processes."""
    own = (role for role in system.roles.values() if role.component is None)
    return {role.name: tuple(dict.fromkeys(type(node).__name__ for node in role.nodes)) for role in own}
