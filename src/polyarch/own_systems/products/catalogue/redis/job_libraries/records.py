"""Tells the records of job libraries from the application's own keys, in one database of Redis."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from polyarch.own_systems.products.catalogue.redis.job_libraries.bullmq import BullMq
from polyarch.own_systems.products.catalogue.redis.job_libraries.celery import Celery
from polyarch.own_systems.products.catalogue.redis.job_libraries.library import Job, Key, Library
from polyarch.own_systems.products.catalogue.redis.job_libraries.rq import Rq
from polyarch.own_systems.products.catalogue.redis.job_libraries.sidekiq import Sidekiq

_LIBRARIES = Celery(), Rq(), BullMq(), Sidekiq()


class JobRecords:
    """The libraries that have shown themselves so far."""

    def __init__(self) -> None:
        self.in_use: dict[tuple[Library, str], None] = {}
        """Each with a prefix."""

    def notice(self, keys: Iterable[Key]) -> None:
        """Look for further libraries and prefixes."""
        for key in keys:
            for library in _LIBRARIES:
                if (prefix := library.prefix_of(key)) is not None:
                    self.in_use[library, prefix] = None

    def jobs_in(self, key: Key) -> list[Job] | None:
        """None if it is the application's own key."""
        for library, prefix, own in self._claims(key):
            if (jobs := library.jobs_in(own)) is not None:
                return [job if job.name else job._replace(name=prefix.rstrip(":")) for job in jobs]
        return None

    def age(self, server: Any, key: Key) -> None:
        """See ``Library.age``."""
        for library, prefix, own in self._claims(key):
            if library.jobs_in(own) is not None:
                library.age(server, prefix, own)

    def _claims(self, key: Key) -> list[tuple[Library, str, Key]]:
        return [
            (library, prefix, key._replace(name=key.name.removeprefix(prefix)))
            for library, prefix in self.in_use
            if key.name.startswith(prefix)
        ]
