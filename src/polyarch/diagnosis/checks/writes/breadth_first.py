"""Plans the writes of a journey so that a time limit takes depth, and leaves no write untouched.

Each write first gets its control, its likeliest fault, its repeat and its double click.  The other
experiments are planned when their turn comes, lane by lane.  A copy of the system prefers the lanes of the
writes that it has begun, and then takes those of the others from the end."""

from __future__ import annotations

import dataclasses
import itertools
from collections.abc import Sequence
from functools import partial

from polyarch.diagnosis.checks.writes.check import Asked, WriteCheck
from polyarch.diagnosis.checks.writes.kind import BETWEEN, EXTRAS, OWN, RACES
from polyarch.diagnosis.copy.journey import Rung, Shown, work_of
from polyarch.diagnosis.copy.scenario import Control, Steps, Unreadable
from polyarch.diagnosis.engine.experiment import Cell, Conclusion, Experiment, NotApplicable
from polyarch.diagnosis.engine.steps import Schedule
from polyarch.diagnosis.findings.record import OF_WRITES
from polyarch.diagnosis.oracle.aims import KILLED, RACE, REFUSED, Call
from polyarch.diagnosis.oracle.call_records import PROMISED

BREADTH, DEPTH, BEYOND = 0, 2, 4
"""The phases.  What needs a restart comes one phase later, since that may end the sessions of others."""
PAGES = "pages"
"""The key of the experiment that plans those on reads."""


class BreadthFirst:
    """The plan for one copy."""

    def __init__(self, check: WriteCheck, writes: Sequence[Shown], *, is_alone: bool = True) -> None:
        self.check, self.writes, self.is_alone = check, [*writes], is_alone
        self.begun: list[Shown] = []
        """The writes whose first experiments this copy has planned."""
        self.needless: set[str] = set()
        """The pages that write nothing after all.  What they seemed to do was the late work of others."""
        self._known_calls: dict[Shown, set[Call]] = {}
        check.notes.requests, check.notes.writes = self.begun, self.writes
        self.lanes = self._wanted_lanes()

    def _wanted_lanes(self) -> dict[str, tuple[str, ...]]:
        """Those that any copy may take, each with the columns that it decides."""
        scope, lanes = self.check.scope, dict[str, tuple[str, ...]]()
        if any(RACE in kind.decides for kind in self.check.kinds):
            lanes[RACES] = (RACE,)
        if {REFUSED, KILLED} & {*scope.ways_at_calls}:
            lanes[BETWEEN] = PROMISED
        if scope.has_extras:
            lanes[EXTRAS] = PROMISED
        return lanes

    def experiments(self) -> list[Experiment]:
        """Those that plan all others."""
        pages = Experiment(
            key=PAGES,
            run=self._plan_the_pages,
            phase=DEPTH,
            turn=(1, 0),
            group=PAGES,
        )
        writes = [write for write in self.writes if write.works]
        firsts = [self._first_look(write) for write in writes]
        lanes = [self._lane(write, lane, (1, -write.at)) for write in writes for lane in self.lanes]
        return [*firsts, *lanes, pages]

    def _first_look(self, write: Shown, *, may_restart: bool = False) -> Experiment:
        return Experiment(
            key=write.name,
            run=partial(self._plan_the_first, write, may_restart),
            decides=tuple(Cell(write.name, column) for column in OF_WRITES),
            phase=BREADTH + may_restart,
            turn=(write.at,),
            group=write.name,
        )

    def _lane(
        self, write: Shown, lane: str, turn: tuple[int, ...], *, may_restart: bool = False
    ) -> Experiment:
        return Experiment(
            key=f"{lane} of {write.name}",
            run=partial(self._plan_a_lane, write, lane, may_restart),
            decides=tuple(Cell(write.name, column) for column in self.lanes[lane]),
            phase=(BEYOND if lane == EXTRAS else DEPTH) + may_restart,
            turn=turn,
            group=f"{lane} of {write.name}",
            is_extra=lane == EXTRAS,
        )

    def _at_once(self, write: Shown, lane: str) -> Experiment:
        """In place of a lane that is known to be empty."""
        return dataclasses.replace(self._lane(write, lane, (write.at,)), run=_nothing, phase=BREADTH)

    def _plan_the_first(self, write: Shown, may_restart: bool) -> Steps[Conclusion]:
        if not (yield from Control(write, may_restart)):
            return (yield from self._later(write, self._first_look(write, may_restart=True)))
        if write.is_read and not may_restart and not work_of(write):
            self.needless.add(write.name)
            self.writes.remove(write)
            yield Schedule([self._at_once(write, lane) for lane in self.lanes])
            return NotApplicable()
        self.begun.append(write)
        self._known_calls[write] = {*write.calls}
        faults = self._asked(write, is_about_races=False)
        races = (kind for kind in self.check.kinds if RACE in kind.decides and kind.is_essential)
        asked = [*faults, *itertools.islice(self.check.about(write, races), 1)] if write.calls else []
        first = self.check.experiments([pair for pair in asked if pair[1].is_first], "first")
        planned = [
            dataclasses.replace(experiment, phase=BREADTH + may_restart, turn=(write.at, *experiment.turn))
            for experiment in first
        ]
        planned += self._deeper(write, faults, OWN, may_restart)
        for lane in self.lanes:
            if lane == RACES or any(inquiry.lane == lane for _, inquiry in faults):
                planned.append(
                    self._lane(write, lane, _turn(write, (0,), may_restart), may_restart=may_restart)
                )
            else:
                planned.append(self._at_once(write, lane))
        yield Schedule(planned)
        return NotApplicable()

    def _plan_a_lane(self, write: Shown, lane: str, may_restart: bool) -> Steps[Conclusion]:
        if not (yield from Control(write, may_restart)):
            later = self._lane(write, lane, _turn(write, (0,), may_restart=True), may_restart=True)
            return (yield from self._later(write, later))
        yield Schedule(self._at_late_calls(write, may_restart))
        if lane == RACES:  # their controls tell which writes are its rivals
            for other in tuple(self.writes):
                yield Control(other)
        asked = self._asked(write, is_about_races=lane == RACES)
        yield Schedule(self._deeper(write, asked, lane, may_restart))
        return NotApplicable()

    def _at_late_calls(self, write: Shown, may_restart: bool) -> list[Experiment]:
        """The faults at calls that only a later control has shown, once the system was seen to work late."""
        known = self._known_calls.get(write, {*write.calls})
        if known >= {*write.calls}:
            return []
        self._known_calls[write] = {*write.calls}
        new = [
            (kind, inquiry._replace(is_first=False))
            for kind, inquiry in self._asked(write, is_about_races=False)
            if inquiry.sums_up or (inquiry.aim and inquiry.aim.call not in known)
        ]
        return self._deeper(write, new, OWN, may_restart)

    def _asked(self, write: Shown, *, is_about_races: bool) -> list[Asked]:
        kinds = (kind for kind in self.check.kinds if (RACE in kind.decides) == is_about_races)
        return [*self.check.about(write, kinds)] if write.calls else []

    def _plan_the_pages(self) -> Steps[Conclusion]:
        planned = self.check.experiments(self.check.about_pages(), PAGES)
        yield Schedule([_in_depth(experiment, may_restart=False) for experiment in planned])
        return NotApplicable()

    def _later(self, write: Shown, with_restarts: Experiment) -> Steps[Conclusion]:
        """After a control that has failed."""
        if write.works:
            yield Schedule([with_restarts])
        elif not self.is_alone:  # another copy may have done better, or may yet
            raise Unreadable(write.untested)
        return NotApplicable()

    def _deeper(self, write: Shown, asked: Sequence[Asked], lane: str, may_restart: bool) -> list[Experiment]:
        """The experiments of a lane, apart from the first of the write."""
        in_the_lane = [pair for pair in asked if pair[1].lane == lane and not pair[1].sums_up]
        closing = [pair for pair in asked if pair[1].sums_up] if in_the_lane else []
        planned = []
        partners = {inquiry.steps: inquiry.partner for _, inquiry in asked}
        for experiment in self.check.experiments(
            [*(pair for pair in in_the_lane if not pair[1].is_first), *closing], lane
        ):
            partner = partners[experiment.run]
            is_late = may_restart or (isinstance(partner, Shown) and partner.rung != Rung.REWIND)
            experiment = dataclasses.replace(
                experiment,
                turn=_turn(write, experiment.turn, is_late),
                is_extra=experiment.is_extra or lane == EXTRAS,
            )
            planned.append(_in_depth(experiment, is_late))
        return planned


def _nothing() -> Steps[Conclusion]:
    yield from ()
    return NotApplicable()


def _in_depth(experiment: Experiment, may_restart: bool) -> Experiment:
    return dataclasses.replace(experiment, phase=(BEYOND if experiment.is_extra else DEPTH) + may_restart)


def _turn(write: Shown, own: tuple[int, ...], may_restart: bool) -> tuple[int, ...]:
    """Each pass over writes that need restarts may cost a replay of the journey, so they get only one."""
    return (write.at, *own) if may_restart else (own[0], write.at, *own[1:])
