"""RQ."""

from __future__ import annotations

import re
from typing import Any

from polyarch.own_systems.instruments.feeds.feed import FAILED, RESULT, WAITING
from polyarch.own_systems.products.catalogue.redis.job_libraries.library import (
    LONG_AGO,
    Job,
    Key,
    Library,
    named,
    raw,
)

_PROOF = re.compile(r"(.+?:)(?:job|worker):.+")
_UPKEEP = {
    "set": re.compile(
        r"queues|workers(:.+)?|worker:.+:executions|job:.+:depend(ents|encies)|groups?(:.+)?|rl-keys"
    ),
    "zset": re.compile(
        r"(wip|finished|failed|deferred|ready|scheduled|canceled|executions|cron_job):.+|cron_\w+"
        r"|worker:.+:executions|rl:.+:(allowed|rate_limited)"
    ),
    "hash": re.compile(r"(execution|scheduler|cron_scheduler|rl):.+"),
    "string": re.compile(r"clean_\w+(:.+)?|scheduler-lock:.+|queue:.+:first_seen:.+"),
}
_OF_A_WORKER = {b"birth", b"last_heartbeat", b"state", b"current_job", b"successful_job_count"}
"""Any one will do, because a rewind removes the record of a restarted worker, which then refills it."""
_PENDING = (b"queued", b"started", b"deferred", b"scheduled", b"ready_to_enqueue", b"rate_limited")
_NOTHING = re.compile(rb"(gA[RU]OLg==|bnVsbA==)?")
"""None as a pickle or as JSON, in Base64."""


class Rq(Library):
    """The hash of a job has its status.  Queues and registries hold only ids."""

    def prefix_of(self, key: Key) -> str | None:
        found = _PROOF.fullmatch(key.name) if key.kind == "hash" else None
        is_a_worker = key.has_fields(b"birth", b"last_heartbeat", b"queues")
        return found[1] if found and (is_a_worker or _is_a_job(key)) else None

    def jobs_in(self, key: Key) -> list[Job] | None:
        name, kind = key.name, key.kind
        if name.startswith("job:") and _is_a_job(key):
            status, function = key.value.get(b"status"), key.value.get(b"description", b"").partition(b"(")[0]
            if status in (b"failed", b"stopped"):
                return [named(FAILED, function or "job")]
            return [named(WAITING, function or "job")] if status in _PENDING else []
        if name.startswith("queue:") and kind == "list":
            return [named(WAITING, name.removesuffix(":intermediate"))] * len(key.value)
        if name.startswith("results:") and kind == "stream":
            values = (fields.get(b"return_value", b"") for _, fields in key.value())
            return [] if all(map(_NOTHING.fullmatch, values)) else [named(RESULT, "results")]
        if name.startswith("worker:") and kind == "hash" and _OF_A_WORKER & key.value.keys():
            return []
        return [] if kind in _UPKEEP and _UPKEEP[kind].fullmatch(name) else None

    def age(self, server: Any, prefix: str, key: Key) -> None:
        family, _, queue = key.name.partition(":")
        if family == "wip":
            server.zadd(raw(prefix + key.name), dict.fromkeys(key.members, LONG_AGO), xx=True)
            server.delete(
                *(raw(f"{prefix}clean_{what}:{queue}") for what in ("registries", "started_registry"))
            )


def _is_a_job(key: Key) -> bool:
    return key.has_fields(b"created_at", b"data", b"origin", b"enqueued_at") or key.has_fields(
        b"created_at", b"data", b"started_at", b"last_heartbeat"
    )
