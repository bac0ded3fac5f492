"""Messages and operations as the live page gets them, while the run goes on.

They refer to each other by the recorder's numbers, because a cause may have been in an earlier report, and a
message's operation may end in a later one.  Times are microseconds since the load began.
"""

from __future__ import annotations

from collections.abc import Sequence

from polyarch.core import Done, Record
from polyarch.experiment.recording.format import Locate, Taken, asked_in, outcome_of, result_of

_MOST = 100
"""Number of successful operations in a report, and of failed ones: a sample if there are more."""


class Message(Record, array_like=True):
    """A row of ``Messages``.  0 stands for no message, and for no operation."""

    number: int
    sent: int
    took: int
    source: int
    target: int
    kind: int
    name: str
    cause: int
    call: int
    operation: int
    text: str
    sender: int
    receiver: int


class Operation(Record, array_like=True):
    """A row of ``Operations``."""

    number: int
    begin: int
    end: int
    name: str
    outcome: int
    client: int
    asked: str
    got: str
    key: tuple[float, str] | None = None
    """The place of the operation's key on the ring, and the key's identifier."""


class News:
    """Makes the rows of one report after another."""

    def __init__(self, answers: frozenset[str], locate: Locate) -> None:
        """``answers``: codes of refusals that are correct results."""
        self._answers = answers
        self._locate = locate
        self._awaited: set[int] = set()
        """Operations whose messages were reported, so that no sample may omit them."""

    def messages(self, taken: Taken) -> list[Message]:
        """The rows of the messages between processes."""
        nodes = {address: number for number, address in enumerate(taken.pictures.nodes)}
        rows = [
            Message(
                number=message.number,
                sent=(message.time - taken.begin) // 1000,
                took=-1 if message.arrival is None else (message.arrival - message.time) // 1000,
                source=taken.homes[message.sender],
                target=taken.homes[message.target],
                kind=message.kind,
                name=message.method,
                cause=message.cause,
                call=message.call,
                operation=message.operation,
                text=taken.text_of(message),
                sender=nodes.get(message.sender, -1),
                receiver=nodes.get(message.target, -1),
            )
            for message in taken.between_processes()
        ]
        self._awaited.update(row.operation for row in rows if row.operation)
        return rows

    def operations(self, ended: Sequence[tuple[int, Done]], since: float) -> list[Operation]:
        """The rows of a sample of operations.  ``since``: the beginning of the load, in seconds."""
        outcomes = [outcome_of(done, self._answers) for _, done in ended]
        good = [place for place, outcome in enumerate(outcomes) if not outcome]
        bad = [place for place, outcome in enumerate(outcomes) if outcome]
        sample = {*good[:: 1 + len(good) // _MOST], *bad[:: 1 + len(bad) // _MOST]}
        rows = [
            Operation(
                number=number,
                begin=round((done.intended - since) * 1e6),
                end=round((done.end - since) * 1e6),
                name=done.name,
                outcome=outcomes[place],
                client=done.client,
                asked=asked_in(done),
                got=result_of(done),
                key=self._locate(done.arguments[0]) if done.arguments else None,
            )
            for place, (number, done) in enumerate(ended)
            if (place in sample or number in self._awaited) and done.intended >= since - 1e-6
        ]
        self._awaited.difference_update(number for number, _ in ended)
        return rows
