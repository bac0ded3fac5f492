"""Finds the smallest size at which each architecture is enough (``demands.py``).

A *size* is a value for each integer parameter that changes the number of cores.  Sizes are tried in the order
of their cores, so the first that is enough is the smallest.  Most need no simulation:

* A size that fails leads only to sizes with more of a part that was busy, or of a role that it cannot lose.
* A parameter stops growing if doubling it brought no relief.
* A size is skipped if the work that a smaller one was seen to do would overload it (the utilisation law).
* The architecture also runs with plenty of cores.  If it fails even then, no number of cores helps.
* Before a long load, a short one measures the service demands, and so shows most overloads.
* If a search is long, the cores are computed from the demands, and only that size and its neighbours run.
* Any other long search ends when it needs more cores than an architecture that is enough.
"""

from __future__ import annotations

import dataclasses
import heapq
import math
import operator
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial
from typing import Any

import msgspec

from polyarch.choosing.studies.demands import Tested, Tester, hardware
from polyarch.core import Architecture, System
from polyarch.experiment.errors import BadUse
from polyarch.experiment.interrupts import Interrupted
from polyarch.experiment.load.generator import USUAL
from polyarch.experiment.results.backlog import FEW, grows
from polyarch.experiment.results.choice import Choice, Sized
from polyarch.experiment.results.environment import environment
from polyarch.experiment.results.targets import Target
from polyarch.experiment.results.utilisation import FULL, Utilisation, fullest, in_words
from polyarch.experiment.settings import resolve
from polyarch.experiment.settings.resolve import Chosen
from polyarch.experiment.trial.spec import Question
from polyarch.experiment.workers.pool import spread_out
from polyarch.runtimes.base import SessionError
from polyarch.runtimes.sim.agenda import no_collector

_OPERATIONS = (1200, 4000)
"""The least and the most operations of a load, unless the duration is given: p99 needs 1,000."""
_MOST_OPERATIONS = 20_000
"""The most operations of a load that is extended, because a percentile of one kind needs more of them."""
_SPARE = 1.2
"""Such a load is this much longer than seems necessary."""
_SHORTEST = 0.5
"""Seconds of load at a high rate, in which a queue has time to grow."""
_LONGER = 3
"""A size that barely meets a latency target must also meet it in a load up to this many times as long."""
_LONGEST = 10
"""The same, if chance may have decided it (``Sized.close``)."""
_AFFORDABLE = 200_000
"""Maximum number of messages of that load."""
_LIGHT = 10
"""A load is light up to this multiple of the job's usual rate."""
_BUSY = 0.25
"""Utilisation from which more of a part may shorten the waiting."""
_OVERLOADED = 1.1
"""Predicted utilisation from which a size is not simulated."""
_GAIN = 0.2
"""The share of a proportional gain in throughput that more processes must bring to justify still more."""
_STEP = 1.2
"""The least factor between two sizes whose throughput is compared."""
_REDUNDANT = 5
"""If this many processes of a role do not survive the loss of one, more will not."""
_FUTILE = 6
"""The value from which a parameter stops growing if half of it did as well; replicas gain only later."""
_RELIEF = 0.05
"""The least gain in throughput, or loss of utilisation, that counts as a relief."""
_EFFORT = 800_000
"""Simulated messages after which the search of an architecture ends, unless the duration is given."""
_LONG = (5, 25_000)
"""A search is long after this many loads, if they also had this many operations together."""

Size = Mapping[str, int]


@dataclasses.dataclass(frozen=True, kw_only=True)
class Wanted:
    """What a system must do."""

    question: Question
    """The job, the rate and the conditions; its architecture is replaced."""
    duration: float | None
    """Seconds of each load; None: as the rate requires."""
    targets: Sequence[Target]
    survive: bool
    most_cores: int

    @property
    def rate(self) -> float:
        """Operations per second."""
        return self.question.rate or self.question.job.rate

    @property
    def seconds(self) -> float:
        """The duration of a load: that of ``run``, if it has a suitable number of operations."""
        least, most = (n / self.rate for n in _OPERATIONS)
        # A job with a low usual rate has large operations, such as handing out a file.
        least = min(least, _SPARE * USUAL * self.question.job.rate / self.rate)
        return self.duration or float(f"{max(_SHORTEST, least, min(most, USUAL)):.2g}")


def size_parameters(chosen: Chosen[Architecture]) -> dict[str, int]:
    """The parameters that change the number of cores and are not fixed, with their least values."""
    usual = chosen.make({})
    found = {}
    for name, p in chosen.kind.parameters.items():
        if p.type is int and chosen.varies(name):
            others = (_built(chosen, {name: getattr(usual, name) + step}) for step in (1, 2, -1))
            if any(other and hardware(other) != hardware(usual.system()) for other in others):
                found[name] = 1 if p.least is None else int(p.least)
    return found


def _built(chosen: Chosen[Architecture], size: Size, job: type | None = None) -> System | None:
    """None if the architecture does not allow this size."""
    try:
        made = chosen.make(size)
        return None if job and made.unsupported(job) else resolve.built(made, chosen.name)
    except BadUse:
        return None


def _shape(size: Size) -> tuple[int, ...]:
    """A size without its cores."""
    return tuple(value for name, value in size.items() if name != "cores")


def _amount(system: System, role: str, part: str) -> int:
    """How much of a part a role has."""
    found = system.roles.get(role)
    return 1 if found is None else len(found.process_names()) * (found.cores if part == "cores" else 1)


class Search:
    """The search for one architecture."""

    def __init__(
        self, chosen: Chosen[Architecture], wanted: Wanted, known: Sequence[tuple[Tested, int]] = ()
    ) -> None:
        """``known``: the ``tests`` of an earlier search with the same arguments, which this one continues."""
        self.chosen, self.wanted = chosen, wanted
        self.tests = list(known)
        """The result of each simulation in turn, with the messages until then."""
        self.asked = self.loads = 0
        self.operations = 0.0
        self.outdone = False
        """Whether it ended early, so that it can be continued with another ``rival``."""
        self.least = size_parameters(chosen)
        if wanted.question.job.of_a_group:  # a group of one would always win
            self.least.pop("nodes", None)
        self.tester = Tester(wanted.targets)
        self.work: list[tuple[System, Utilisation]] = []
        """The utilisation of the systems that were simulated."""
        self.losses: dict[tuple[int, ...], Tested] = {}
        """The effects of losses by the size without its cores, which do not change them."""
        self.roomy: dict[tuple[int, ...], Tested] = {}
        """The results with plenty of cores, likewise."""
        self.seconds = wanted.seconds
        """The duration of a load; it grows if a percentile needs more operations."""
        self.carried: dict[tuple[int, ...], float] = {}
        """The throughput of overloaded systems whose limit no utilisation shows, likewise."""
        self.failed: dict[tuple[int, ...], Tested] = {}
        """The sizes that were simulated and were not enough."""
        self.saturating: dict[str, float] = {}
        """By role, the least predicted utilisation from ``FULL`` on that a simulation has confirmed."""
        self.missed: set[str] = set()
        """The processes without which some size was overloaded."""
        self.tried = self.pool_tried = False
        self.silence_hurts = False
        """Whether a size failed only because of a silent machine; from then on that is tested first."""
        self._mean = math.inf
        """The mean latency of the last size that kept up."""

    def smallest(self, rival: float = math.inf) -> Sized:
        """The smallest size that is enough; if there is none, the size that shows why.  A long search ends
        at a size with more cores than ``rival``."""
        waiting: list[tuple[int, int, tuple[int, ...]]] = []
        seen: set[tuple[int, ...]] = set()

        def add(size: Size) -> None:
            values = tuple(size.values())
            if values in seen or sum(values) - sum(self.least.values()) > self.wanted.most_cores:
                return
            seen.add(values)
            if system := self.system(size):
                machines, cores = hardware(system)
                heapq.heappush(waiting, (cores, machines, values))
            else:  # such as fewer servers than copies
                for name in size:
                    if name != "cores" and size[name] < getattr(self.chosen.kind, name):
                        add({**size, name: size[name] + 1})

        add(self.least)
        if not waiting:
            self.least = {name: getattr(self.chosen.kind, name) for name in self.least}
            add(self.least)
        last: Sized | None = None
        while waiting:
            cores, _, values = heapq.heappop(waiting)
            size = dict(zip(self.least, values))
            if cores > self.wanted.most_cores:
                return self._too_large(last or self.sized(size))
            is_long = self.loads >= _LONG[0] and self.operations >= _LONG[1]
            spent = self.tester.messages > _EFFORT
            if last and self.wanted.duration is None and (spent or (is_long and cores > rival)):
                if rival and cores <= rival and (computed := self._computed(cores)):
                    return computed
                self.outdone = True
                limit = f"not searched from {cores:,} cores on ({last.limit})"
                return msgspec.structs.replace(self.sized(size), limit=limit, undecided=True)
            tested = self._confirmed(size)
            last = tested.sized
            if not last.limit or tested.hopeless:
                return last
            for larger in self.larger(size, tested):
                add(larger)
        assert last is not None
        return last

    def _confirmed(self, size: Size) -> Tested:
        """All tests of a size."""
        tested = self.test(size)
        return (
            self._silenced(size, tested.sized) if self.wanted.survive and not tested.sized.limit else tested
        )

    def _computed(self, least: int) -> Sized | None:
        """Take the processes that were enough with plenty of cores, and find the fewest cores for them.  The
        demands rule out too few without a simulation.  ``least``: all smaller systems have failed."""
        roomy = next((one.sized for one in self.roomy.values() if not one.sized.limit), None)
        if roomy is None:
            return None
        size = {name: roomy.parameters[name] for name in self.least}
        sizes = (
            larger for n in range(1, self.wanted.most_cores + 1) if self.system(larger := size | {"cores": n})
        )
        for one in sizes:
            if least <= self.sized(one).cores <= self.wanted.most_cores:
                found = self._confirmed(one).sized
                if not found.limit:
                    return msgspec.structs.replace(found, unsearched_from=least)
        return None

    def _too_large(self, last: Sized) -> Sized:
        limit = f"needs more than {self.wanted.most_cores:,} cores" + f" ({last.limit})" * bool(last.limit)
        return msgspec.structs.replace(last, limit=limit)

    def system(self, size: Size) -> System | None:
        """None if the architecture does not allow this size."""
        return _built(self.chosen, size, type(self.wanted.question.job))

    def sized(self, size: Size) -> Sized:
        """A size, without any measurement."""
        made = self.chosen.make(size)
        system = made.system()
        machines, cores = hardware(system)
        return Sized(
            architecture=self.chosen.kind.name,
            parameters={name: made.values[name] for name in sorted({*size, *self.chosen.settings})},
            cores=cores,
            machines=machines,
            nodes={role.name: role.count for role in system.roles.values()},
        )

    def question(self, size: Size, seconds: float | None = None) -> Question:
        """The settings of a run at this size."""
        q, duration = self.wanted.question, seconds or self.seconds
        made = self.chosen.make(size)
        return dataclasses.replace(q, architecture=made, duration=duration, options=dict(q.options))

    def _simulated(self, test: Callable[[], Tested]) -> Tested:
        """The result of the next test, which an earlier search may have made."""
        if self.asked == len(self.tests):
            self.tests.append((test(), self.tester.messages))
        tested, self.tester.messages = self.tests[self.asked]
        self.asked += 1
        return tested

    def test(self, size: Size) -> Tested:
        """The cheapest tests first."""
        sized = self.sized(size)
        shape = _shape(size)
        full = fullest(self._predicted(size))
        feasible = any(not one.sized.limit for one in self.roomy.values())
        ruled_out = feasible and full is not None and full.share > _OVERLOADED  # as is found below
        if self.wanted.survive and not ruled_out:
            if shape not in self.losses:
                self.losses[shape] = self._simulated(
                    partial(self.tester.after_losses, self.question(size), sized)
                )
                if self.silence_hurts and not self.losses[shape].sized.limit:
                    self._silenced(size, sized)
            if self.losses[shape].sized.limit:
                return self.losses[shape]
        # An overloaded system is slow to simulate, so only under a light load does the smallest go first.
        hopeful = not self.tried and self.wanted.rate <= _LIGHT * self.wanted.question.job.rate
        first = self.measured(size) if hopeful else None
        self.tried = True
        if first is not None and (not first.sized.limit or first.hopeless):
            return first
        if "cores" in size and all(one.sized.limit for one in self.roomy.values()):
            if shape not in self.roomy:
                self.roomy[shape] = self._loaded({**size, "cores": self.wanted.most_cores})
            if (roomy := self.roomy[shape]).sized.limit:
                full = fullest(roomy.sized.utilisation)
                if full is not None and full.part == "cores" and full.share >= FULL:
                    return Tested(self._too_large(roomy.sized), hopeless=True)
                limit = roomy.sized.limit + ", with any number of cores" * (not roomy.hopeless)
                return dataclasses.replace(roomy, sized=msgspec.structs.replace(roomy.sized, limit=limit))
        predicted = self._predicted(size)
        full = fullest(predicted)
        if full and (full.share > _OVERLOADED or full.share >= self.saturating.get(full.role, math.inf)):
            limit = f"limited by {in_words(full.role, full.part, sized.nodes)}"
            return Tested(msgspec.structs.replace(sized, limit=limit, utilisation=predicted))
        if self.wanted.survive and (lost := self._indispensable(size, predicted)):
            limit = f"overloaded without {lost}"
            return Tested(msgspec.structs.replace(sized, limit=limit, utilisation=predicted), short_of=lost)
        tested = first or self._overloaded(size) or self.measured(size)
        if full and min(full.share, tested.sized.utilisation.get(full.role, {}).get("cores", 0.0)) >= FULL:
            self.saturating[full.role] = full.share
        if tested.sized.limit and not tested.short_of:
            self.failed[tuple(size.values())] = tested
        if tested.carried is not None and (largest := self._largest_pool(size)):
            limit = f"{largest.sized.limit}, even with {largest.sized.cores} cores"
            return Tested(msgspec.structs.replace(largest.sized, limit=limit), hopeless=True)
        return tested

    def _indispensable(self, size: Size, predicted: Utilisation) -> str:
        """A process whose work would overload the others of its role; empty if there is none.  Only roles
        that a simulation has shown to inherit the work count: replicas that all do the same work do not."""
        system = self.system(size)
        assert system is not None
        for role, parts in predicted.items():
            first, *rest = system.roles[role].process_names()
            if first in self.missed and rest and parts["cores"] * (1 + 1 / len(rest)) > 1:
                return first
        return ""

    def _overloaded(self, size: Size) -> Tested | None:
        """The result, if the load is long and the service demands of a short one already exceed the cores."""
        if self.wanted.rate * self.seconds < 2 * _OPERATIONS[1]:
            return None
        question = self.question(size, _OPERATIONS[1] / self.wanted.rate)
        sized = self._simulated(partial(self.tester.service_demands, question, self.sized(size))).sized
        full = fullest(sized.utilisation)
        if full is None or full.share <= 1:
            return None
        self.work.append((question.architecture.system(), sized.utilisation))
        limit = f"limited by {in_words(full.role, full.part, sized.nodes)}"
        return Tested(msgspec.structs.replace(sized, limit=limit), self.wanted.rate / full.share)

    def _silenced(self, size: Size, sized: Sized) -> Tested:
        """Lose machines, which fall silent, instead of processes, which refuse connections."""
        tested = self._simulated(partial(self.tester.after_losses, self.question(size), sized, silent=True))
        if limit := tested.sized.limit:
            tested = dataclasses.replace(tested, sized=msgspec.structs.replace(tested.sized, if_silent=limit))
            self.losses[_shape(size)], self.silence_hurts = tested, True
        return tested

    def measured(self, size: Size) -> Tested:
        """Simulate a size under the load."""
        wanted, before = self.wanted, self.tester.messages
        tested = self._loaded(size)
        times = min(_LONGEST, _AFFORDABLE // max(1, self.tester.messages - before))
        barely = any(
            target.path.startswith("latency") and (one.measured or 0.0) > target.value / 2
            for target, one in zip(wanted.targets, tested.sized.targets)
        )
        barely |= tested.sized.backlog is not None and tested.sized.backlog.least > FEW
        longer = min(USUAL, min(_LONGER, times) * self.seconds) if barely else 0.0
        longer = times * self.seconds if tested.sized.close else longer
        if not tested.sized.limit and wanted.duration is None and longer > self.seconds:
            tested = self._loaded(size, round(longer, 6))
        if not tested.sized.limit and wanted.survive:
            tested = self._simulated(partial(self.tester.one_short, self.question(size), tested.sized))
            self.missed.add(tested.short_of)
        return tested

    def _loaded(self, size: Size, seconds: float | None = None) -> Tested:
        question = self.question(size, seconds)
        tested = self._simulated(partial(self.tester.under_load, question, self.sized(size)))
        self.loads += 1
        self.operations += self.wanted.rate * (seconds or self.seconds)
        needed = float(f"{_SPARE * tested.too_short * self.seconds:.2g}")
        if self.wanted.duration is None and self.seconds < needed <= _MOST_OPERATIONS / self.wanted.rate:
            self.seconds = needed
            return self._loaded(size)
        if tested.carried is None:  # an overloaded system also works on retries
            self.work.append((question.architecture.system(), tested.sized.utilisation))
        return tested

    def _predicted(self, size: Size) -> Utilisation:
        """The least utilisation of the cores: if the work of a system with no more processes is spread evenly
        over this one."""
        system = self.system(size)
        assert system is not None
        found: Utilisation = {}
        for before, utilisation in self.work:
            if any(role.count > system.roles.get(name, role).count for name, role in before.roles.items()):
                continue
            for role in system.roles:
                share = max(0.0, utilisation.get(role, {}).get("cores", 0.0) - 0.0005)  # it is rounded
                share *= _amount(before, role, "cores") / _amount(system, role, "cores")
                found[role] = {"cores": round(share, 3)}
        return found

    def larger(self, size: Size, tested: Tested) -> Iterator[Size]:
        """The next sizes that may do better."""
        system, utilisation = self.system(size), tested.sized.utilisation
        assert system is not None
        busy = [(role, part) for role, parts in utilisation.items() for part in parts if parts[part] >= _BUSY]
        if self._more_may_help(size, tested):
            busy += [(role, "processes") for role in system.roles]
        busy += [(r.name, "processes") for r in system.roles.values() if tested.short_of in r.process_names()]
        if tested.fatal:
            busy = [(tested.fatal, "processes")] * (system.roles[tested.fatal].count < _REDUNDANT)
        for name, value in size.items():
            steps = ({**size, name: value + step} for step in (1, 2))
            larger, other = next(((s, built) for s in steps if (built := self.system(s))), (size, system))
            if grown := [part for part in busy if _amount(other, *part) > _amount(system, *part)]:
                if not self._futile(size, name, grown):
                    yield larger
            elif not tested.fatal and self._pool_grows(system, other) and self._waits(tested):
                # Nothing shows how busy a pool is.  At best its throughput grows with its size.
                times = self.wanted.rate / tested.carried / 1.5 if tested.carried else 1.0
                yield self._up_to(size, name, int(value * times)) or larger

    def _futile(self, size: Size, name: str, parts: Sequence[tuple[str, str]]) -> bool:
        """Whether at most half of this parameter carried as much, and kept these parts no busier."""
        smaller = (self.failed.get(tuple({**size, name: n}.values())) for n in range(size[name] // 2, 0, -1))
        now, half = self.failed.get(tuple(size.values())), next(filter(None, smaller), None)
        if now is None or half is None or size[name] < _FUTILE:
            return False
        shares = ([t.sized.utilisation.get(role, {}).get(part) for t in (now, half)] for role, part in parts)
        if any(new is None or old is None or new < (1 - _RELIEF) * old for new, old in shares):
            return False
        return (now.carried or math.inf) <= (1 + _RELIEF) * (half.carried or math.inf)

    def _more_may_help(self, size: Size, tested: Tested) -> bool:
        """Whether it was overloaded in a part that has no utilisation (the workers of a queue, a link), and
        carried more than the systems with fewer processes."""
        network = self.wanted.question.options.get("network")
        hidden = grows(tested.sized.backlog) or getattr(network, "bandwidth", None)
        if tested.carried is None or not hidden:
            return False
        shape = _shape(size)
        self.carried[shape] = tested.carried
        # Single steps of a large system gain less than the measurement varies: compare over a longer way.
        return all(
            tested.carried > x * (1 + _GAIN * (sum(shape) / max(1, sum(s)) - 1))
            for s, x in self.carried.items()
            if all(map(operator.le, s, shape)) and sum(shape) >= _STEP * sum(s) and s != shape
        )

    def _up_to(self, size: Size, name: str, most: int) -> Size | None:
        """The largest size that differs in this parameter, with at most this value and ``most_cores``."""
        values = range(min(most, self.wanted.most_cores), size[name], -1)
        for larger in ({**size, name: n} for n in values):
            if (system := self.system(larger)) and hardware(system)[1] <= self.wanted.most_cores:
                return larger
        return None

    def _largest_pool(self, size: Size) -> Tested | None:
        """The result with the largest pool, if even that is overloaded."""
        system = self.system(size)
        assert system is not None
        for name in size if not self.pool_tried else ():
            largest = self._up_to(size, name, self.wanted.most_cores)
            if largest and (other := self.system(largest)) and self._pool_grows(system, other):
                self.pool_tried = True
                tested = self._loaded(largest)
                return tested if tested.carried is not None else None
        return None

    @staticmethod
    def _pool_grows(system: System, other: System) -> bool:
        return any(role.pooled and other.roles[n].count > role.count for n, role in system.roles.items())

    def _waits(self, tested: Tested) -> bool:
        """Whether it was overloaded, or its last growth made it faster."""
        latency = tested.sized.latency_ms
        before, self._mean = self._mean, latency.mean if latency and tested.carried is None else math.inf
        return tested.carried is not None or self._mean < 0.95 * before


def search(
    contestants: Sequence[Chosen[Architecture]], wanted: Wanted, tell: Callable[[str, float, float], None]
) -> Choice:
    """Search all architectures, on all processors.  ``Interrupted``: Ctrl-C ended it, but there are some
    results."""

    def smallest(rival: float, chosen: Chosen[Architecture]) -> tuple[Sized, list[tuple[Tested, int]]]:
        """The result, and the tests so far if the search can be continued."""
        searching = Search(chosen, wanted, paused.get(chosen.name, ()))
        try:
            with no_collector():
                return searching.smallest(rival), searching.tests * searching.outdone
        except SessionError as error:
            return msgspec.structs.replace(searching.sized({}), limit=str(error), undecided=True), []

    def go(those: Sequence[Chosen[Architecture]], rival: float) -> None:
        for at, (sized, tests) in spread_out(partial(smallest, rival), those):
            found[those[at].name] = sized
            if tests and not rival:
                paused[those[at].name] = tests
            else:
                left.remove(those[at].name)
            names = ", ".join(left) if 0 < len(left) < 4 else "architectures"
            tell(f"searching {names}", len(order) - len(left), len(order))

    # The largest systems take longest, so they begin.
    order = sorted(contestants, key=lambda chosen: -hardware(chosen.make({}).system())[0])
    found: dict[str, Sized] = {}
    paused: dict[str, list[tuple[Tested, int]]] = {}
    left = [chosen.name for chosen in order]
    tell("searching architectures", 0, len(order))
    try:
        # Long searches pause until the others have ended, so that the result does not depend on their speed.
        go(order, 0)
        # The answer also names the cheapest that keeps its promises.
        rival = min((s.cores for s in found.values() if not (s.limit or s.promises_less)), default=math.inf)
        left[:] = [name for name in left if found[name].cores <= rival]
        if left:
            go([chosen for chosen in order if chosen.name in left], rival)
    except KeyboardInterrupt:
        if not found:
            raise
    results = [found[chosen.name] for chosen in contestants if chosen.name in found]
    usual = {chosen.kind.name: hardware(chosen.make({}).system())[0] for chosen in contestants}
    enough = sorted(
        (one for one in results if not one.limit), key=lambda one: _price(one, usual[one.architecture])
    )
    choice = Choice(
        job=type(wanted.question.job).name,
        rate_per_s=wanted.rate,
        targets=tuple(target.text for target in wanted.targets),
        survive="any" if wanted.survive else "none",
        seed=wanted.question.seed,
        most_cores=wanted.most_cores,
        best=enough[0] if enough else None,
        runners_up=tuple(enough[1:]),
        others=tuple(one for one in results if one.limit),
        interrupted=bool(left),
        environment=environment(),
    )
    if choice.interrupted:
        raise Interrupted(choice)
    return choice


def _price(sized: Sized, usual_machines: int) -> tuple[Any, ...]:
    """A distributed architecture on one machine loses a tie: Raft alone replicates nothing."""
    shrunk = sized.machines == 1 < usual_machines
    return sized.cores, sized.machines, shrunk, sized.latency_ms.mean if sized.latency_ms else math.inf
