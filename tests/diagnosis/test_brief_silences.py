"""A brief silence that the clock skips shows all that a real one would."""

from __future__ import annotations

import asyncio
import dataclasses
from types import SimpleNamespace

from polyarch.diagnosis.copy.clock import Clock
from polyarch.own_systems.instruments.clock.dials import Sleeper
from polyarch.own_systems.instruments.clock.keeper import Reading

SILENCE = 0.39


@dataclasses.dataclass
class Paper:
    """A program that sleeps several times and then makes a call, with its clock and its observer."""

    sleeps: list[float]
    is_napping: bool = False
    is_busy: bool = False
    kernel_timers: tuple[str, ...] = ()
    date: float = 0.0
    skipped: float = 0.0
    ahead: float = 0.0
    active: float = 0.0
    asleep_since: float = 0.0

    @property
    def now(self) -> float:
        return self.skipped

    async def look(self) -> None:
        if not self.sleeps and not self.active:
            self.active = self.now

    async def clock(self, order: str, *arguments: float) -> Reading:
        if order == "leap":
            self.date = arguments[0]
            if self.date >= self.asleep_since + self.sleeps[0]:
                self.sleeps, self.asleep_since = self.sleeps[1:], self.date
        sleepers = [Sleeper("web-0", self.asleep_since + one - self.date, one) for one in self.sleeps[:1]]
        return Reading(
            self.date, self.date, tuple(sleepers), self.kernel_timers,
            is_busy=self.is_busy, is_napping=self.is_napping,
        )  # fmt: skip

    def calls(self) -> tuple[()]:
        return ()

    def step_through(self) -> bool:
        self.subject = SimpleNamespace(local=self)
        return asyncio.run(
            Clock(self).skip(lambda: 0 if self.active else SILENCE - self.now, is_a_timeout=False)
        )


def test_a_call_after_several_short_sleeps_is_seen():
    paper = Paper([0.04] * 7)
    assert paper.step_through()
    assert 0.28 < paper.active < SILENCE


def test_a_later_timer_is_left_alone():
    paper = Paper([0.5])
    assert paper.step_through()
    assert (paper.sleeps, paper.active, round(paper.skipped, 2)) == ([0.5], 0.0, SILENCE)


def test_naps_get_the_real_time():
    paper = Paper([9.0], is_napping=True)
    assert not paper.step_through()
    assert not paper.skipped


def test_so_do_a_busy_system_and_a_timer_of_the_kernel():
    for paper in Paper([9.0], is_busy=True), Paper([9.0], kernel_timers=("web-0",)):
        paper.step_through()
        assert not paper.skipped
