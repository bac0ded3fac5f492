"""What an experiment has seen, as plain data.  A copy makes observations, and ``checkers`` judge them."""

from __future__ import annotations

from typing import Literal

from polyarch.core import Done
from polyarch.core.records import Record
from polyarch.diagnosis.oracle.aims import (
    HELD,
    KILLED,
    LATE,
    LOST_REPLY,
    LOST_REQUEST,
    REFUSED,
    SQLITE,
    Aim,
    Call,
)
from polyarch.diagnosis.oracle.outages import Observed
from polyarch.own_systems.instruments.feeds.feed import Change
from polyarch.own_systems.instruments.operations import Connection
from polyarch.runtimes.links.ledger import Exchange
from polyarch.runtimes.links.protocols.names import may_write


class Http(Record, frozen=True, omit_defaults=True):
    """A write over HTTP.  Its texts are digests."""

    request: str
    key: str = ""
    """Its idempotency key."""
    may_have_key: bool = False
    """Whether its body has a field that looks like such a key."""
    status: int = 0
    reply: str = ""
    """Empty unless the body has a number, such as an id."""


class Timed(Record, frozen=True, omit_defaults=True):
    """A call on the wires, in seconds since the request."""

    call: Call
    begin: float
    end: float
    asked: bool = True
    """False for a delivery, or for the reply to a poll."""
    answered: bool = True
    arrived: bool = True
    struck: bool = False
    http: Http | None = None
    redirected: bool = False
    """Whether it belongs to a page to which the request has redirected."""
    database: str = ""
    tables: tuple[str, ...] = ()
    """For a transaction of SQLite: the name of its file, and all tables that it has changed."""
    form: int = 0
    """A checksum of its statement without the values, if it has one."""

    def is_within(self, outer: Timed) -> bool:
        """Whether its caller has made it while answering that call."""
        return self.call.caller == outer.call.callee and outer.begin <= self.begin <= outer.end

    @property
    def ways(self) -> set[str]:
        """The faults that it can have."""
        if self.call.callee == SQLITE:  # it has no reply that could be lost
            return {KILLED, LOST_REQUEST} if may_write(self.call.name) else set()
        return {KILLED, *[LOST_REQUEST, REFUSED, LATE] * self.asked, *[LOST_REPLY, HELD] * self.answered}


class Answer(Record, frozen=True, omit_defaults=True):
    """What a user has received."""

    request: str
    outcome: Literal["accepted", "error", "none"]
    """An error status that the visit expects counts as accepted."""
    status: str = ""
    seconds: float = 0.0
    found: int | None = None
    """How often its read-back finds the work."""
    body: str = ""
    """For a probe: a digest of the body without the visit's own value."""
    mark: str = ""
    """In a load: the value of ``{unique}`` in its visit."""
    words: frozenset[int] = frozenset()
    """If two requests were sent: a checksum of each word in the body."""

    @property
    def accepted(self) -> bool:
        """Whether the user was told of a success."""
        return self.outcome == "accepted"


class Page(Record, frozen=True, omit_defaults=True):
    """What a person is shown for a step of the journey."""

    request: str
    person: str
    status: int
    """0 if there was no answer."""
    location: tuple[str, ...] = ()
    """The parts of the address to which it redirects."""
    words: tuple[str, ...] = ()
    offers: frozenset[str] = frozenset()
    """The values among which it lets its reader choose."""
    is_accepted: bool = True
    elements: bytes = b""
    """Where each element or object begins and ends among the words, as an ``array`` of the type ``I``."""
    age: float = 0.0
    """The seconds since the journey began."""
    is_out_of_reach: bool = False
    """Whether nobody could ask for it, for lack of its link.  It then has no answer."""


class Recovery(Record, frozen=True, omit_defaults=True):
    """What it took for later visits to work."""

    cure: Literal["", "unlock", "restart"] = ""
    locks: tuple[Change, ...] = ()
    """The keys that were deleted."""
    crashed: tuple[str, str] | None = None
    """A service that has exited without a restart policy, and its error."""
    ended: tuple[str, ...] = ()
    """The services that have exited, whether or not they were restarted."""


class Observation(Record, frozen=True, kw_only=True, omit_defaults=True):
    """Some requests, the faults that they met, and all that followed."""

    aims: tuple[Aim, ...] = ()
    hit: bool = True
    """Whether all requests were sent, and all faults struck."""
    marks: tuple[str, ...] = ()
    """The values of ``{unique}``."""
    answers: tuple[Answer, ...] = ()
    probes: tuple[Answer, ...] = ()
    """The answers to reads that were sent afterwards."""
    calls: tuple[Timed, ...] = ()
    changes: tuple[Change, ...] = ()
    recovery: Recovery = Recovery()
    overlapped: int = 0
    """In a race: the number of calls that began while the first request was held."""
    gap: str = ""
    """Why ``changes`` or ``history`` is incomplete."""
    note: str = ""
    outage: Observed | None = None
    """For a load: what happened to the parts that were broken."""
    history: tuple[Done, ...] = ()
    """Before the first fault: the requests in full.  The fields below belong to it."""
    seconds: float = 0.0
    exchanges: tuple[Exchange, ...] = ()
    """All round trips between processes, in the order of their starts."""
    epoch: float = 0.0
    """The time of the exchanges at which that of the history was 0."""
    connections: tuple[Connection, ...] = ()
    """Those that were open at the end."""
    processor: dict[str, float] = {}
    """By service, the core seconds."""
    rewound: bool = False
    """Whether the stores were put back first, so that even the ids of new rows are as in other runs."""
    span: float = 0.0
    """For several requests without late work: the seconds until the last answer, with the pauses between."""
    is_double_click: bool = False
    """Whether one user has sent the same request twice."""
    failing: tuple[Answer, ...] = ()
    """The pages that fail afterwards, although they worked when they were shown."""
    pages: tuple[Page, ...] = ()
    """If the journey went on: what its people were shown."""
    caveat: str = ""
    """Why it can show a bug, but cannot rule one out."""
    was_locked_out: bool = False
    """In a race: whether the store said that the second request was waiting for a lock."""
    was_held_up: bool = False
    """In a race: whether the second request had no answer yet when the first was released."""
    has_collided: bool = False
    """Whether a race has failed because its program does not wait for the lock of SQLite."""
    was_held_early: bool = False
    """Whether it was held before its transaction, because that cannot wait for the lock after a read."""

    @property
    def is_valid(self) -> bool:
        """Whether it is complete, and its plan was carried out."""
        return self.hit and not self.gap


class Undisturbed(Record, frozen=True, kw_only=True, omit_defaults=True):
    """The observations of a whole system before the first fault."""

    idle: tuple[Observation, ...]
    """Without requests.  The first comes before all others, and the rest after them."""
    single: tuple[Observation, ...] = ()
    """One request at a time."""
    load: Observation = Observation()
    kinds: tuple[str, ...] = ()
    """The kinds of request in the scripts."""
    members: tuple[str, ...] = ()
    """The service that gets the requests, and the others of its cluster."""
    fronts: dict[str, str] = {}
    """The services that users talk to, with the reasons."""
    own: tuple[str, ...] = ()
    """The user's own programs."""
    links: tuple[tuple[str, str], ...] = ()
    """The pairs of services that have talked to each other since their start."""
    ended: dict[str, str] = {}
    """The services that have failed by themselves, with the causes."""
    logged: dict[str, str] = {}
    """By kind of request, the errors that services log for it."""

    @property
    def is_scripted(self) -> bool:
        """False if the user's own tool sends the requests."""
        return bool(self.kinds)


class Context(Record, frozen=True, kw_only=True, omit_defaults=True):
    """What is known about the whole system."""

    products: dict[str, str] = {}
    """By service; empty for the user's own programs."""
    feeds: tuple[str, ...] = ()
    """The stores whose changes are seen."""
    hidden: dict[str, str] = {}
    """Why a store, or a table (``db orders``), is not."""
    caches: tuple[str, ...] = ()
    """The stores that are called so.  A difference in their keys is never more than a doubt."""
    ignored: tuple[str, ...] = ()
    once: tuple[str, ...] = ()
    """The requests that must not do their work again."""
    idle: tuple[tuple[str, str, str], ...] = ()
    """The caller, callee and name of the calls that are made without any request."""
    pauses: tuple[tuple[str, str, str, float], ...] = ()
    """The same calls, with the seconds for which their callers sleep between them."""
    background: tuple[Change, ...] = ()
    """What changes without any request."""
    of_reads: tuple[Change, ...] = ()
    """What requests change that only read: caches and access logs."""
    cached: tuple[tuple[str, str], ...] = ()
    """The stores and families of keys that a journey has used as a cache; see ``usual.caches``."""
    unconsumed: tuple[tuple[str, str], ...] = ()
    """The brokers and topics for which the system has no consumer group."""
