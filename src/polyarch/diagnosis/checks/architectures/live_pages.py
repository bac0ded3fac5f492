"""A page that listens on a WebSocket or an event stream must hear of a write that another instance takes."""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterable, Sequence
from typing import NamedTuple

from polyarch.diagnosis.copy.journey import Shown
from polyarch.diagnosis.copy.scenario import Listen, Send, Steps
from polyarch.diagnosis.engine.steps import Withhold

CAUSE = "missed-message"
_Shape = frozenset[bytes]


class Missed(NamedTuple):
    """A stream that gets a message for a write only if both meet the same instance."""

    stream: Shown
    write: Shown


def missed_message(steps: Sequence[Shown], listener: int, writer: int) -> Steps[Missed | None]:
    """Play a journey from its start on the instance ``listener``, and try each kind of write beside each
    kind of stream that has been opened by then."""
    streams: dict[tuple[str, str], Shown] = {}
    tried: set[tuple[str, str, str]] = set()
    for step in steps:
        for stream in streams.values() if not step.is_read and step.seen.changes else ():
            if (pair := (stream.name, stream.person, step.name)) not in tried:
                tried.add(pair)
                if (yield from _is_missed(stream, step, listener, writer)):
                    return Missed(stream, step)
        outcome = yield from Send(step, listener)
        if step.is_stream and outcome.page.is_accepted:
            streams[step.name, step.person] = step
    return None


def _is_missed(stream: Shown, write: Shown, listener: int, writer: int) -> Steps[bool]:
    """Controls come between the tries, since a heartbeat may fall into any of them."""
    nearby, across = (Send(write, instance, is_aside=True) for instance in (listener, writer))
    owed: set[_Shape] | None = None
    for _ in range(3):
        heard = yield from Listen(stream, listener, nearby)
        if heard is None:
            yield Withhold(f"{stream.name} does not stay open when it is sent again")
            return False
        owed = _shapes(heard) if owed is None else owed - _lacking(owed, heard)
        if owed:
            heard = yield from Listen(stream, listener, across, _has_all(owed))
            owed = _lacking(owed, heard or ())
        if not owed:
            return False
    return bool(_lacking(owed or (), (yield from Listen(stream, listener, None, _never)) or ()))


def _shapes(messages: Iterable[bytes]) -> set[_Shape]:
    """Ids and times vary, so only words without digits count."""
    return {frozenset(re.findall(rb"\b[A-Za-z_]+\b", message)) for message in messages}


def _lacking(owed: Collection[_Shape], heard: Iterable[bytes]) -> set[_Shape]:
    """A message stands for another if they share half of their words, since versions may differ."""
    shapes = _shapes(heard)
    return {one for one in owed if not any(2 * len(one & other) >= len(one | other) for other in shapes)}


def _has_all(owed: Collection[_Shape]) -> Callable[[Sequence[bytes]], bool]:
    return lambda heard: not _lacking(owed, heard)


def _never(heard: Sequence[bytes]) -> bool:
    return False
