"""A state is trusted only after a control: without a fault, a request must do again what it did."""

import itertools
from collections.abc import Collection, Sequence

from polyarch.diagnosis.copy import durations
from polyarch.diagnosis.copy.health import Health
from polyarch.diagnosis.copy.journey import Rung, Shown, changes_the_schema, work_of
from polyarch.diagnosis.copy.recording.safety import give_up_if_stopped
from polyarch.diagnosis.copy.scenario import Scenario, Send, Unreadable
from polyarch.diagnosis.oracle.aims import Call
from polyarch.diagnosis.oracle.checkers.wording import told
from polyarch.diagnosis.oracle.observation import Observation
from polyarch.diagnosis.oracle.usual.effects import Pattern
from polyarch.diagnosis.oracle.usual.facts import Place, place_of
from polyarch.diagnosis.oracle.usual.requests import Usual
from polyarch.diagnosis.oracle.usual.sent import is_write
from polyarch.diagnosis.oracle.usual.statements import numbered_alike


class Controls:
    """Learns what the writes of a journey do when they are sent again."""

    def __init__(self, health: Health, writes: Sequence[Shown]) -> None:
        self.health = health
        self.restorer = health.restorer
        self.sender = health.sender
        self.settler = health.settler
        self.observer = health.observer
        self.writes = writes
        self._late: set[Place] = set()
        """Where work is done after an answer.  In the recording, it may have fallen to a later request."""
        self._with_jobs: dict[Shown, Usual] = {}
        self._objections: dict[Shown, str] = {}
        """How each write has differed from its recording; empty if it has not."""
        self._worked_once: set[Shown] = set()
        """The writes whose latest first control has passed."""
        self._climbed: set[Shown] = set()

    async def is_steady(self, write: Shown) -> bool:
        """Whether rewinding is enough.  Nothing is restarted, since that may end the sessions of others."""
        may_restart = self.restorer.may_restart
        self.restorer.may_restart = False
        try:
            for other in await self._needed_for(write):
                await self._make_sure_of(other)
        finally:
            self.restorer.may_restart = may_restart
        return write.works and not self._objections[write]

    async def _needed_for(self, write: Shown) -> list[Shown]:
        """The controls of earlier writes tell which work is theirs.  Where late work is not awaited, it
        shows in the writes just after it, which then lack that work."""
        if self.observer.subject.workers or self.observer.changes.brokers:
            return [*(other for other in self.writes if other.at < write.at), write]
        if self.settler.works_later or await self.settler.can_skip():
            return [write]
        return [write, *(other for other in self.writes if write.may_have_fallen_to(other))]

    async def _make_sure_of(self, write: Shown) -> None:
        if not await self._lacks_a_control(write):
            return
        await self._control(write)
        if not (write.works and self._objections[write] and write.samples[0].answers[0].accepted):
            return
        earlier = [other for other in self.writes if other is not write and other.may_have_fallen_to(write)]
        self.sender.suspects.update(earlier)
        if earlier := [other for other in earlier if await self._lacks_a_control(other)]:
            await self.settler.wait(durations.REAL_HORIZON)
            for other in *earlier, write:
                await self._control(other)

    async def _lacks_a_control(self, write: Shown) -> bool:
        """One that did not wait is void once the write may work after its answer."""
        if not write.works or write not in self._objections:
            return write.works
        return not self._objections[write] and await self.sender.is_unwatched(Send(write))

    async def climb(self, write: Shown) -> bool:
        """Find the cheapest rung that will do, or note why the write is not tested."""
        if write in self._climbed or not write.works:
            return write.works
        self._climbed.add(write)
        if await self._passes(write) or await self._passes_with_new_values(write):
            return True
        try:
            for rung in self.restorer.rungs_for(write, write.samples[-1].answers[0]):
                if (
                    write.works
                    and await self.restorer.take(rung, write)
                    and await self._suffices(rung, write)
                ):
                    return True
        except Unreadable as error:
            self.settler.check_the_time()
            write.untested = str(error)
        write.untested = write.untested or f"when it is sent again, {self._objections[write]}"
        return False

    async def _passes_with_new_values(self, write: Shown) -> bool:
        if write.mark and not write.renews:
            write.renews = True
            write.renews = await self._passes(write)
            return write.renews
        return False

    async def _suffices(self, rung: Rung, write: Shown) -> bool:
        """The rung has just been taken.  A write that then works only once needs it each time."""
        if await self._passes(write):
            return True
        if write in self._worked_once:
            write.rung = rung
            if await self._passes(write):
                return True
            write.rung = Rung.REWIND
        return False

    async def _passes(self, write: Shown) -> bool:
        if write.works:
            await self._control(write)
        return write.works and not self._objections[write]

    async def _control(self, write: Shown) -> None:
        self.settler.check_the_time()
        try:
            self._objections[write] = await self._objection_to(write)
        except Unreadable as error:
            self.settler.check_the_time()
            write.untested = "it changes the schema" if changes_the_schema(write) else str(error)

    async def _objection_to(self, write: Shown) -> str:
        """How a write differs from its recording; empty if two controls do not."""
        write.note(write.seen)
        write.remembered.clear()
        self._worked_once.discard(write)
        self.sender.forget(write)
        recorded, work = write.usual, work_of(write)
        if self._late and write.rung == Rung.REWIND:
            await self._let_earlier_jobs_end(write)
        await self._prove_the_read_back(write)
        write.learn([Observation(answers=write.seen.answers, rewound=True)])
        samples: list[Observation] = []
        for _ in range(2):
            samples.append((await self.health.attempt(Scenario.of(write))).seen)
            write.learn([*samples])
            if give_up_if_stopped(write, samples[-1]):
                return write.untested
            first = Usual(self.observer.context, samples[:1])
            if objection := self._difference(write, recorded, work, first, samples[-1]):
                return objection
            self._worked_once.add(write)
        write.learn(numbered_alike(samples))
        self._note_late_work(write, recorded, first)
        return ""

    def _difference(
        self, write: Shown, recorded: Usual, shown: Sequence[Pattern], usual: Usual, seen: Observation
    ) -> str:
        """``shown``: the work of the recording.  ``usual``: what the first control has done."""
        if not seen.answers[0].accepted:
            return _refusal(seen.answers[0].status, write.seen.answers[0].status)
        if shown and not write.is_read and _writes_at_once(write.seen) and _only_answers(seen):
            return "it writes nothing"
        if skipped := skipped_write(_with_its_pages(write), seen):
            return f"{skipped.caller} does not send {skipped.name}"
        done = {fact.kind for fact in Usual(self.observer.context, [seen]).facts(seen)}
        for work in shown:
            is_minor = recorded.is_doubtful(work) and done
            if work.kind in done or is_minor or self._is_excused(write, usual, seen, work):
                continue
            may_be_background = recorded.is_doubtful(work) and not recorded.writes
            if not may_be_background and not (write.is_read and any(other.kind in done for other in shown)):
                return told(work.kind, work.cells, work.least, 0)
            write.remembered.add(work.kind.place)  # not worth a restart before each experiment
        return ""

    def _is_excused(self, write: Shown, usual: Usual, control: Observation, work: Pattern) -> bool:
        """Whether the clock or the late work of another request explains what a control lacks."""
        place, touched = work.kind.place, {place_of(change) for change in control.changes}
        if work.kind.verb not in ("insert", "delete") and place in touched:
            return True
        is_anothers = place in self._late and not _wrote_itself(write, place, touched)
        was_queued = any(call.callee == place.store for call in usual.later)
        if (is_anothers or was_queued) and not _has_skipped(write, control, work):
            return True
        return self._has_only_watched(write, control, place)

    def _has_only_watched(self, page: Shown, control: Observation, place: Place) -> bool:
        """Whether a page that now writes nothing was polled while the jobs of an earlier write went on here.
        Its own server may be among their workers."""
        if not page.is_read or not _only_answers(control):
            return False
        earlier = (usual for write, usual in self._with_jobs.items() if write.at < page.at)
        return any(
            place.is_named_by(call) for usual in earlier for call in usual.writes if call in usual.later
        )

    def _note_late_work(self, write: Shown, recorded: Usual, usual: Usual) -> None:
        places = {*usual.effect.places, *recorded.effect.places}
        self._late |= {place for place in places if any(usual.may_touch(call, place) for call in usual.later)}
        firm = {work.kind.place for work in usual.effect.patterns if not usual.is_doubtful(work)}
        self._late |= firm - recorded.effect.places
        if usual.workers and not write.is_read:
            self._with_jobs[write] = usual

    async def _prove_the_read_back(self, write: Shown) -> None:
        """A read-back proves nothing if it finds the work of an earlier experiment, as in a program's memory
        or in a store that cannot be rewound."""
        if write.audit is None or write.renews or not await self._is_found_too_early(write):
            return
        write.renews = True
        if not write.audit.how.capture and await self._is_found_too_early(write):
            write.audit = None
            write.renews = False

    async def _is_found_too_early(self, write: Shown) -> bool:
        await self.restorer.prepare(Scenario.of(write))
        return await self.health.reader.times(write, write.response) != 0

    async def _let_earlier_jobs_end(self, write: Shown) -> None:
        """The state before a request may hold jobs, which would run again after each rewind."""
        earlier = [step.usual for step in write.journey.shown[: write.at] if len(step.samples) > 1]
        if any(usual.brokers for usual in earlier):
            await self.observer.watch()
            await self.restorer.restore(write.before)
            await self.settler.wait(durations.REAL_HORIZON if self.observer.idle else durations.QUIET)
            write.before = await self.restorer.snapshot()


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


def _refusal(status: str, shown: str) -> str:
    if not status.isdigit():
        return "it gets no answer"
    return "it gets another answer" if status == shown else f"it gets {status} instead of {shown}"
