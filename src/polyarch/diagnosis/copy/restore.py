"""The one way to bring a system into an earlier state.

A request may need more than its rows: programs remember it, or have forgotten its login.  So there is a
ladder, whose rungs cost more and more.  An undisturbed request proves each rung, and each request remembers
the cheapest that it needs.  Nothing else rewinds or restarts."""

import itertools
from collections.abc import Collection, Iterator, Sequence

from polyarch.core import Random
from polyarch.diagnosis.copy import durations
from polyarch.diagnosis.copy.clock import Clock
from polyarch.diagnosis.copy.journey import Request, Rung, Shown, Snapshot, changes_the_schema, recorded
from polyarch.diagnosis.copy.scenario import FIRST, NoStart, Scenario, Unreadable
from polyarch.diagnosis.copy.send import Sender
from polyarch.diagnosis.oracle.observation import Answer
from polyarch.own_systems.requests.templates import unique_uuid, unique_value

_BUSY = ("408", "409", "423", "429")
"""The refusals that tell of a lock or a limit, and not of a session."""


def is_a_refusal(answer: Answer) -> bool:
    """A form or GraphQL may refuse with a status that looks like a success."""
    status = answer.status
    return not answer.accepted and status.isdigit() and int(status) < 500 and status not in _BUSY


class Restorer:
    """The states of one copy."""

    def __init__(self, sender: Sender, clock: Clock, seed: int) -> None:
        self.sender = sender
        self.clock = clock
        self.observer = sender.observer
        self.instances = sender.instances
        self.may_restart = False
        """Whether a restart may end a transaction that blocks a rewind."""
        self.has_blocking_reads = True
        """Whether a program may be waiting for a store to end a read."""
        self._random = Random(seed).fork("calls")
        self._visits = itertools.count()
        self._lineup = self.instances.running
        """The processes that are meant to run, also if their latest start has failed."""
        self._prepared: dict[tuple[Request, tuple[Request, ...]], Snapshot] = {}
        """The states after the requests that scenarios send first."""
        self._reached: Shown | None = None
        """The step up to which the programs have been sent the journey again since their latest start."""

    # -- states ---------------------------------------------------------------------------------------------

    async def mark(self) -> Snapshot:
        """The state as of the latest look at the stores."""
        observer = self.observer
        stand_ins = await observer.subject.local.mark_stand_ins()
        return Snapshot(observer.changes.mark(), stand_ins, dict(self.sender.tokens), observer.ahead)

    async def snapshot(self) -> Snapshot:
        """The present state."""
        await self.observer.changes.read()
        return await self.mark()

    async def restore(self, state: Snapshot) -> None:
        """Put the stores, the stand-ins, the tokens and the date back.  ``Unreadable`` if a store stays.
        Whether a broker or data outside the run can stay as they are is for a control to show."""
        has_stopped = not self.instances.running
        if has_stopped or self.clock.has_travelled or not self._waits_for_a_date:
            await self.clock.set_date(state.ahead)
        changes = self.observer.changes
        failures = await changes.rewind(state.stores)
        for store in sorted(failures.keys() - {*changes.shared, *changes.brokers}):
            if self.may_restart and not has_stopped:
                await self._restart(state)
                return
            raise Unreadable(f"{store or 'the files'} could not be rewound: {failures[store]}")
        await self.observer.subject.local.rewind_stand_ins(state.stand_ins)
        self.sender.tokens = dict(state.tokens)
        self.sender.notices.clear()

    @property
    def _waits_for_a_date(self) -> bool:
        """Whether an earlier date would stall a running program, as it does a scheduler."""
        return self.has_blocking_reads or bool(self.observer.idle or self.observer.subject.workers)

    async def deploy(
        self,
        state: Snapshot | None,
        processes: Collection[str],
        anew: Collection[str],
        *,
        keeping_files: Collection[str] = (),
        without: Sequence[str] = (),
    ) -> None:
        """Let just these processes run, on a state.  ``without``: files that are removed before the start."""
        instances, observer = self.instances, self.observer
        await instances.kill(name for name in instances.running if name not in processes or name in anew)
        await instances.clean(spared=keeping_files)
        await observer.rest()
        if observer.hits:  # a call that was held arrives now
            await observer.watch()
            await self.sender.settler.wait(durations.QUIET)
        if state:
            await self.restore(state)
        if without:
            await observer.changes.remove_files(without)
        self._lineup = [name for name in instances.processes if name in processes]
        if missing := [name for name in self._lineup if name not in instances.running]:
            self._reached = None
            await observer.rest()
            await instances.start_serving(missing)
            await observer.changes.read()

    def forget(self) -> None:
        """The requests have got other states."""
        self._prepared.clear()
        self._reached = None

    # -- the ladder -----------------------------------------------------------------------------------------

    async def prepare(self, scenario: Scenario) -> None:
        """Bring the system into the state in which a scenario begins, on the rung that its requests need."""
        assert scenario.start is not None
        start, steps = recorded(scenario.start), [*map(recorded, scenario.requests)]
        rung = max(step.rung for step in steps)
        renews = any(step.renews for step in steps)
        key = start, scenario.before
        await self.instances.steer(FIRST)
        if rung == Rung.REWIND and not renews and key in self._prepared:
            await self.restore(self._prepared[key])
            return
        if not await self.take(rung, start):
            await self.restore(start.before)
        if renews:
            await self._begin_new_visits(start, steps)
        for request in scenario.before:
            await self.sender.repeat(recorded(request))
        if renews:
            await self.observer.changes.read()
        elif scenario.before:
            self._prepared[key] = await self.snapshot()

    def rungs_for(self, step: Shown, failure: Answer) -> Iterator[Rung]:
        """The rungs that may cure a failure.  A login is cheap if the latest replay can go on from here."""
        if is_a_refusal(failure) or self._reached in self._leading_to(step)[:-1]:
            yield Rung.LOG_IN
        yield Rung.RESTART
        yield Rung.REPLAY

    async def take(self, rung: Rung, step: Shown) -> bool:
        """Bring the system into the state before a step.  Returns whether this rung could do that."""
        steps = self._leading_to(step)
        match rung:
            case Rung.REWIND:
                await self.restore(step.before)
            case Rung.LOG_IN:
                return await self._log_in(steps)
            case Rung.RESTART:
                await self._restart(step.before)
            case Rung.REPLAY:
                await self._restart(steps[0].before)
                await self._repeat(steps, must_succeed=False)
        return True

    async def _restart(self, state: Snapshot) -> None:
        """The programs forget everything but their files."""
        try:
            await self.deploy(state, self._lineup, self._lineup, keeping_files=self.instances.processes)
        except NoStart as error:
            raise Unreadable(str(error)) from None

    async def _log_in(self, steps: Sequence[Shown]) -> bool:
        """Repeat the journey: from where the latest replay has ended, or else from its beginning."""
        beginnings = [steps.index(self._reached), 0] if self._reached in steps[1:-1] else [0]
        for beginning in beginnings:
            await self.restore(steps[beginning].before)
            if await self._repeat(steps[beginning:], must_succeed=True):
                return True
        return False

    async def _repeat(self, steps: Sequence[Shown], *, must_succeed: bool) -> bool:
        """Send all but the last.  Each then gets the state that it has now."""
        states = [await self.snapshot()]
        for step in steps[:-1]:
            self.sender.settler.check_the_time()
            response = await self.sender.repeat(step)
            is_needed = step.works and not step.is_read and step.seen.answers[0].accepted
            if must_succeed and is_needed and not step.accepts(response):
                return False
            states.append(await self.snapshot())
        for step, state in zip(steps, states):
            step.before = state
        self._prepared.clear()
        self._reached = steps[-1]
        return True

    def _leading_to(self, step: Shown) -> list[Shown]:
        """The steps since the last installer, including this one."""
        journey = step.journey.shown
        installers = [earlier.at for earlier in journey[: step.at] if changes_the_schema(earlier)]
        return journey[max(installers, default=-1) + 1 : step.at + 1]

    async def _begin_new_visits(self, start: Shown, steps: Sequence[Shown]) -> None:
        """Give these visits new values of ``{unique}``, and repeat the steps before the start."""
        earlier = [step for step in start.journey.shown[: start.at] if start.mark and step.mark == start.mark]
        if earlier:
            await self.restore(earlier[0].before)
        for mark in filter(None, dict.fromkeys(step.mark for step in (start, *steps))):
            new = unique_value(self._random, f"visit {next(self._visits)}")
            self.sender.tokens |= {mark: new, unique_uuid(mark): unique_uuid(new)}
        for step in earlier:
            await self.sender.repeat(step)
