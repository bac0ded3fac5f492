"""The answer of ``check --exhaustive``: a violation, or exactly what was covered."""

from __future__ import annotations

from collections.abc import Iterator

from rich.console import RenderableType
from rich.text import Text

from polyarch.checking.diagnostics.shared_state.escapes import warnings
from polyarch.checking.loop.records import CheckRecord
from polyarch.checking.strategies.exhaustive.exhaustive import ExhaustiveCheck
from polyarch.checking.strategies.exhaustive.stepper import LONGEST_WAIT
from polyarch.experiment.results.base import parts
from polyarch.experiment.results.run import never
from polyarch.report.figures import counted

ALL_WAIVED = Text(
    "But no rule was tested under faults: only that it recovers and does not raise.", "bold yellow"
)
_RULES = 8  # that are named
_DEVIATIONS = {
    "late": "a message or flush is overtaken by all others",
    "amid": "a message is handled in the middle of the calls within a process",
    "overdue": f"a late message arrives after the timeouts that wait for it, up to {LONGEST_WAIT:g} s",
    "slow": "a late message arrives just before the first call times out",
    "slow_disk": "a late flush ends just before the first call times out",
    "crash": "a process crashes before or after any step of its own, and restarts at once",
    "idle": "the system runs on for up to {duration:g} s, so that its timers fire",
    "turns": "the operations begin one after another, not at once",
}


@parts.register
def _(record: ExhaustiveCheck, width: int, full: bool = False) -> Iterator[RenderableType]:
    if record.violation is not None:
        yield from parts.dispatch(CheckRecord)(record, width, full)
        return
    for kind in never(record.operations_by_kind):
        yield Text(f"FAILED: {kind} never succeeded", "bold red")
    if record.untested:
        yield Text(f"Not tested: {'; '.join(record.untested)}", "yellow")
    for promise, how in record.waived.items():
        yield Text(f"Not promised: {promise} (violated in {counted(how.violated, 'schedule')})", "yellow")
    if any(how.violated for how in record.waived.values()):
        yield Text("  To see it, add: --no-waivers")
    yield from rules(record)
    yield from coverage(record)
    yield from escapes(record)


def rules(record: CheckRecord) -> Iterator[Text]:
    """So that a rule that was never judged is missed."""
    if promised := [rule for rule in record.tested if rule not in record.waived]:
        more = f"; and {len(promised) - _RULES} more" * (len(promised) > _RULES)
        yield Text(f"The job's rules: {'; '.join(promised[:_RULES])}{more}.")


def escapes(record: CheckRecord) -> Iterator[Text]:
    """The warnings about what its nodes use outside the simulation, and about hooks that nothing calls."""
    for one in record.misnamed:
        yield Text.assemble(("Not used", "bold yellow"), f": {one.name}. Did you mean {one.hook}?")
    for warning in warnings(record.escapes):
        yield Text.assemble(("Not simulated", "bold yellow"), f": {warning}")


def tried(record: ExhaustiveCheck) -> str:
    """``74 schedules (and 2 equivalent ones), in 0.5 s on 2 cores``"""
    more = f" (and {record.equivalent:,} equivalent)" if record.equivalent else ""
    cost = f"in {record.wall_s:.1f} s on {counted(record.cores, 'core')}"
    return f"{counted(record.seeds_tried, 'schedule')}{more}, {cost}"


def coverage(record: ExhaustiveCheck) -> Iterator[Text]:
    """The bound, and whether it was reached without a violation."""
    for client, operations in enumerate(record.workload):
        yield Text(f"Client {client}: {operations}")
    if record.untried:
        yield Text(f"No client tries {' or '.join(record.untried)}; --operations adds more.", "yellow")
    yield Text(
        f"Bound: at most {counted(record.bound, 'deviation')} from the usual order, each one of these:"
    )
    for kind in record.deviations:
        yield Text(f"  {_DEVIATIONS[kind].format(duration=record.duration_s)}")
    yield Text("Not covered: faults during start-up, long outages, copies, wrong clocks, a")
    yield Text("message between two timers, a crash after a timer that sends and flushes")
    yield Text("nothing, and other operations, servers for them, or random numbers (--seed).")
    absent = ["loss", "torn", "pause", "partition", "slow_core", "operate"]
    absent += [kind for kind in ("crash", "slow_disk") if kind not in record.deviations]
    yield Text(f"Not injected: {', '.join(absent + ['delay'] * ('overdue' not in record.deviations))}.")
    yield Text("No client crashes, and none has a wrong clock.")
    if record.fifo:
        yield Text("Messages on one link keep their order.")
    if record.cut:
        limits = f"{record.most_steps} steps or {record.duration_s:g} s"
        yield Text(
            f"{counted(record.cut, 'schedule')} went on after {limits}, without further deviations.", "yellow"
        )
    if record.covered < record.bound:
        reached = f"only those with at most {counted(record.covered, 'deviation')} are complete"
        yield Text.assemble(
            ("Stopped before the bound", "bold yellow"),
            f" after {tried(record)}; {reached if record.covered >= 0 else 'no bound is complete'}.",
        )
    elif record.exit_code == 0:
        yield Text.assemble(("No violation within this bound", "bold green"), f": {tried(record)}.")
        if record.no_promise_tested:
            yield ALL_WAIVED
        if any(how.violated for how in record.waived.values()):
            yield Text("It leaves out the violations above, of what is not promised.", "yellow")
    else:
        for kind, why in record.failing_as_usual.items():
            yield Text(f"Even without a deviation, {kind} fails: {why}", "yellow")
        if record.failing_as_usual:
            yield Text("If the system must first form, give its architecture a ready hook.")
        if record.doubts:
            yield inconclusive(record, tried(record))


def inconclusive(record: CheckRecord, effort: str) -> Text:
    """All reasons for exit code 3."""
    return Text.assemble(("Inconclusive", "bold yellow"), f": {'; '.join(record.doubts)} in {effort}.")
