"""The adapters that come with Polyarch.

Each module has a class ``Client(member, **settings)``, and a function that finds its ``settings`` in the
system's files.  Beside a user's adapter, it is still asked for the ``leader``, and for what the cluster is
``lacking`` before it can survive a fault.
"""

from __future__ import annotations

import contextlib
import importlib
import os
import re
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

if TYPE_CHECKING:
    from polyarch.own_systems.description import Service

_SMALL = 1 << 20


class Unfit(Exception):
    """The adapter cannot be used with this store, however long one waits; the message says why."""


class NeedsOwnAdapter(Unfit):
    """A built-in adapter cannot talk to this store."""

    def __str__(self) -> str:
        return f"{self.args[0]}: write an adapter, and name it with --adapter"


class Layout(NamedTuple):
    """A system that runs."""

    services: Mapping[str, Service]
    ports: Mapping[str, Sequence[int]]
    """The ports on which each service listens."""
    members: Sequence[str]
    machines: Sequence[Sequence[str]]

    def port(self, service: str, usual: int) -> int:
        """The usual port, unless the service listens only on others."""
        ports = self.ports[service]
        return usual if usual in ports or not ports else min(ports)

    def configuration(self, name: str) -> str:
        """The command of a service, and the files that it names."""
        service = self.services[name]
        texts = [" ".join(service.command)]
        for path in dict.fromkeys(re.findall(r"[\w./-]+\.(?:conf|ya?ml|sh)\b", texts[0])):
            file = Path(service.here(os.path.join(service.folder, path)))
            with contextlib.suppress(OSError):
                if file.is_file() and file.stat().st_size < _SMALL:
                    texts.append(re.sub(r"(?m)^\s*#.*", "", file.read_text(errors="replace")))
        return "\n".join(texts)


class Product(NamedTuple):
    """A store for which there is an adapter."""

    name: str
    module: str
    elects: str
    """A pattern in the configuration of members that can replace their leader."""

    def may_fail_over(self, layout: Layout) -> bool:
        """False if the members cannot replace their leader, and no other service could do it."""
        running = [name for name, service in layout.services.items() if not service.completes]
        texts = (
            f"{name} {layout.configuration(name)} {layout.services[name].environment}" for name in running
        )
        return len(running) > len(layout.members) or any(re.search(self.elects, t, re.I) for t in texts)

    def settings(self, layout: Layout) -> dict[str, Any]:
        """The arguments of its ``Client``, after the member."""
        found: dict[str, Any] = importlib.import_module(self.module).settings(layout)
        return found


_PRODUCTS = {
    "etcd": Product("etcd", f"{__name__}.etcd", elects=""),
    "valkey": Product("Valkey", f"{__name__}.redis", elects="sentinel|cluster"),
    "redis": Product("Redis", f"{__name__}.redis", elects="sentinel|cluster"),
    "postgres": Product("PostgreSQL", f"{__name__}.postgresql", elects="promote|patroni|repmgr|autoctl"),
}


def product_of(service: Service, image: str) -> Product | None:
    """The store that a service runs, judged by its image and its command."""
    name = image.partition("@")[0].rpartition("/")[2].partition(":")[0]
    known = re.fullmatch(r"(etcd|valkey|redis|postgres)(?:ql)?(?:-sentinel)?", name)
    known = known or re.match(r"(etcd|redis|postgres)", service.what.lower())
    program = r"(?:^|/|\bexec |[;&\n] *|-c )(etcd|postgres|(?:valkey|redis)(?=-server))(?:-server)?(?:\s|$)"
    first = service.command if service.command[0].endswith("sh") else service.command[:1]
    known = known or re.search(program, " ".join(first))
    return _PRODUCTS[known[1]] if known else None
