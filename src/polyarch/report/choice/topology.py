"""The parts of a layout and the links between them, from which both the SVG and the Mermaid are drawn."""

from __future__ import annotations

from typing import NamedTuple

from polyarch.experiment.results.choice import Sized, role_in_words

_CALLS = (
    ("switch", "server"), ("server", "cache"), ("server", "queue"), ("queue", "consumer"),
    ("server", "primary"), ("server", "replica"), ("consumer", "primary"), ("server", "objects"),
    ("consumer", "objects"),
)  # fmt: skip
_UPKEEP = (("primary", "standby"), ("primary", "replica"), ("monitor", "primary"))


class Group(NamedTuple):
    """The machines of a role; those of the database are divided into primaries and standbys."""

    role: str
    kind: str
    label: str
    machines: int


class Link(NamedTuple):
    """An arrow between two kinds of group, or ``users``, ``edge`` or ``objects``."""

    source: str
    target: str
    has_requests: bool = True
    """False for replication and monitoring."""


def groups(one: Sized, region: str) -> list[Group]:
    """The machines of a region, beginning with the copies of the data."""
    found, shards = [], one.parameters.get("shards", 1)
    for name, role in sorted(
        one.roles.items(),
        key=lambda pair: (pair[1].kind not in ("database", "replica"), pair[1].kind != "monitor"),
    ):
        if role.region != region:
            continue
        label = name.partition("-service")[0] if "-service" in name else role_in_words(role.kind)
        if one.architecture == "one_server" and one.data_copies:
            label = "server + data"
        if role.kind == "database":
            found.append(Group(name, "primary", "primary shard" if shards > 1 else "primary", shards))
            found.append(Group(name, "standby", "standby", role.machines - shards))
        else:
            found.append(Group(name, role.kind, label, role.machines))
    return [group for group in found if group.machines]


def links(one: Sized, region: str) -> list[Link]:
    """Those of a region.  In a further region, ``primary`` is that of the first."""
    is_home = region == (one.regions or ("",))[0]
    kinds = {"server", *(group.kind for group in groups(one, region))}
    if one.objects and is_home:
        kinds.add("objects")
    entry = "edge" if "edge servers" in one.features else "users"
    found = [Link("users", "edge")] if entry == "edge" else []
    found.append(Link(entry, "switch" if "switch" in kinds else "server"))
    found += [Link(entry, "objects")] * ("objects" in kinds)
    found += [Link(*pair) for pair in _CALLS if {*pair} <= kinds]
    if not is_home:
        found += [Link("server", "primary")] * bool(one.crossing)
        kinds.add("primary")
    return found + [Link(*pair, has_requests=False) for pair in _UPKEEP if {*pair} <= kinds]


def object_store(one: Sized) -> str:
    """Its label."""
    return f"object store: {', '.join(one.objects)}"
