"""``functions``: every step meets a new instance, which is frozen at the last byte of its answer."""

from __future__ import annotations

import itertools
from collections.abc import Sequence
from functools import partial

from polyarch.diagnosis.checks.architectures import assets, live_pages, timers
from polyarch.diagnosis.checks.architectures.findings import finding, some
from polyarch.diagnosis.checks.architectures.first_start import try_another_first_start
from polyarch.diagnosis.checks.architectures.local_state import Cause, Suspect, explain, try_without_files
from polyarch.diagnosis.checks.architectures.move import Move
from polyarch.diagnosis.checks.architectures.plays import before, distinct, play, probe
from polyarch.diagnosis.checks.architectures.unchanged import Difference, Unchanged
from polyarch.diagnosis.copy.journey import Shown
from polyarch.diagnosis.copy.scenario import FIRST, SECOND, CannotTry, Fault, Outcome, Restart, Send, Steps
from polyarch.diagnosis.engine.steps import Remark, Report, Withhold
from polyarch.diagnosis.oracle.aims import RACE, Call
from polyarch.diagnosis.oracle.checkers.wording import told
from polyarch.diagnosis.oracle.outages import counted
from polyarch.diagnosis.oracle.usual.sent import is_write

_PLACE = "On a new instance"


def experiments(known: Unchanged) -> Steps[str]:
    """See ``Move.experiments``."""
    if not known.servers:
        raise CannotTry("none of your programs listens on a port")
    run, steps = (yield from play(known)), distinct(known)
    suspects, unfinished = (yield from _reads(known, [run[step] for step in steps])), []
    for usual in (run[step] for step in steps if not known.only_reads(step)):
        if not (difference := (yield from _invoke(known, usual, freezes=True))):
            continue
        if difference.page or (yield from _invoke(known, usual, freezes=False)):
            suspects.append(Suspect(usual, difference))
        elif again := (yield from _invoke(known, usual, freezes=True)):
            unfinished.append(again)
        else:
            yield Withhold(f"{usual.step.name} left work undone once, but not again")
    if unfinished:
        yield Report(
            finding(
                unfinished,
                kind="lost",
                cause="work-after-the-answer",
                title="Work goes on after the answer",
                call=_doubtful_write(known, unfinished[0].step),
                evidence=f"If its instance is frozen at the answer, {unfinished[0].clause}.",
                advice="Finish this work before the answer, or put it in a queue that starts a function.",
            )
        )
    affected = yield from explain(known, suspects, partial(_repeat, known), _PLACE)
    yield from try_without_files(known, run, affected, _PLACE)
    yield from try_another_first_start(known, run, affected, _PLACE)
    yield from _timers(known)
    if workers := [name for name in known.programs if name not in known.servers]:
        yield Remark(f"No request starts {some(workers)}, which kept running as before.")
    return f"new instances answer {counted(len(steps), 'step')} as usual"


def _reads(known: Unchanged, outcomes: Sequence[Outcome]) -> Steps[list[Suspect]]:
    """A start takes seconds, so the reads between two writes share one.  The last comes first, and thus each
    meets an instance that has seen no earlier step."""
    suspects = []
    for are_reads, group in itertools.groupby(outcomes, lambda usual: known.only_reads(usual.step)):
        reads = [*group] if are_reads else []
        if reads:
            yield Restart(reads[-1].before, (SECOND,), keeps_files=True)
        for usual in reversed(reads):
            if difference := (yield from probe(known, usual, SECOND)):
                suspects.append(Suspect(usual, difference))
    return suspects


def _invoke(known: Unchanged, usual: Outcome, *, freezes: bool) -> Steps[Difference | None]:
    """Each step begins in its usual state, so that one failure does not spoil the next step."""
    step = usual.step
    yield Restart(usual.before, (SECOND,), keeps_files=True)
    if not freezes:
        return known.difference((yield from Send(step, SECOND)), usual)
    # A worker's call would start a function again.
    woken = {
        timed.call.callee
        for timed in usual.seen.calls
        if timed.call.caller not in known.servers and timed.begin > usual.seen.answers[0].seconds
    }
    frozen = tuple(name for name in known.servers if name not in woken)
    held = _doubtful_write(known, step)
    faults = (Fault(held, RACE),) if held and held.caller in frozen else ()
    outcome = yield from Send(step, SECOND, faults, frozen=frozen)
    return known.difference(outcome, usual)


def _doubtful_write(known: Unchanged, step: Shown) -> Call | None:
    """The one for which its handler is least likely to wait.  A quick thread would beat any freeze."""
    calls = known.samples(step)[0].seen.calls
    own = [t.call for t in calls if is_write(t) and t.answered and t.call.caller in known.servers]
    late = [call for call in own if call in known.late_writes(step)]
    return next(iter([*late, *reversed(own)]), None)


def _repeat(known: Unchanged, step: Shown) -> Steps[Suspect | None]:
    usual = (yield from play(known, [*before(known, step), step]))[step]
    difference = yield from _invoke(known, usual, freezes=False)
    return Suspect(usual, difference) if difference else None


def _timers(known: Unchanged) -> Steps[None]:
    yield from timers.account_for(known, known.servers)
    if polls := [
        t.call.name for t in known.idle.calls if t.call.caller in known.servers and " " in t.call.name
    ]:
        yield Remark(f"A function would not make these calls, which come without any request: {some(polls)}.")
    if not (kinds := timers.kinds_of_work(known)):
        return
    running = yield from timers.idle_work(known, (FIRST,))
    frozen = yield from timers.idle_work(known, (FIRST,), known.servers)
    for kind in {kind.place: kind for kind in kinds if running[kind] and not frozen[kind]}.values():
        clause = told(kind, frozenset(), 0, running[kind])
        yield Report(
            finding(
                (),
                kind="lost",
                cause=f"timer-never-runs {kind.place}",
                service=timers.owner(known, kind),
                title="A timer never runs",
                advice="Let the platform's scheduler call a route that does this.",
                evidence=f"Without any request, {clause}. A frozen instance does not do that.",
            )
        )


# A platform also keeps warm instances, and runs them side by side.
_SIDE_BY_SIDE = Cause.STALE.value, "race-across", "no-second-start", assets.CAUSE, live_pages.CAUSE
MOVE = Move(
    "functions", 2, experiments, cost=4, needs_spares=True, includes="replicas", inherited=_SIDE_BY_SIDE
)
