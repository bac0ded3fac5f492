"""Sidekiq.  It keeps no record of a job that a worker has taken, so there is nothing to age."""

from __future__ import annotations

import re

from polyarch.own_systems.instruments.feeds.feed import FAILED, WAITING
from polyarch.own_systems.products.catalogue.redis.job_libraries.library import (
    Job,
    Key,
    Library,
    document,
    named,
)

_PROCESS = r"[^:]+:\d+:[0-9a-f]{12}"
_PROOF = re.compile(rf"(.*?)(?:queue:.+|schedule|retry|dead|{_PROCESS})")
_UPKEEP = {
    "set": re.compile(r"queues|processes"),
    "string": re.compile(r"stat:(processed|failed)(:\d{4}-\d\d-\d\d)?|process_cleanup|h\|.+-[\d:-]+"),
    "hash": re.compile(rf"{_PROCESS}(:work(ers)?)?|j\|[\d|:]+|it-[0-9a-f]{{24}}"),
}


class Sidekiq(Library):
    """Its lists and sorted sets hold whole jobs."""

    def prefix_of(self, key: Key) -> str | None:
        is_its_own = key.has_fields(b"info", b"beat", b"busy") or _jobs(key)
        return found[1] if is_its_own and (found := _PROOF.fullmatch(key.name)) else None

    def jobs_in(self, key: Key) -> list[Job] | None:
        if key.kind in ("list", "zset"):
            return (
                _jobs(key)
                if key.name.startswith("queue:") or key.name in ("schedule", "retry", "dead")
                else None
            )
        return [] if key.kind in _UPKEEP and _UPKEEP[key.kind].fullmatch(key.name) else None


def _jobs(key: Key) -> list[Job] | None:
    jobs = []
    for job in map(document, key.members):
        if not isinstance(job, dict) or not {"jid", "class", "args"} <= job.keys():
            return None
        jobs.append(named(FAILED if key.name == "dead" else WAITING, job.get("wrapped", job["class"])))
    return jobs
