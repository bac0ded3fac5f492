"""Which services get the library, and how they find it."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from polyarch.own_systems.description.model import Service
from polyarch.own_systems.instruments.clock.keeper import LIBRARY

FOLDER = "polyarch-clock"
"""The end of the name of the dials' folder, by which ``programs`` knows it."""
IN_A_VIEW, IN_A_CONTAINER = f"/dev/shm/.{FOLDER}", f"/dev/.{FOLDER}"
"""Where a service sees it.  The ``/dev`` of a local view is the machine's, like some ``/dev/shm``."""
STORES = "PostgreSQL", "Redis", "MySQL"
"""The products that share the clock.  Brokers keep the real time, since a leap would end their sessions."""
WITHOUT_SESSIONS = ("", *STORES, "nginx")
"""The products that bear any number of leaps.  The clients of others would miss their servers' heartbeats."""
TOLERATED_SKEW = {"MinIO": 15 * 60.0}
"""The products that keep the real time and check the dates of requests, with the seconds that they allow."""


def clocked(services: Iterable[tuple[str, Service]]) -> tuple[list[str], list[str]]:
    """Of processes with their services: the user's programs, and the stores that share their clock."""
    programs, stores = [], []
    for process, service in services:
        if not service.what:
            programs.append(process)
        elif service.what in STORES:
            stores.append(process)
    return programs, stores


def clock_variables(folder: str, process: str, environment: Mapping[str, str | None]) -> dict[str, str]:
    """They extend the values that the service has.  ``folder``: that of the dials, as it sees it."""
    preloaded = f"{environment.get('LD_PRELOAD') or ''} {folder}/{LIBRARY}"
    return {"LD_PRELOAD": preloaded.strip(), "POLYARCH_DIAL": f"{folder}/{process}"}
