"""``failover``: an instance is killed, and a standby takes the place of the primary.

Each failure strikes under a load in the middle of the journey, which must then go on to its end.  The control
is a restart of the programs: if that helps, the fault was theirs.  A write that had not reached the standby
is the risk of asynchronous replication, and is only counted."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Collection, Sequence
from functools import partial
from typing import NamedTuple

from msgspec.structs import replace

from polyarch.diagnosis.checks.architectures.databases import attached_pair
from polyarch.diagnosis.checks.architectures.findings import finding, some
from polyarch.diagnosis.checks.architectures.kinds.replicas import can_run_together
from polyarch.diagnosis.checks.architectures.move import Move
from polyarch.diagnosis.checks.architectures.plays import go_on
from polyarch.diagnosis.checks.architectures.unchanged import Unchanged, page_clause
from polyarch.diagnosis.copy.journey import Shown
from polyarch.diagnosis.copy.scenario import (
    BOTH,
    Attach,
    Detach,
    Endure,
    Endured,
    Failing,
    Operate,
    Restart,
    Steps,
    WorksAfterRestart,
)
from polyarch.diagnosis.engine.steps import Remark, Report, Require, Withhold
from polyarch.diagnosis.findings.record import Finding, Severity
from polyarch.diagnosis.oracle.outages import counted
from polyarch.own_systems.products.attachments.database import POSTGRESQL
from polyarch.own_systems.products.attachments.pair import DETECTION, Pair

Fault = Callable[[Pair], Awaitable[None]]
ALLOWANCE = 15.0
"""Seconds after the promotion within which the application must recover."""
_MOST_READS = 8
_WORDS = {
    "needs-its-instance": (
        "Users cannot go on when their instance dies",
        "Keep logins, files and locks outside the instance. --as replicas says what it keeps.",
    ),
    "never-reconnects": (
        "It never reconnects to the database",
        "Test each connection before its use, or discard it after an error. Retry a connection that fails.",
    ),
    "stays-with-the-old-primary": (
        "Connections stay with the old primary",
        "Discard a connection that reports a read-only server, or limit the lifetime of connections.",
    ),
}


class _Trial(NamedTuple):
    """One failure of the primary."""

    pair: Pair
    write: Shown
    """The last one of the journey."""
    endured: Endured
    lost: int
    """The committed transactions that the new primary lacks."""
    keeps_connections: bool
    needs_a_restart: bool
    exempt: Sequence[str]
    """If writes were lost, the accounts that may write to a read-only server."""


def experiments(known: Unchanged) -> Steps[str]:
    """See ``Move.experiments``."""
    unsteady: set[Shown] = set()
    crash = yield from _after_a_crash(known, unsteady)
    if crash.keeps_connections and not crash.endured.failing:
        yield from _after_a_switchover(known, unsteady)
    if unsteady:
        names = some(step.name for step in known.steps if step in unsteady)
        yield Remark(f"Only the status of {names} was compared, since the time or the load changes the page.")
    if crash.pair.others:
        yield Withhold(f"only {crash.pair.store} failed over, but not {some(crash.pair.others)}")
    if (yield from can_run_together(known)):
        yield from _after_losing_an_instance(known)
    return "it recovers from the loss of an instance and of the primary, without a restart"


def _endure(
    known: Unchanged,
    writes: Sequence[Shown],
    fault: Callable[[], Awaitable[None]] | None,
    unsteady: Collection[Shown],
    *,
    is_a_rehearsal: bool = False,
) -> Steps[Endured]:
    """Play the journey.  The failure comes right after half of these writes, so that one at least follows."""
    steps = [*known.steps]
    earlier = writes[: len(writes) // 2]
    if earlier:
        start = steps.index(earlier[-1])
        page = earlier[-1].redirected_to  # the load may take its one-time message
        end = 1 + (steps.index(page) if page in steps and page.at < writes[len(earlier)].at else start)
    else:
        start = end = steps.index(writes[0]) if writes else 0
    yield from go_on(steps[:start])
    usual = {step: [sample.page for sample in known.samples(step)] for step in known.compared}
    before, after = steps[start:end], steps[end:]
    return (
        yield from Endure(
            fault, _reads(known, start), before, after, usual, unsteady, ALLOWANCE, is_a_rehearsal
        )
    )


def _reads(known: Unchanged, position: int) -> list[Shown]:
    """The pages nearest to a position in the journey that call a store or a service, and change nothing."""
    pages: dict[str, Shown] = {}
    for step in sorted(known.compared, key=lambda step: abs(known.steps.index(step) - position)):
        runs = [sample.seen for sample in known.samples(step)]
        if step.is_a_page and all(seen.calls and not seen.changes for seen in runs):
            pages.setdefault(step.name, step)
    return [*pages.values()][:_MOST_READS]


# -- the primary ------------------------------------------------------------------------------------------


def _writes_to(known: Unchanged, pair: Pair) -> list[Shown]:
    return [step for step in known.compared if not step.is_read and known.always_changes(step, pair.store)]


def _first_trial(known: Unchanged, fault: Fault, unsteady: set[Shown]) -> Steps[_Trial]:
    """If only the words of a page differ, a rehearsal without the failure shows which are ``unsteady``."""
    trial = yield from _fail_over(known, fault, unsteady)
    failing = trial.endured.failing
    if not failing or not failing.difference.page.is_accepted:
        return trial
    yield Restart(known.start)
    writes, pause = _writes_to(known, trial.pair), trial.pair.pause
    rehearsal = yield from _endure(known, writes, pause, unsteady, is_a_rehearsal=True)
    unsteady.update(step for step in rehearsal.changed if step.is_read)
    return (yield from _fail_over(known, fault, unsteady)) if failing.step in unsteady else trial


def _fail_over(known: Unchanged, fault: Fault, unsteady: Collection[Shown]) -> Steps[_Trial]:
    pair = yield from Attach(partial(attached_pair, known))
    writes = _writes_to(known, pair)
    if not writes:
        yield Withhold(f"the journey writes nothing to {pair.store}")
    yield Restart(known.start)
    yield Operate(pair.catch_up)
    endured = yield from _endure(known, writes, partial(fault, pair), unsteady)
    lost = yield from Operate(pair.lost)
    exempt = (yield from Operate(pair.standby.exempt_accounts)) if lost and fault is Pair.switch_over else []
    keeps_connections, needs_a_restart = pair.connections > 0, False
    if failing := endured.failing:
        usual = [sample.page for sample in known.samples(failing.step)]
        needs_a_restart = yield from WorksAfterRestart(failing, usual)
    yield Detach()
    return _Trial(
        pair, (writes or known.steps)[-1], endured, lost, keeps_connections, needs_a_restart, exempt
    )


def _after_a_crash(known: Unchanged, unsteady: set[Shown]) -> Steps[_Trial]:
    trial = first = yield from _first_trial(known, Pair.crash, unsteady)
    if first.endured.failing:
        trial = yield from _fail_over(known, Pair.crash, unsteady)
    endured = trial.endured
    if endured.failing and first.needs_a_restart and trial.needs_a_restart:
        evidence = f"{ALLOWANCE:.0f} s after the standby has taken over, {_clause(endured.failing)}."
        if endured.exited:
            evidence += f" {some(endured.exited)} has exited."
        evidence += " After a restart, it works."
        yield Report(_finding("never-reconnects", endured.failing.step, evidence))
    elif endured.failing and not trial.needs_a_restart:
        yield Withhold(f"on the new primary, even after a restart, {_clause(endured.failing)}")
    elif first.endured.failing:
        yield Withhold(f"after one failover of two, {_clause(first.endured.failing)}")
    elif not trial.pair.has_followed:
        yield Withhold("the application never connected to the new primary")
    elif endured.exited:
        yield Require(f"something restarts {some(endured.exited)}, which exits when the primary dies")
    yield Remark(
        f"When the primary died, {_figures(endured)}. The standby took over after {DETECTION:.0f} s, and "
        f"lacked {counted(trial.lost, 'confirmed write')}. An asynchronous standby can always lack the "
        "latest ones, which is a risk of the plan and no bug of the application."
    )
    return trial


def _after_a_switchover(known: Unchanged, unsteady: set[Shown]) -> Steps[None]:
    """MySQL keeps its sessions when it is demoted.  PostgreSQL does so only if it is just made read-only."""
    first = yield from _first_trial(known, Pair.switch_over, unsteady)
    if not first.endured.failing and not first.lost:
        return
    again = yield from _fail_over(known, Pair.switch_over, unsteady)
    failing = again.endured.failing
    evidence = "After a switchover, the old primary is read-only, but keeps its connections. "
    advice = ""
    if first.lost and again.lost:
        cause, advice = _why_it_wrote(again.exempt)
        evidence += f"{cause}, and {counted(again.lost, 'confirmed write')} went there."
    elif failing and first.needs_a_restart and again.needs_a_restart:
        evidence += f"{ALLOWANCE:.0f} s later, {_clause(failing)}. After a restart, it works."
    elif failing or first.endured.failing:
        yield Withhold("a step failed after a switchover, but the old connections were not shown to cause it")
        return
    else:
        yield Withhold("a write went to the old primary after one switchover of two")
        return
    is_usual = again.pair.product != POSTGRESQL
    step = failing.step if failing else again.write
    found = _finding("stays-with-the-old-primary", step, evidence, "error" if is_usual else "warning")
    yield Report(replace(found, advice=advice or found.advice))
    if not is_usual:
        yield Require("all connections to the old primary get closed")


def _why_it_wrote(exempt: Sequence[str]) -> tuple[str, str]:
    """The cause of a write to a read-only server, and the advice.  The application saw no error."""
    if exempt:
        return (
            f"The account {' or '.join(exempt)} may write there all the same",
            "Log in with an account that has neither the SUPER nor the READ_ONLY ADMIN privilege.",
        )
    return (
        "The application overrode that",
        "Do not turn off the server's read-only setting in a session, or limit the lifetime of connections.",
    )


# -- an instance ------------------------------------------------------------------------------------------


def _after_losing_an_instance(known: Unchanged) -> Steps[None]:
    """Both instances have just been started.  Whether their pages agree is a question of ``replicas``."""
    writes = [step for step in known.compared if not step.is_read]
    first = yield from _endure(known, writes, None, known.steps)
    if not first.failing:
        yield Remark(f"When an instance was killed, {_figures(first)}.")
        return
    yield Restart(known.start, BOTH)
    again = yield from _endure(known, writes, None, known.steps)
    if not again.failing:
        yield Withhold(f"after one loss of an instance in two, {_clause(first.failing)}")
        return
    evidence = f"When its instance has been killed, and the other takes over, {_clause(again.failing)}."
    yield Report(_finding("needs-its-instance", again.failing.step, evidence))


# -- words ------------------------------------------------------------------------------------------------


def _figures(endured: Endured) -> str:
    failed = f"{endured.failed:,} of {counted(endured.requests, 'request')} failed"
    if endured.failing:
        return f"{failed}, and the journey could not go on"
    if round(endured.seconds, 1) == 0:
        return failed
    return f"{failed}, and the service was back after {endured.seconds:.1f} s"


def _clause(failing: Failing) -> str:
    return f"{failing.step.name} {page_clause(failing.difference)}"


def _finding(cause: str, step: Shown, evidence: str, severity: Severity = "error") -> Finding:
    title, advice = _WORDS[cause]
    found = finding(
        (),
        kind="stuck" if severity == "error" else "risk",
        cause=cause,
        title=title,
        evidence=evidence,
        advice=advice,
        severity=severity,
        service=step.service,
    )
    return replace(found, request=step.name, pages=(step.name,))


MOVE = Move("failover", 6, experiments, cost=5, needs_spares=True, needs_a_standby=True)
