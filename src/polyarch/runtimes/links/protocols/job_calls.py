"""Names the calls of Celery, RQ, BullMQ and Sidekiq after their jobs.

A job is enqueued, delivered and finished.  It counts as delivered when its library has noted that a worker
holds it.  All else that the library sends only maintains its records, like a heartbeat."""

from __future__ import annotations

import contextlib
import re
from collections.abc import Sequence

import msgspec

from polyarch.runtimes.links.protocols.names import DELIVERY, ENQUEUE, FINISH, SESSION, without_values

Command = Sequence[bytes]
"""Its verb in upper case, and its arguments.  The last may be cut short."""

MAY_BE_OF_A_LIBRARY = re.compile(
    rb'rq:|unacked|_kombu|celery|chord-unlock|\x06\x16|"delivery_tag"|:meta\r|:stalled\r|:marker\r|:events\r'
    rb'|local rcall = |"jid"|stat:(processed|failed)|\nprocess(es|_cleanup)\r|\nj\|'
    rb"|\n(retry|schedule)\r|:\d+:[0-9a-f]{12}\b"
)
"""Spares other applications the parsing of their arguments."""
_MOST_JOBS = 10_000
_names: dict[bytes, str] = {}
"""By the id of a job.  Its end names only that, and often on another connection."""

_TASK = re.compile(rb'"task": ?"([^"]+)"')
_TAG = re.compile(rb'"delivery_tag": ?"([^"]+)"')
_OF_CELERY = re.compile(
    rb".*?(_kombu\.binding.*|unacked_mutex|\.pidbox.*|celeryev[./].*"
    rb"|(celery-task(set)?-meta|chord-unlock)-[0-9a-f]{8}-[0-9a-f-]{27}(\.[jst])?)",
    re.DOTALL,
)
_OF_AN_RQ_JOB = re.compile(rb"rq:(?:job|executions?|results):([^:]+).*")
_RQ_FIELDS = {b"last_heartbeat", b"enqueued_at", b"worker_name"}
_OF_RQ = re.compile(
    rb"(HSET|HMSET|HDEL|HINCRBY|HINCRBYFLOAT) rq:worker:\S+ (birth|death|state|last_heartbeat|current_job\w*"
    rb"|\w+_job_count|total_working_time|shutdown_requested_date)"
    rb"|(EXPIRE|DEL|EXISTS|H\w*GET\w*|HEXISTS|S[A-Z]+|Z[A-Z]+) rq:(workers?|queues|groups)\b.*"
    rb"|(BL\w+|LMOVE|LPOP|LREM|LRANGE|LLEN) rq:queue:.*"
    rb"|Z\w+ rq:(wip|finished|failed|deferred|ready|scheduled|canceled):.*"
    rb"|(SET|GET|DEL|EXPIRE|EXISTS|HSET) rq:(clean_|scheduler|suspended|queue:.*:first_seen:).*"
    rb"|(UN)?SUBSCRIBE rq:pubsub:.*",
    re.DOTALL,
)
_BULL_JOB = re.compile(
    rb"\*4\r\n\*\d+\r\n(?=.*?\$4\r\nname\r\n\$\d+\r\n([^\r]*))(?=.*?\nopts\r|.{8000})"
    rb"(?:.*\r\n\$\d+\r\n([^\r]+)\r\n:0\r\n:0\r\n)?",
    re.DOTALL,
)
_OF_SIDEKIQ = re.compile(
    rb"(.*:)?(stat:(processed|failed)(:[\d-]+)?|processes|[jh]\|.+|[^:]+:\d+:[0-9a-f]{12}(:work(ers)?|-signals)?)"
)
_ONLY_OF_SIDEKIQ = re.compile(
    rb"(EVALSHA \w+ 1 (retry|schedule)|ZRANGEBYSCORE (retry|schedule) -inf) \d{10}\.\d+( LIMIT)?"
    rb"|INCRBY stat:(processed|failed) \d+|(INCRBY|EXPIRE) stat:(processed|failed):[\d-]{10} \d+"
    rb"|(SCARD|SSCAN) processes( 0)?"
    rb"|\w+ (processes )?[\w.-]+:\d+:[0-9a-f]{12}(:work(ers)?|-signals)?( .*)?",
    re.DOTALL,
)
"""The polls for due jobs, and the commands of a heartbeat, which its client may send one by one."""
_CLASS = re.compile(rb'"wrapped": ?"([^"]+)"'), re.compile(rb'"class": ?"([^"]+)"')


def roles_of(commands: Sequence[Command]) -> list[str | None]:
    """For commands that are sent together: the name of each, or None if it is the application's own."""
    of_rq, of_sidekiq = _rq(commands), _sidekiq(commands)
    return [
        _celery(command) or _bullmq(command) or rq or sidekiq
        for command, rq, sidekiq in zip(commands, of_rq, of_sidekiq)
    ]


def brings_a_job(reply: bytes, request: Command) -> bool:
    """Whether BullMQ or Sidekiq gets a job in the reply to a poll."""
    if request[0] == b"BRPOP":
        return b'"jid"' in reply and b'"class"' in reply
    found = _BULL_JOB.match(reply) if request[0].startswith(b"EVAL") else None
    if found and found[2]:
        _remember(_bull_prefix(request) + found[2], found[1])
    return bool(found)


def is_a_celery_message(data: bytes) -> bool:
    """As it is stored in Redis."""
    return b'"delivery_tag"' in data and b'"body_encoding"' in data


def enqueue(job: bytes) -> str:
    """The name of the call that hands a job to its broker."""
    return f"{ENQUEUE} {_plain(job)}"


def _plain(job: bytes) -> str:
    return without_values(job.decode(errors="replace")).replace(" ", "_") or "job"


def _remember(job_id: bytes, name: bytes) -> None:
    if len(_names) >= _MOST_JOBS:
        del _names[next(iter(_names))]
    _names[job_id] = _plain(name)


def _finish(job_id: bytes) -> str:
    return f"{FINISH} {_names.get(job_id, 'job')}"


def _celery(command: Command) -> str | None:
    verb, key, last = command[0], _key(command), command[-1]
    if verb.startswith(b"EVAL"):  # a lock is released, or a binding renewed
        return SESSION if command[3:] and _OF_CELERY.fullmatch(command[3]) else None
    if _OF_CELERY.fullmatch(key) or (verb == b"BRPOP" and any(b"\x06\x16" in word for word in command)):
        return SESSION
    if verb in (b"LPUSH", b"RPUSH", b"HSET") and is_a_celery_message(last):
        task, tag = _TASK.search(last), _TAG.search(last)
        if task and tag:
            _remember(tag[1], task[1])
        return DELIVERY if verb == b"HSET" else enqueue(task[1] if task else key)
    if key.endswith(b"unacked_index") and verb.startswith(b"Z"):
        is_tag = re.fullmatch(rb"[0-9a-f]{8}-[0-9a-f-]{27}", last)
        if verb in (b"ZADD", b"ZREM"):
            return (DELIVERY if verb == b"ZADD" else _finish(last)) if is_tag else None
        return SESSION
    if verb == b"WATCH" and key.endswith(b"unacked"):
        return SESSION
    if key.endswith(b"unacked") and command[2:] and re.fullmatch(rb"[0-9a-f]{8}-[0-9a-f-]{27}", command[2]):
        return SESSION if verb in (b"HDEL", b"HGET") or last.startswith(b'[{"body"') else None
    return None


def _rq(commands: Sequence[Command]) -> list[str | None]:
    """The commands about a job come in one transaction, and share its name."""
    jobs = [_OF_AN_RQ_JOB.fullmatch(_key(command)) for command in commands]
    for command, job in zip(commands, jobs):
        fields = dict(zip(command[2::2], command[3::2]))
        if job and command[0] in (b"HSET", b"HMSET") and _RQ_FIELDS & fields.keys():
            function = re.match(rb"[\w.]+(?=\()", fields.get(b"description", b""))
            if function or job[1] not in _names:
                _remember(job[1], function[0] if function else b"job")
    job_id = next((job[1] for job in jobs if job and job[1] in _names), None)
    lines = [b" ".join(command[:3]) for command in commands]
    name = SESSION
    if job_id is not None:
        if any(re.match(rb"ZREM rq:wip:|ZADD rq:(finished|failed):", line) for line in lines):
            name = _finish(job_id)
        elif any(re.match(rb"[LR]PUSH rq:queue:|ZADD rq:(scheduled|deferred):", line) for line in lines):
            name = f"{ENQUEUE} {_names[job_id]}"
        elif any((b"status", b"started") in zip(command[2::2], command[3::2]) for command in commands):
            name = DELIVERY
    return [
        name if _OF_RQ.fullmatch(line) or (job_id is not None and _key(command).startswith(b"rq:")) else None
        for command, line in zip(commands, lines)
    ]


def _bull_prefix(script: Command) -> bytes:
    """That of the queue whose keys a script gets; empty if they are not BullMQ's."""
    keys = script[3 : 3 + int(script[2])] if script[2:] and script[2].isdigit() else ()
    for key in keys:
        prefix, _, last = key.rpartition(b":")
        others = (b":wait", b":active", b":events", b":marker", b":lock")
        if last in (b"meta", b"stalled") and any(k.startswith(prefix) and k.endswith(others) for k in keys):
            return prefix + b":"
    return b""


def _bullmq(command: Command) -> str | None:
    verb, key = command[0], _key(command)
    if not verb.startswith(b"EVAL"):
        is_waiting = (verb == b"BZPOPMIN" and key.endswith(b":marker")) or (
            verb == b"XREAD" and any(re.fullmatch(rb"bull:.+:events", word) for word in command)
        )
        return SESSION if is_waiting or b"opts.maxLenEvents" in command else None
    if not (prefix := _bull_prefix(command)):
        # A connection first sends the whole script, which is so long that its arguments are not read.
        if not (
            key.startswith(b"--[[") and b"KEYS[1]" in key and b"local rcall = " in key and not command[2:]
        ):
            return None
        return enqueue(b"") if re.match(rb"--\[\[\s+Adds a ", key) else SESSION
    arguments = command[3 + int(command[2]) :]
    if prefix + b"id" in command and arguments:
        with contextlib.suppress(ValueError, LookupError, TypeError):
            return enqueue(str(msgspec.msgpack.decode(arguments[0])[2]).encode())
    if b"returnvalue" in arguments or b"failedReason" in arguments:
        return _finish(prefix + arguments[0])
    return SESSION


def _sidekiq(commands: Sequence[Command]) -> list[str | None]:
    words = {word for command in commands for word in command[1:] if not word.startswith(b"{")}
    is_a_heartbeat = {b"beat", b"busy"} <= words or any(word.startswith(b"j|") for word in words)
    has_statistics = any(re.fullmatch(rb"(.*:)?stat:processed:[\d-]{10}", word) for word in words) and any(
        word.endswith(b"stat:failed") for word in words
    )
    found: list[str | None] = []
    for command in commands:
        verb, last = command[0], command[-1]
        job = next(filter(None, (pattern.search(last) for pattern in _CLASS)), None)
        if verb in (b"LPUSH", b"ZADD") and job and b'"jid"' in last:
            found.append(_finish(b"") if _key(command).endswith((b"retry", b"dead")) else enqueue(job[1]))
        else:
            is_in_upkeep = (is_a_heartbeat or has_statistics) and _OF_SIDEKIQ.fullmatch(_key(command))
            is_upkeep = is_in_upkeep or _ONLY_OF_SIDEKIQ.fullmatch(b" ".join(command[:5]))
            found.append(SESSION if is_upkeep else None)
    if any(name and name.startswith(ENQUEUE) for name in found):
        return [
            SESSION if _key(command).endswith(b"queues") else name for command, name in zip(commands, found)
        ]
    return found


def _key(command: Command) -> bytes:
    return command[1] if command[1:] else b""
