"""Finds in the messages who noticed a death, and who was asked in place of the dead process."""

import dataclasses
from collections import Counter, deque
from collections.abc import Callable, Iterable, Iterator, Sequence

from polyarch.experiment.recording.format import CALL, FAILURE, ONEWAY, Disturbance, Run
from polyarch.experiment.recording.news import Message

_FOLLOWED = 50
"""The most failed calls on a dead process whose callers are followed."""
_REMEMBERED = 10_000
_UNDER_WAY = 1000
_NAMELESS = ("http", "bytes")
"""Names of messages that are not those of methods."""
_PERSISTENT = 2_000_000
"""A message to a process that has been dead for so many microseconds needs an explanation."""


@dataclasses.dataclass
class _Death:
    """The messages that show the reactions to one crash."""

    unheard: Message | None = None
    """The first one-way message to the dead process."""
    failures: list[Message] = dataclasses.field(default_factory=list)
    calls: dict[int, str] = dataclasses.field(default_factory=dict)
    """The contents of the first calls on the dead process, by their numbers."""
    instead: Message | None = None
    """The first call that repeats a failed one on another process of the role."""
    meetings: deque[int] = dataclasses.field(default_factory=lambda: deque(maxlen=_REMEMBERED))
    """The latest times at which an operation sent something to the dead process."""
    sent: Counter[str] = dataclasses.field(default_factory=Counter)
    """The numbers of the messages to the dead process, by name."""
    last: int = 0
    """When the latest of them was sent."""


class Reactions:
    """Reads the messages of a run in their order, all at once or report by report."""

    def __init__(self) -> None:
        self._deaths: dict[tuple[int, int], _Death] = {}
        """The reactions to each crash, by the dead process and the time of its death."""
        self._asked: set[tuple[int, int, str, int]] = set()
        """The recent calls of operations, so that a call on everybody is not taken for a change of mind."""
        self._calls: deque[Message] = deque(maxlen=_UNDER_WAY)
        """The latest calls, of which a death may break some."""

    def read(self, run: Run, messages: Iterable[Message]) -> None:
        """``run``: the processes, and the faults so far."""
        crashes: dict[int, list[Disturbance]] = {}
        for fault in run.disturbances:
            if fault.kind == "crash":
                crashes.setdefault(fault.who[0], []).append(fault)
        if not crashes:
            self._calls += (message for message in messages if message.kind == CALL)
            return
        following = [(key[0], one) for key, one in self._deaths.items() if one.failures and not one.instead]
        for message in messages:
            if death := self._death(crashes, message.target, message.sent):
                if message.operation:
                    death.meetings.append(message.sent)
                if message.kind in (CALL, ONEWAY):
                    death.sent[message.name] += 1
                    death.last = max(death.last, message.sent)
            if message.kind == FAILURE and (death := self._death(crashes, message.source, message.sent)):
                if not death.failures:
                    following = [*following[-_FOLLOWED:], (message.source, death)]
                if len(death.failures) < _FOLLOWED:
                    death.failures.append(message)
                    death.calls |= {one.number: one.text for one in self._calls if one.number == message.call}
            elif message.kind == ONEWAY and (death := self._death(crashes, message.target, message.sent)):
                death.unheard = death.unheard or message
            elif message.kind == CALL and (death := self._death(crashes, message.target, message.sent)):
                if len(death.calls) < _FOLLOWED:
                    death.calls[message.number] = message.text
            elif message.kind == CALL:
                self._calls.append(message)
                self._read_call(run, message, following)

    def _death(self, crashes: dict[int, list[Disturbance]], part: int, at: int) -> _Death | None:
        for fault in crashes.get(part, ()):
            if fault.start <= at and (fault.end is None or at < fault.end):
                return self._deaths.setdefault((part, fault.start), _Death())
        return None

    def _read_call(self, run: Run, call: Message, following: Sequence[tuple[int, _Death]]) -> None:
        asked = call.operation, call.source, call.name, call.target
        if call.operation and asked in self._asked:
            return
        if len(self._asked) > _REMEMBERED:
            self._asked.clear()
        self._asked.add(asked)
        for dead, death in following:
            is_rival = call.target != dead and run.parts[call.target].role == run.parts[dead].role
            same = (one for one in death.failures if death.calls.get(one.call) == call.text)
            if is_rival and not death.instead and any(_repeats(call, one) for one in same):
                death.instead = call

    def contacts(self, dead: Sequence[int], since: int, until: int | None) -> tuple[int, list[int]]:
        """For the crashes of these processes between two times: when the first was noticed (``since`` if none
        was), and the sorted times at which operations met them."""
        deaths = [
            death
            for (part, at), death in self._deaths.items()
            if part in dead and since <= at and (until is None or at < until)
        ]
        noticed = min((death.failures[0].sent for death in deaths if death.failures), default=since)
        return noticed, sorted(at for death in deaths for at in death.meetings)

    def lines(
        self, dead: Sequence[int], since: int, until: int, named: Callable[[int], str]
    ) -> Iterator[tuple[int, str]]:
        """The first reactions to the crashes of these processes between two times."""
        deaths = {
            part: death for (part, at), death in self._deaths.items() if part in dead and since <= at <= until
        }
        failures = [death.failures[0] for death in deaths.values() if death.failures]
        unheard = [death.unheard for death in deaths.values() if death.unheard]
        repeated = [(death.instead, part) for part, death in deaths.items() if death.instead]
        noticed = min(failures, key=_sent, default=None)
        if noticed:
            who, whom = named(noticed.target), named(noticed.source)
            yield (
                noticed.sent + max(0, noticed.took),
                f"{who} notices that {whom} is gone: {_call(noticed)} fails",
            )
        first = min(unheard, key=_sent, default=None)
        if first and (noticed is None or first.sent < noticed.sent):
            who, whom = named(first.source), named(first.target)
            yield first.sent, f"{who} still sends {first.name}() to {whom}, and gets no error"
        if repeated:
            call, part = min(repeated, key=lambda pair: pair[0].sent)
            who, other = named(call.source), named(call.target)
            yield call.sent, f"{who} retries {_call(call, 'a failed')} on {other} instead of {named(part)}"

    def persistence(
        self, dead: Sequence[int], since: int, named: Callable[[int], str]
    ) -> Iterator[tuple[int, str]]:
        """A line for each of these processes that was still sent messages long after its crash."""
        for (part, at), death in self._deaths.items():
            if part in dead and since <= at <= death.last - _PERSISTENT and death.sent.total() > 1:
                ((name, _),) = death.sent.most_common(1)
                kind = "" if name in _NAMELESS else f", most often {name}()"
                count = f"at least {death.sent.total():,} messages have gone to {named(part)} since its death"
                yield death.last, f"{count}{kind}; their senders cannot know that it will stay dead"


def reactions_in(run: Run) -> Reactions:
    """The reactions in a whole recording."""
    m, found = run.messages, Reactions()
    rows = (
        Message(
            i + 1, m.sent[i], m.took[i], m.source[i], m.target[i], m.kind[i], run.names[m.name[i]],
            m.cause[i] + 1, m.call[i] + 1, m.operation[i] + 1, run.texts[m.text[i]], -1, -1,
        )
        for i in range(len(m.sent))
    )  # fmt: skip
    if run.disturbances:
        found.read(run, rows)
    return found


def _repeats(call: Message, failure: Message) -> bool:
    is_related = call.cause == failure.number or 0 != call.operation == failure.operation
    return is_related and (call.source, call.name) == (failure.target, failure.name)


def _sent(message: Message) -> int:
    return message.sent


def _call(message: Message, article: str = "its") -> str:
    what = "request" if message.name in _NAMELESS else f"call of {message.name}()"
    return f"{article} {what}"
