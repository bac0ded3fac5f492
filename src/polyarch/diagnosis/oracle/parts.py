"""The services of a system, without any means to touch them."""

from __future__ import annotations

import dataclasses
from collections.abc import Mapping

from polyarch.own_systems.description.model import UNKNOWN_STORE, Inspection, Service


@dataclasses.dataclass(eq=False)
class Parts:
    """What checkers may know about a system."""

    services: dict[str, Service]
    parts: list[str]
    """The services that keep running."""
    inspections: Mapping[str, Inspection | None]

    def name(self, service: str) -> str:
        """``Redis``, or ``Redis (cache)`` if there are several, or its name in the file."""
        what = self.services[service].what
        if what == UNKNOWN_STORE:
            return service
        several = sum(other.what == what for other in self.services.values()) > 1
        return f"{what} ({service})" if what and several else what or service

    def is_cache(self, service: str) -> bool:
        """Whether it is memcached, or a Redis that is called a cache."""
        what = self.services[service].what
        return what == "memcached" or (what == "Redis" and "cache" in service)
