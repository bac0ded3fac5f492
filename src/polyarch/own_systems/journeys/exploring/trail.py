"""The requests that have led to the present state of the copy.  Going back shortens it, and rewinds."""

from __future__ import annotations

import dataclasses
import time
from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Any, NamedTuple, Protocol

from msgspec.structs import replace

from polyarch.core import Request, Response
from polyarch.own_systems.instruments.feeds.feed import Change
from polyarch.own_systems.journeys.exploring import hints
from polyarch.own_systems.journeys.exploring.addresses import are_alike, own_target, route_of
from polyarch.own_systems.journeys.exploring.pages import Page
from polyarch.own_systems.journeys.exploring.values import INVENTED, Account, Values, columns_of
from polyarch.own_systems.journeys.recording.exchanges import Exchange
from polyarch.own_systems.requests.sending.redirects import REDIRECTS
from polyarch.own_systems.requests.sending.sessions import Session
from polyarch.own_systems.requests.shapes import shape_of

SECONDS, REQUESTS = 165.0, 4000
"""The bounds of an exploration.  No request begins beyond them."""
_MOST_KINDS = 150
"""A run tests 200 kinds of write, and a person may have shown some."""
_HOPS = 6
_CONFLICTS = (400, 402, 409, 410, 412, 422, 423)
_RESTLESS = 3
"""A change that reads of so many routes make, such as the time of the last visit, is nobody's work."""


class Copy(Protocol):
    """A private copy of a system, from which nothing can reach real data."""

    def origin(self, service: str) -> str:
        """The address of a service as a browser knows it.  The front has no name."""

    async def send(self, service: str, request: Request) -> Response:
        """The answer; its status is 0 if there is none."""

    async def changes(self, *, after_a_write: bool) -> list[Change]:
        """What has changed since the last call."""

    async def tables(self) -> Collection[str]:
        """The names of all tables and collections."""

    async def mark(self) -> Any:
        """Name the present state."""

    async def rewind(self, mark: Any) -> bool:
        """Go back to a state.  Returns whether that was possible."""


@dataclasses.dataclass(eq=False)
class Person:
    """One user of the application."""

    name: str
    account: Account
    session: Session = dataclasses.field(default_factory=Session)
    authorization: str = ""
    home: str = "/"
    """The page to which the login has led."""
    has_account: bool = False
    is_given: bool = False
    """Whether the account is from the settings."""


class Effect(NamedTuple):
    """What has happened to a table."""

    table: str
    verb: str
    columns: tuple[str, ...] = ()


@dataclasses.dataclass
class Outcome:
    """What a request and its redirects have done."""

    exchange: Exchange
    page: Page
    work: list[Change]
    """The changes, apart from sessions, caches and the like."""
    has_new_page: bool
    """Whether no page of the route on which it ends was shown before."""

    @property
    def status(self) -> int:
        """The status before any redirect."""
        return self.exchange.response.status

    @property
    def is_accepted(self) -> bool:
        """Whether neither the status nor the body tells of an error."""
        return 0 < self.status < 400 and not shape_of(self.exchange.response).is_error

    @property
    def is_too_late(self) -> bool:
        """Whether it did nothing, for a reason that an earlier write may have given.  Many forms refuse with
        a page or a redirect."""
        return not self.work and (self.status in _CONFLICTS or 0 < self.status < 400)

    @property
    def has_stored_its_words(self) -> bool:
        """Whether its work is certainly its own, and not the late work of an earlier write."""
        words = INVENTED.findall(self.exchange.body.decode(errors="replace"))
        texts = ((change.before or "", change.after or "") for change in self.work)
        return any(word in after and word not in before for before, after in texts for word in words)

    @property
    def effects(self) -> frozenset[Effect]:
        """Its work without the values."""
        return frozenset(map(_effect_of, self.work))

    @property
    def tables(self) -> set[str]:
        """The tables that it has changed."""
        return {effect.table for effect in self.effects}

    @property
    def removes(self) -> bool:
        """Whether it has only made the tables shorter.  An entry in a log does not make up for a row."""
        growth = Counter[str]()
        for change in self.work:
            growth[change.table] += (change.before is None) - (change.after is None)
        return any(rows < 0 for rows in growth.values())


class Point(NamedTuple):
    """A place on the trail."""

    length: int
    mark: Any
    version: int
    sessions: Mapping[Person, Session]


class Trail:
    """The journey so far, and what the exploration has learned."""

    def __init__(
        self, copy: Copy, cookies: Mapping[str, str], seed: int, tell: Callable[[str], object]
    ) -> None:
        """``cookies``: those of the setup, with which everybody begins."""
        self.cookies = cookies
        self.copy, self.values, self.tell = copy, Values(seed), tell
        self.people: list[Person] = []
        self.steps: list[Exchange] = []
        self.tables: Collection[str] = ()
        self.written: set[str] = set()
        """The tables that the journey changes."""
        self.kinds: set[tuple[str, frozenset[Effect]]] = set()
        self.missed: dict[str, str] = {}
        """The writes that were seen and not made, each with the reason."""
        self.share = 1.0
        """The part of the bounds that may be used by now."""
        self.sent, self.began = 0, time.monotonic()
        self._version = 0
        """Counts the requests whose changes would have to be rewound."""
        self._shown: set[str] = set()
        self._readers = defaultdict[Effect, set[str]](set)

    @property
    def may_go_on(self) -> bool:
        """Whether the bounds allow another request."""
        used = (time.monotonic() - self.began) / SECONDS, self.sent / REQUESTS, len(self.kinds) / _MOST_KINDS
        return max(used) < self.share

    def new_person(self, account: Account | None = None) -> Person:
        """Somebody who has not sent anything yet, with a given account or an invented one."""
        taken = {person.name for person in self.people}
        name = next(name for number in range(1, len(taken) + 2) if (name := f"person-{number}") not in taken)
        session = Session(dict(self.cookies))
        self.people.append(Person(name, account or self.values.account(), session, is_given=bool(account)))
        return self.people[-1]

    def untouched_words(self) -> set[str]:
        """The words that occur only in the names of tables that nothing has written yet."""
        return hints.stems_of(" ".join(self.tables)) - hints.stems_of(" ".join(self.written))

    # -- going forward ------------------------------------------------------------------------------------

    async def get(self, person: Person, target: str, service: str = "") -> Outcome:
        """Read a page."""
        return await self.send(person, Request("GET", target), service)

    async def send(self, person: Person, request: Request, service: str = "") -> Outcome:
        """Send a request, and follow its redirects within the application."""
        first = last = await self._exchange(person, request, service)
        own: list[Change] | None = None
        for _ in range(_HOPS):
            location = last.response.headers.get("location", "") if last.response.status in REDIRECTS else ""
            if not location or not (target := own_target(last.target, location)):
                break
            is_repeated = last.response.status in (307, 308)
            if last.writes and not is_repeated:  # what the next page changes is not the form's work
                own = await self.copy.changes(after_a_write=True)
            request = replace(request, target=target) if is_repeated else Request("GET", target)
            last = await self._exchange(person, request, service)
        changes = await self.copy.changes(after_a_write=last.writes)
        work = self._work_in(changes if own is None else own, first)
        self._version += bool(work or (first.writes and (own or changes)))
        has_new_page = last.response.status == 200 and route_of(last.path) not in self._shown
        if has_new_page:
            self._shown.add(route_of(last.path))
        return Outcome(first, Page(last.target, last.response), work, has_new_page)

    async def _exchange(self, person: Person, request: Request, service: str) -> Exchange:
        headers = {**person.session.request("GET", request.target, {}, "").headers, **request.headers}
        if person.authorization:
            headers["authorization"] = person.authorization
        self.sent += 1
        self.tell(f"exploring (requests: {self.sent}, kinds of write: {len(self.kinds)})")
        response = await self.copy.send(service, replace(request, headers=headers))
        person.session.keep_cookies(response)
        self.steps.append(
            Exchange(
                request.method, request.target, headers, request.body, response, service, sender=person.name
            )
        )
        return self.steps[-1]

    def _work_in(self, changes: Sequence[Change], asked: Exchange) -> list[Change]:
        """Files count only if nothing else has changed, since indexes and queues change with many writes."""
        work, files = list[Change](), list[Change]()
        for change in changes:
            effect, is_a_file = _effect_of(change), change.unit in ("file", "line")
            if is_a_file:
                effect = Effect(change.table, "update")
            elif change.expires or hints.BOOKKEEPING.search(change.table):
                continue
            if effect.columns and all(map(hints.CLOCK.search, effect.columns)):
                continue
            if not asked.writes and effect.verb == "update":
                self._readers[effect].add(route_of(asked.target))
            if not is_a_file and len(self._readers[effect]) < _RESTLESS:
                work.append(change)
            elif (
                is_a_file
                and asked.writes
                and not (self._readers[effect] or hints.TRANSIENT.search(change.table))
            ):
                files.append(change)
        return work or files

    def is_new(self, outcome: Outcome) -> bool:
        """Whether the journey has no write of this kind yet."""
        route, effects = _kind_of(outcome)
        return not any(effects == known and are_alike(route, other) for other, known in self.kinds)

    def keep(self, outcome: Outcome) -> None:
        """Count a write as a part of the journey."""
        asked = outcome.exchange
        asked.has_effect = True
        asked.changes_data = asked.writes and any(change.unit != "call" for change in outcome.work)
        if outcome.work or not self.tables:
            self.kinds.add(_kind_of(outcome))
        self.written.update(change.table for change in outcome.work)
        self.values.learn(outcome.work)

    # -- going back ---------------------------------------------------------------------------------------

    async def here(self) -> Point:
        """The present end of the trail."""
        sessions = {person: person.session.copy() for person in self.people}
        return Point(len(self.steps), await self.copy.mark(), self._version, sessions)

    async def back_to(self, point: Point) -> bool:
        """Undo the later requests.  False if the stores cannot be rewound: they then stay in the journey."""
        if self._version != point.version and not await self.copy.rewind(point.mark):
            return False
        self._version = point.version
        del self.steps[point.length :]
        for person, session in point.sessions.items():
            person.session = session.copy()
        return True


def _effect_of(change: Change) -> Effect:
    table = change.table if change.unit in ("row", "document") else change.unit
    if change.before is None or change.after is None:
        return Effect(table, "insert" if change.before is None else "delete")
    before, after = columns_of(change.before), columns_of(change.after)
    return Effect(table, "update", tuple(name for name in after if before.get(name) != after[name]))


def _kind_of(outcome: Outcome) -> tuple[str, frozenset[Effect]]:
    """Reads that do the same are of one kind, whatever their routes."""
    asked = outcome.exchange
    return f"{asked.method} {route_of(asked.path)}" if asked.writes else "", outcome.effects
