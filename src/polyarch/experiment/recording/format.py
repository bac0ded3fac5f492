"""A recording: all messages of a run, as a file for ``polyarch view``.

Times are whole microseconds since the load began.  Messages and operations are stored in columns, because
there are many of them: the k-th value of each column belongs to the k-th message.
"""

from __future__ import annotations

import dataclasses
import gzip
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

import msgspec

from polyarch.core import Done, Failure, Record, Request, Response, Verdict
from polyarch.core.picture import Snapshot
from polyarch.core.redaction import redacted, without_secrets
from polyarch.core.suggestions import shell_line
from polyarch.experiment.recording.contents import arguments_in_words, value_in_words
from polyarch.experiment.results import outputs
from polyarch.experiment.results.files import write_file
from polyarch.experiment.results.run import Comparison
from polyarch.experiment.results.stored import RECORDING
from polyarch.runtimes.faults.kinds import FAULTS, WRITTEN

CALL, ANSWER, FAILURE, ONEWAY = range(4)
"""Kinds of messages."""
type Locate = Callable[[Any], tuple[float, str] | None]
"""``Architecture.locate``"""


class Part(Record, omit_defaults=True):
    """A process of the system, or of its clients."""

    name: str
    role: str
    component: str = ""
    """The product, if it is third-party software: ``PostgreSQL``."""
    place: float | None = None
    """Its position on a ring, from 0 to 1, in recordings without ``Run.pictures``."""


class Messages(Record):
    """Messages between processes, in the order of sending."""

    sent: list[int] = []
    took: list[int] = []
    """Microseconds until it arrived; -1: it was lost."""
    source: list[int] = []
    """The number of the sending process."""
    target: list[int] = []
    kind: list[int] = []
    name: list[int] = []
    """Its index in ``Run.names``."""
    cause: list[int] = []
    """The message that its sender was handling, or whose answer was late; -1: a timer, or the start of an
    operation."""
    call: list[int] = []
    """For an answer or a failure, the message that it answers; -1: unknown."""
    operation: list[int] = []
    """The operation that caused it; -1: none, or one whose messages were omitted."""
    text: list[int] = []
    """Its content: the index in ``Run.texts``."""


class Operations(Record):
    """The clients' operations, ordered by their intended start."""

    begin: list[int] = []
    """The intended start, from which latency is measured."""
    end: list[int] = []
    name: list[int] = []
    """Its index in ``Run.names``."""
    outcome: list[int] = []
    """0: it succeeded, or was correctly refused; 1: it failed; 2: the outcome is unknown."""
    client: list[int] = []
    asked: list[int] = []
    """Its arguments: the index in ``Run.texts``."""
    got: list[int] = []
    """Its result, or the failure's code, likewise."""


class Disturbance(Record, omit_defaults=True):
    """A fault as it was injected."""

    kind: str
    who: tuple[int, ...]
    """The affected processes; for a fault of links, the senders."""
    to: tuple[int, ...] = ()
    """For a fault of links: the receivers."""
    start: int = 0
    end: int | None = None
    """When it was healed (a crashed process runs again); None: it lasted until the end of the load."""
    amount: float = 0.0
    """In the unit of its kind, such as a probability or seconds."""

    def __post_init__(self) -> None:
        if self.kind not in WRITTEN or FAULTS[self.kind].recorded_as != self.kind:
            raise ValueError(f"unknown fault {self.kind[:40]!r}")


class Leads(Record, array_like=True):
    """The process that leads from a given time on."""

    at: int
    who: int
    """-1: none does."""


class Change(Record, array_like=True):
    """The picture of a node from a given time on."""

    at: int
    node: int
    """Its index in ``Pictures.nodes``."""
    picture: Snapshot
    says: str = ""
    """The sentence that tells the change of its role or its links; empty if only its state has changed."""


class Delivered(Record, array_like=True):
    """A node has delivered a message that is meant for all nodes."""

    at: int
    node: int
    """Its index in ``Pictures.nodes``."""
    message: int | None
    """None: some of the node's deliveries are unknown."""


class Pictures(Record):
    """The pictures of the nodes that declare one."""

    nodes: tuple[str, ...] = ()
    """Their addresses."""
    parts: tuple[int, ...] = ()
    """The number of each one's process."""
    changes: tuple[Change, ...] = ()
    events: int = 0
    """Number of changes of roles and links, including those that were omitted to limit the size."""
    senders: tuple[int, ...] = ()
    """For each message, the index of the sending node, or -1; empty unless nodes share a process."""
    receivers: tuple[int, ...] = ()


class Violated(Record):
    """A violated promise."""

    promise: str
    detail: str
    at: int
    """When that was noticed."""
    operations: tuple[int, ...] = ()
    """Operations that contradict each other."""
    headline: str = ""
    """What went wrong, if the recording alone does not tell."""
    limits: str = ""
    """What the check cannot see."""
    causes: tuple[tuple[int, str], ...] = ()
    """The times and descriptions of what the disturbances do not show, such as lost writes."""
    folded: tuple[int, ...] = ()
    """The messages of the final audit that are shown only on request."""


class LeftOut(Record):
    """Parts that were omitted to limit the size."""

    messages: int = 0
    operations: int = 0
    """Operations whose messages were omitted; the operations themselves are included."""
    why: str = ""


class Run(Record):
    """The recording of one architecture under one load."""

    architecture: str
    job: str
    runtime: str
    seed: int
    command: str
    """The command that repeats the run."""
    parameters: dict[str, Any]
    duration: int
    """Duration of the load."""
    rate: float | None
    clients: int | None
    parts: tuple[Part, ...]
    """All processes, clients first."""
    names: tuple[str, ...]
    """Names of messages and operations."""
    texts: tuple[str, ...]
    messages: Messages
    operations: Operations
    disturbances: tuple[Disturbance, ...] = ()
    leaders: tuple[Leads, ...] = ()
    checks: tuple[Verdict, ...] = ()
    violated: Violated | None = None
    left_out: LeftOut = LeftOut()
    pictures: Pictures = Pictures()
    keys: dict[str, tuple[float, str]] = {}
    """By the text of an operation's arguments: the place of its key on the ring, and the key's identifier."""


class Recording(Record):
    """The recording of one run, or of those of a comparison."""

    runs: tuple[Run, ...]
    comparison: Comparison | None = None
    polyarch: str = RECORDING.mark
    """The format of this file."""

    def save(self, file: str | Path) -> None:
        """Write it as JSON; compressed if the name ends with ``.gz``."""
        data = msgspec.json.encode(without_secrets(self))
        write_file(
            file, gzip.compress(data, 6, mtime=0) if str(file).endswith(".gz") else data, outputs.RECORDING
        )


def load_recording(file: str | Path) -> Recording:
    """Read a file written by ``Recording.save``; ``ValueError`` if it is invalid."""
    try:
        recording = RECORDING.decode(RECORDING.limit.json(file), Recording, file)
        for run in recording.runs:
            _check_numbers(run)
    except (msgspec.MsgspecError, UnicodeDecodeError) as error:
        raise ValueError(f"{file} is not a recording of polyarch run --record: {error}") from None
    return recording


def _check_numbers(run: Run) -> None:
    """Check that the columns fit together, and that their numbers refer to something."""
    m, o = run.messages, run.operations
    for table in m, o:
        if len({len(column) for column in msgspec.structs.astuple(table)}) > 1:
            raise msgspec.ValidationError(
                f"the columns of its {type(table).__name__.lower()} differ in length"
            )
    p = run.pictures
    if len(p.nodes) != len(p.parts) or not len(p.senders) == len(p.receivers) in (0, len(m.sent)):
        raise msgspec.ValidationError("the columns of its pictures differ in length")
    disturbed = [who for fault in run.disturbances for who in (*fault.who, *fault.to)]
    for what, least, count, columns in (
        ("process", 0, len(run.parts), (m.source, m.target, disturbed, p.parts)),
        ("node", 0, len(p.nodes), ([change.node for change in p.changes],)),
        ("node", -1, len(p.nodes), (p.senders, p.receivers)),
        ("process", -1, len(run.parts), ([one.who for one in run.leaders],)),
        ("name", 0, len(run.names), (m.name, o.name)),
        ("text", 0, len(run.texts), (m.text, o.asked, o.got)),
        ("message", -1, len(m.sent), (m.cause, m.call)),
        ("operation", -1, len(o.begin), (m.operation, run.violated.operations if run.violated else ())),
        ("kind of message", 0, 4, (m.kind,)),
        ("outcome", 0, 3, (o.outcome,)),
    ):
        if any(column and not least <= min(column) <= max(column) < count for column in columns):
            raise msgspec.ValidationError(f"it refers to a {what} that it does not have")


# -- words ------------------------------------------------------------------------------------------------


_WIDEST, _NARROWEST = 60, 14
"""The most characters of a message's content, and the least to which one of its values is cut."""


def in_words(kind: int, value: Any) -> str:
    """A short text with a message's content."""
    if kind == FAILURE:
        return value.code if isinstance(value, Failure) else str(value)
    if kind == ANSWER:
        return _listed((value,))
    if isinstance(value, tuple) and len(value) == 1 and isinstance(value[0], Request):
        return _short(f"{value[0].method} {value[0].target}")
    return _listed(value)


def _listed(values: Sequence[Any]) -> str:
    """The values in a short text.  The longest are cut first, so that the short ones after them remain."""
    text = ", ".join(map(_plain, values))
    if len(text) > _WIDEST and redacted(text[:1000]) == text[:1000]:  # a cut could disguise a secret
        text = _fitted(values, _WIDEST)
    return _short(text)


def _fitted(values: Sequence[Any], room: int) -> str:
    """The values within ``room`` characters, if possible."""
    texts = [_plain(value) for value in values]
    for place in sorted(range(len(texts)), key=lambda place: (len(texts[place]), place), reverse=True):
        most = max(_NARROWEST, len(texts[place]) + room - len(", ".join(texts)))
        if len(texts[place]) <= most:
            break
        head, items, tail = _opened(values[place])
        inner = head + _fitted(items, most - len(head + tail)) + tail
        texts[place] = inner if items and len(inner) <= most else _short(texts[place], most)
    return ", ".join(texts)


def _opened(value: Any) -> tuple[str, Sequence[Any], str]:
    """The items of a record or a list, between the texts that enclose them.  Other values have none."""
    if isinstance(value, msgspec.Struct) and not isinstance(value, Response):
        return f"{type(value).__name__}(", msgspec.structs.astuple(value), ")"
    if isinstance(value, tuple | list):
        return "[", value[:8], ", …]" if len(value) > 8 else "]"
    return "", (), ""


def _plain(value: Any) -> str:
    """A short text for a value: records by their fields' values."""
    if isinstance(value, Response):
        return str(value.status)
    head, items, tail = _opened(value)
    if head:
        return head + ", ".join(map(_plain, items)) + tail
    if isinstance(value, bytes | str) and len(value) > 80:
        value = (redacted(value[:1000]) if isinstance(value, str) else value)[:80]
    return repr(value)


def _short(text: str, most: int = _WIDEST) -> str:
    text = redacted(text[:1000])  # first, because a secret that was cut short might not be recognised
    return text if len(text) <= most else text[: most - 1] + "…"


def command_line(verb: str, *words: str, options: Any = None, parameters: Mapping[str, Any] = {}) -> str:
    """The equivalent command line.  ``options``: a dataclass, whose defaults are omitted."""
    fields = dataclasses.fields(options) if options is not None else ()
    given = {f.name: value for f in fields if (value := getattr(options, f.name)) != f.default}
    return shell_line(verb, *words, options={**given, **parameters})


# -- what a recorder has noted ------------------------------------------------------------------------------


class Sent:
    """A message as it was sent.  Times are nanoseconds of the session."""

    __slots__ = (
        "arrival", "call", "cause", "exchange", "kind", "method", "number", "operation", "sender", "target",
        "time", "value",
    )  # fmt: skip

    def __init__(
        self, number: int, time: int, arrival: int | None, sender: str, target: str, kind: int, method: str,
        value: Any, cause: int, exchange: int, operation: int,
    ) -> None:  # fmt: skip
        self.number = number
        self.time = time
        self.arrival = arrival
        self.sender = sender
        self.target = target
        self.kind = kind
        self.method = method
        self.value = value
        self.cause = cause
        self.call = 0
        self.exchange = exchange
        self.operation = operation

    @property
    def whole(self) -> int:
        """The group that is kept or omitted as a whole: all messages of an operation, or of an exchange that
        a timer started."""
        return self.operation or -self.exchange


@dataclasses.dataclass
class Taken:
    """The data of a recorder, in the session's units and names."""

    parts: tuple[Part, ...]
    homes: Mapping[str, int]
    """The number of each address's process."""
    messages: Sequence[Sent]
    disturbances: Sequence[Mapping[str, Any]]
    leaders: Sequence[tuple[int, str | None]]
    dropped: int
    """Number of omitted messages."""
    begin: int
    end: int
    pictures: Pictures = dataclasses.field(default_factory=Pictures)
    """The nodes and their changes, in the session's time."""
    parameters: Mapping[tuple[str, str], Sequence[str]] = dataclasses.field(default_factory=dict)
    """The names of arguments, by the receiver's role and the message's name."""

    def text_of(self, message: Sent) -> str:
        """A message's content in words."""
        if message.kind == FAILURE:
            return in_words(FAILURE, message.value)
        if message.kind == ANSWER:
            return value_in_words(message.value)
        role = self.parts[self.homes[message.target]].role
        return arguments_in_words(message.value, self.parameters.get((role, message.method), ()))

    def between_processes(self) -> list[Sent]:
        """The messages that a recording has, in its order."""
        during = (m for m in self.messages if self.begin <= m.time <= self.end)
        return [m for m in during if self.homes[m.sender] != self.homes[m.target]]


class _Numbered(dict[str, int]):
    """Numbers texts in the order of their first use."""

    def __missing__(self, text: str) -> int:
        number = self[text] = len(self)
        return number


def assembled(
    taken: Taken,
    history: Sequence[tuple[int, Done]],
    *,
    since: float,
    answers: frozenset[str],
    conflict: Sequence[Done] = (),
    violated: Violated | None = None,
    changes: Sequence[tuple[float, float, float]] = (),
    locate: Locate = lambda _: None,
    **about: Any,
) -> Run:
    """Assemble the recording of a run.  ``history``: each operation with its number (0: none), in seconds,
    with the load's beginning at ``since``; ``answers``: codes of refusals that are correct results;
    ``conflict``: operations that contradict each other; ``changes``: of the load; ``about``: the other fields
    of a ``Run``."""
    names, texts = _Numbered(), _Numbered()
    parts = {part.name: number for number, part in enumerate(taken.parts)}
    seen = {(one.client, one.start) for _, one in history}
    late = [(0, one) for one in conflict if (one.client, one.start) not in seen]  # reads of the final state
    # Another load may have followed.
    until = since + (taken.end - taken.begin) * 1e-9
    mine = [one for one in (*history, *late) if since - 1e-6 <= one[1].intended <= until or one[1].client < 0]
    mine.sort(key=lambda one: one[1].intended)
    last = (taken.end - taken.begin) // 1000
    done, keys = Operations([], [], [], [], [], [], []), {}
    for _, one in mine:
        final = one.client < 0  # a read of the final state, after the load
        done.begin.append(last if final else round((one.intended - since) * 1e6))
        done.end.append(last if final else round((one.end - since) * 1e6))
        done.name.append(names[one.name])
        done.outcome.append(outcome_of(one, answers))
        done.client.append(one.client)
        done.asked.append(texts[asked := asked_in(one)])
        done.got.append(texts[result_of(one)])
        if one.arguments and (key := locate(one.arguments[0])):
            keys[asked] = key
    places = {number: place for place, (number, _) in enumerate(mine) if number}
    messages = _columns(taken, places, names, texts)
    if violated is not None:
        those = {(one.client, one.start) for one in conflict}
        found = (place for place, (_, one) in enumerate(mine) if (one.client, one.start) in those)
        violated = msgspec.structs.replace(violated, operations=tuple(found))
    left_out = LeftOut()
    if taken.dropped:
        left_out = LeftOut(taken.dropped, len(mine) - len({*messages.operation} - {-1}), _WHY)
    return Run(
        parts=taken.parts,
        names=tuple(names),
        texts=tuple(texts),
        messages=messages,
        operations=done,
        disturbances=(*_disturbances(taken, parts), *_changes(changes, last)),
        leaders=tuple(
            Leads(max(0, at - taken.begin) // 1000, -1 if who is None else parts[who])
            for at, who in taken.leaders
        ),
        violated=violated,
        left_out=left_out,
        pictures=_pictures(taken),
        keys=keys,
        **about,
    )


def outcome_of(done: Done, answers: frozenset[str]) -> int:
    """An operation's value in ``Operations.outcome``."""
    if done.outcome == "ok" or done.code in answers:
        return 0
    return 1 if done.outcome == "fail" else 2


def result_of(done: Done) -> str:
    """An operation's result in short, or the code of its failure."""
    if done.outcome != "ok":
        return done.code
    return in_words(ANSWER, done.value) if _is_simple(done.value) else value_in_words(done.value)


def asked_in(done: Done) -> str:
    """An operation's arguments in short."""
    is_simple = all(map(_is_simple, done.arguments))
    return in_words(CALL, done.arguments) if is_simple else arguments_in_words(done.arguments)


def _is_simple(value: Any) -> bool:
    """Whether it is written as in a program, so that the values of operations can be compared."""
    return value is None or isinstance(value, str | int)


def _pictures(taken: Taken) -> Pictures:
    """The pictures during the load."""
    nodes = taken.pictures.nodes
    first = {change.node: change for change in taken.pictures.changes if change.at <= taken.begin}
    changes = [Change(0, change.node, change.picture) for change in first.values()]
    events = taken.pictures.events
    for change in taken.pictures.changes:
        if taken.begin < change.at <= taken.end:
            changes.append(msgspec.structs.replace(change, at=(change.at - taken.begin) // 1000))
        elif change.says:
            events -= 1
    parts = tuple(taken.homes[address] for address in nodes)
    numbers = {address: number for number, address in enumerate(nodes)}
    messages = taken.between_processes() if len(set(parts)) < len(parts) else []
    return Pictures(
        nodes,
        parts,
        tuple(changes),
        events,
        senders=tuple(numbers.get(message.sender, -1) for message in messages),
        receivers=tuple(numbers.get(message.target, -1) for message in messages),
    )


_WHY = (
    "Operations are omitted with all their messages, evenly over the run; failed ones, and those "
    "near the beginning and the end of a fault, are omitted last."
)


def _columns(taken: Taken, operations: Mapping[int, int], names: _Numbered, texts: _Numbered) -> Messages:
    """The messages between processes during the load."""
    homes, begin = taken.homes, taken.begin
    made = Messages([], [], [], [], [], [], [], [], [], [])
    places: dict[int, int] = {}
    for m in taken.between_processes():
        places[m.number] = len(made.sent)
        made.sent.append((m.time - begin) // 1000)
        made.took.append(-1 if m.arrival is None else (m.arrival - m.time) // 1000)
        made.source.append(homes[m.sender])
        made.target.append(homes[m.target])
        made.kind.append(m.kind)
        made.name.append(names[m.method])
        made.cause.append(places.get(m.cause, -1))
        made.call.append(places.get(m.call, -1))
        made.operation.append(operations.get(m.operation, -1))
        made.text.append(texts[taken.text_of(m)])
    return made


def _disturbances(taken: Taken, parts: Mapping[str, int]) -> Iterator[Disturbance]:
    """The faults of processes and links during the load."""
    begin, last = taken.begin, taken.end

    def those(names: Sequence[str] | None) -> tuple[int, ...]:
        return tuple(parts[name] for name in (parts if names is None else names) if name in parts)

    for noted in taken.disturbances:
        start, end = noted["start"], noted["end"]
        if start <= last and (end is None or end >= begin):
            yield Disturbance(
                kind=noted["kind"],
                who=those(noted["who"]),
                to=those(noted["to"]),
                start=max(0, start - begin) // 1000,
                end=None if end is None or end > last else (end - begin) // 1000,
                amount=noted["amount"],
            )


def _changes(changes: Sequence[tuple[float, float, float]], last: int) -> Iterator[Disturbance]:
    """The changes of the load."""
    for start, end, factor in changes:
        if start * 1e6 <= last:
            until = None if end * 1e6 > last else round(end * 1e6)
            yield Disturbance(kind="load", who=(), start=round(start * 1e6), end=until, amount=factor)
