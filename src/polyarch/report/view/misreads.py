"""Names the error of a key-value store, as far as its history and its final audit prove it.

A history cannot prove that a write was applied twice: a lost overwrite and a stale replica look the same.
"""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from typing import NamedTuple

from polyarch.experiment.recording.format import FAILURE, Run

_ARGUMENTS = {"get": 1, "read": 1, "put": 2, "write": 2, "compare_and_set": 3, "cas": 3}
_NONE = "None"


class Claim(NamedTuple):
    """What can be said about a violation."""

    error: str
    """A clause that ``after`` can follow."""
    evidence: str = ""
    """A sentence about what else the history shows."""

    def told(self, faults: str = "") -> str:
        """As sentences; ``faults``: those that came before the error."""
        return f"{self.error}{faults and ' after '}{faults}. {self.evidence}".rstrip()


class _Access(NamedTuple):
    """An operation on one key.  Values are the recording's texts."""

    begin: int
    end: float
    """Infinite unless it succeeded."""
    found: str | None
    """The value that it read, or that it expects."""
    written: str | None
    denied: bool
    """Whether its client was told that it did not happen."""

    @property
    def value(self) -> str | None:
        return self.written or self.found


def claim(run: Run, final: Mapping[str, str] = {}) -> Claim | None:
    """The error behind a run's violation, if it has a simple name.  ``final``: the audit's value of each key,
    both as texts."""
    if run.violated is None or run.job not in ("kv", "lin-kv"):
        return None
    return misread(run, run.violated.operations, final)


def misread(run: Run, conflict: Sequence[int], final: Mapping[str, str] = {}) -> Claim | None:
    """What is wrong with the last read of a conflict, if it is as simple as one of these."""
    o = run.operations
    if not (reads := [i for i in conflict if _ARGUMENTS.get(run.names[o.name[i]]) == 1 and not o.outcome[i]]):
        return None
    last = max(reads, key=lambda i: (o.end[i], i))
    key = run.texts[o.asked[last]]
    if not (accesses := _accesses(run, key)):
        return None
    read, history = accesses[last], list(accesses.values())
    source = next((one for one in history if one.written == read.found), None)
    if source is not None and source.denied:
        return Claim("A change that was reported as not made took effect")
    earlier = [one for i, one in accesses.items() if i in conflict and one.end <= read.begin]
    past = [one for one in history if one is not read and (one.written or one.end <= read.begin)]
    newer = [one for one in earlier if _older(past, read.found, one.value)]
    if not (newer := [one for one in newer if not _older(past, one.value, read.found)]):
        return None
    missed = max(newer, key=lambda one: (one.written is not None, one.end))
    what = "confirmed write" if missed.written else "previously read value"
    error = "A read returned an old value" if source and missed.written else f"A read missed a {what}"
    thing = ("newer " if source else "") + ("write" if missed.written else "value")
    audited = read.found if o.client[last] < 0 else final.get(key)
    again = any(one.found == missed.value and read.end <= one.begin and one.end < math.inf for one in history)
    if again or audited == missed.value:
        finder = "the final audit" if audited == missed.value else "a later operation"
        if missed.written:
            return Claim(error, f"The read was stale: {finder} finds the {thing}.")
        return Claim(error, f"{finder.capitalize()} finds the {thing} again.")
    if source and source.end > missed.end and _known(past, read.found) <= missed.begin:
        evidence = "Its write had taken effect, but was not yet confirmed when it was overwritten."
        return Claim("An overwritten value came back", evidence)
    absent = audited in (read.found, _NONE)
    if absent and _wiped(run, missed.begin):
        return Claim(f"A {what} is gone")
    if source and any(one.found == missed.value and one.end <= read.begin for one in past):
        return Claim("An overwritten value came back")
    if absent:
        return Claim(f"A {what} is missing from the final audit")
    return Claim(error, f"The history does not show whether the {thing} was lost." if audited else "")


def _accesses(run: Run, key: str) -> dict[int, _Access]:
    """The operations on a key, by their place.  Empty unless each value identifies its write."""
    o, found = run.operations, {}
    for i, asked in enumerate(o.asked):
        words, got = run.texts[asked].split(", "), run.texts[o.got[i]]
        if len(words) != _ARGUMENTS.get(run.names[o.name[i]]) or "…" in run.texts[asked] + got:
            return {}
        if words[0] == key:
            denied = o.outcome[i] == 1 or (len(words) == 3 and got == "False")
            end = math.inf if denied or o.outcome[i] else o.end[i]
            seen = got if len(words) == 1 else words[1] if len(words) == 3 else None
            found[i] = _Access(o.begin[i], end, seen, words[-1] if words[1:] else None, denied)
    written = [_NONE, *(one.written for one in found.values() if one.written)]
    return found if len(set(written)) == len(written) else {}


def _known(history: Sequence[_Access], value: str | None) -> float:
    """When a client first knew that the key had this value."""
    return min((one.end for one in history if value in (one.found, one.written)), default=math.inf)


def _older(history: Sequence[_Access], old: str | None, new: str | None) -> bool:
    """Whether the key had one value before the other."""
    if new in (old, _NONE):
        return False
    since = _known(history, old)
    return old == _NONE or any(
        one.value == new and (one.found == old or since <= one.begin)
        for one in history
        if one.written or one.end < math.inf
    )


def _wiped(run: Run, since: int) -> bool:
    """Whether the processes that answered the audit have crashed since that time, and so have most of their
    peers.  Otherwise the audit may just have asked a stale replica."""
    o, m, parts = run.operations, run.messages, run.parts
    crashed = {who for d in run.disturbances if d.kind == "crash" and d.start >= since for who in d.who}
    audit = max(end for end, client in zip(o.end, o.client) if client >= 0)
    asked = {
        source
        for sent, source, target, kind in zip(m.sent, m.source, m.target, m.kind)
        if sent > audit and parts[target].role == "client" and kind != FAILURE
    }
    roles = {parts[i].role for i in asked}
    peers = {i for i, part in enumerate(parts) if part.role in roles}
    return asked <= crashed and 2 * len(peers & crashed) > len(peers)
