"""Recognises a store whose image has an unknown name, by what the Compose file says that it keeps and speaks.

One sign is never enough.  A pooler speaks like its database, and a backup tool is named after it.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any, NamedTuple

from polyarch.own_systems.description.images import is_side_tool, short_name

Definition = Mapping[str, Any]
"""A service in Compose's model."""


class _Signs(NamedTuple):
    """Patterns for one product."""

    words: str
    """In the name of an image, and as the scheme of a URL."""
    port: int
    folder: str
    probe: str
    """The programs of its health checks."""


_SIGNS = {
    "PostgreSQL": _Signs(
        "postgres|postgresql|postgis|pgvector|timescaledb",
        5432,
        r"/(var/lib|bitnami)/(postgresql|pgsql)(/.*)?",
        "pg_isready",
    ),
    "MySQL": _Signs(
        "mysql|mysql2|mariadb|percona",
        3306,
        "/var/lib/mysql|/bitnami/(mysql|mariadb)(/data)?",
        "mysqladmin|mariadb-admin",
    ),
    "MongoDB": _Signs("mongo|mongodb", 27017, "/data/db|/bitnami/mongodb", "mongosh|mongo"),
    "Redis": _Signs(
        "redis|valkey|keydb", 6379, "/var/lib/redis|/bitnami/(redis|valkey)(/data)?", "(redis|valkey)-cli"
    ),
    "RabbitMQ": _Signs(
        "rabbitmq|amqp",
        5672,
        "/var/lib/rabbitmq(/mnesia)?|/bitnami/rabbitmq",
        "rabbitmq-diagnostics|rabbitmqctl",
    ),
}
_GO_BETWEEN = re.compile(r"bouncer|pool|pgcat|odyssey|socat|envoy|proxy|router|sentinel|exporter|backup")


def is_go_between(name: str) -> bool:
    """Whether an image or a program is named like something that stands before a store, or beside it."""
    return _GO_BETWEEN.search(short_name(name)) is not None


def store_among(name: str, definitions: Mapping[str, Definition]) -> str:
    """The product that one of a project's services is; empty if the signs are too few."""
    image = definitions[name].get("image", "")
    if is_side_tool(image) or is_go_between(image):
        return ""
    return next((product for product, signs in _SIGNS.items() if _fits(signs, name, definitions)), "")


def _fits(signs: _Signs, name: str, definitions: Mapping[str, Definition]) -> bool:
    own = definitions[name]
    mounts = [mount for mount in own.get("volumes", ()) if not mount.get("read_only")]
    words = re.split(r"[-_.]", short_name(own.get("image", "")))
    is_named = any(re.fullmatch(signs.words, word) for word in words)
    has_its_folder = any(re.fullmatch(signs.folder, mount["target"].rstrip("/")) for mount in mounts)
    is_called = _is_called(signs, name, definitions)
    has_its_port = _has_port(own, signs.port)
    is_independent = not own.get("depends_on")
    if is_called or has_its_port:
        has_a_volume = any(mount["type"] == "volume" for mount in mounts)
        is_a_lookalike = is_called and has_its_port and has_a_volume and is_independent
        return is_named or has_its_folder or is_a_lookalike
    check = " ".join(own.get("healthcheck", {}).get("test", ()))
    is_probed = re.search(rf"\b({signs.probe})\b", check) is not None
    return is_independent and [is_named, has_its_folder, is_probed].count(True) >= 2


def _has_port(definition: Definition, port: int) -> bool:
    published = [entry["target"] for entry in definition.get("ports", ())]
    exposed = [str(entry).removesuffix("/tcp") for entry in definition.get("expose", ())]
    return port in published or str(port) in exposed


def _is_called(signs: _Signs, name: str, definitions: Mapping[str, Definition]) -> bool:
    """Whether another service has its address with the product's scheme, port or variable."""
    host = re.escape(name)
    url = rf"\b({signs.words})(\+\w+)?://([^/\s]*@)?{host}(?![\w.-])"
    with_port = rf"(?<![\w.-]){host}:{signs.port}\b"
    variable = rf"^(\w*_)?({signs.words})_(host|hostname|server)={host}$"
    address = re.compile(f"{url}|{with_port}|{variable}", re.IGNORECASE)
    others = (definition for other, definition in definitions.items() if other != name)
    settings = (f"{key}={value}" for other in others for key, value in other.get("environment", {}).items())
    return any(map(address.search, settings))
