"""Background activity: what the system does while it is idle, and the side effects of reads."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable

from msgspec.structs import replace

from polyarch.diagnosis.oracle.usual.facts import UNIQUE
from polyarch.own_systems.instruments.feeds.feed import Change
from polyarch.runtimes.links.call_faults import ANY_REPLY, REQUEST, Message, Point

_SIZES = 3
"""If the replies to an idle call have more sizes, their size tells nothing."""
_FORMS = 2
"""If it has more forms, it may get a new one each time, so only its name counts."""


def idle_messages(messages: Iterable[Message]) -> set[tuple[str, str, str, int]]:
    """The messages of an idle system, in the form of ``Orders.idle``."""
    seen = {(one.point.caller, one.point.callee, one.point.name, one.size) for one in messages}
    sizes = Counter((*one[:3], ANY_REPLY if one[3] >= 0 else REQUEST) for one in seen)
    return {
        *seen,
        *(kind for kind, count in sizes.items() if count > (_SIZES if kind[3] == ANY_REPLY else _FORMS)),
    }


def pauses_in(messages: Iterable[Message], watched: float) -> tuple[tuple[str, str, str, float], ...]:
    """See ``Context.pauses``.  A blocking read has none, since it is sent again at once.  A call that
    came only once may take all the seconds that were ``watched``."""
    forms: dict[tuple[Point, int], int] = {}
    ended: dict[tuple[Point, int], float] = {}
    pauses: dict[Point, float] = {}
    for message in messages:
        call = replace(message.point, reply=False, occurrence=0)
        if not message.point.reply:
            forms[call, message.point.occurrence] = message.size
            if (call, message.size) in ended:
                pauses[call] = max(pauses.get(call, 0.0), message.time - ended.pop((call, message.size)))
        elif (call, message.answers) in forms:
            ended[call, forms[call, message.answers]] = message.time
    pauses = {call: watched for call, _ in ended} | pauses
    return tuple((call.caller, call.callee, call.name, round(pause, 2)) for call, pause in pauses.items())


def caches_and_logs(of_reads: Iterable[Change]) -> tuple[Change, ...]:
    """Those changes of reads that other requests may make too."""
    return tuple(
        one
        for one in of_reads
        if one.unit in ("line", "key") and (one.expires or not UNIQUE.search(one.table))
    )
