"""What a whole system usually does: which requests work, what they cost, and which services they reach."""

from __future__ import annotations

import statistics
from collections import Counter
from collections.abc import Collection, Sequence

from msgspec.structs import replace

from polyarch.core import Done
from polyarch.diagnosis.oracle.observation import Observation, Undisturbed
from polyarch.diagnosis.oracle.usual.costs import RequestCost, cost_of
from polyarch.diagnosis.oracle.usual.reach import Asked, Proof, Reach
from polyarch.diagnosis.oracle.usual.samples import samples_in
from polyarch.experiment.trial.aggregate import never_done
from polyarch.own_systems.requests.job import refusal

SHAKY = 0.2
"""The share of failures in the steady load that would hide the effects of faults."""
REGULAR = 3
"""Number of times from which a request of the user's own tool is expected to come again."""
_TOGETHER, _GROUPS = 10, 4
"""Maximum number of overlapping requests whose calls can be told from those of timers, and how many such
groups it takes."""
_SHARE = 0.3
"""Maximum load while parts are broken, relative to the rate of sequential requests."""
_FEW = 5.0
"""Requests per second below which the mean request decides the load, and not the slowest."""


class UsualSystem:
    """All that follows from the observations before the first fault."""

    def __init__(self, seen: Undisturbed) -> None:
        self.seen, self.members, self.links = seen, seen.members, {*seen.links}
        self.history = [done for one in (*seen.single, seen.load) for done in one.history]
        self.by_kind: dict[str, list[Done]] = {kind: [] for kind in seen.kinds}
        for done in self.history:
            self.by_kind.setdefault(done.name, []).append(done)
        self.never = {
            kind: f"{how[:60].rstrip()} ({seen.logged[kind]})" if kind in seen.logged else how
            for kind, how in never_done(self.history).items()
        }
        self.refused = {kind: how for kind, those in self.by_kind.items() if (how := refusal(those))}
        self.durations = {
            kind: statistics.median(took)
            for kind, those in self.by_kind.items()
            if kind not in self.refused and (took := [done.end - done.start for done in those if done.ok])
        }
        """The median of each kind of request that gives a verdict."""
        late = Counter(done.name for done in self.history[len(self.history) // 2 :])
        regular = {kind for kind in self.durations if seen.is_scripted or late[kind] >= REGULAR}
        self.regular = regular or {*self.durations}
        """The kinds that come again and again."""
        self.fronts, self.costs = {**seen.fronts}, list[RequestCost]()
        self.reach = Reach(seen.idle[0].exchanges, seen.idle[0].seconds)
        self.busy: set[str] = set()
        """The processes that work under a steady load."""
        self.doubt = 0.0
        """See ``Reach.doubt``."""
        for one in seen.single or [seen.load]:
            self._learn_single(one)
        if not seen.is_scripted:
            self._learn_overlapping(seen.load)
        self._learn_fronts()
        if seen.load.seconds:
            self._learn_later_work()

    def _learn_single(self, seen: Observation) -> None:
        is_one_kind = len({done.name for done in seen.history if done.ok}) == 1
        spent = {name: 1e3 * s / len(seen.history) for name, s in seen.processor.items() if is_one_kind}
        for kind, samples in samples_in([seen], self.reach).items():
            timed = [(one.requests[0].value["seconds"], one.exchanges) for one in samples]
            refused = refusal([one.requests[0] for one in samples])
            self.costs.append(replace(cost_of(kind, timed, spent), refused=refused))
            if not refused:
                self.reach.learn(kind, [one.exchanges for one in samples])

    def _learn_overlapping(self, seen: Observation) -> None:
        """Users who keep in step hardly send a request alone.  A few requests of one kind together still show
        what it reaches, though not what it costs."""
        for kind, samples in samples_in([seen], self.reach, _TOGETHER).items():
            accepted = [one.exchanges for one in samples if not refusal(one.requests)]
            if len(accepted) >= _GROUPS:
                self.reach.learn(kind, accepted)

    def _learn_fronts(self) -> None:
        """Their traffic cannot always be seen."""
        for kind in self.durations:
            if host := self.by_kind[kind][0].arguments[4].get("service"):
                self.fronts.setdefault(host, "requests name it")
            self.reach.direct[kind] = self.reach.direct.get(kind) or [host or self.members[0]]
        self.fronts |= dict.fromkeys(self.members[1:], f"it is in a cluster with {self.members[0]}")

    def _learn_later_work(self) -> None:
        seen, reach = self.seen, self.reach
        exchanges = [exchange for one in (*seen.single, seen.load) for exchange in one.exchanges]
        seconds = sum(one.seconds for one in (*seen.single, seen.load))
        from_all = not self.refused or not seen.is_scripted
        reach.follow(exchanges, seconds, from_all=from_all, links=self.links)
        self.doubt = reach.doubt(exchanges, seconds)
        for rest in seen.idle[1:]:
            reach.rested(rest.exchanges, rest.seconds)
            reach.follow(exchanges, seconds, from_all=from_all, links=self.links)
        self.busy = reach.busy(exchanges)
        last = (seen.load, *seen.idle[1:])[-1]
        reach.subscribe(seen.idle[0].connections, last.connections, seen.own)

    @property
    def bearable_rate(self) -> float:
        """A load that builds no queue, even if the system serves one request at a time."""
        took = [max(cost.latency_ms / 1e3, 1e-4) for cost in self.costs] or [1e-3]
        mean = statistics.fmean(took)
        return max(_SHARE / max(took), min(_FEW, _SHARE / mean), min(1.0, 0.5 / mean))

    def failing(self, share: float) -> str:
        """A sentence if more than this share of the steady load fails, apart from what never works."""
        asked = [done for done in self.seen.load.history if done.name not in self.never]
        failed = sum(not done.ok for done in asked)
        return (
            f"{failed} of {len(asked)} requests fail without any fault" if failed > share * len(asked) else ""
        )

    @property
    def unsteady(self) -> str:
        """Why no fault could be told from the failures of the steady load; empty if it could."""
        ends = (f"{name} ended without any fault ({cause})" for name, cause in self.seen.ended.items())
        return " and ".join(ends) or self.seen.load.gap or self.failing(SHAKY)

    def proof(self, services: Collection[str], parts: Sequence[str]) -> Proof:
        """What the record says about it."""
        return Proof(
            fronts=self.fronts,
            asked=tuple(self._asked(kind, those) for kind, those in self.by_kind.items()),
            indirect={name: source for name, source in self.reach.indirect.items() if name in services},
            unreached=tuple(name for name in parts if name not in self.reach.services),
        )

    def _asked(self, kind: str, those: Sequence[Done]) -> Asked:
        statuses = Counter(
            str(d.value["status"]) if d.outcome == "ok" else d.code.removeprefix("http-") for d in those
        )
        why = "" if those else self.seen.load.gap or "an earlier step always fails"
        if kind in self.refused:
            why = f"it always gets {self.refused[kind]}"
        elif kind in self.never:
            why = f"it always fails: {self.never[kind]}"
        reaches = tuple(self.reach.direct.get(kind, ()))
        return Asked(request=kind, statuses=dict(statuses.most_common()), reaches=reaches, no_verdict=why)
