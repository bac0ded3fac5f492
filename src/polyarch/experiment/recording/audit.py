"""Which messages of the final audit a counterexample can do without, in the terminal and on its page.

An audit reads everything, but usually one answer contradicts the history.  That answer may be wrong because
it lacks something, so each kind of call to each process keeps at least one answer.
"""

from __future__ import annotations

import re
from collections.abc import Sequence

from polyarch.core import Done
from polyarch.core.http import Request
from polyarch.experiment.recording.format import CALL, Sent, Taken

_ALIKE = 5
"""The most calls of one kind that are shown if the evidence points to none of them."""
_INNER = 12
"""The most messages inside the system that are shown, unless they serve a read that is known to be wrong."""


def unrelated_audit(taken: Taken, since: int, conflict: Sequence[Done], detail: str) -> set[int]:
    """The numbers of those messages.  ``since``: when the audit begins, in ns; ``conflict`` and ``detail``:
    the evidence of the violation."""
    origins: dict[int, Sent] = {}  # the audit's call that has led to each message
    answers: dict[int, Sent] = {}
    kinds: dict[tuple[str, str, str], list[Sent]] = {}
    for m in taken.messages:
        if m.time >= since and m.kind == CALL and taken.parts[taken.homes[m.sender]].role == "client":
            origins[m.number] = m
            route = "".join(re.sub(r"\?.*|\d", "", one.target) for one in m.value if isinstance(one, Request))
            kinds.setdefault((m.target, m.method, route), []).append(m)
        elif origin := origins.get(m.call or m.cause):
            origins[m.number] = origin
            if m.call == origin.number:
                answers[m.call] = m
    if max((call.number for call in origins.values()), default=0) not in answers:
        return set()  # the violation has interrupted the audit, which may have caused it
    keys = {key for done in conflict for key in done.arguments[:1] if isinstance(key, str)}
    kept = {call.number for calls in kinds.values() for call in _telling(calls, answers, keys, detail)}
    outer = kept | {answer.number for call, answer in answers.items() if call in kept}
    inner = {number for number, origin in origins.items() if origin.number in kept} - outer
    if any(done.client < 0 for done in conflict) or len(inner) <= _INNER:
        return origins.keys() - outer - inner
    return (origins.keys() | _polls(taken.messages, since)) - outer


def _polls(messages: Sequence[Sent], since: int) -> set[int]:
    """The calls during the audit that get the same answer as the same call did before, with those answers."""
    numbered, found = {m.number: m for m in messages}, set[int]()
    previous: dict[tuple[str, ...], str] = {}
    for answer in messages:
        if call := numbered.get(answer.call):
            asked = call.sender, call.target, call.method, repr(call.value)
            if call.time >= since and previous.get(asked) == repr(answer.value):
                found |= {call.number, answer.number}
            previous[asked] = repr(answer.value)
    return found


def _telling(calls: list[Sent], answers: dict[int, Sent], keys: set[str], detail: str) -> list[Sent]:
    """Of calls of one kind, those about the keys, or else about an identifier that ``detail`` names."""
    names = keys or set(re.findall(r"\b(?=[\w-]*\d)(?=[\w-]*[A-Za-z])\w[\w-]*", detail))
    patterns = [re.compile(rf"(?<![\w-]){re.escape(name)}(?![\w-])") for name in names]

    def mentions(m: Sent | None) -> bool:
        return m is not None and any(pattern.search(repr(m.value)) for pattern in patterns)

    asking = [call for call in calls if mentions(call)]
    answered = [call for call in calls if mentions(answers.get(call.number))]
    if keys and asking:
        return asking
    chosen = answered or asking or (calls if len(calls) <= _ALIKE else calls[-1:])
    latest = {repr(call.value): call for call in calls}  # an audit may ask again until the answer is right
    return [latest[repr(call.value)] for call in chosen[-_ALIKE:]]
