"""Surges: clients make hundreds or thousands of changes in a row, and then the rounds go on.

Real logs are compacted, and real windows and backlogs are full, only after so many.  A surge costs as much as
many other schedules, so they are rare unless the user's code has a number that may be such a size.  Each
further change would hide what has gone wrong, so most surges end just before that size, or at a *milestone*:
a kind of flush or message that the last changes did not need, such as that of a snapshot.  Pages split and
caches evict only when there are many keys, so *wide* surges use new ones, which are all read in the end.
"""

from __future__ import annotations

import functools
from collections.abc import Callable, Iterator, Sequence
from typing import Any

from polyarch.core import Random, Visit
from polyarch.experiment.check.simulated.moments import Arrivals, value_name, without_digits
from polyarch.experiment.check.simulated.schedule import Routine
from polyarch.experiment.check.simulated.subjects import elsewhere, kind_of, subject
from polyarch.experiment.check.strategies.absences import Absence
from polyarch.experiment.check.strategies.clients import Doze, Steps, spread
from polyarch.experiment.check.strategies.lulls import ROOM, Lulls
from polyarch.experiment.check.strategies.plots import Event
from polyarch.experiment.check.strategies.scenarios import Scenarios
from polyarch.runtimes.sim.agenda import ns

_WORTH = 45.0  # the mean number of changes in the first surge of a schedule
_OFTEN = 0.1  # of the schedules at most
_SMALL = 150  # below which a number is often a time
_COMMON = 1000  # for code in which no such size is seen
_LONGEST = 20_000  # changes
_MOST = 1_000_000  # events of a schedule's surges
_CHEAP = 1500  # changes up to which another surge is likely
_WIDE = 0.4  # of the schedules with surges
_RARE = 30  # changes without a kind of event, after which it is a milestone


def size_of(random: Random, usual: Routine) -> int:
    """The number of changes that a schedule's surges go by; 0 if it has none."""
    sizes = usual.sizes
    if sizes is not None and max(sizes, default=0) < _COMMON and random.chance(0.1):
        sizes = (_COMMON,)
    if not sizes:
        return 0
    size = random.choice(sizes)
    if size > _LONGEST or (size >= 4096 and size % 1024 == 0 and random.chance(0.5)):  # bytes
        size = int(size / spread(random, 16, 100))
    fits = size <= _LONGEST and size * usual.effort < _MOST / 3
    return size if fits and random.chance(min(_OFTEN * min(1.0, size / _SMALL), _WORTH / size)) else 0


class Surges(Lulls):
    """The end of one schedule.  A surge takes the place of a lull, and whatever is kept away misses it."""

    plots: Scenarios

    def __init__(self, plots: Scenarios, random: Random, size: int, usual: Routine, patience: float) -> None:
        super().__init__(plots, random, 0.0, usual.bustle, patience)
        self.size, self.usual = size, usual
        self.made = 0
        """The number of changes in surges; in wide ones, only those of new subjects count."""
        self.goal = self.until = 0
        """The number of changes and the time at which this surge ends."""
        self.milestone = self.period = 0
        """The number of changes in the schedule at the last one, and that between two of them."""
        probe = self.clients.distinct[0] if self.clients.distinct else ()
        self.probe = probe if probe and elsewhere(self.run.job, probe, 0) and random.chance(_WIDE) else ()
        """A read, if the surges are wide."""

    @property
    def count(self) -> int:
        """About how many changes the schedule has had."""
        return self.made + len(self.clients.changed)

    def waves(self, rounds: Callable[[], Steps]) -> Steps:
        """Surges, each followed by ordinary ``rounds``.  A fault that the present end of the load cuts short
        would last longer in a replay."""
        usual = self.run.schedule.duration
        while self.may_go_on() and not self.plots.full:
            yield from self.prolonged(self.wave(), usual)
            yield from rounds()
            room = (self.made + 3 * self.size) * self.usual.effort < _MOST
            if not (room and self.random.chance(0.7 if self.made < _CHEAP else 0.3)):
                break
        if self.probe and self.may_go_on():
            yield from self.prolonged(self.before_reading(), 0.1)

    def may_go_on(self) -> bool:
        return self.run.begin + ns(self.plots.over_at()) < self.run.end - 1

    def prolonged(self, steps: Steps, more: float) -> Steps:
        """The load lasts for these steps, and then for so many ``more`` seconds."""
        clients, plots, run = self.clients, self.plots, self.run
        run.prolong(ns(ROOM))
        yield clients.left(run.begin + ns(plots.over_at()))
        clients.spare, clients.most = 0, clients.made + 30
        yield from steps
        run.finish(max(plots.over_at(), (self.kernel.now - run.begin) * 1e-9) + more)

    def before_reading(self) -> Steps:
        """The new subjects are read when all is healed, often after a restart.  Or they are read now, without
        the process that has served."""
        clients, job = self.clients, self.run.job
        if not clients.serving or self.random.chance(0.6):
            yield from self.perhaps_restart(0.4)
            return
        absence = Absence(self.plots, self.random, clients.serving, ())
        yield from absence.begin(holding=0.0)
        if (yield from clients.insist(True, self.patience)):
            left, self.until = [*reversed(range(self.made))], self.deadline(self.made)

            def reads() -> Iterator[Visit]:
                while left and clients.left(self.until):
                    yield elsewhere(job, self.probe, left.pop())

            yield from self.in_rows([reads, reads], "", lambda: not left)
        yield from absence.end()

    def wave(self) -> Steps:
        """A surge passes the size, ends at a milestone, or leaves the last few changes to the rounds."""
        random, clients, plots = self.random, self.clients, self.plots
        name = clients.serving if random.chance(0.35) or not plots.names else random.choice(plots.names)
        clients.witnesses = witnesses = plots.witnesses_of(name, many=False)
        absence, aim = Absence(plots, random, name, witnesses), random.choice(("past", "milestone", "before"))
        yield from self.changes()
        if random.chance(0.9 if aim == "past" else 0.4):
            yield from absence.begin(holding=0.3 * (aim == "past"))
        yield from self.changes()
        if aim == "past":
            count = int(self.size * random.choice((1.02, 1.1, 1.3, 2.1))) + random.below(8)
        elif aim == "before":
            count = (self.milestone - self.count - random.below(12)) % (self.period or self.size)
        else:
            count = int(1.1 * self.size) + 2 * _RARE
        yield from self.surge(count, aim == "milestone", name * (absence.place is not None))
        if (absence.place is not None or absence.kept) and random.chance(0.5):
            yield from plots.consult(witnesses, absence.kind)
        yield from absence.end()
        yield 0.0
        for client in witnesses if random.chance(0.5) else ():
            yield from clients.wait(clients.start(random.chance(0.5), [client]), self.patience / 4)
        clients.witnesses = ()
        yield self.patience * spread(random, 0.01, 0.3) * random.chance(0.5)
        yield from self.perhaps_restart(0.0 if aim == "before" else 0.5)

    def surge(self, count: int, to_milestone: bool, absent: str) -> Steps:
        """So many changes, unless they fail again and again or are far slower than before.  ``absent``: a
        process that they avoid."""
        clients, kernel, meddle = self.clients, self.kernel, self.kernel.meddle
        self.goal, self.until = self.made + count, self.deadline(count)
        kernel.meddle = meddle and self.watcher(meddle, to_milestone)
        models, hot = (
            [clients.a_change() for _ in range(self.random.choice((1, 1, 2, 3)))],
            self.random.chance(0.75),
        )
        rows = [functools.partial(self.like, model, hot and not self.probe) for model in models]
        yield from self.in_rows(rows, absent, lambda: self.made >= self.goal)
        self.goal, kernel.meddle = 0, meddle
        clients.changed += map(subject, models)
        while self.plots.active:
            yield Doze(1.0)

    def deadline(self, count: int) -> int:
        """For so many visits from now."""
        seconds = min(_MOST / (1 + self.usual.bustle), 30 * count * self.clients.pace + self.patience)
        return self.kernel.now + ns(seconds)

    def in_rows(
        self, rows: Sequence[Callable[[], Iterator[Visit]]], absent: str, done: Callable[[], bool]
    ) -> Steps:
        """One client makes the visits of each row.  After a failure they go on, up to three times."""
        clients = self.clients
        for _ in range(4):
            visits = []
            for row in rows:
                yield 0.0
                visits.append(clients.surge(row(), absent))
            for visit in visits:
                yield from clients.wait(visit, clients.left(self.until) + self.patience)
            if (
                done()
                or not clients.left(self.until)
                or not (yield from clients.insist(False, self.patience))
            ):
                break

    def is_over(self) -> bool:
        return self.made >= self.goal or self.kernel.now >= self.until

    def like(self, model: Visit, hot: bool) -> Iterator[Visit]:
        """The job's changes of this kind.  ``hot``: on its subject, so that the others grow old."""
        kind, about, skipped = kind_of(model), subject(model), 0
        while not self.is_over() and (visit := next(self.clients.source, ())):
            skipped += 1
            if skipped > 100 or ((not hot or subject(visit) == about) and kind_of(visit) == kind):
                self.made, skipped = self.made + (not self.probe), 0
                yield self.widened(visit) if self.probe else visit

    def widened(self, visit: Visit) -> Visit:
        """As a rule about a new subject, and otherwise about an earlier one."""
        if self.made and self.random.chance(0.1):
            return elsewhere(self.run.job, visit, self.random.below(self.made))
        self.made += 1
        return elsewhere(self.run.job, visit, self.made - 1)

    def watcher(self, meddle: Callable[..., Arrivals], stops: bool) -> Callable[..., Arrivals]:
        """Looks for milestones.  ``stops``: the surge ends at the first, where a plot begins."""
        seen: dict[str, tuple[int, int]] = {}  # the number of changes and the time, at the last of each name
        first, quiet = (self.made, self.kernel.now), self.made
        own, beats = self.plots.own, self.usual.heartbeats

        def watch(kind: str, sender: Any, target: Any, method: Any, value: Any, arrivals: Arrivals) -> Any:
            nonlocal quiet
            arrivals, now, made = (
                meddle(kind, sender, target, method, value, arrivals),
                self.kernel.now,
                self.made,
            )
            if kind in ("answer", "failure"):
                return arrivals
            rare, called = False, method.name if method else value_name(value)
            gap = now - seen.get(called, first)[1]
            for name in [name for name, _ in value] if method is None else (called,):
                sort = without_digits(name) if self.probe else name  # each key may have a name of its own
                rare |= made - seen.get(sort, first)[0] > _RARE and name not in beats
                seen[name] = seen[sort] = made, now
            if rare and made - quiet > _RARE and sender.process.name in own and not self.is_over():
                self.period, self.milestone = self.period or self.count, self.count
                if gap >= 4 and called and not self.plots.full:
                    key = (kind, called, sender.address, target.address)
                    event = Event(key, gap, sender.process, target.process, 0.2, arrivals, False, value)
                    self.at_milestone(event, stops)
                    arrivals = event.arrivals
            quiet = made if rare else quiet
            return arrivals

        return watch

    def at_milestone(self, event: Event, stops: bool) -> None:
        """A wide surge may go on after a crash, because its further changes hide nothing."""
        plots, random = self.plots, self.random
        self.goal *= not stops
        if self.probe and "crash" in plots.kinds and random.chance(0.5):
            self.clients.play(plots.bounce(event, *plots.handler(event), all_=0.0))
        elif stops and (plot := random.choice(("", "", "window", "any"))):
            plots.hatch(event, plot)
