"""Celery, with Redis as its broker or as its result backend."""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Any

from polyarch.own_systems.instruments.feeds.feed import FAILED, RESULT, WAITING
from polyarch.own_systems.products.catalogue.redis.job_libraries.library import (
    LONG_AGO,
    Job,
    Key,
    Library,
    document,
    named,
    raw,
)

_BINDING = re.compile(r"(.*?)_kombu\.binding.+")
_RESULT = re.compile(r"(.*?)celery-task-meta-.+")
_OF_A_GROUP = re.compile(r"(celery-taskset-meta|chord-unlock)-[0-9a-f-]{36}(\.[jst])?")
_UUID = re.compile(rb"[0-9a-f]{8}-[0-9a-f-]{27}")


class Celery(Library):
    """A message waits in the list of its queue, and then in ``unacked``."""

    def prefix_of(self, key: Key) -> str | None:
        if key.kind == "set" and (binding := _BINDING.fullmatch(key.name)):
            return binding[1]
        if _is_a_result(key) and (result := _RESULT.fullmatch(key.name)):
            return result[1]
        return None

    def jobs_in(self, key: Key) -> list[Job] | None:
        name, kind = key.name, key.kind
        if kind == "list":
            return _waiting(name, map(document, key.value))
        if (name, kind) == ("unacked", "hash"):
            held = map(document, key.value.values())
            return _waiting(name, [entry[0] if isinstance(entry, list) and entry else None for entry in held])
        if name.startswith("celery-task-meta-") and _is_a_result(key):
            return _outcome(document(key.value))
        is_index = (name, kind) == ("unacked_index", "zset") and all(map(_UUID.fullmatch, key.members))
        is_mutex = (name, kind) == ("unacked_mutex", "string")
        is_binding = name.startswith("_kombu.binding") and kind in ("set", "zset")
        return [] if is_index or is_mutex or is_binding or _OF_A_GROUP.fullmatch(name) else None

    def age(self, server: Any, prefix: str, key: Key) -> None:
        if key.name == "unacked_index":
            server.zadd(raw(prefix + key.name), dict.fromkeys(key.members, LONG_AGO), xx=True)
            server.delete(raw(f"{prefix}unacked_mutex"))


def _waiting(queue: str, messages: Iterable[Any]) -> list[Job] | None:
    """The answers to remote control are no jobs."""
    jobs = []
    for message in messages:
        properties = message.get("properties") if isinstance(message, dict) else None
        if not isinstance(properties, dict) or not {"delivery_tag", "delivery_info"} <= properties.keys():
            return None
        if ".pidbox" not in str(properties["delivery_info"]):
            headers = message.get("headers")
            jobs.append(named(WAITING, headers.get("task", queue) if isinstance(headers, dict) else queue))
    return jobs


def _is_a_result(key: Key) -> bool:
    """Every serializer spells out the names of the fields."""
    fields = b"task_id", b"status", b"traceback", b"date_done"
    return key.kind == "string" and all(field in key.value for field in fields)


def _outcome(meta: Any) -> list[Job]:
    if not isinstance(meta, dict):
        return []
    name = meta.get("name") or "celery-task-meta"
    if meta.get("status") == "FAILURE":
        return [named(FAILED, name)]
    return [named(RESULT, name)] if meta.get("status") == "SUCCESS" and meta.get("result") is not None else []
