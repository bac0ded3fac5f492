"""Measures the effect of a lost machine.  Unlike a dead process it refuses nothing, so others must wait for
their timeouts.  It stays away until every operation has ended: those that succeed did so without it.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Sequence

import msgspec

from polyarch.core.control import Experimenter
from polyarch.core.outcomes import Done
from polyarch.experiment.load.generator import Load, LoadClient, LoadResult
from polyarch.experiment.probes.outage import Outage, card_of
from polyarch.experiment.probes.timing import LONGEST, Pace
from polyarch.experiment.results.run import BlastRadius, RunRecord, Silence
from polyarch.experiment.trial.trial import Trial

_TAKEOVER = 5.0
"""Seconds within which others must take over from a lost process, unless the architecture states more."""
_LIGHT = 20
"""Operations during a takeover: enough for their timeouts to reveal the loss."""
_TRIES = 6
"""Maximum number of loads until every common kind of operation was tried."""
_SURE = 5
"""Failures without a success from which a kind of operation has stopped; fewer may be chance."""
_COMMON = 0.02
"""The share of the load from which a kind of operation must be tried while a process is lost."""


def common(counts: dict[str, int]) -> list[str]:
    """The kinds of operation that must be tried while a process is lost, from the number of each."""
    return [name for name, count in counts.items() if count >= _COMMON * sum(counts.values())]


def await_takeover(trial: Trial, event: str, rate: float, most: float = float("inf")) -> None:
    """Give a system time under a light load to take over from a lost process, or to take it back: otherwise
    the next loss would strike during the repair.  A stated takeover beyond ``most`` seconds is ignored."""
    stated = trial.question.architecture.takeover
    seconds = max(_TAKEOVER, 1.5 * stated * (stated <= most))
    trial.load(Load(duration=seconds, rate=min(rate, _LIGHT / seconds), name=event), phase=event)


def probe(trial: Trial, load: Load, kinds: Collection[str]) -> list[Done]:
    """The operations of a load that is repeated until these kinds were tried."""
    done: list[Done] = []
    for again in range(_TRIES):
        named = msgspec.structs.replace(load, name=f"{load.name} {again}") if again else load
        done += trial.history(trial.load(named).first)
        if done and {one.name for one in done} >= set(kinds):
            break
    return done


def silenced(
    trial: Trial, killed: Sequence[BlastRadius], before: RunRecord, pace: Pace, usual: dict[str, float],
    kinds: Collection[str],
) -> Silence | None:  # fmt: skip
    """Lose a machine of each role without whose ``killed`` process anything worked; None if there is none.
    ``before``: the record so far.  ``usual``: the longest duration of each kind of operation."""
    q = trial.question
    rate = max(1.0, pace.load) * (q.rate if q.rate is not None else q.job.rate)
    cards: list[BlastRadius] = []
    for card in killed:
        if card.working:
            if cards:
                await_takeover(trial, f"{cards[-1].process} is back", rate, LONGEST)
            cards.append(_lost(trial, card, rate, pace, usual, kinds))
    if not cards:
        return None
    trial.whole_again()
    held = {verdict.name for verdict in before.verdicts if verdict.holds is not False}
    wrong = (v.name for v in trial.verdicts(trial.history())[0] if v.holds is False and v.name in held)
    return Silence(architecture=q.called, effects=tuple(cards), violated=tuple(wrong))


def _lost(
    trial: Trial,
    killed: BlastRadius,
    rate: float,
    pace: Pace,
    usual: dict[str, float],
    kinds: Collection[str],
) -> BlastRadius:
    """Cut the power of a role's leader under load, or else of the process whose death did most harm."""
    q = trial.question
    trial.whole_again()
    leader = trial.perform(lambda x: x.control.leader())
    process = leader if leader in trial.system.roles[killed.role].process_names() else killed.process
    outage = Outage(q.job.expected_refusals, usual)
    load = Load(duration=max(Pace.down, min(1.0, 60 / rate), 3 / rate), rate=rate, account=0)
    trial.phase(f"losing the machine of {process}")

    async def lose(x: Experimenter) -> LoadResult:
        first = msgspec.structs.replace(load, duration=pace.before_kill + Pace.down, name=f"power {process}")
        task = x.spawn(x.at("loadclient", LoadClient).run(first))
        await x.sleep(pace.before_kill)
        outage.kill = x.now
        await x.control.crash(process, power=True)
        result: LoadResult = await task
        return result

    async def restart(x: Experimenter) -> None:
        outage.restart = outage.end = x.now
        await x.control.restart(process)
        outage.back = x.now

    first = trial.perform(lose).first
    await_takeover(trial, f"{process} is lost", rate, LONGEST)
    # An operation that stops may keep its visit from reaching others.
    wanted = {*kinds} & {*killed.working} if killed.stopped else kinds
    probes = probe(trial, msgspec.structs.replace(load, name=f"without {process}"), wanted)
    outage.hit = sorted((d for d in trial.history(first) if d.end >= outage.kill), key=lambda d: d.intended)
    trial.perform(restart)
    good = {d.name for d in probes if outage.succeeded(d)}
    failed = Counter(d.name for d in probes if not outage.succeeded(d))
    stopped = {n for n in failed.keys() - good if failed[n] >= _SURE or n in killed.stopped or not good}
    works = {name: name in good for name in sorted(good | stopped)}
    card = card_of(q, outage, works, killed.role, process, "power", rate, outage.end - outage.kill)
    recovery = card.recovery_s if outage.settled(probes) else None
    return msgspec.structs.replace(card, partly=tuple(sorted(failed.keys() - stopped)), recovery_s=recovery)
