"""Records a live session: merges the notes of its processes when the load is over.

All processes use the machine's monotonic clock.  Messages to real components are not included.
"""

from __future__ import annotations

import contextlib
import dataclasses
import time
from collections import deque
from collections.abc import Collection, Iterator, Mapping
from typing import TYPE_CHECKING, Any, cast

import msgspec

from polyarch.core import Done, Failure, Request, Response
from polyarch.core.control import Experimenter
from polyarch.core.picture import Snapshot
from polyarch.core.wire import ANSWER as ANSWERED
from polyarch.core.wire import FAILURE as FAILED
from polyarch.core.wire import ONEWAY as TOLD
from polyarch.core.wire import REQUEST as ASKED
from polyarch.experiment.load.generator import LoadClient
from polyarch.experiment.recording.contents import parameter_names
from polyarch.experiment.recording.format import (
    ANSWER,
    CALL,
    FAILURE,
    ONEWAY,
    Delivered,
    Locate,
    Part,
    Run,
    Sent,
    Taken,
    assembled,
)
from polyarch.experiment.recording.pictures import PictureLog
from polyarch.experiment.recording.sim import LIMIT, SAMPLE, Powers, Recorder, thinned
from polyarch.experiment.results.run import RunRecord
from polyarch.runtimes.base import Session
from polyarch.runtimes.faults.spec import changes_of
from polyarch.runtimes.links.ledger import Exchange, told
from polyarch.runtimes.links.protocols.private import without_private
from polyarch.runtimes.sim.session import SimSession

if TYPE_CHECKING:  # simulations do not need its imports
    from polyarch.runtimes.local.session import LocalSession

_KINDS = {ASKED: CALL, ANSWERED: ANSWER, FAILED: FAILURE, TOLD: ONEWAY}
_PAGE = 2000
_LATE_NS = 200_000_000
"""Minimum age of messages that ``recent`` returns: by then it is known whether they arrived."""
_KEPT_NS = 2_000_000_000
"""Time for which requests are remembered, because answers may arrive."""


def recorder_of(session: Session, *, led: bool) -> Recorder | LiveRecorder:
    """A recorder for a session.  ``led``: whether its architecture can have a leader."""
    if isinstance(session, SimSession):
        return Recorder(session, led=led)
    return LiveRecorder(cast("LocalSession", session))


class LiveRecorder:
    """Like ``Recorder``, for a session that was opened with ``recorded``."""

    def __init__(self, session: LocalSession, limit: int = LIMIT) -> None:
        self.session = session
        self.limit = limit
        self.powers = Powers(session.control, self._now)
        self.begin = self._now()
        self.end: int | None = None
        self._read: dict[str, int] = {}
        self._lines: list[tuple[str, list[Any]]] = []
        self._on_wires: list[Exchange] = []
        """Messages between processes that write no notes."""
        self._shown = self.begin
        self._ended = 0
        """The time up to which ``recent`` has returned messages, and the number of returned operations."""
        self._pictures = PictureLog(session.system, self.begin)
        """The pictures that ``recent`` has read."""

    def _now(self) -> int:
        return time.monotonic_ns() - self.session.process.epoch

    def detach(self) -> None:
        """Stop recording."""
        if self.end is None:
            self.end = self._now()
            self.powers.detach()

    def operations(self) -> list[tuple[int, Done]]:
        """The operations of the load so far, each with the number that its messages carry."""
        return self.session.perform(_operations)

    def deliveries(self) -> list[Delivered]:
        """The deliveries that ``recent`` has read since the last call."""
        return self._pictures.deliveries()

    async def recent(self, x: Experimenter) -> tuple[Taken, list[tuple[int, Done]]]:
        """Events since the last call: a sample of the messages, and completed operations."""
        import asyncio  # simulations do not need it

        load, ended = x.at("loadclient", LoadClient), list[tuple[int, Done]]()
        with contextlib.suppress(Failure):
            page = await load.past(self._ended, _PAGE)
            ended = list(zip(await load.counted_as(self._ended, len(page)), page))
            self._ended += len(ended)
        if self.session.wires is not None:
            await asyncio.ensure_future(self._ask_wires())
        now = self._now()
        kept_since = self._shown - _KEPT_NS
        new = await asyncio.ensure_future(self.session.observed(self._read))
        self._lines = [one for one in self._lines if one[1][0] == "leads" or one[1][1] > kept_since] + new
        since, self._shown = self._shown, max(self._shown, now - _LATE_NS)
        taken, messages = self._taken(self._lines, since + 1, self._shown, SAMPLE)
        _add_pictures(self._pictures, new, messages)
        news = self._pictures.news(SAMPLE)
        return dataclasses.replace(taken, begin=self.begin, end=self._now(), pictures=news), ended

    async def so_far(self, x: Experimenter) -> tuple[Taken, list[tuple[int, Done]]]:
        """All events and operations, while the load goes on."""
        import asyncio  # simulations do not need it

        end = self._now() - _LATE_NS
        operations = await _operations(x)
        return self._whole(await asyncio.ensure_future(self.session.observed()), end), operations

    def taken(self) -> Taken:
        """All events from the beginning to the end of the load."""
        if self.session.wires is not None:
            self.session.outside(self._ask_wires())
        return self._whole(self.session.outside(self.session.observed()), self.end or self._now())

    def _whole(self, lines: list[tuple[str, list[Any]]], end: int) -> Taken:
        taken, messages = self._taken(lines, self.begin, max(self.begin, end), self.limit)
        pictures = PictureLog(self.session.system, self.begin)
        _add_pictures(pictures, [line for line in lines if line[1][1] <= taken.end], messages)
        return dataclasses.replace(taken, pictures=pictures.whole())

    def _taken(
        self, lines: list[tuple[str, list[Any]]], begin: int, end: int, limit: int
    ) -> tuple[Taken, list[Sent]]:
        """The events between two times, and all messages of the lines."""
        own = self.session.system.processes()
        parts = (
            Part("client", "client"),
            *(
                Part(p.name, p.role.name, type(p.role.component).__name__ if p.role.component else "")
                for p in own
            ),
        )
        numbers = {part.name: number for number, part in enumerate(parts)}
        places = self.session.process.places
        homes = {node: numbers[place] for node, place in places.items() if place in numbers}
        noting = {p.name for p in own if p.role.component is None} | {"client"}
        messages = list(self._messages(lines, homes, noting))
        every = [m for m in messages if begin <= m.time <= end]
        if self._on_wires:
            homes = {**numbers, **homes}
            every += (m for m in self._exchanged(noting, homes) if begin <= m.time <= end)
        every.sort(key=lambda m: m.time)
        kept = thinned(every, self.powers.disturbances, limit, [1, 1])
        taken = Taken(
            parts, homes, kept, self.powers.disturbances, list(self._leaders(lines)), len(every) - len(kept),
            begin, end, parameters=parameter_names(self.session.system),
        )  # fmt: skip
        return taken, messages

    def _messages(
        self, lines: list[tuple[str, list[Any]]], homes: Mapping[str, int], noting: Collection[str]
    ) -> Iterator[Sent]:
        """The messages between processes of the system, in the order of sending."""
        places = self.session.process.places
        arrived: dict[str, int] = {}
        sent = []
        for _, line in lines:
            if line[0] == "arrived":
                arrived.setdefault(line[2], line[1])
            elif line[0] == "sent":
                sent.append(line[1:])
        known: dict[str, Sent] = {}
        for at, name, kind, method, source, target, operation, cause, call, says in sorted(sent):
            asked = known.get(call)
            why = known.get(cause) or asked
            if asked is not None:  # an answer goes back to the sender of the request
                target, operation = asked.sender, asked.operation
            if source not in homes or target not in homes:
                continue
            number = _number(name)
            message = known[name] = Sent(
                number, at, arrived.get(name), source, target, _KINDS[kind], method,
                _value(method, _KINDS[kind], says), why.number if why is not None else 0,
                why.exchange if why is not None else number, operation,
            )  # fmt: skip
            message.call = asked.number if asked is not None else 0
            yield message
            answered = arrived.get(f"{name}!")
            if message.arrival is not None or places[target] in noting:
                continue
            if answered is not None or not self._cut(places[source], places[target], at):
                message.arrival = at
            if answered is not None:
                answer = known[f"{name}!"] = Sent(
                    number + 1, answered, answered, target, source, ANSWER, method, "…", number,
                    message.exchange, operation,
                )  # fmt: skip
                answer.call = number
                yield answer

    def _cut(self, source: str, target: str, at: int) -> bool:
        """Whether a process could not reach another one at a time."""
        return any(
            fault["kind"] == "partition"
            and fault["start"] <= at < (fault["end"] or at + 1)
            and source in (fault["who"] or (source,))
            and target in (fault["to"] or (target,))
            for fault in self.powers.disturbances
        )

    async def _ask_wires(self) -> None:
        found = await self.session.wires.exchanges()
        self._on_wires += (one if isinstance(one, Exchange) else told(one) for one in found)
        del self._on_wires[: -self.limit]

    def _exchanged(self, noting: Collection[str], homes: Mapping[str, int]) -> Iterator[Sent]:
        """Messages that only the proxies saw.  ``noting``: the processes that record their own HTTP."""
        epoch = self.session.process.epoch
        for place, one in enumerate(self._on_wires):
            word, _, rest = without_private(one.what).partition(" ")
            http = one.status > 0 or rest.startswith("/")
            if (http and one.source in noting) or one.source not in homes or one.target not in homes:
                continue
            method = "http" if http else word.upper() or one.protocol or "bytes"
            says: Any = Request(word, rest) if http else rest or one.sent
            start, end = (round(at * 1e9) - epoch for at in (one.start, one.end))
            number = -2 * place - 2  # the other numbers are positive
            yield Sent(number, start, start, one.source, one.target, CALL, method, (says,), 0, number, 0)
            if one.end:
                value = Response(one.status) if http else one.received
                answer = Sent(
                    number + 1, end, end, one.target, one.source, ANSWER, method, value, number, number, 0
                )
                answer.call = number
                yield answer

    def _leaders(self, lines: list[tuple[str, list[Any]]]) -> Iterator[tuple[int, str | None]]:
        """The leader over time: among the nodes that consider themselves leaders, the one with the highest
        term, as long as it is alive."""
        claims: dict[str, tuple[int, str]] = {}
        changes = [(line[1], process, line[2], line[3]) for process, line in lines if line[0] == "leads"]
        for fault in self.powers.disturbances:
            if fault["kind"] == "crash":
                changes += [(fault["start"], process, 0, "") for process in fault["who"]]
        last: str | None = None
        for at, process, term, address in sorted(changes):
            claims[process] = term, address
            _, leader = max(claims.values())
            place = self.session.process.places.get(leader) if leader else None
            if place != last:
                last = place
                yield at, place


async def _operations(x: Experimenter) -> list[tuple[int, Done]]:
    load, found = x.at("loadclient", LoadClient), list[tuple[int, Done]]()
    while True:
        page = await load.past(len(found), _PAGE)
        found += zip(await load.counted_as(len(found), len(page)), page)
        if len(page) < _PAGE:
            return found


def _number(name: str) -> int:
    """A positive number for a message that is the same in every report, and exact in JavaScript."""
    return 1 + hash(name) % (1 << 52)


def _add_pictures(log: PictureLog, lines: list[tuple[str, list[Any]]], messages: list[Sent]) -> None:
    """Add the pictures among the lines to a log, each with the message that caused it."""
    numbered = {message.number: message for message in messages}
    noted = sorted((line for _, line in lines if line[0] == "picture"), key=lambda line: line[1])
    since = noted[0][1] - _KEPT_NS if noted else 0
    failures = deque(message for message in messages if message.kind == FAILURE and message.time > since)
    for _, at, address, cause, is_first, picture in noted:
        while failures and failures[0].time <= at:
            log.note_failure(failures.popleft())
        if is_first:
            log.note_restart(address)
        if address in log.numbers:
            log.add(at, address, msgspec.convert(picture, Snapshot), numbered.get(_number(cause)))


def _value(method: str, kind: int, says: Any) -> Any:
    """A message's content, in the form that a simulation has."""
    if says is None:
        return ("…",) if kind in (CALL, ONEWAY) else "…"
    if kind in (CALL, ONEWAY):
        return (Request(*says[0].split(" ", 1)),) if method == "http" else tuple(says)
    return Response(says[0]) if method == "http" and kind == ANSWER else says[0]


def recording_of(
    recorder: Recorder | LiveRecorder,
    record: RunRecord,
    duration: float,
    answers: frozenset[str],
    locate: Locate,
) -> Run:
    """The recording of a load of ``seconds``.  ``answers``: codes of refusals that are correct results."""
    taken = recorder.taken()
    duration = min(duration, (taken.end - taken.begin) * 1e-9)  # Ctrl-C may have ended it
    return assembled(
        taken,
        recorder.operations(),
        since=taken.begin * 1e-9,
        answers=answers,
        locate=locate,
        architecture=record.architecture,
        job=record.job,
        runtime=record.runtime,
        seed=record.seed,
        command="",
        parameters=record.parameters,
        duration=round(duration * 1e6),
        rate=record.rate_per_s,
        clients=record.clients,
        checks=record.verdicts,
        changes=changes_of(record.faults),
    )
