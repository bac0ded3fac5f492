"""Measures the effect of breaking one process: under a steady load it is killed, paused, slowed down,
disconnected or muted, then repaired, and observed until everything works as before.
"""

from __future__ import annotations

import dataclasses
import math
from collections import Counter
from collections.abc import Awaitable, Callable, Collection, Sequence

from msgspec.structs import replace

from polyarch.core.control import Control, Experimenter
from polyarch.core.errors import Overloaded, Timeout
from polyarch.core.outcomes import Done
from polyarch.experiment.load.generator import Load, LoadClient, LoadResult
from polyarch.experiment.probes.timing import Pace
from polyarch.experiment.results.run import BlastRadius
from polyarch.experiment.trial.spec import Question
from polyarch.experiment.trial.trial import Trial
from polyarch.runtimes.faults.kinds import FAULTS
from polyarch.runtimes.processors import BUSY

_STARTS = 40.0
"""Maximum seconds for the start of a process: a session waits for 30."""

_LULL = 1.0
"""Seconds of normal operation after which another slow operation is not attributed to the fault."""

_CONFIRMING = 4.0
"""Seconds that are added to an outage, so that replicas can take over on a busy machine too."""

_TRIES = 3
"""Operations of a kind that must get nowhere in that outage.  One or two may just have met the takeover."""

_PROMPT = 0.9
"""The share of a control's operations that must succeed in time.  Any machine delays a few."""

_CONTROLS = 5
"""Maximum loads of a control.  A rare kind of operation may not occur in the first."""

_OF_OVERLOAD = (Timeout.code, Overloaded.code)
"""Failures that an overloaded system also has without a fault."""

Repair = Callable[[], Awaitable[None]]


async def break_process(control: Control, process: str, way: str) -> Repair:
    """Give a process, or all its links, a kind of fault.  Returns the function that repairs it."""
    kind = FAULTS[way]
    if kind.process == "kill":
        await control.crash(process, power=way == "power")
        return lambda: control.restart(process)
    if kind.process == "stop":
        await control.pause(process)
        return lambda: control.resume(process)
    assert kind.link is not None
    rules = [await control.disturb([process], None, **{kind.link: kind.amount})]
    if not kind.answers_only:
        rules.append(await control.disturb(None, [process], **{kind.link: kind.amount}))
    return healing(control, rules)


def healing(control: Control, rules: Sequence[int]) -> Repair:
    """The function that removes these rules from the links."""

    async def heal() -> None:
        for rule in rules:
            await control.heal(rule)

    return heal


@dataclasses.dataclass
class Outage:
    """The effects of a kill on a load's operations.  Times are those of the history."""

    expected_refusals: frozenset[str]
    """Codes of refusals that are correct results."""
    usual: dict[str, float]
    """Maximum duration of each kind of operation before the fault."""
    takeover: float = 0.0
    """Seconds after the kill in which others should take over."""
    kill: float = 0.0
    struck: float = 0.0
    """When the process had died, or was broken in another way."""
    restart: float = 0.0
    """When the restart began."""
    back: float = 0.0
    """When the process had started again."""
    end: float = 0.0
    """End of the observation."""
    hit: list[Done] = dataclasses.field(default_factory=list)
    """Operations that ended after the kill, in the order of their intended starts."""

    def succeeded(self, done: Done) -> bool:
        return done.outcome == "ok" or done.code in self.expected_refusals

    def longest(self, kind: str) -> float:
        """The maximum duration of a kind before the fault, or of all kinds if it did not occur."""
        return self.usual.get(kind, max(self.usual.values(), default=0.0))

    def stalled(self, done: Done) -> bool:
        """Whether it took more than twice the previous maximum of its kind, and at least 0.1 s."""
        return done.end - done.intended > max(0.1, 2 * self.longest(done.name))

    def settled(self, recent: Sequence[Done]) -> bool:
        """Whether everything works as before: there are recent operations, and they succeeded in time."""
        return bool(recent) and all(self.succeeded(d) and not self.stalled(d) for d in recent)

    @property
    def bad(self) -> list[Done]:
        """Operations that failed, or whose outcome is unknown."""
        return [d for d in self.hit if not self.succeeded(d)]

    @property
    def recovery(self) -> float | None:
        """Seconds from the kill to the first success after the last operation that failed or stalled."""
        disturbed = 0.0
        for d in self.hit:
            # A single slow operation long after the recovery has other reasons.
            follows = d.intended < max(self.kill, self.back, disturbed) + _LULL
            if not self.succeeded(d) or (follows and self.stalled(d)):
                disturbed = d.intended
        if not disturbed:
            return 0.0
        later = [d.end for d in self.hit if d.intended > disturbed and self.succeeded(d)]
        if not later:  # the last one was slow, but it succeeded
            later = [d.end for d in self.hit if d.intended == disturbed and self.succeeded(d)]
        return round(max(0.0, min(later) - self.kill), 3) if later else None

    @property
    def kinds(self) -> dict[str, bool]:
        """For each kind of operation that was tried: whether any succeeded before the process was back, after
        others should have taken over.  Operations that would in any case have ended later are ignored."""
        kinds: dict[str, list[bool]] = {}
        for d in self.meanwhile:
            kinds.setdefault(d.name, []).append(self.succeeded(d) and d.end <= self.restart)
        return {name: any(kinds[name]) for name in sorted(kinds)}

    @property
    def meanwhile(self) -> list[Done]:
        """The operations behind ``kinds``."""
        begin = max(self.kill, self.struck) + self.takeover
        return [d for d in self.hit if begin <= d.intended < self.restart - self.longest(d.name)]

    def hindered(self, *, or_waiting: bool) -> set[str]:
        """The kinds of which some operation failed meanwhile; ``or_waiting``: or waited until the process
        was back."""
        return {
            d.name
            for d in self.meanwhile
            if not self.succeeded(d) or (or_waiting and d.end > self.back and self.stalled(d))
        }

    @property
    def dead(self) -> list[str]:
        """The kinds of operation that stopped."""
        return [name for name, works in self.kinds.items() if not works]

    @property
    def undecided(self) -> bool:
        """Whether some kind of operation waited and then succeeded, so that it is unclear if it waited for
        this process or for a late takeover."""
        return bool(self.waited)

    @property
    def waited(self) -> set[str]:
        """The kinds that seemed to stop although none of their operations failed."""
        return set(self.dead) - {d.name for d in self.bad if d.intended < self.restart}

    def refused(self, done: Done) -> bool:
        """Whether it failed in a way that overload does not explain."""
        return not self.succeeded(done) and done.code not in _OF_OVERLOAD

    def mostly_refused(self, kind: str) -> bool:
        """Whether most operations of a kind were refused meanwhile."""
        tried = [d for d in self.meanwhile if d.name == kind]
        return 2 * sum(map(self.refused, tried)) > len(tried)

    def by_chance(self, common: Collection[str]) -> set[str]:
        """The rare kinds that seemed to stop only because a single operation was slow."""
        names = [d.name for d in self.meanwhile]
        return {name for name in self.waited if common and name not in common and names.count(name) == 1}


def broken(
    trial: Trial,
    role: str,
    process: str,
    pace: Pace,
    usual: dict[str, float],
    way: str = "crash",
    common: Collection[str] = (),
    opening: Collection[str] = (),
) -> BlastRadius:
    """Break a process under load with a kind of fault, repair it, and measure the effect.  The ``common``
    kinds must have been tried before it counts as harmless; those of them that are ``opening`` a visit, also
    before it counts as the end of everything."""
    q = trial.question
    rate = pace.load * (q.rate if q.rate is not None else q.job.rate)
    trial.whole_again()  # remove the effects of the last kill
    outage = _outage(trial, process, rate, pace, usual, way)
    kinds = outage.kinds
    untried = not outage.dead and any(name not in kinds for name in common)
    untried |= not any(kinds.values()) and any(name not in kinds for name in common if name in opening)
    partly = outage.hindered(or_waiting=False)
    # Do some wait for this process, or for a late takeover?  Only virtual time is cheap enough to find out.
    unclear = q.runtime == "sim" and not outage.dead and not partly and outage.hindered(or_waiting=True)
    # A real machine may delay any operation, so a single slow one is no evidence.
    chance = outage.by_chance(common) if q.runtime != "sim" else set()
    if untried or chance or ((outage.undecided or unclear) and pace.long):
        longer = dataclasses.replace(pace, down=pace.long or pace.down)
        if q.runtime == "sim":  # live, broken connections would be blamed on the next kill
            longer = dataclasses.replace(longer, after=0.1, patience=0.0)
        again = _outage(trial, process, rate, longer, usual, way)
        kinds = {name: works for name, works in kinds.items() if name not in chance}
        kinds = dict(sorted((kinds | again.kinds).items()))
        partly |= again.hindered(or_waiting=q.runtime == "sim")
    doubted = {name for name, works in kinds.items() if not works and q.runtime != "sim"}
    if doubted and trial.nodes().get(role, 1) > 1:
        longer = dataclasses.replace(pace, down=pace.down + _CONFIRMING)
        again = _outage(trial, process, rate, longer, usual, way)
        kinds |= {name: True for name in doubted if again.kinds.get(name)}
        doubted = {name for name in doubted if not kinds[name]}
        is_busy = (trial.elsewhere.percent or 0.0) > BUSY
        is_certain = _passes_control(trial, again, doubted & _confirmed(again, is_busy=is_busy), rate, longer)
    else:  # nothing could take over, so refusals need no control
        doubted = {name for name in doubted if not outage.mostly_refused(name)}
        is_certain = _passes_control(trial, outage, doubted, rate, pace)
    withheld = () if is_certain else tuple(sorted(doubted))
    kinds = {name: works for name, works in kinds.items() if name not in withheld}
    return replace(card_of(q, outage, kinds, role, process, way, rate, pace.down, partly), withheld=withheld)


def _confirmed(outage: Outage, *, is_busy: bool) -> set[str]:
    """The kinds that were tried often and early enough.  A busy machine makes operations wait and time out
    by itself, so only other failures count there."""
    early = [d for d in outage.meanwhile if d.intended < outage.restart - _CONFIRMING / 2]
    if is_busy:
        early = [d for d in early if outage.refused(d)]
    return {name for name, tries in Counter(d.name for d in early).items() if tries >= _TRIES}


def _passes_control(trial: Trial, outage: Outage, kinds: set[str], rate: float, pace: Pace) -> bool:
    """Whether these kinds succeed under the same load without a fault, well within the outage's time.  The
    other kinds prove nothing: an overloaded system may still serve all its reads."""
    if not kinds:
        return False
    seconds = pace.down - pace.takeover
    load = Load(duration=seconds, rate=rate, account=0, name="control")
    for _ in range(_CONTROLS):
        result = trial.load(load, phase="repeating the load without a fault")
        if tried := [d for d in trial.history(result.first) if d.name in kinds]:
            break
    prompt = [d for d in tried if outage.succeeded(d) and d.end - d.intended < seconds / 2]
    return bool(prompt) and len(prompt) >= _PROMPT * len(tried)


def card_of(
    q: Question,
    outage: Outage,
    kinds: dict[str, bool],
    role: str,
    process: str,
    way: str,
    rate: float,
    down: float,
    partly: Collection[str] = (),
) -> BlastRadius:
    """The record of an outage of ``down`` seconds, in which these ``kinds`` of operation worked or not,
    some only ``partly``."""
    dead = [name for name, works in kinds.items() if not works]
    bad = outage.bad
    stalls = [d.end - d.intended for d in outage.hit if outage.succeeded(d) and outage.stalled(d)]
    return BlastRadius(
        architecture=q.called,
        role=role,
        process=process,
        way=way,
        runtime=q.runtime,
        attempted=len(outage.hit),
        lost=sum(d.outcome == "fail" for d in bad),
        unknown=sum(d.outcome == "info" for d in bad),
        recovery_s=outage.recovery,
        single_point_of_failure=bool(dead),
        stopped=tuple(dead),
        working=tuple(name for name, works in kinds.items() if works),
        partly=tuple(name for name, works in kinds.items() if works and name in partly),
        stall_s=round(max(stalls), 3) if stalls else None,
        window_s=round(outage.end - outage.kill, 3),
        restart_s=round(outage.back - outage.restart, 3),
        rate_per_s=rate,
        detail=_detail(way, down, bad, dead),
    )


def damage(card: BlastRadius) -> tuple[bool, bool, int, float]:
    """Sort key for the severity: the greatest is the worst."""
    recovery = card.recovery_s if card.recovery_s is not None else math.inf
    return (
        card.single_point_of_failure,
        bool(card.partly or card.withheld),
        card.lost + card.unknown,
        recovery,
    )


def _outage(
    trial: Trial,
    process: str,
    rate: float,
    pace: Pace,
    usual: dict[str, float],
    way: str,
) -> Outage:
    """Put the system under load, break a process, repair it, and continue until everything works as
    before."""
    outage = Outage(trial.question.job.expected_refusals, usual, pace.takeover)
    longest = pace.before_kill + pace.down + _STARTS + pace.patience
    load = Load(duration=longest, rate=rate, account=0, name=f"{way} {process}")
    trial.phase(f"{FAULTS[way].words.doing} {process}")

    async def experiment(x: Experimenter) -> LoadResult:
        clients = x.at("loadclient", LoadClient)
        task = x.spawn(clients.run(load))
        await x.sleep(pace.before_kill)
        outage.kill = x.now
        repair = await break_process(x.control, process, way)
        outage.struck = x.now
        await x.sleep(pace.down)
        outage.restart = x.now
        await repair()
        outage.back = x.now
        settled, step = False, pace.after
        failing: set[str] = set()  # the kinds that have not succeeded since they last failed
        while not settled and x.now < outage.back + max(pace.after, pace.patience):
            since = x.now - (pace.after - step)
            await x.sleep(step)
            recent = await clients.since(since)
            failing -= {d.name for d in recent}
            failing |= {d.name for d in recent if not outage.succeeded(d)}
            settled, step = outage.settled(recent) and not failing, min(pace.after, pace.glance)
        outage.end = x.now
        await clients.finish()
        result: LoadResult = await task
        return result

    result = trial.perform(experiment)
    history = trial.history(result.first)
    outage.hit = sorted((d for d in history if d.end >= outage.kill), key=lambda d: d.intended)
    return outage


def _detail(way: str, down: float, bad: Sequence[Done], dead: Sequence[str]) -> str:
    parts = [f"{'restarted' if way in ('crash', 'power') else 'repaired'} after {down:.2g} s"]
    if dead:
        parts.append(f"until then no {', '.join(dead)} succeeded")
    codes: dict[str, int] = {}
    for done in bad:
        codes[done.code] = codes.get(done.code, 0) + 1
    if codes:
        parts.append("; ".join(f"{n} x {code}" for code, n in sorted(codes.items())))
    return "; ".join(parts)
