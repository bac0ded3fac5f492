"""Work that only the wires show: writes to a service whose store cannot be read, and messages whose consumer
leaves no trace."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from polyarch.diagnosis.oracle.aims import Call
from polyarch.diagnosis.oracle.observation import Http, Timed
from polyarch.own_systems.instruments.feeds.feed import Change
from polyarch.runtimes.links.protocols.names import ENQUEUE, may_write

PUBLISHES = ("basic.publish", "PUBLISH", "SPUBLISH", "PUB", "HPUB", "Produce", ENQUEUE)
APPENDS = ("LPUSH", "RPUSH", "XADD")
"""These send a message only if somebody waits for it."""


def verb_of(call: Call) -> str:
    """The first word of its name."""
    return call.name.partition(" ")[0]


def is_write(timed: Timed) -> bool:
    """Whether it may change anything.  The end of a transaction is not counted a second time."""
    return timed.asked and may_write(timed.call.name) and verb_of(timed.call) not in ("COMMIT", "EXEC")


def recognises_repeats(sent: Sequence[Http], earlier: Iterable[Http] = ()) -> bool:
    """Whether the receiver's replies suggest that it has taken some of these writes for the same."""
    replies = [one.reply for one in (*sent, *earlier) if one.reply]
    return len({*replies}) < len(replies) or len({one.status for one in sent}) > 1


def as_changes(writes: Iterable[Timed]) -> Iterator[Change]:
    """A row for each write that was accepted.  HTTP makes a repeated key, PUT or DELETE harmless."""
    seen = set()
    for number, one in enumerate(writes):
        call, http, key = one.call, one.http, str(number)
        if not one.arrived or (http and http.status >= 400):
            continue
        if http:
            key = http.key or (http.request if verb_of(call) in ("PUT", "DELETE") else key)
        if (call.callee, call.name, key) not in seen:
            seen.add((call.callee, call.name, key))
            unit = "message" if verb_of(call) in (*PUBLISHES, *APPENDS) else "call"
            yield Change(call.callee, call.name, unit, f"call {key}", None, "{}")
