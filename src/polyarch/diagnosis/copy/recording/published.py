"""The published ports of a running system."""

from __future__ import annotations

from polyarch.diagnosis.copy.system import Subject
from polyarch.own_systems.products.known import STORES
from polyarch.own_systems.readers.detect import is_compose_file

_MOST = 16
"""Of one service.  A file may publish a range of thousands."""


def published_ports(subject: Subject, name: str) -> list[int]:
    """Those of a service, its usual one first.  A Procfile's processes publish all that they open."""
    service, listening = subject.services[name], subject.programs[f"{name}-0"].started.ports
    ports = service.published if is_compose_file(subject.description.file) else listening
    usual = STORES[service.what].usual_ports if service.what in STORES else ()
    return sorted(ports, key=lambda port: (port not in usual, port not in listening))[:_MOST]
