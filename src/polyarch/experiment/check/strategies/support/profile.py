"""What a system does when nothing goes wrong: its heartbeats tell whether it detects failures, and how soon,
and any message that its ordinary work does not need belongs to a recovery or a change of roles."""

from __future__ import annotations

import itertools
from collections.abc import Sequence
from typing import Any

from polyarch.core import Done, Job, Random
from polyarch.experiment.check.rules.progress import Tries
from polyarch.experiment.check.simulated.execute import Performance, perform
from polyarch.experiment.check.simulated.moments import Arrivals, value_name, without_digits
from polyarch.experiment.check.simulated.schedule import PlannedVisit, Routine, Setting
from polyarch.experiment.check.simulated.timers import LongTimer
from polyarch.experiment.check.strategies.casts import casts_of
from polyarch.experiment.check.strategies.copies import Marks, holders
from polyarch.experiment.check.strategies.finality import finality_of
from polyarch.experiment.check.strategies.periods import periods_of
from polyarch.experiment.check.strategies.sizes import sizes_of
from polyarch.runtimes.base import EXPERIMENTER
from polyarch.runtimes.sim.agenda import ns
from polyarch.runtimes.sim.events import on_wake

_PER_TIMER = 5  # events when a long timer fires
_SECONDS = 3.0
_REGULAR = 3  # messages on one link
_VISITS, _APART = 8, 0.04  # after the idle seconds
_SKIPS = (0, 288)  # values that count up from 1 are too small at first


def routine(setting: Setting) -> Routine:
    """Watch the system idle, and then with a few visits."""
    if setting.routine is None:
        sent: dict[tuple[str, str, str], list[int]] = {}
        working: set[str] = set()
        flushes: set[str] = set()
        timeouts: set[float] = set()
        processes: list[Any] = []
        clients: list[Any] = []
        events, effort, readers = 0, 0, set[str]()
        own, idle = frozenset(setting.processes), min(_SECONDS, setting.duration)

        def begin(run: Performance) -> None:
            def note(kind: str, sender: Any, target: Any, method: Any, value: Any, at: Arrivals) -> Arrivals:
                inner = sender.process.name in own and target.process.name in own
                if inner and kind in ("call", "send") and kernel.now < run.end:
                    if kind == "call":
                        timeouts.add(method.timeout_ns * 1e-9)
                    if kernel.now < busy:
                        sent.setdefault((method.name, sender.address, target.address), []).append(kernel.now)
                    else:
                        working.add(method.name)
                elif kind == "flush" and busy <= kernel.now < run.end:
                    flushes.add(without_digits(value_name(value)))
                return at

            def count(event: tuple[Any, ...]) -> tuple[Any, ...]:
                nonlocal events, effort
                sleeps = event[0] is on_wake and event[1].address == EXPERIMENTER
                events += busy - ns(idle / 2) <= kernel.now < busy and not sleeps
                effort += busy <= kernel.now < run.end
                return event

            def read(env: Any) -> float:
                readers.update((env.process.name, env.address))
                return 0.0

            kernel, busy = run.session.kernel, run.begin + ns(idle)
            kernel.meddle, kernel.wrap, kernel.lead = note, count, read
            processes.extend(run.processes)
            clients.append(kernel.directory["client-0"])

        skip = _unmarked(setting.job)
        some = list(itertools.islice(setting.job.visits(Random(0)), skip or 0, (skip or 0) + _VISITS))
        visits = tuple(PlannedVisit(0, idle + _APART * n, visit) for n, visit in enumerate(some))
        calm = setting.calm(idle + _APART * _VISITS, visits)
        made = setting.architecture, setting.job
        history = perform(calm, made=made, hashed=False, adversary=begin).history
        periods: dict[str, float] = {}
        senders: dict[str, set[str]] = {}
        for (name, sender, _), times in sent.items():
            if len(times) >= _REGULAR:
                senders.setdefault(name, set()).add(sender)
                period = (times[-1] - times[0]) // (len(times) - 1) * 1e-9
                periods[name] = min(period, periods.get(name, period))
        leaders = frozenset(name for name, some in senders.items() if len(some) == 1)
        marks = [*filter(None, map(Marks().of, some))] if skip is not None else []
        copies = [count for mark in marks if (count := len(holders(processes, [mark])))]
        setting.routine = Routine(
            periods,
            frozenset(working),
            min(copies[-2:], default=0),
            (skip or 0) * bool(copies),
            leaders,
            frozenset(flushes),
            tuple(sorted(timeouts)),
            events / (idle / 2),
            not own.isdisjoint(readers),
            effort / _VISITS,
            sizes_of(system := setting.architecture.system()),
            periods_of(system),
            casts_of(setting.job),
            finality_of(setting, history) if setting.has_own_job else None,
            tuple(history),
            _ended(setting, history) if setting.has_own_job else frozenset(),
            any(env._disk is not None for env in clients),
            "client-0" in readers,
        )
    return setting.routine


def _ended(setting: Setting, history: Sequence[Done]) -> frozenset[str]:
    """The kinds of operations that fail after the audit, but never in this history, which precedes one."""
    visits = [*filter(None, itertools.islice(setting.job.visits(Random(0)), 2 * _VISITS))]
    before = tuple(PlannedVisit(0, _APART * n, visit) for n, visit in enumerate(visits[:_VISITS], 1))
    tries = [PlannedVisit(0, 0.0, one, surge=tuple(visits[_VISITS + 1 :])) for one in visits[_VISITS:][:1]]
    complete: list[list[Done]] = [[]]

    def aftermath(run: Performance) -> Tries:
        complete.append(run.plan.history)
        return Tries(tries, ())

    calm, made = setting.calm(_APART * (1 + _VISITS), before), (setting.architecture, setting.job)
    judged = perform(calm, made=made, hashed=False, aftermath=aftermath).history
    failing = frozenset(done.name for done in complete[-1] if not done.ok)
    return failing - {done.name for done in (*history, *judged) if not done.ok}


def _unmarked(job: Job) -> int | None:
    """After how many visits the job's changes have marks (``copies.py``), if they ever do."""
    for skip in _SKIPS:
        marks = [*map(Marks().of, itertools.islice(job.visits(Random(0)), skip, skip + 40))]
        if sum(map(bool, marks[20:])) > 3:
            return skip
    return None


def heartbeats(setting: Setting) -> tuple[float, ...]:
    """The periods of its heartbeats, from the shortest."""
    return tuple(sorted(routine(setting).heartbeats.values()))


def bustle_of(usual: Routine, timers: Sequence[LongTimer]) -> float:
    """About how many events a second of waiting has."""
    return usual.bustle + sum(_PER_TIMER / timer.seconds for timer in timers)
