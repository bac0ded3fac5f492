"""Faults that strike one call on the wires, and the log of messages from which calls are learned.

A message is found again by its link, its name, the form of its statement if it has one, and the number of
such messages before it.

Messages that the idle system also sends are not counted.  Requests and replies are counted separately,
because the request of a poll or a blocking read belongs to no visit, but the reply that brings a job does.
"""

from __future__ import annotations

import dataclasses
from collections import Counter
from typing import Literal

import msgspec

from polyarch.core.records import Record
from polyarch.runtimes.links.call_names import Namer
from polyarch.runtimes.links.protocols.names import DELIVERY, SESSION
from polyarch.runtimes.links.protocols.refusals import refusal_in
from polyarch.runtimes.links.protocols.sql import form_of

REQUEST, ANY_REPLY = -1, -2
"""In place of the size of a reply."""
_READ, _MOST = 8192, 20_000
"""The bytes of a message that are read, and the messages that are kept until they are fetched."""
HTTP_WRITES, _MOST_TEXTS = ("POST /", "PATCH /", "PUT /", "DELETE /"), 4000
_EMPTY = (b"*-1\r\n", b"$-1\r\n", b"_\r\n")
"""How Redis ends a blocking read, which may take longer than the idle system is watched."""

Action = Literal["drop", "hold", "silence", "refuse"]
"""Reset the connection; keep the message back; keep back all that its caller does from then on; or refuse
this request and all later ones on its link."""


class Point(Record, frozen=True, array_like=True):
    """A message of a visit."""

    caller: str
    callee: str
    name: str
    reply: bool
    occurrence: int


class Message(Record, frozen=True, array_like=True):
    """A message that has passed."""

    point: Point
    time: float
    size: int
    """For a reply: its length without digits, which tells an empty poll from one that brings work.  For a
    request: a negative number, which is ``REQUEST`` unless it stands for the form of a statement."""
    answers: int
    """For a reply: the occurrence of its request, or 0 if that was not counted."""
    is_refused: bool = False


class Orders(Record, frozen=True, kw_only=True):
    """What to watch for during one request."""

    services: dict[str, str]
    """The name that stands for each process.  Replicas share one."""
    idle: frozenset[tuple[str, str, str, int]] = frozenset()
    """The caller, callee, name and size of the messages that are not counted."""
    mark: str = ""
    """A message that contains this text is counted in any case."""
    faults: tuple[tuple[Point, Action], ...] = ()
    only: frozenset[tuple[str, str]] = frozenset()
    """The callee and name of the messages that are counted, if not all."""
    statements: tuple[tuple[Point, int, int], ...] = ()
    """For a fault that aims at a statement: its form, and its number among the requests of that form."""
    reads_refusals: bool = False
    """Whether the errors in replies are kept."""


class Hit(msgspec.Struct):
    """A fault that has struck."""

    point: Point
    process: str
    """The caller."""
    connection: int
    waiting: bool
    """Whether the caller still waits for a message that is kept back."""
    message: Point | None = None
    """The struck one.  If the fault has aimed at a statement, its number may differ."""


class Seen(Record, frozen=True):
    """The messages since the last look, and all hits under the present orders."""

    messages: list[Message]
    hits: list[Hit]
    texts: list[tuple[Point, bytes]] = []
    """The beginnings of all writes over HTTP under the present orders, and of their replies."""
    joining: bool = False
    """Whether a consumer waits for its group, so that silence proves nothing."""
    refusals: list[tuple[Point, str]] = []
    """All requests under the present orders that have got an error, with its text."""


@dataclasses.dataclass
class Conversation:
    """The latest request of a connection, or one of its streams."""

    namer: Namer
    name: str = SESSION
    answered: bool = True
    counted: tuple[Watch | None, int] = (None, 0)
    latest: tuple[Watch, Point] | None = None
    """The message whose text may go on."""


class Watch:
    """Follows one set of orders."""

    def __init__(self, orders: Orders) -> None:
        self.orders, self.faults = orders, dict(orders.faults)
        self.counts: Counter[tuple[str, str, str, bool]] = Counter()
        self.forms: Counter[tuple[str, str, str, int]] = Counter()
        by_statement = {point for point, _, _ in orders.statements}
        self.armed = {point: point for point in self.faults if point not in by_statement}
        """For a message, the fault that it will meet."""
        self.messages: list[Message] = []
        self.hits: list[Hit] = []
        self.texts: dict[Point, bytes] = {}
        self.refusals: dict[Point, str] = {}
        self.silenced: set[str] = set()
        """The processes that count as dead already, since a kill takes longer than their next call."""
        self.refusing: set[tuple[str, str]] = set()
        """The callers and callees between which every request is refused."""

    def passing(
        self, talk: Conversation, connection: int, ends: tuple[str, str], data: bytes, reply: bool, now: float
    ) -> Action | None:
        """Log bytes between the ``ends`` (caller and callee), and say what happens to them."""
        return self.named(self._name(talk, data[:_READ], reply), talk, connection, ends, data, reply, now)

    def named(
        self,
        name: str | None,
        talk: Conversation,
        connection: int,
        ends: tuple[str, str],
        data: bytes,
        reply: bool,
        now: float,
    ) -> Action | None:
        """Like ``passing``, with the name of the message that the bytes begin, if they begin one."""
        data, services = data[:_READ], self.orders.services
        if ends[reply] in self.silenced and name:
            return "hold"
        if reply and self.orders.reads_refusals:
            self._note_refusal(talk, ends, data)
        if name:
            talk.latest = None
        elif talk.latest and talk.latest[0] is self and (latest := talk.latest[1]).reply == reply:
            self.texts[latest] = (self.texts[latest] + data)[:_READ]
        if not name or name == SESSION or ends[0] not in services:
            return None
        kind = services[ends[0]], services.get(ends[1], ends[1]), name
        if self.orders.only and kind[1:] not in self.orders.only:
            return None
        size = len(data.translate(None, b"0123456789")) if reply else _form(talk)
        answers = talk.counted[1] if reply and talk.counted[0] is self and name != DELIVERY else 0
        refusal: Action | None = "refuse" if not reply and kind[:2] in self.refusing else None
        if not answers and self._is_idle(kind, size, data, reply):
            return refusal
        self.counts[*kind, reply] += 1
        point = Point(*kind, reply, answers or self.counts[*kind, reply])
        if not reply:
            talk.counted = self, point.occurrence
            self._arm(point, size)
        aimed = self.armed.pop(point, None)
        if aimed is not None and self.faults[aimed] == "refuse":
            self.refusing.add(kind[:2])
            refusal = "refuse"
        if len(self.messages) < _MOST:
            self.messages.append(Message(point, now, size, answers, bool(refusal)))
        if name.startswith(HTTP_WRITES) and len(self.texts) < _MOST_TEXTS:
            self.texts[point], talk.latest = data, (self, point)
        if aimed is None:
            return refusal
        action = self.faults.pop(aimed)
        self.hits.append(Hit(aimed, ends[0], connection, action in ("hold", "silence"), point))
        if action == "silence":
            self.silenced.add(ends[0])
            return "hold" if reply else None
        return action

    def _note_refusal(self, talk: Conversation, ends: tuple[str, str], reply: bytes) -> None:
        """The error may come in any part of a reply."""
        services, (watch, occurrence) = self.orders.services, talk.counted
        if watch is self and ends[0] in services and (text := refusal_in(reply)):
            callee = services.get(ends[1], ends[1])
            self.refusals.setdefault(Point(services[ends[0]], callee, talk.name, False, occurrence), text)

    def _is_idle(self, kind: tuple[str, str, str], size: int, data: bytes, reply: bool) -> bool:
        idle, mark = self.orders.idle, self.orders.mark
        is_known = (*kind, size) in idle or (*kind, ANY_REPLY if reply else REQUEST) in idle
        return (is_known or (reply and data in _EMPTY)) and not (mark and mark.encode() in data)

    def _arm(self, request: Point, form: int) -> None:
        if not self.faults:
            return
        statement = request.caller, request.callee, request.name, form
        self.forms[statement] += 1
        for aimed, wanted, number in self.orders.statements:
            is_same = (aimed.caller, aimed.callee, aimed.name, wanted) == statement
            if is_same and number == self.forms[statement]:
                self.armed[msgspec.structs.replace(request, reply=aimed.reply)] = aimed

    def _name(self, talk: Conversation, data: bytes, reply: bool) -> str | None:
        if not reply:
            if name := talk.namer.request(data, new_turn=talk.answered):
                talk.name, talk.answered, talk.counted = name, False, (None, 0)
            return name
        if talk.namer.is_delivery(data):
            return DELIVERY
        if talk.answered or not talk.namer.is_reply(data):
            return None
        talk.answered = True
        return talk.name


def _form(talk: Conversation) -> int:
    statement = talk.namer.decoder.statement
    return ANY_REPLY - 1 - form_of(statement) if statement else REQUEST
