"""Finds the addresses outside a run that a system's settings name.  Without namespaces, nothing would keep
the services away from them."""

from __future__ import annotations

import os
import re
from collections.abc import Collection, Iterator, Mapping
from pathlib import Path

from polyarch.own_systems.description import Description, Service
from polyarch.own_systems.readers.variables import read_variables

USUAL = {"http": 80, "https": 443, "postgres": 5432, "postgresql": 5432, "redis": 6379, "mysql": 3306,
         "amqp": 5672, "mongodb": 27017, "nats": 4222}  # fmt: skip
"""Default ports of URL schemes."""
_STORE_PORTS = {25, 11211, *USUAL.values()} - {80, 443}

_HOST = r"\[[0-9a-fA-F:.]+\]|\w[\w.-]*"
_QUALIFIED = r"\[[0-9a-fA-F:.]+\]|localhost|\d+(?:\.\d+){3}|(?:[\w-]+\.)+[a-zA-Z]{2,}"
_URL = re.compile(rf"\b([a-z][a-z0-9]*)(?:\+\w+)?://(?:[^\s/]*@)?({_HOST})(?::(\d{{1,5}}))?")
_WITH_PORT = re.compile(rf"(?<![\w./-])({_QUALIFIED}):(\d{{1,5}})(?![\w.])")
_KEYWORD = re.compile(rf"(?i)(?:\b(?:host|server|data source)=|(?:-host|\s-h) )({_QUALIFIED})(?![\w.:-])")
_HOST_VARIABLE = re.compile(r"(?i)(HOST(NAME)?|SERVER|ADDR(ESS)?|ENDPOINT)$")
_THIS_MACHINE = re.compile(r"(.+\.)?localhost|127(\.\d+){3}|0\.0\.0\.0|\[::1?\]")
_PATH = re.compile(r"/[\w./-]+")


def named_outside(description: Description, occupied: Collection[int]) -> list[str]:
    """A phrase for each address that is neither a service's nor listed under ``outside``.  An address of this
    machine counts if its port is ``occupied`` before the run."""
    inside = {name.lower() for s in description.services for name in (s.name, *s.aliases, *s.addresses)}
    listed = {address.lower() for address in description.outside}
    found: dict[str, str] = {}
    for service in description.services:
        given = {**service.environment, "the command": " ".join(service.command)}
        settings = {**_dotenv(service), **given}
        for name, value in settings.items():
            where = f"{name} of {service.name}" if name in given else f"{name} in .env"
            for path in _PATH.findall(value):
                if os.path.exists(path) and Path(path).is_socket():
                    found.setdefault(os.path.realpath(path), where)
            for host, port in _addresses(name, settings):
                if _THIS_MACHINE.fullmatch(host):
                    if port in service.ports and name in given:  # it is replaced by a free port
                        continue
                    is_client = name.upper() not in ("HOST", "THE COMMAND") and host != "0.0.0.0"
                    possible = {port} if port else _STORE_PORTS if is_client else set()
                    if not (port := min(possible.intersection(occupied), default=0)):
                        continue
                address = f"{host}:{port}" if port else host
                if host not in inside and not any(address in (a, a.rpartition(":")[0]) for a in listed):
                    found.setdefault(address, where)
    return [f"{address} ({where})" for address, where in found.items()]


def _dotenv(service: Service) -> dict[str, str]:
    """The variables that a program may load by itself."""
    file = service.here(f"{service.folder}/.env")
    if service.what or not (os.path.isfile(file) and os.access(file, os.R_OK)):
        return {}
    return read_variables(file, service.environment, skip=lambda _: None)


def _addresses(name: str, settings: Mapping[str, str]) -> Iterator[tuple[str, int]]:
    """The hosts in a setting, each with its port or 0."""
    value = settings[name]
    for word in re.split(r"[,;](?=[\w+]+://)", value):
        for scheme, host, port in _URL.findall(word):
            if scheme not in ("file", "sqlite", "sqlite3", "unix"):
                yield host.lower(), int(port or USUAL.get(scheme, 0))
        for host, port in _WITH_PORT.findall(_URL.sub("", word)):
            yield host.lower(), int(port)
    for host in _KEYWORD.findall(value):
        number = re.search(r"(?i)(?:\bport[= ]|\s-p )(\d{1,5})", value)
        yield host.lower(), int(number[1]) if number else 0
    if (kind := _HOST_VARIABLE.search(name)) and (whole := re.fullmatch(rf"({_HOST})(?::(\d+))?", value)):
        port = whole[2] or settings.get(_HOST_VARIABLE.sub("PORT", name), "")
        is_switch = value.lower() in ("0", "1", "true", "false", "yes", "no", "on", "off")
        if not is_switch and (port or kind[0].upper() == "HOST" or re.fullmatch(_QUALIFIED, value)):
            yield whole[1].lower(), int(port) if port.isdecimal() else 0
