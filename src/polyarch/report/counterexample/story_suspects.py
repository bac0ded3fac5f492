"""Which messages the evidence of a violation points to, and which concern something else."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Any

from polyarch.checking.simulated.result import Result
from polyarch.core import Done, Job
from polyarch.report.counterexample.folding import Bearing
from polyarch.report.counterexample.story_messages import is_client
from polyarch.report.counterexample.story_watcher import Message, known_as


def bearings(
    messages: Sequence[Message], result: Result, conflict: Sequence[Done], job: Job, audit: float
) -> dict[Message, Bearing]:
    """The bearing of each message on the violation.  ``audit``: when the final audit begins."""
    suspects = conflict or _named(result)
    subjects = {text for done in suspects for text in _texts(done.arguments[:1])}
    others = {text for done in result.history for text in _texts(done.arguments[:1])} - subjects
    others -= {text for done in suspects for text in _texts(done.arguments)}
    needless = min((done.client for done in suspects), default=-1) >= 0 and _shows_without_audit(result, job)
    fanout = Counter((m.time, m.source, m.method) for m in messages if m.asks)

    def bearing(request: Message) -> Bearing:
        if request.time >= audit and needless and is_client(request.source):
            return Bearing.ASIDE
        about = {value for value in request.value if isinstance(value, str)}
        if subjects and about & others and not about & subjects:
            return Bearing.ASIDE
        if is_client(request.source) and fanout[request.time, request.source, request.method] == 1:
            return Bearing.UNKNOWN  # it says little more than the operation's own row
        clients = {f"client-{d.client}" for d in suspects if d.start - 1e-6 <= request.time <= d.end}
        if known_as(request.source) in clients:
            return Bearing.SUSPECT
        return Bearing.RELATED if clients and about & subjects else Bearing.UNKNOWN

    found = {m: bearing(m) for m in messages if m.asks}
    return found | {m: found[m.request] for m in messages if m.request is not None}


def _named(result: Result) -> list[Done]:
    """The operations whose arguments are all in the text of the violation."""
    detail = "".join(violation.detail for violation in result.violations[:1])

    def is_named(value: Any) -> bool:
        return re.search(rf"(?<![\w.-]){re.escape(str(value))}(?![\w-]|\.\d)", detail) is not None

    return [done for done in result.history if done.arguments and all(map(is_named, done.arguments))]


def _texts(values: Sequence[Any]) -> Iterator[str]:
    for value in values:
        if isinstance(value, str):
            yield value
        elif isinstance(value, tuple | list):
            yield from _texts(value)


def _shows_without_audit(result: Result, job: Job) -> bool:
    """Whether the history alone gives the same violation."""
    try:
        broken = {(v.name, v.detail) for v in job.judge(result.history, None) if v.holds is False}
    except Exception:  # the job needs its audit
        return False
    return any((violation.kind, violation.detail) in broken for violation in result.violations[:1])
