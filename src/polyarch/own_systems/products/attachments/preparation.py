"""What a standby needs of a system from its start, since a container's settings cannot change later.

The variable that ``read_replica`` names gets an address of its own.  That leads to the same server as before,
until a standby is attached.  MariaDB gets a binary log."""

from __future__ import annotations

import os
import re
from pathlib import Path

from msgspec.structs import replace

from polyarch.own_systems.description.model import Description, ReplicaAlias, Service
from polyarch.own_systems.description.settings import read_settings
from polyarch.own_systems.products.known import STORES

_IN_A_LABORATORY, _ON_AN_ENGINE = "10.201.254.1", "127.77.2.1"
_BINARY_LOG = "--log-bin", "--server-id=1", "--log-bin-trust-function-creators"
_HOST = r"(?i)(?:^|@(?=[^@]*$)|://(?!.*@)|\btcp\(|\b(?:host|server)\s*=\s*)(?P<host>{})(?::(?P<port>\d+))?(?=$|[\s/?;&)])"
"""Alone, in a URL, or among keywords.  A user or a database may have the same name."""


def replica_variables(description: Description) -> tuple[list[str], str]:
    """The names under ``read_replica``, and their place.  ``ValueError`` if they are no names."""
    if description.file.startswith("$ "):
        return [], ""
    settings = read_settings(Path(description.file), os.environ)
    if (given := settings.get("read_replica")) is None:
        return [], ""
    names, place = given if isinstance(given, list) else [given], str(settings.at("read_replica"))
    if not all(isinstance(name, str) and re.fullmatch(r"[A-Za-z_][\w.-]*", name) for name in names):
        raise ValueError(f"{place}: read_replica takes the name of a variable, such as DATABASE_REPLICA_URL")
    return names, place


def ready_for_a_standby(description: Description) -> Description:
    """``ValueError`` if ``read_replica`` leads to no database of the system."""
    stores = [service for service in description.services if service.what in ("PostgreSQL", "MySQL")]
    services = {service.name: service for service in description.services}
    if len(mysql := [store for store in stores if store.what == "MySQL"]) == 1:
        services[mysql[0].name] = _with_a_binary_log(mysql[0])
    address = _IN_A_LABORATORY if description.project is None else _ON_AN_ENGINE
    (names, place), aliases = replica_variables(description), set[ReplicaAlias]()
    for name in names:
        users = [s for s in services.values() if not s.what and s.environment.get(name)]
        if not users:
            raise ValueError(f"{place}: no service sets {name}: set it to the address of your database")
        for service in users:
            value = service.environment[name]
            if (found := _store_in(value, stores)) is None:
                raise ValueError(
                    f"{place}: {name} of {service.name} names no PostgreSQL or MySQL of this system"
                )
            store, host = found
            aliases.add(ReplicaAlias(address, store.name, _port(store, host)))
            value = value[: host.start("host")] + address + value[host.end("host") :]
            services[service.name] = replace(service, environment={**service.environment, name: value})
    if len(aliases) > 1:
        raise ValueError(f"{place}: the variables of read_replica must all name the same database server")
    return replace(description, services=tuple(services.values()), replica_alias=next(iter(aliases), None))


def _store_in(value: str, stores: list[Service]) -> tuple[Service, re.Match[str]] | None:
    for store in stores:
        hosts = [store.name, *store.aliases, *store.addresses]
        if len(stores) == 1 and not store.container:
            hosts += ["localhost", "127.0.0.1"]
        if found := re.search(_HOST.format("|".join(map(re.escape, hosts))), value):
            return store, found
    return None


def _port(store: Service, host: re.Match[str]) -> int:
    keyword = re.search(r"(?i)\bport\s*=\s*(\d+)", host.string)
    usual = STORES[store.what].port
    declared = usual if usual in store.ports or not store.ports else store.ports[0]
    return int(host["port"] or (keyword[1] if keyword else declared))


def _with_a_binary_log(store: Service) -> Service:
    """Unchanged if its command decides that already, or is not the server's."""
    words = list(store.container.get("command") or ()) if store.container else list(store.command)
    if re.search("log[-_]bin(?![-_])", " ".join(words)) or store.container.get("entrypoint"):
        return store
    if words and not re.fullmatch(r"-.*|(.*/)?(mysqld|mariadbd)", words[0]):
        return store
    if not store.container:
        return replace(store, command=(*words, *_BINARY_LOG))
    if not words and not re.fullmatch(
        r"(docker.io/)?(.*library/)?(mysql|mariadb)([:@].*)?", store.command[0]
    ):
        return store  # only the official images take options in place of a command
    return replace(store, container={**store.container, "command": [*words, *_BINARY_LOG]})
