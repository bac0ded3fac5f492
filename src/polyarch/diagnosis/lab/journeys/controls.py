"""Rewinding is trusted only after a control: without a fault, a request must do again what it did."""

from __future__ import annotations

import itertools
from collections.abc import Collection, Sequence

from polyarch.core.control import Experimenter
from polyarch.diagnosis.lab.journeys.rewinding import Rewound
from polyarch.diagnosis.lab.journeys.safety import give_up_if_stopped
from polyarch.diagnosis.lab.journeys.selection import changes_the_schema, work_of
from polyarch.diagnosis.lab.journeys.shown import Reset, Shown
from polyarch.diagnosis.lab.runner.changes import Unreadable
from polyarch.diagnosis.lab.runner.learning import IDLE
from polyarch.diagnosis.lab.runner.plans import plan_of
from polyarch.diagnosis.lab.runner.visits import QUIET
from polyarch.diagnosis.oracle.aims import Call
from polyarch.diagnosis.oracle.checkers.wording import told
from polyarch.diagnosis.oracle.observation import Observation
from polyarch.diagnosis.oracle.usual.effects import Pattern
from polyarch.diagnosis.oracle.usual.facts import Place, place_of
from polyarch.diagnosis.oracle.usual.requests import Usual
from polyarch.diagnosis.oracle.usual.sent import is_write
from polyarch.diagnosis.oracle.usual.statements import numbered_alike
from polyarch.own_systems.instruments.feeds.feed import WAITING

_PROMPT = 0.01
"""Seconds of silence that end a request in a system that has never worked after an answer."""
_QUEUED = 6.0
"""Seconds for which a job in a visible queue is awaited."""
_FIRST_SUSPECTS = 8
"""Writes that are waited for before any experiment, if the journey hints at late work."""
_RESETS = (Reset.REWIND, False), (Reset.RESTART, False), (Reset.REWIND, True), (Reset.REPLAY, False)
"""Each with whether the journey is first replayed once."""


class Controls:
    """Learns what a write of a journey does when it is sent again.  A control is made when it is needed."""

    def __init__(
        self, visits: Rewound, writes: Sequence[Shown], hints: Sequence[Shown], *, has_workers: bool
    ) -> None:
        """``hints``: the requests after whose answers something was written."""
        self.visits, self.visitor, self.writes = visits, visits.visitor, writes
        self.has_workers = self.works_later = has_workers
        """Whether a request's work may go on after its answer, so that each first control must wait."""
        self.late: set[Place] = set()
        """Where such work is done.  When the journey was shown, it may have fallen to a later request."""
        self._with_late_work: dict[Shown, Usual] = {}
        """The writes whose controls have shown such work."""
        self._has_failed: dict[Shown, bool] = {}
        self._suspects = self._leading_to(hints)
        """The writes that may have caused the hints, and that have not been waited for."""
        self._has_begun = False
        self._with_effort: set[Shown] = set()
        visits.stage.quiet = QUIET if has_workers else _PROMPT

    async def is_steady(self, x: Experimenter, write: Shown) -> bool:
        """Whether rewinding is enough.  Nothing is restarted, since that may end the sessions of others."""
        may_restart, self.visits.may_restart = self.visits.may_restart, False
        try:
            if not self.works_later:
                await self._rule_out_late_work(x, write)
            if self.works_later and write not in self._has_failed:
                await self._control_beside_late_work(x, write)
        finally:
            self.visits.may_restart = may_restart
        return write.works and not self._has_failed[write]

    async def _rule_out_late_work(self, x: Experimenter, write: Shown) -> None:
        """Its late work may have fallen to the writes just after it, whose controls then lack that work."""
        near = [other for other in self.writes if _is_shortly_before(write, other)]
        first = [] if self._has_begun else self._suspects[:_FIRST_SUSPECTS]
        self._has_begun = True
        await self._look_for_late_work(x, [s for s in self._suspects if s in first or s in near])
        if self.works_later:
            return
        new = [other for other in near if other not in self._has_failed]
        await self._control(x, new)
        if incomplete := [other for other in new if self._is_incomplete(other)]:
            await self.visitor.silence(x, IDLE)
            await self._look_for_late_work(x, self._leading_to(incomplete))

    async def _look_for_late_work(self, x: Experimenter, suspects: Sequence[Shown]) -> None:
        """Wait after each, until one shows some.  The controls that did not wait are then void."""
        self._suspects = [other for other in self._suspects if other not in suspects]
        self.works_later, self.visits.stage.quiet = True, QUIET
        awaited = []
        for suspect in (suspect for suspect in suspects if suspect not in self._with_effort):
            await self._control(x, [suspect])
            awaited.append(suspect)
            if self.late or (suspect.works and suspect.usual.later):
                kept = *awaited, *self._with_effort
                self._has_failed = {
                    write: failed for write, failed in self._has_failed.items() if write in kept
                }
                return
        self.works_later, self.visits.stage.quiet = False, _PROMPT

    async def _control_beside_late_work(self, x: Experimenter, write: Shown) -> None:
        """The controls of earlier writes tell which work is theirs, and whether they leave jobs behind."""
        earlier = [other for other in self.writes if other.at < write.at and other not in self._has_failed]
        if earlier and not (self.has_workers or self.visitor.changes.brokers):
            await self._control(x, [write])
            if not self._is_incomplete(write):
                return
            earlier = [other for other in earlier if _may_have_done_work_of(other, write)]
        await self._control(x, [*earlier, write])

    def _leading_to(self, hints: Sequence[Shown]) -> list[Shown]:
        return [write for write in self.writes if any(_is_shortly_before(write, hint) for hint in hints)]

    def _is_incomplete(self, write: Shown) -> bool:
        return write.works and self._has_failed[write] and write.samples[0].answers[0].accepted

    async def _control(self, x: Experimenter, writes: Sequence[Shown]) -> None:
        for write in (write for write in writes if write.works):
            self.visits.check_the_time()
            self._has_failed[write] = bool(await self.obstacle(x, write))

    async def with_more_effort(self, x: Experimenter, write: Shown) -> bool:
        """Find the cheapest reset that will do, or note why the request is not tested.  After a logout, one
        replay of the journey serves all earlier writes, if they come in their order."""
        if write in self._with_effort or not write.works:
            return write.works
        self._with_effort.add(write)
        await self.visits.go_on_to(x, write)
        if write.mark and not write.renews:
            write.renews = True
            if not await self.obstacle(x, write) or not write.works:
                return write.works
            write.renews = False
        for reset, replays_once in _RESETS:
            self.visits.check_the_time()
            write.reset = reset
            if replays_once:
                await self.visits.replay(x, write)
            why = await self.obstacle(x, write)
            if not why or not write.works:
                return write.works
        write.untested = f"when it is sent again, {why}"
        return False

    async def obstacle(self, x: Experimenter, write: Shown) -> str:
        """How a request differs from what was shown; empty if two controls do not."""
        try:
            return await self._difference(x, write)
        except Unreadable as error:
            write.untested = "it changes the schema" if changes_the_schema(write) else str(error)
            return write.untested

    async def _difference(self, x: Experimenter, write: Shown) -> str:
        visits, visitor = self.visits, self.visitor
        write.note(write.seen)
        write.remembered.clear()
        shown, as_shown = work_of(write), write.usual
        if self.late and write.reset == Reset.REWIND:
            await self._let_earlier_jobs_end(x, write)
        await self._prove_the_read_back(x, write)
        write.learn([Observation(answers=write.seen.answers, rewound=True)])
        samples = [await visits.attempt(x, plan_of(write), self._patience)]
        write.learn(samples)
        usual = write.usual
        if samples[0].answers[0].accepted:
            samples.append(await visits.attempt(x, plan_of(write), lambda seen: _until_done(usual, seen)))
        for seen in samples:
            if give_up_if_stopped(write, seen):
                return write.untested
            if not seen.answers[0].accepted:
                return _refusal(seen.answers[0].status, write.seen.answers[0].status)
            if shown and not write.is_read and _writes_at_once(write.seen) and _only_answers(seen):
                return "it writes nothing"
            if skipped := skipped_write(_with_its_pages(write), seen):
                return f"{skipped.caller} does not send {skipped.name}"
            done = {fact.kind for fact in Usual(visitor.context, [seen]).facts(seen)}
            touched = {place_of(change) for change in seen.changes}
            for work in shown:
                follows_the_clock = work.kind.verb not in ("insert", "delete") and work.kind.place in touched
                is_anothers = work.kind.place in self.late and not _wrote_itself(
                    write, work.kind.place, touched
                )
                is_late = is_anothers or self._was_queued(usual, work)
                is_excused = follows_the_clock or (is_late and not _has_skipped(write, seen, work))
                is_excused = is_excused or self._has_only_watched(write, seen, work.kind.place)
                is_minor = as_shown.is_doubtful(work) and done
                if work.kind in done or is_excused or is_minor:
                    continue
                may_be_background = as_shown.is_doubtful(work) and not as_shown.writes
                if not may_be_background and not (write.is_read and any(one.kind in done for one in shown)):
                    return told(work.kind, work.cells, work.least, 0)
                write.remembered.add(work.kind.place)  # not worth a restart before each experiment
        write.learn(numbered_alike(samples))
        places = {*usual.effect.places, *as_shown.effect.places}
        self.late |= {place for place in places if any(usual.may_touch(call, place) for call in usual.later)}
        firm = {work.kind.place for work in usual.effect.patterns if not usual.is_doubtful(work)}
        self.late |= firm - as_shown.effect.places
        if usual.workers and not write.is_read:
            self._with_late_work[write] = usual
        return ""

    async def _prove_the_read_back(self, x: Experimenter, write: Shown) -> None:
        """A read-back proves nothing if it finds the work of an earlier experiment, as in a program's memory
        or in a store that cannot be rewound."""
        if write.audit is None or write.renews or not await self.visits.is_found_too_early(x, write):
            return
        write.renews = True
        if not write.audit.how.capture and await self.visits.is_found_too_early(x, write):
            write.audit, write.renews = None, False

    def _has_only_watched(self, page: Shown, control: Observation, place: Place) -> bool:
        """Whether a page that now writes nothing was polled while the jobs of an earlier write went on here.
        Its own server may be among their workers."""
        if not page.is_read or not _only_answers(control):
            return False
        earlier = (usual for write, usual in self._with_late_work.items() if write.at < page.at)
        return any(
            place.is_named_by(call) for usual in earlier for call in usual.writes if call in usual.later
        )

    def _was_queued(self, usual: Usual, work: Pattern) -> bool:
        """A job that was still waiting when the next request was shown."""
        return any(call.callee == work.kind.place.store for call in usual.later)

    async def _let_earlier_jobs_end(self, x: Experimenter, write: Shown) -> None:
        """The state before a request may hold jobs, which would run again after each rewind."""
        earlier = [one.usual for one in self.visits.shown[: write.at] if len(one.samples) > 1]
        if any(one.brokers for one in earlier):
            await self.visitor.watch(x)
            await self.visits.rewind(x, write.before)
            await self.visitor.silence(x, IDLE if self.visitor.idle else QUIET)
            write.before = await self.visits.state()

    def _patience(self, seen: Observation) -> float:
        if not self.works_later or not seen.answers[0].accepted:
            return 0.0
        usual = Usual(self.visitor.context, [seen])
        polled = {callee for _, callee, _ in usual.context.idle}
        is_queued = any(
            one.unit == WAITING or (one.unit == "entry" and one.store in polled) for one in seen.changes
        )
        if usual.later:
            return IDLE
        places = usual.stored.places
        polls = [
            one for one in usual.context.pauses if any(p.is_named_by(Call("", *one[:3])) for p in places)
        ]
        if is_queued or any(self._wrote_during_a_read(caller) for caller, *_ in polls):
            return _QUEUED
        return max([IDLE, *(pause + QUIET for *_, pause in polls)])

    def _wrote_during_a_read(self, worker: str) -> bool:
        """The journey has then waited for it, perhaps because it takes only rows of some age."""
        reads = (one for one in self.visits.shown if one.is_read and one.service != worker)
        return any(
            is_write(timed) and timed.call.caller == worker for one in reads for timed in one.seen.calls
        )


def _with_its_pages(write: Shown) -> list[Observation]:
    """The work of its job may have fallen to the reads that followed it."""
    pages = itertools.takewhile(lambda step: step.is_read, write.journey.shown[write.at + 1 :])
    return [write.seen, *(page.seen for page in pages)]


def skipped_write(shown: Sequence[Observation], control: Observation) -> Call | None:
    """What a service wrote for a call that it now takes without any write, because it remembers it."""
    writers = {timed.call.caller for timed in control.calls if is_write(timed)}
    unheeded = {
        (timed.call.callee, timed.call.name)
        for timed in control.calls
        if is_write(timed) and timed.call.callee not in writers
    }
    for seen, following in itertools.zip_longest(shown, shown[1:]):
        for outer in seen.calls:
            if (outer.call.callee, outer.call.name) not in unheeded:
                continue
            inner = [timed for timed in seen.calls if timed.is_within(outer)]
            if not outer.answered:  # the next step began meanwhile
                rest = [timed for timed in seen.calls if timed.begin >= outer.begin]
                rest += following.calls if following else ()
                inner = [timed for timed in rest if timed.call.caller == outer.call.callee]
            if write := next(filter(is_write, inner), None):
                return write.call
    return None


def _is_shortly_before(one: Shown, other: Shown) -> bool:
    """Whether its late work may have fallen to the other when they were shown."""
    return one.at <= other.at and other.began < one.began + one.seen.answers[0].seconds + IDLE


def _may_have_done_work_of(earlier: Shown, write: Shown) -> bool:
    """Whether any place that the write seems to change has also changed soon after the earlier one."""
    end = earlier.began + earlier.seen.answers[0].seconds + _QUEUED + IDLE
    soon = itertools.takewhile(lambda step: step.began < end, earlier.journey.shown[earlier.at :])
    places = {place_of(change) for change in write.seen.changes}
    return any(place_of(change) in places for step in soon for change in step.seen.changes)


def _wrote_itself(write: Shown, place: Place, touched: Collection[Place]) -> bool:
    """Whether a request that now changes nothing wrote here before it answered.  Its program remembers it."""
    if touched or write.is_read:
        return False
    awaited = (one for one in write.seen.calls if one.end <= write.seen.answers[0].seconds)
    return any(is_write(one) and place.is_named_by(one.call) for one in awaited)


def _has_skipped(page: Shown, control: Observation, work: Pattern) -> bool:
    """Whether its server wrote this before it answered, and now writes nothing.  That was no late work."""
    if not page.is_read or _writes_at_once(control):
        return False
    awaited = (one for one in page.seen.calls if one.end <= page.seen.answers[0].seconds)
    own = (one.call for one in awaited if is_write(one) and one.call.caller == page.service)
    return any(map(work.kind.place.is_named_by, own))


def _writes_at_once(seen: Observation) -> bool:
    """Whether a write has begun before the answer."""
    return any(is_write(one) and one.begin <= seen.answers[0].seconds for one in seen.calls)


def _only_answers(seen: Observation) -> bool:
    return not seen.changes and not _writes_at_once(seen)


def _until_done(usual: Usual, seen: Observation) -> float:
    is_short = len(seen.calls) < len(usual.calls) or usual.is_undone(seen)
    return IDLE if seen.answers[0].accepted and usual.later and is_short else 0.0


def _refusal(status: str, shown: str) -> str:
    if not status.isdigit():
        return "it gets no answer"
    return "it gets another answer" if status == shown else f"it gets {status} instead of {shown}"
