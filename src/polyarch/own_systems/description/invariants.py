"""``invariants`` and ``ignore`` in ``polyarch.yaml``: what must be true, and what may be wrong."""

from __future__ import annotations

import os
import re
from pathlib import Path
from typing import Any, NamedTuple

from polyarch.core.known_secrets import MASK
from polyarch.core.redaction import is_secret, looks_random, redacted, remember
from polyarch.own_systems.description.located_yaml import Map, Place, load, place_of
from polyarch.own_systems.description.model import Description
from polyarch.own_systems.description.scripts import is_sql, may_be_sql
from polyarch.own_systems.description.settings import read_settings

URL = "POLYARCH_URL"
_FIELDS = ("name", "sql", "service", "database", "command")
_PASSWORD = re.compile(
    r"""(?P<option>(?:\b(?:mysql|mariadb)[^\n|;]{0,300}? -p|\b(?:mongo|sshpass)[^\n|;]{0,300}? -p +"""
    r"""|-cli[^\n|;]{0,300}? -a +)["']?)(?P<value>(?<=["'])[^"']+|[^\s"']+)"""
)
"""The short options in which the clients of stores take a password."""
_MOST = 100


class Invariant(NamedTuple):
    """A query that must return no row, or a command that must exit with 0."""

    name: str
    sql: str = ""
    services: tuple[str, ...] = ()
    """The servers that the query may be meant for."""
    database: str = ""
    command: str = ""


def port_variable(service: str) -> str:
    """The variable that tells commands the port of a service on loopback."""
    return "POLYARCH_PORT_" + re.sub(r"\W", "_", service).upper()


def _settings(description: Description) -> Map:
    file = description.file
    return Map(Place(file, 1)) if file.startswith("$ ") else read_settings(Path(file), os.environ)


def ignored_in(description: Description) -> list[str]:
    """The patterns of ``ignore``.  ``ValueError`` names the line of a mistake."""
    settings = _settings(description)
    given = settings.get("ignore") or []
    patterns = given if isinstance(given, list) else [given]
    if not all(isinstance(one, str) and one.strip() for one in patterns):
        raise ValueError(
            f"{settings.at('ignore')}: ignore takes a list of stores, tables, columns or keys, "
            'such as [page_views, users.last_seen, "stats:*"]'
        )
    return [one.strip() for one in patterns]


def once_in(description: Description) -> list[str]:
    """The requests under ``once``.  ``ValueError`` names the line of a mistake."""
    settings = _settings(description)
    given, requests = settings.get("once") or [], []
    for entry in given if isinstance(given, list) else [given]:
        found = re.fullmatch(r"\s*([A-Za-z]+)\s+(/.*?)\s*", entry) if isinstance(entry, str) else None
        if not found:
            raise ValueError(
                f"{settings.at('once')}: once takes a list of requests, "
                "such as [POST /refunds, POST /orders/*/pay]"
            )
        requests.append(f"{found[1].upper()} {found[2]}")
    return requests


def untested_in(description: Description) -> list[str]:
    """The writes that the journey is known to lack.  ``ValueError`` names the line of a mistake."""
    settings = _settings(description)
    names = settings.get("untested") or []
    if not isinstance(names, list) or not all(isinstance(name, str) for name in names):
        raise ValueError(
            f"{settings.at('untested')}: untested takes a list of requests, such as [POST /refunds]"
        )
    return names


def invariants_in(description: Description) -> list[Invariant]:
    """The invariants.  ``ValueError`` names the line of a mistake."""
    settings = _settings(description)
    named, place = _entries(settings), settings.at("invariants")
    if not named:
        return []
    if len(named) > _MOST:
        raise ValueError(f"{place}: too many invariants: the limit is {_MOST}")
    servers = [one.name for one in description.services if one.what in ("PostgreSQL", "MySQL")]
    found = []
    for (name, one), (_, written) in zip(named, _entries(load(Path(settings.place.file)))):
        try:
            found.append(_invariant(name, one, written, servers))
        except ValueError as error:
            raise ValueError(f"{place_of(one, place)}: {error}") from None
    return found


def _entries(settings: Map) -> list[tuple[str, Any]]:
    given = settings.get("invariants") or []
    if isinstance(given, dict) and not given.keys() & {"sql", "command"}:
        return list(given.items())
    return [("", one) for one in (given if isinstance(given, list) else [given])]


def _without_literals(sql: str, command: str) -> str:
    """The text of an invariant that has no name, without the values that may be secret."""
    if command:
        return _PASSWORD.sub(rf"\g<option>{MASK}", command)
    is_sensitive = any(is_secret(word, "a value") for word in re.findall(r"\w+", sql))
    return re.sub(
        r"'([^']+)'", lambda one: f"'{MASK}'" if is_sensitive or looks_random(one[1]) else one[0], sql
    )


def _invariant(name: str, given: Any, written: Any, servers: list[str]) -> Invariant:
    """``written``: the same before its variables were replaced, whose values must stay out of its name."""
    if isinstance(given, str):
        if not is_sql(given) and may_be_sql(given):
            raise ValueError("this invariant may be a query or a command; write sql: or command: before it")
        given = {"sql" if is_sql(given) else "command": given}
    if not isinstance(given, dict):
        raise ValueError("an invariant is an SQL query or a command")
    for key, value in given.items():
        if key not in _FIELDS:
            raise ValueError(f"unknown field {key!r} of an invariant; choose from {', '.join(_FIELDS)}")
        if not isinstance(value, str) or not value.strip() or "\0" in value:
            raise ValueError(f"the {key} of an invariant must be a text")
    own, sql, service, database, command = (given.get(key, "").strip() for key in _FIELDS)
    if bool(sql) == bool(command):
        raise ValueError("an invariant needs either sql or command")
    if command and (service or database):
        raise ValueError("a command runs on this machine, so it takes neither service nor database")
    if sql and not servers:
        raise ValueError("an SQL invariant needs PostgreSQL or MySQL among the services; use a command")
    if service and service not in servers:
        raise ValueError(f"unknown SQL service {service!r}; choose from {', '.join(servers)}")
    remember([sql, command], named=[("password", one["value"]) for one in _PASSWORD.finditer(command)])
    text = (written if isinstance(written, str) else written["sql" if sql else "command"]).replace("$$", "$")
    remember((), named=[(one, os.environ.get(one, "")) for one in re.findall(r"\$\{?(\w+)", text)])
    unnamed = _without_literals(text, "") if sql else _without_literals("", text)
    name = " ".join(redacted(own or name or unnamed).split())
    return Invariant(name, sql, (service,) if service else tuple(servers), database, command)
