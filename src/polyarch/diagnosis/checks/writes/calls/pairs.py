"""Chooses which requests race, and at which calls, from what they read and write."""

from __future__ import annotations

import itertools
import json
import re
from collections import Counter
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from polyarch.diagnosis.copy.journey import Request
from polyarch.diagnosis.copy.scenario import FIRST, Scenario, Send
from polyarch.diagnosis.findings.request_names import route_of
from polyarch.diagnosis.oracle.aims import SQLITE, Call
from polyarch.diagnosis.oracle.checkers.differences import is_a_token
from polyarch.diagnosis.oracle.usual.facts import TIME, Place, place_of
from polyarch.diagnosis.oracle.usual.requests import Usual
from polyarch.diagnosis.oracle.usual.sent import verb_of
from polyarch.runtimes.links.protocols.names import may_write

_QUICK, _MOST = 4, 24
"""The most calls at which one pair is tried."""
_TRANSACTIONS = 2
"""Further transactions of a long request that are held at their first write."""
_NEAR = 100
"""Requests that lie further apart in a journey race only if they change the same row."""
_MOST_DISTANT = 10
"""The distant rivals of one request.  A test suite may change one row in hundreds of ways."""
_SHORT = 12
"""A request with more calls reads so many tables that a common one says little.  It gets only the nearest of
such rivals."""
OF_ANOTHER_USER = "of another user"
FARTHEST = 60
"""The most repetitions that lead to the last item."""


class Pair(NamedTuple):
    """A request that is held, and what runs meanwhile."""

    first: Request
    second: Send | None
    """None: only the workers."""
    repeats: int = 0
    """How often the first is sent beforehand, so that only one more succeeds."""
    holds_worker: bool = False
    """Whether the worker that gets its job is held instead."""
    other_instance: int = FIRST
    """The instance for whichever is sent second."""

    @property
    def sent(self) -> tuple[Send, ...]:
        """Both, in order."""
        return (Send(self.first), self.second) if self.second else (Send(self.first),)

    def scenario(self, sent: Sequence[Send], held: Call | None = None) -> Scenario:
        """A scenario for some of them.  All such scenarios begin in the same state."""
        earlier, later = self.in_order
        before = *_preparing(earlier, later), *(self.first,) * self.repeats
        cached = tuple(request for request in (earlier, later) if _fills_a_cache(request))
        scenario = Scenario(earlier, tuple(sent), before, cached).across(self.other_instance)
        return scenario.with_race(held) if held else scenario

    @property
    def orders(self) -> list[Scenario]:
        """The scenarios that send them one after the other."""
        if len({*self.sent}) == 1:
            return [self.scenario(self.sent)]
        return [self.scenario(self.sent), self.scenario(self.sent[::-1])]

    @property
    def in_order(self) -> tuple[Request, Request]:
        """Both requests, as their route has them."""
        requests = sorted((one.request for one in self.sent), key=lambda one: one.at)
        return requests[0], requests[-1]

    @property
    def other(self) -> str:
        """``a second POST /redeem``"""
        if self.second is None:
            return " and ".join(sorted(self.first.usual.workers))
        if self.second.request.person != self.first.person:
            return f"{self.second.request.name} {OF_ANOTHER_USER}"
        return (
            f"a second {self.first.name}"
            if self.second.request.name == self.first.name
            else self.second.request.name
        )


def twice(request: Request) -> Scenario:
    """The serial order of a double click."""
    return Pair(request, Send(request)).orders[0]


def pairs_of(request: Request) -> Iterator[Pair]:
    """A double click, the workers, and the requests that touch the same rows or keys."""
    yield Pair(request, Send(request))
    if request.usual.workers:
        yield Pair(request, None)
        yield from _with_a_worker(request)
    yield from (Pair(request, Send(other)) for other in _rivals(request))


def pairs_of_readers(requests: Sequence[Request]) -> Iterator[Pair]:
    """Two users who read, and a read that fills a cache beside a write of what it has read."""
    reads = [one for one in requests if one.usual.is_read and one.calls and one.works]
    readers = {*reads}
    for read in {one.name: one for one in reversed(reads)}.values():
        names = [call.name for call in read.calls]
        alike = (one for one in _near(read) if one in readers and [call.name for call in one.calls] == names)
        if other := next((one for one in alike if one.person != read.person), None):
            yield Pair(read, Send(other))
        if _fills_a_cache(read):
            yield from (Pair(read, Send(other)) for other in _rivals(read)[:2])


def _with_a_worker(request: Request) -> Iterator[Pair]:
    """A worker meets its replicas, its next run, other timers, and the writers of what it has read."""
    usual, processes = request.usual, [*request.route.observer.services.values()]
    own = [call for call in usual.calls if call.caller in usual.workers]
    known = {(call.caller, call.callee, call.name) for call in own}
    timers = [Call("", *call) for call in usual.context.idle if call not in known]
    has_replicas = any(processes.count(worker) > 1 for worker in usual.workers)
    if has_replicas or _tables(timers) & _tables(own) or may_meet_its_next_run(usual):
        yield Pair(request, None, holds_worker=True)
    # The call that brings its job may be an UPDATE … RETURNING.
    read = _tables([call for call in own if call in _reads(request) or not usual.calls[call].asked])
    for other in _near(request):
        pair = Pair(request, Send(other), holds_worker=True)
        if _tables(other.usual.writes) & read and not _needs_a_value(*pair.in_order[::-1]):
            yield pair


def may_meet_its_next_run(usual: Usual) -> bool:
    """Whether a worker finds its job with a query, and does work before it marks that table.  A timer such
    as cron does not wait for its last run."""
    polls = [call for call, timed in usual.calls.items() if not timed.asked and verb_of(call) == "SELECT"]
    marks = [call for call in usual.job_writes if _tables([call]) & _tables(polls)]
    return bool(marks) and marks[0] != usual.job_writes[0]


def _needs_a_value(later: Request, earlier: Request) -> bool:
    between = earlier.route.requests[earlier.at : later.at]
    return any(f"{{{name}}}" in str(later.step.request) for one in between for name in one.step.capture)


def _near(request: Request) -> list[Request]:
    """The other requests of its route, the nearest first."""
    around = request.route.requests[max(0, request.at - _NEAR) : request.at + _NEAR]
    others = (one for one in around if one is not request and one.works and one.samples)
    return sorted(others, key=lambda one: (abs(one.at - request.at), -one.at))


def _distant(request: Request) -> list[Request]:
    """The distant writes that change one of its rows: one of each name, the rarest row first."""
    rows = _shared_rows(request)
    far = (other for other in request.route.requests if not -_NEAR <= other.at - request.at < _NEAR)
    writes = (other for other in far if rows and other.works and other.samples and other.samples[0].changes)
    shared = {other: common for other in writes if (common := rows & _shared_rows(other))}
    writers = Counter(row for common in shared.values() for row in common)

    def rank(other: Request) -> tuple[int, int]:
        return min(writers[row] for row in shared[other]), abs(other.at - request.at)

    by_name: dict[str, Request] = {}
    for other in sorted(shared, key=rank):
        by_name.setdefault(other.name, other)
    return [*by_name.values()][:_MOST_DISTANT]


def _rivals(request: Request) -> list[Request]:
    """The requests of a journey whose reads and writes meet its own, the likeliest first, and one of each
    kind.  One that was refused shows no writes, but may succeed if it comes earlier."""
    candidates = [*_near(request), *_distant(request)]
    others = [one for one in candidates if not one.usual.is_read or _changes_a_row_of(one, request)]
    everywhere = Counter(row for one in others for row in _shared_rows(one))
    is_short = len(request.calls) <= _SHORT
    ranked: dict[object, tuple[int, Request]] = {}
    for other in others:
        is_refused = other.forerunner is request or not other.samples[0].answers[0].accepted
        if other.person == request.person and (other.name, other.text) == (request.name, request.text):
            continue  # that is the double click
        if _changes_what_came_between(*Pair(request, Send(other)).in_order):
            continue
        kind = other.name, is_refused, other.person == request.person
        if is_refused and other.at > request.at:
            ranked.setdefault(kind, (0, other))
        elif rows := _shared_rows(request) & _shared_rows(other):
            # All of a user's writes may touch the session, so a rare row says more.
            rank = min(everywhere[row] for row in rows)
            # Pages that change the same rows, as by counting their views, are of one kind.
            ranked.setdefault(frozenset(rows) if other.usual.is_read else kind, (rank, other))
        elif (
            is_refused
            or (request.usual.is_read and not _fills_a_cache(request))
            or request.is_login
            or other.is_login
        ):
            continue
        elif request.usual.stored.places == other.usual.stored.places:
            ranked.setdefault(kind if is_short else "the same tables", (len(others) + 1, other))
        elif _tables(other.usual.writes) & _tables(_reads(request)):
            ranked.setdefault(kind if is_short else other.at > request.at, (len(others) + 2, other))
        elif _may_read_any_table(request, other) or _outdated_by(request, other):
            ranked.setdefault(other.at > request.at, (len(others) + 3, other))
    return [other for _, other in sorted(ranked.values(), key=lambda one: one[0])]


def _changes_a_row_of(page: Request, request: Request) -> bool:
    """Whether a GET and the request change the same row.  Caches and logs do not count."""
    usual, rows = page.usual, _shared_rows(page) & _shared_rows(request)
    places = {place_of(one) for one in page.samples[0].changes if (one.store, one.table, one.key) in rows}
    work = [one for one in usual.effect.patterns if one.kind.place in places]
    return any(not usual.is_optional(one) and not usual.is_doubtful(one) for one in work)


def _may_read_any_table(request: Request, other: Request) -> bool:
    """Whether the other writes to a store in which its reads cannot be seen, as in SQLite."""
    own, theirs = ({place.store for place in one.usual.stored.places} for one in (request, other))
    return bool(own & theirs - {*request.usual.context.feeds})


def _outdated_by(request: Request, other: Request) -> list[Call]:
    """A request's second reads whose results the other may change.  A join names only its first table, so it
    is enough that both load a table twice which one of them writes."""
    tables = _tables(other.usual.writes) | (_tables(_second_reads(other)) & _tables(request.usual.writes))
    return [call for call in _second_reads(request) if _tables([call]) & tables]


def _second_reads(request: Request) -> list[Call]:
    """The queries that it repeats before its first write.  A mapper that finds the rows changed by then
    overwrites them, with statements that no undisturbed run shows."""
    before = itertools.takewhile(lambda call: not request.usual.may_write(call), request.calls)
    forms, again = set[int](), []
    for call in before:
        form = request.calls[call].form
        if form and form in forms and verb_of(call) == "SELECT":
            again.append(call)
        forms.add(form)
    return again


def _preparing(earlier: Request, later: Request) -> list[Request]:
    """The requests between two that are sent before their race: those of the second person, such as a
    login.  If both do the same to two objects, also those that make the second object."""
    between = earlier.route.requests[earlier.at + 1 : later.at]
    wanted = [one for one in between if earlier.person != later.person == one.person]
    if route_of(earlier.name) == route_of(later.name):
        ids = _words(later) - _words(earlier)
        writes = [
            one for one in between if not one.usual.is_read and route_of(one.name) != route_of(later.name)
        ]
        made = ids & {key for one in writes for _, _, key in _new_rows(one)}
        wanted += [one for one in writes if made & {*_words(one), *(row[2] for row in _new_rows(one))}]
    return sorted(set(wanted), key=lambda step: step.at)


def standing_for(step: Request, writes: Sequence[Request]) -> Request | None:
    """The write that stands for a request in the answer."""
    if step in writes:
        return step
    return next((write for write in writes if route_of(write.name) == route_of(step.name)), None)


def _words(request: Request) -> set[str]:
    return {*re.findall(r"[\w-]+", request.text)}


def _new_rows(request: Request) -> set[tuple[str, str, str]]:
    return {(one.store, one.table, one.key) for one in request.samples[0].changes if one.before is None}


def _changes_what_came_between(earlier: Request, later: Request) -> bool:
    """Whether the later request changes a row that would not exist yet."""
    between = earlier.route.requests[earlier.at : later.at]
    sent = set(_preparing(earlier, later))
    new = {row for one in between if one not in sent for row in _new_rows(one)}
    rows = _shared_rows(later)
    return bool(rows) and rows <= new and earlier.name != later.name.partition(" (")[0]


def _fills_a_cache(request: Request) -> bool:
    return request.usual.is_read and any(one.kind.unit == "key" for one in request.usual.stored.patterns)


def points_of(pair: Pair, *, quick: bool) -> list[Call]:
    """The calls before which the first request is held, the likeliest first."""
    usual = pair.first.usual
    calls = [call for call, timed in usual.calls.items() if timed.asked and call.caller not in usual.workers]
    if pair.holds_worker or (pair.second and not calls):  # a message has only the calls of its consumer
        own = usual.job_writes
        lasting = [call for call in own if any(usual.may_touch(call, one) for one in usual.effect.places)]
        return [*dict.fromkeys([*lasting[:1], *lasting[-1:]])]  # its first write may only claim the job
    if usual.is_read and not usual.writes:
        return calls[-1:]
    likely, read, is_sent = list[Call](), set[tuple[str, str]](), False
    for call in calls:
        if not usual.may_write(call):
            read |= _tables([call])
            continue
        is_first = (read and not likely) or call.callee == SQLITE  # whose reads are not seen
        if (
            is_sent
            if pair.second is None
            else is_first or (_tables([call]) & read and verb_of(call) != "COMMIT")
        ):
            likely.append(call)
        read -= _tables([call])
        is_sent = is_sent or call.callee in usual.brokers
    if not likely and pair.second == Send(pair.first):  # it may have read something from its memory
        likely = [call for call in calls if call in usual.writes][-1:]
    if pair.second and pair.second.request is not pair.first:  # they may take their locks in two orders
        theirs = _tables(pair.second.request.usual.writes)
        common = [call for call in calls if call in usual.writes and _tables([call]) & theirs]
        likely = [*dict.fromkeys([*likely, *common[1:2]])]
        likely.sort(key=lambda call: call not in common)
        if quick:
            rows = _shared_rows(pair.first) & _shared_rows(pair.second.request)
            shared = [call for call in likely if any(Place(*row[:2]).is_named_by(call) for row in rows)]
            likely = shared or likely[:1]
    if pair.second and len(calls) <= _SHORT:
        likely = [*dict.fromkeys([*likely, *_between_commits(calls, usual.writes)])]
    chosen = likely[:_QUICK]
    if pair.second and pair.second.request.name == pair.first.name:
        unlocked = [call for call in first_writes(calls, usual.writes, likely) if call not in chosen]
        chosen += unlocked[:_TRANSACTIONS]
    if pair.second is None:
        return chosen
    if pair.second.request is not pair.first:
        chosen += _outdated_by(pair.first, pair.second.request)[:1]
    if quick:
        return [*chosen[:1], *(call for call in chosen[1:] if not _writes_only_a_session(usual, call))]
    likely = [*chosen, *likely]
    return [*dict.fromkeys([*likely, *sorted(calls[1:], key=lambda call: not may_write(call.name))])][:_MOST]


def contested_calls(pair: Pair) -> list[Call]:
    """The calls of its workers to a table in which the other request changes a row.  They may lie in the
    middle of a saga, and may only read: a compensation that finds the row unchanged writes nothing."""
    if pair.second is None:
        return []
    usual = pair.first.usual
    changed = {Place(store, table) for store, table, _ in _shared_rows(pair.second.request)}
    own = (call for call in usual.calls if call.caller in usual.workers and verb_of(call) != "COMMIT")
    return [call for call in own if any(place.is_named_by(call) for place in changed)]


def _writes_only_a_session(usual: Usual, call: Call) -> bool:
    """Whether its request writes nothing but times and new rows of random values, which overlap alike
    at each point."""
    own = [work for work in usual.effect.patterns if usual.may_touch(call, work.kind.place)]
    return bool(own) and all(
        is_a_token(usual, work.kind) or (work.kind.column, TIME) in work.cells
        for work in usual.effect.patterns
    )


def first_writes(calls: Sequence[Call], writes: Sequence[Call], wanted: Sequence[Call]) -> list[Call]:
    """Those of the transactions that have a wanted call.  From then on, a lock may keep the rival out."""
    found, written = dict[Call, None](), dict[str, list[Call]]()
    for call in calls:
        verb = verb_of(call).upper()
        if verb in ("BEGIN", "START"):
            written[call.callee] = []
        elif verb in ("COMMIT", "ROLLBACK"):
            written.pop(call.callee, None)
        elif call in writes and call.callee in written:
            written[call.callee].append(call)
            if call in wanted:
                found[written[call.callee][0]] = None
    return [*found]


def _between_commits(calls: Sequence[Call], writes: Sequence[Call]) -> Iterator[Call]:
    """The writes before which others can see half of the work, or which refill an emptied table."""
    has_committed = is_in_a_transaction = has_written = False
    emptied = set[tuple[str, str]]()
    for call in calls:
        verb = verb_of(call).upper()
        if verb in ("BEGIN", "START", "MULTI"):
            is_in_a_transaction = True
        elif verb in ("COMMIT", "EXEC"):
            is_in_a_transaction, has_committed = False, has_written
        elif call in writes:
            if has_committed or _tables([call]) & emptied:
                yield call
            has_written, has_committed = True, not is_in_a_transaction
            if verb == "DELETE":
                emptied |= _tables([call])


def stock_of(request: Request) -> int | None:
    """How often it can be repeated until a number that it lowers reaches zero.  None if it lowers none."""
    left = []
    for change in (one for one in request.samples[-1].changes if one.before and one.after):
        old, new = json.loads(change.before or ""), json.loads(change.after or "")
        is_row = isinstance(old, dict) and isinstance(new, dict)
        for a, b in [(old[name], new.get(name)) for name in old] if is_row else [(old, new)]:
            if {type(a), type(b)} <= {int, float} and 0 <= b < a:
                left.append(int(a // (a - b)))
    return min(left, default=None)


def _reads(request: Request) -> list[Call]:
    """A request may have read whatever it writes in SQLite."""
    return [call for call in request.calls if not may_write(call.name) or call.callee == SQLITE]


def _tables(calls: Sequence[Call]) -> set[tuple[str, str]]:
    return {(call.callee, call.name.split()[-1]) for call in calls if " " in call.name}


def _shared_rows(request: Request) -> set[tuple[str, str, str]]:
    """The rows that every visit updates."""
    places = {one.store for one in request.usual.effect.places}
    each = [
        {(c.store, c.table, c.key) for c in one.changes if c.before and c.store in places}
        for one in request.samples
    ]
    return set.intersection(*each)
