"""Messages that a request publishes.  They are part of its work even if their consumer leaves no trace in any
store, because it sends a mail, for example, or belongs to another system."""

from __future__ import annotations

from collections.abc import Sequence

from polyarch.components.call_faults import Message
from polyarch.components.call_names import may_write
from polyarch.diagnosis.calls.aims import LOST_REQUEST, Aim, Call
from polyarch.diagnosis.calls.figures import Figure
from polyarch.diagnosis.calls.learning import Request

_PUBLISHES = ("basic.publish", "PUBLISH", "SPUBLISH", "PUB", "HPUB")
_APPENDS = ("LPUSH", "RPUSH", "XADD")
"""These send a message only if somebody waits for it."""


def published(request: Request, ignored: Sequence[str]) -> list[Call]:
    """The calls that send a message, unless the stores show whether its consumer's work was done."""
    later = [call.name for call in request.calls if not request.is_awaited(call) and may_write(call.name)]
    if any(figure.group in name for figure in request.effect.usual for name in later):
        return []
    brokers, found = {call.callee for call, timed in request.calls.items() if not timed.asked}, []
    for call in filter(request.is_awaited, request.calls):
        verb, _, channel = call.name.partition(" ")
        sends = verb in _PUBLISHES or (verb in _APPENDS and call.callee in brokers)
        if sends and not any(map(Figure(call.callee, channel, "count").matches, ignored)):
            found.append(call)
    return found


def unsent(wanted: Sequence[Call], messages: Sequence[Message], aims: Sequence[Aim]) -> list[Call]:
    """Those of the wanted messages that have reached no broker, not even in a retry."""
    lost = {aim.call.point(reply=False) for aim in aims if aim.way == LOST_REQUEST}
    arrived = [one.point.name for one in messages if not one.point.reply and one.point not in lost]
    return [call for call in wanted if arrived.count(call.name) < call.occurrence]
