"""BullMQ.  Each queue has a prefix of its own, such as ``bull:mails:``."""

from __future__ import annotations

import re
from typing import Any

from polyarch.own_systems.instruments.feeds.feed import FAILED, RESULT, WAITING
from polyarch.own_systems.products.catalogue.redis.job_libraries.library import Job, Key, Library, named, raw

_PENDING = {"list": ("wait", "paused", "active"), "zset": ("delayed", "prioritized", "waiting-children")}
_UPKEEP = {
    "string": re.compile(r"id|pc|stalled-check|limiter|de:.+|.+:lock"),
    "set": re.compile(r"stalled|.+:dependencies"),
    "zset": re.compile(r"completed|marker|repeat|priority|.+:unsuccessful"),
    "hash": re.compile(r"meta|metrics:\w+|repeat:.+|.+:(processed|failed)"),
    "list": re.compile(r".+:logs|metrics:\w+:data"),
    "stream": re.compile(r"events"),
}


class BullMq(Library):
    """The list or the sorted set that holds the id of a job is its state."""

    def prefix_of(self, key: Key) -> str | None:
        is_meta = key.name.endswith(":meta") and key.has_fields(b"opts.maxLenEvents")
        return key.name.removesuffix("meta") if is_meta else None

    def jobs_in(self, key: Key) -> list[Job] | None:
        name, kind = key.name, key.kind
        if name.startswith("dn:") and key.has_fields(b"name", b"data"):  # it waits for its active duplicate
            return [named(WAITING, key.value[b"name"])]
        if key.has_fields(b"name", b"data", b"opts", b"timestamp"):
            if b"finishedOn" not in key.value:
                return []
            if b"returnvalue" not in key.value:
                return [named(FAILED, key.value[b"name"])]
            return [] if key.value[b"returnvalue"] in (b"", b"null") else [named(RESULT, key.value[b"name"])]
        if name in _PENDING.get(kind, ()):
            return [Job(WAITING, "")] * sum(
                not member.startswith(b"0:") for member in key.members
            )  # a marker
        is_upkeep = (name, kind) == ("failed", "zset") or (kind in _UPKEEP and _UPKEEP[kind].fullmatch(name))
        return [] if is_upkeep else None

    def age(self, server: Any, prefix: str, key: Key) -> None:
        if key.name == "active":
            server.delete(
                raw(f"{prefix}stalled-check"), *(raw(prefix) + job + b":lock" for job in key.members)
            )
            server.sadd(raw(f"{prefix}stalled"), *key.members)
