"""What a request usually does: its calls and its effect, learned from observations without faults."""

from __future__ import annotations

import functools
import glob
import itertools
import statistics
from collections import Counter
from collections.abc import Collection, Iterable, Sequence

from msgspec.structs import replace

from polyarch.diagnosis.oracle import hints
from polyarch.diagnosis.oracle.aims import SQLITE, Call
from polyarch.diagnosis.oracle.observation import Context, Observation, Timed
from polyarch.diagnosis.oracle.usual.effects import Comparison, Effect, Pattern
from polyarch.diagnosis.oracle.usual.facts import Fact, Kind, Place, clocks_of, facts_of, place_of
from polyarch.diagnosis.oracle.usual.ids import renumbered
from polyarch.diagnosis.oracle.usual.job_results import result_tables, without_results
from polyarch.diagnosis.oracle.usual.recent import Recent
from polyarch.diagnosis.oracle.usual.sent import APPENDS, PUBLISHES, as_changes, is_write, verb_of
from polyarch.own_systems.instruments.feeds.feed import FAILED, LIFETIME, RESULT, WAITING
from polyarch.runtimes.links.protocols.names import DELIVERY, ENQUEUE, FINISH, MAIL, may_write

SAMPLES = 3
_OF_TRANSACTIONS = ("BEGIN", "START", "COMMIT", "ROLLBACK", "SAVEPOINT", "RELEASE", "MULTI", "EXEC")
_EFFECTS, _COMPARISONS = Recent[Effect](), Recent[Comparison]()


class Usual:
    """One request, or several in a row.  The calls are those of the first samples."""

    def __init__(
        self, context: Context, samples: Sequence[Observation], random: Collection[tuple[Kind, str]] = ()
    ) -> None:
        """``random``: the cells that differ between runs, although these samples may not show it."""
        self.context, self.samples = context, samples
        self._queues: dict[Kind, bool] = {}
        self.name = samples[0].answers[0].request
        self.is_read = self.name.startswith(("GET ", "HEAD ")) and len(samples[0].answers) == 1
        self.is_read_back = any(one.answers[0].found == 1 for one in samples)
        self.seconds = max(one.span or sum(answer.seconds for answer in one.answers) for one in samples)
        self.calls = _common_calls(samples[:SAMPLES])
        self.writes = [call for call, timed in self.calls.items() if is_write(timed)]
        self.is_rewound = samples[0].rewound
        self.workers = self._workers()
        self.later = [call for call in self.calls if not self.is_awaited(call)]
        moments = sorted(at for one in self.calls.values() for at in (one.begin, one.end))
        polls = {(call.caller, call.callee, call.name) for call, one in self.calls.items() if not one.asked}
        pauses = [one[3] for one in context.pauses if one[:3] in polls]
        self.gap = max([*pauses, *(b - a for a, b in itertools.pairwise([0.0, *moments]))], default=0.0)
        """The longest silence before one of its messages.  Its job may just have missed a poll."""
        late = {at for call in self.later for at in (self.calls[call].begin, self.calls[call].end)}
        self.late_gap = max(
            [0.0, *pauses, *(b - a for a, b in itertools.pairwise([0.0, *moments]) if b in late)]
        )
        """The same, for the messages that its user does not wait for."""
        self.refilled = {place_of(one) for one in context.of_reads if one.unit == "key" and not one.before}
        """The families of keys that reads add, as they do to a cache."""
        self.cached = {Place(*place) for place in context.cached}
        self.refilled |= self.cached
        self.logs = {place_of(one) for one in (*context.of_reads, *context.background) if one.unit == "line"}
        every = [change for seen in samples for change in seen.changes]
        self.of_jobs = {place_of(change) for change in every if change.unit in (WAITING, RESULT, FAILED)}
        """Where its jobs wait or end."""
        self.result_tables = result_tables(every)
        self.is_for_results = self._is_for_results()
        background = facts_of(context.background, (), context.ignored)
        stored = [self._stored(one) for one in samples]
        self.stored = _effect(stored, background, ())
        """Its effect without what only the wires show."""
        self.writes = [call for call in self.calls if call in self.writes or self._may_hide_a_write(call)]
        self.blind = {(call.callee, call.name): self._is_blind(call) for call in self.writes}
        self.effect = _effect(
            [[*facts, *self._sent(seen)] for facts, seen in zip(stored, samples)], background, random
        )
        if self.is_rewound and self._only_reads_later():
            self.later = []

    def _is_for_results(self) -> bool:
        """Whether its jobs do nothing but return values.  Only then is their library's record their work."""
        writes = (call for call in self.writes if call.caller in self.workers and verb_of(call) != ENQUEUE)
        units = {change.unit for seen in self.samples for change in seen.changes}
        return RESULT in units and "file" not in units and not any(writes)

    def is_bookkeeping(self, call: Call) -> bool:
        """Whether a job library notes in Redis that a job is taken or done.  The application has no say in
        what happens if that fails."""
        if call.name != DELIVERY:
            return verb_of(call) == FINISH
        verbs = {verb_of(other) for other in self.calls if other.callee == call.callee}
        return self.context.products.get(call.callee) == "Redis" and bool(verbs & {ENQUEUE, FINISH})

    def about_failed_jobs(self, seen: Observation) -> str:
        """A sentence, if a job that usually succeeds has ended in its library's list of failed jobs."""
        kinds = {fact.kind for fact in self.compare(seen).strays}
        places = sorted(kind.place for kind in kinds if (kind.unit, kind.verb) == (FAILED, "insert"))
        return f"The job is listed as failed in {places[0].store}." if places else ""

    def _only_reads_later(self) -> bool:
        """Whether nothing after its answer is worth waiting for, as when a search index is refreshed."""
        firm = {one.kind.place for one in self.stored.patterns if not self.is_doubtful(one)}
        has_late_write = any(self.may_write(call) and call.name != "COMMIT" for call in self.later)
        return not self.workers and not has_late_write and all(map(self.has_calls_to, firm))

    def _workers(self) -> set[str]:
        """Those that get a job.  A server that has made calls for the request before only has a poller."""
        serving, found = set[str](), set[str]()
        for call, timed in self.calls.items():
            if timed.asked and timed.end <= self.seconds:
                serving.add(call.caller)
            elif not timed.asked and call.caller not in serving:
                found.add(call.caller)
        return found

    def without(self, kinds: Collection[Kind]) -> Usual:
        """The same, as if the user had ignored these changes."""
        entries = sorted(
            f"{one.place.store}:{one.place.table}.{one.column}".removesuffix(".") for one in kinds
        )
        ignored = *self.context.ignored, *map(glob.escape, entries)
        return Usual(replace(self.context, ignored=ignored), self.samples) if kinds else self

    def is_awaited(self, call: Call) -> bool:
        """Whether the user waits for this call, unlike those of a worker."""
        timed = self.calls.get(call)
        return (
            timed is not None
            and timed.asked
            and call.caller not in self.workers
            and timed.end <= self.seconds
        )

    @functools.cached_property
    def job_writes(self) -> list[Call]:
        """Those of its workers, and of the services that write on their behalf."""
        found: dict[Call, Timed] = {}
        for call in self.writes:
            timed = self.calls[call]
            if call.caller in self.workers or any(timed.is_within(outer) for outer in found.values()):
                found[call] = timed
        return [*found]

    @functools.cached_property
    def early_in_a_transaction(self) -> set[Call]:
        """The writes that another write follows before their commit."""
        found, begun = set[Call](), dict[tuple[str, str], list[Call]]()
        for call in self.calls:
            link = call.caller, call.callee
            if verb_of(call) in ("BEGIN", "START"):
                begun[link] = []
            elif verb_of(call) in ("COMMIT", "ROLLBACK"):
                found.update(begun.pop(link, [])[:-1])
            elif link in begun and call in self.writes:
                begun[link].append(call)
        return found

    @functools.cached_property
    def clocks(self) -> list[Kind]:
        """The times that its calls set from the clock.  Two visits within a second may set the same."""
        kinds = {kind for one in self.samples for kind in clocks_of(one.changes, self.context.ignored)}
        renewed = {place_of(change) for change in self.context.of_reads if change.key == LIFETIME}
        kinds = {kind for kind in kinds if kind.place not in self.cached}
        kinds = {kind for kind in kinds if kind.column != LIFETIME or kind.place not in renewed}
        return sorted(kind for kind in kinds if any(self.may_touch(call, kind.place) for call in self.writes))

    def is_ignored(self, call: Call) -> bool:
        """Whether the user has ignored what a call writes."""
        if call in self.calls and (tables := self.calls[call].tables):
            return all(any(map(Place(call.caller, one).matches, self.context.ignored)) for one in tables)
        table = call.name.split()[-1]
        places = [Place(call.callee, name) for name in (call.name, table, table.rpartition(".")[2])]
        return any(place.matches(entry) for place in places for entry in self.context.ignored)

    def only_caches(self, call: Call) -> bool:
        """Whether a call touches nothing but a cache, or what the user has ignored."""
        if self.is_ignored(call):
            return True
        is_cached = any(place.is_named_by(call) for place in self.cached)
        if is_cached or call in self.writes:  # the loss of an expiry lasts, even in a cache
            return is_cached and self._has_other_work and "EXPIRE" not in verb_of(call)
        stores = {place.store for place in self.cached} - self.brokers
        return call.callee in stores - {place.store for place in self.stored.places - self.cached}

    def shows_work(self, service: str) -> bool:
        """Whether a service does lasting work that can be seen, or writes to more than its broker."""
        brokers = self.brokers
        if self.is_for_results and service in self.workers:
            return True
        return any(service == place.store for place in self.stored.places) or any(
            call.callee not in brokers or any(self.may_touch(call, place) for place in self.stored.places)
            for call in self.writes
            if call.caller == service and not any(place.is_named_by(call) for place in self.result_tables)
        )

    @property
    def brokers(self) -> set[str]:
        """The services from which workers get their jobs."""
        return {call.callee for call, timed in self.calls.items() if not timed.asked}

    def may_touch(self, call: Call, place: Place) -> bool:
        """Whether a call names this place, or goes to its store without naming any."""
        if verb_of(call) == ENQUEUE:
            return place in self.of_jobs
        if call.callee == SQLITE and place.is_reached_by(call):
            tables = self.calls[call].tables if call in self.calls else ()
            is_unnamed = _is_vague(call) and may_write(call.name) and "/" not in place.table
            return is_unnamed or place.table in tables or place.is_named_by(call)
        if f"{call.callee} {place.table}" in self.context.hidden and place in self.stored.places:
            return True  # any statement may have changed it, through a function or a trigger
        is_vague = _is_vague(call) or (not may_write(call.name) and call in self.writes)
        return place.is_named_by(call) or (call.callee == place.store and is_vague)

    def has_calls_to(self, place: Place) -> bool:
        """Whether its writes to this place are calls, unlike those to plain files."""
        transactions = (call for call in self.writes if call.callee == SQLITE)
        return place.store in self.context.feeds or any(self.may_touch(call, place) for call in transactions)

    def _may_hide_a_write(self, call: Call) -> bool:
        """Whether it looks like a read, although its store has a change that no write explains.  A query may
        call a function.  Beside a write, a trigger or a cascade is likelier than a query of a table."""
        if not self.calls[call].asked or verb_of(call) in (*_OF_TRANSACTIONS, FINISH):
            return False
        has_changed = any(place.store == call.callee for place in self.stored.places)
        return has_changed and not any(one.callee == call.callee for one in self.writes)

    def may_write(self, call: Call) -> bool:
        """Whether its name or its rows say so.  A commit counts, unless its transaction has only read."""
        if self.is_bookkeeping(call):
            return False
        if call.name == "COMMIT" and call.callee != SQLITE:  # any other is named after its write
            return any(one.callee == call.callee and not may_write(one.name) for one in self.writes)
        return may_write(call.name) or call in self.writes

    def _has_no_consumer(self, message: Call) -> bool:
        """Then the work of its own sender, or of another topic's consumer, must not stand for it."""
        if (message.callee, message.name.partition(" ")[2]) in self.context.unconsumed:
            return True
        sent = self.calls[message].begin
        since = (timed for timed in self.calls.values() if timed.end >= sent)
        return not any(not timed.asked or self._is_in_another_job(timed.call, message) for timed in since)

    def _is_in_another_job(self, call: Call, message: Call) -> bool:
        return call.caller != message.caller and call in self.later

    def _is_blind(self, call: Call) -> bool:
        """Whether only the wires show this write."""
        verb, timed = verb_of(call), self.calls[call]
        if verb in PUBLISHES and verb != ENQUEUE and self._has_no_consumer(call):
            return True
        if verb in PUBLISHES or (verb in APPENDS and call.callee in self.brokers and self.is_awaited(call)):
            return not any(self.shows_work(one.caller) for one in self.later)
        if call.callee in (SQLITE, *self.context.feeds, *self.brokers):
            return False
        onward = (one for one in self.writes if one.caller == call.callee)
        goes_on = any(
            one in self.later or timed.begin <= self.calls[one].begin <= timed.end for one in onward
        )
        lasting = (kind for kind in self.stored.by_kind if not self.is_log(kind))
        return not goes_on and not any(kind.place.store == call.callee for kind in lasting)

    def _stored(self, seen: Observation) -> list[Fact]:
        facts = facts_of(seen.changes, seen.marks, self.context.ignored)
        if self.of_jobs or self.result_tables or self.workers:
            facts = without_results(facts, seen.changes, keeps_one=self.is_for_results)
        return [fact for fact in facts if fact.kind.place not in self.logs] if self.logs else facts

    def facts(self, seen: Observation) -> list[Fact]:
        """All that has changed: in the stores, and at services that cannot be read."""
        return [*self._stored(seen), *self._sent(seen)]

    def _sent(self, seen: Observation) -> list[Fact]:
        writes = [one for one in seen.calls if is_write(one) and not self.is_ignored(one.call)]
        visible = {SQLITE, *self.context.feeds, *self.brokers, *(one.call.caller for one in writes)}
        sent = (
            w for w in writes if self.blind.get((w.call.callee, w.call.name), w.call.callee not in visible)
        )
        return facts_of(as_changes(sent), (), ())

    def compare(self, seen: Observation) -> Comparison:
        """How an observation differs from the usual effect."""
        facts = self.facts(seen)
        key = self.effect, self.is_rewound, facts, self.samples[0].changes, seen.changes
        rows = max(len(facts), len(self.effect.patterns))
        return _COMPARISONS.get(key, rows, lambda: self._compare(facts, seen))

    def _compare(self, facts: list[Fact], seen: Observation) -> Comparison:
        if not self.is_rewound:
            return self.effect.compare(facts)
        facts, guessed = renumbered(facts, self.effect, self.samples[0].changes, seen.changes)
        compared = self.effect.compare(facts)
        return compared._replace(guessed=sorted({*guessed, *compared.guessed}))

    def is_undone(self, seen: Observation) -> bool:
        """Whether a run without any fault has not done its work, or not yet."""
        compared = self.compare(seen)
        touched = {fact.kind.place for fact in (*compared.matched, *compared.strays)}
        firm = (one for one in compared.times if not self.is_doubtful(one) and not self.is_optional(one))
        lacking = [one.kind.place not in touched for one in firm]
        is_queued = any(one.kind.verb != "delete" and self.is_queued(one) for one in compared.strays)
        return is_queued or (any(lacking) and (bool(self.workers) or all(lacking)))

    def lacks_late_writes(self, seen: Observation) -> bool:
        """Whether it has succeeded, but none of the writes after its answer have begun.  A timer may take
        longer than in any sample."""
        late = {(call.caller, call.callee, call.name) for call in self.later if call in self.writes}
        made = {(one.call.caller, one.call.callee, one.call.name) for one in seen.calls}
        is_accepted = any(one.accepted and one.request == self.name for one in seen.answers)
        return is_accepted and bool(late) and not late & made

    def has_a_job_in_hand(self, seen: Observation) -> bool:
        """Whether a worker has made no call since it got its latest job, although it usually does."""
        silent = _silent_since_a_job(seen.calls) & self.workers
        return bool(silent - _silent_since_a_job(self.calls.values()))

    def is_optional(self, work: Pattern | Fact) -> bool:
        """Whether it is a key that reads bring back, a counter that hands out ids, or the record of a failed
        job, whose missing work counts instead."""
        kind = work.kind
        if kind.unit != "key":
            return kind.unit == FAILED
        if kind.place in self.cached and self._has_other_work:
            return True
        if kind.verb == "insert":
            return kind.place in self.refilled
        return work.is_id and self._has_one_id_counter and not kind.column

    @functools.cached_property
    def _has_other_work(self) -> bool:
        """If a request changes nothing but a cache, then that is what it is for."""
        return self.is_read or bool(self.effect.places - self.cached)

    @functools.cached_property
    def _has_one_id_counter(self) -> bool:
        """If two counters keep in step with the ids, one of them counts something else."""
        return sum(work.is_id and work.kind.unit == "key" for work in self.stored.patterns) == 1

    def is_doubtful(self, work: Pattern | Fact) -> bool:
        """Whether it may be something other than work, so that a difference in it is never a finding."""
        kind = work.kind
        if kind.unit in (FAILED, RESULT):
            return kind.unit == FAILED
        if kind.unit == "call":
            is_outside = kind.place.store not in self.context.products
            own = [one.http for one in self.calls.values() if kind.place.is_named_by(one.call)]
            creates = any(http and (http.key or http.status in (201, 202)) for http in own)
            return not (creates or is_outside) or kind.place.table == MAIL
        if kind.unit == "key" and work.is_id and self._has_one_id_counter:
            return True
        is_passing = work.expires and kind.column != LIFETIME
        is_cached = is_passing or (kind.unit == "key" and kind.place.store in self.context.caches)
        return (
            is_cached or self.is_log(kind) or (kind.unit == "file" and kind.verb == "set" and not kind.column)
        )

    def is_of_the_next_page(self, kind: Kind, *, only: bool) -> bool:
        """Whether the page to which the request redirects writes here.  After an error it is not fetched."""
        own = [call for call in self.writes if kind.place.is_named_by(call)]
        page = [call for call in own if self.calls[call].redirected and call.caller not in self.workers]
        return bool(page) and (page == own or not only or kind.verb != "insert")

    def is_log(self, kind: Kind) -> bool:
        return kind.unit in ("line", "file") and bool(hints.LOG_FILE.search(kind.place.table))

    def is_queued(self, fact: Fact) -> bool:
        """Whether somebody may still take it up: it is where a worker looks for jobs, or takes them from."""
        if fact.kind not in self._queues:
            self._queues[fact.kind] = self._is_a_queue(fact.kind)
        return self._queues[fact.kind]

    def has_queued(self, seen: Observation) -> bool:
        """Whether a run has left something unusual in a queue."""
        return bool(self.backlog(seen))

    def backlog(self, seen: Observation) -> set[Place]:
        """The queues in which a run has left something unusual.  Rows are compared only if it has a queue."""
        changed = {(place_of(change), change.unit) for change in seen.changes}
        if not any(self._is_a_queue(Kind(place, "insert", "", unit)) for place, unit in changed):
            return set()
        return {fact.kind.place for fact in self.compare(seen).strays if self.is_queued(fact)}

    def _is_a_queue(self, kind: Kind) -> bool:
        idle = [Call("", *call) for call in self.context.idle]
        if kind.unit == WAITING or kind.unit in ("call", "message", FAILED, RESULT):
            return kind.unit == WAITING
        if kind.place in self.effect.places:  # as an outbox, whose rows stay
            polls = [*idle, *(call for call, timed in self.calls.items() if not timed.asked)]
            is_polled = any(kind.place.is_named_by(call) for call in polls)
            return is_polled and any(kind.place.is_named_by(one) for one in self.later if one in self.writes)
        others = [*idle, *self.later]
        if kind.unit == "entry":
            return any(call.callee == kind.place.store for call in others)
        return any(self.may_touch(call, kind.place) for call in others)


def random_cells(requests: Sequence[Usual]) -> set[tuple[Kind, str]]:
    """The columns in which these requests write only values that differ between their samples."""
    patterns = (work for usual in requests for work in usual.effect.patterns)
    steady = {(work.kind, column) for work in patterns for column, _ in work.cells}
    facts = (fact for usual in requests for fact in usual.facts(usual.samples[0]))
    return {(fact.kind, column) for fact in facts for column, _ in fact.cells} - steady


def _effect(runs: list[list[Fact]], background: list[Fact], random: Collection[tuple[Kind, str]]) -> Effect:
    """After a rewind, most runs have the same facts, and another such run teaches nothing."""
    runs = [facts for at, facts in enumerate(runs) if facts not in runs[:at]]
    key = runs, background, frozenset(random)
    return _EFFECTS.get(key, sum(map(len, runs)), lambda: Effect(*key))


def _is_vague(call: Call) -> bool:
    return " " not in call.name or call.name.endswith((" message", "()"))


def _silent_since_a_job(calls: Iterable[Timed]) -> set[str]:
    """The services whose latest message is a delivery to them."""
    latest = {timed.call.caller: timed for timed in sorted(calls, key=lambda timed: timed.end)}
    return {service for service, timed in latest.items() if not timed.asked}


def _common_calls(samples: Sequence[Observation]) -> dict[Call, Timed]:
    every = [timed for one in samples for timed in one.calls]
    times, begins = Counter(timed.call for timed in every), dict[Call, list[float]]()
    for timed in every:
        begins.setdefault(timed.call, []).append(timed.begin)
    common = {timed.call: timed for timed in every if 2 * times[timed.call] > len(samples)}
    return {call: common[call] for call in sorted(common, key=lambda call: statistics.median(begins[call]))}
