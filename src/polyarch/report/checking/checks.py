"""The display of a search for failing schedules, and of a replay."""

from __future__ import annotations

import html
import math
import shlex
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

import msgspec
from rich.console import RenderableType
from rich.markup import escape
from rich.text import Text

from polyarch.checking.loop.examples import command, load, remake, with_classes, with_parameters
from polyarch.checking.loop.records import CheckRecord, Example, Replay
from polyarch.checking.rules.progress import HANGS
from polyarch.checking.simulated.execute import STUCK
from polyarch.checking.simulated.moments import lasting
from polyarch.experiment.recording.format import Recording
from polyarch.experiment.results.base import as_text, page, parts, write
from polyarch.experiment.results.evidence import broken
from polyarch.experiment.results.run import never
from polyarch.report.checking import exhaustive
from polyarch.report.counterexample import space_time, story
from polyarch.report.counterexample.closing_sentence import headlined
from polyarch.report.counterexample.fault_sentences import wrapped
from polyarch.report.counterexample.story_lines import Story
from polyarch.report.figures import counted, percent
from polyarch.report.table import Command
from polyarch.report.view.telling import tell
from polyarch.runtimes.faults.random_kinds import CLIENT_CRASH, CLIENT_SKEW

_LONG = 16  # operations and faults of a failure that is hard to follow
_PARTS = 6  # of the code that never ran
CUT_SHORT = "Shrinking was interrupted, so a smaller failure may exist."
_UNREPEATABLE = (
    "The schedule passed when it was run again, so it was not shrunk, and a replay may pass. "
    "The nodes or the job depend on something outside the simulation."
)
_COLOURS = {
    "contradicts": "bold red", "violation": "bold red", "lost": "red", "fault": "yellow", "healed": "green",
    "several": "dim", "head": "bold", "operation": "cyan", "answer": "cyan", "arrival": "yellow",
    "exception": "bold red",
}  # fmt: skip


@parts.register
def _(record: CheckRecord, width: int, full: bool = False) -> Iterator[RenderableType]:
    cores = counted(record.cores, "core")
    speed = f" ({record.seeds_per_s:g} schedules/s on {cores})" if record.seeds_per_s else ""
    lulls = f", and long waits in {counted(n, 'schedule')}" if (n := record.schedules_with_lulls) else ""
    length = "" if lulls else f" of up to {record.duration_s:g} s"
    tried = (
        f"{counted(record.seeds_tried, 'schedule')}{length} with "
        f"{counted(record.clients, 'client')} and {counted(record.operations, 'operation')} in all"
        f"{lulls}{speed}"
    )
    found = record.violation
    if found is not None and record.repeats is False:
        yield f"Found with seed {found.seed}, after {tried}."
        yield Text(_UNREPEATABLE, "yellow")
        yield from exhaustive.escapes(record)
        if found.file and found.example:
            yield Command(f"To try it again: {command(found.file, found.example)}")
        yield Text(broken(found.kind, found.detail), style="bold red")
        return
    if found is not None:
        assert found.example is not None
        yield from _told(story.tell(found.example, remake(found.example)), width)
        yield f"Found with seed {found.seed}, after {tried}."
        if found.shrunk_events < found.events:
            surged = sum(len(visit.surge) for visit in found.example.schedule.visits)
            surge = ", counting a burst as one" * bool(surged)
            yield f"Reduced from {found.events} operations and faults to {found.shrunk_events}{surge}."
            if found.shrunk_events + surged > _LONG and not record.interrupted:
                yield f"Some may only set the timing. --seed {found.seed + 1} may find a shorter failure."
        if found.kind in STUCK:
            yield "If it only needs longer to recover, set recovers_within in its architecture."
        if found.kind == HANGS:
            yield "If the operation may rightly wait for ever, name it in the job's may_block."
        if (record.schedules_with_lulls or record.schedules_with_surges) and lasting(
            found.example.schedule.faults
        ):
            yield "If it need not survive so long a fault, add: --random all,-lasting"
        yield from exhaustive.escapes(record)
        if record.interrupted:
            yield Text(CUT_SHORT, "yellow")
        if found.unsaved:
            yield Text(f"It could not be saved: {found.unsaved}")
        else:
            yield Command(f"To see it again: {command(found.file or 'FILE', found.example)}")
        yield ""
        headline = tell(headlined(found.example, remake(found.example))).headline
        if not headline.startswith(f"Broken: {found.kind}"):
            yield Text(headline, style="bold")
        yield Text(broken(found.kind, found.detail), style="bold red")
        return
    if record.undecided:
        yield f"[yellow]Undecided[/]: {counted(record.undecided, 'schedule')} exceeded the checker's budget"
    if record.untested:
        yield f"[yellow]Not tested[/]: {escape('; '.join(record.untested))}"
    for promise, how in record.waived.items():
        often = (
            f"in {how.schedules:,} of {counted(record.seeds_tried, 'schedule')}, violated in {how.violated:,}"
        )
        yield f"[yellow]Not promised[/]: {escape(promise)} (waived {often})"
        if how.first_seed is not None:
            yield f"  To see it, add: --no-waivers --seed {how.first_seed}"
    yield from exhaustive.rules(record)
    yield from _never_ran(record)
    yield from _faults(record)
    if (close := record.schedules_with_close_looks) is not None:
        yield f"Invariants were checked every 0.1 s, and after each event in {counted(close, 'schedule')}."
    if record.decides_once:
        yield "It seems to decide once, so the search concentrated on that decision."
    yield from _lulls(record)
    yield from _surges(record)
    if failing := never(record.operations_by_kind):
        for kind in failing:
            attempted = record.operations_by_kind[kind].attempted
            yield f"[bold red]FAILED[/]: {kind} never succeeded in {counted(attempted, 'attempt')}"
            if why := record.last_failures.get(kind):
                yield Text(f"  The last one: {why}")
        yield "If the system must first form, give its architecture a ready hook."
        yield f"This was found in {tried}."
    elif not record.doubts:
        count = record.schedules_as_wanted
        yield f"[bold green]No violation[/] in {tried}."
        yield from [exhaustive.ALL_WAIVED] if record.no_promise_tested else _confidence(record, count)
        if any(how.violated for how in record.waived.values()):
            yield "[yellow]It leaves out the violations above, of what is not promised.[/]"
    if record.seeds_per_s and record.exit_code == 0:
        yield f"A million such schedules would take {_long(1e6 / record.seeds_per_s)} on {cores}."
    yield from exhaustive.escapes(record)
    yield from _perhaps_stuck(record)
    if record.doubts and not failing:
        yield exhaustive.inconclusive(record, tried)


def _perhaps_stuck(record: CheckRecord) -> Iterator[RenderableType]:
    """It comes last, so that the all-clear does not hide it."""
    for name, why in record.ending_without_faults.items():
        text = f": even without faults, {name} fails after a while ({why})."
        yield Text.assemble(("Taken as right", "yellow"), text)
    if doubt := record.perhaps_stuck:
        text = f" in {counted(doubt.schedules, 'schedule')}: when all was healed, {doubt.evidence}"
        yield Text.assemble(("Perhaps stuck", "bold yellow"), text)
        yield f"  To see it, add: --no-waivers --seed {doubt.seed}"
    if doubt or record.ending_without_faults:
        yield "  If that is an error, give it a deadline in the job: pa.progress(…, within=30)"
    if doubt and doubt.caused:
        yield "  If it is right, name it in the job's may_block, or give a refusal a code:"
        yield Text('    class UsedUp(pa.Refused, code="used-up"): ...')
        yield Text('    expected_refusals = {"used-up"}')


def _confidence(record: CheckRecord, count: int) -> Iterator[str]:
    yield f"With 95 % confidence, less than {failing_at_most(count)} of such schedules break a promise."
    if count < record.seeds_tried:
        yield f"This counts only the {counted(count, 'schedule')} that had faults."


def _faults(record: CheckRecord) -> Iterator[str]:
    counts = record.faults_injected
    if some := [f"{kind} {count:,}" for kind, count in counts.items() if count]:
        yield f"Schedules with each fault: {escape(', '.join(some))}."
    if counts and CLIENT_CRASH not in counts and (record.clients_have_disks or record.own_clients):
        yield f"[yellow]Not injected[/]: a crash of a client (--random all,{CLIENT_CRASH})"
    if "skew" in counts and CLIENT_SKEW not in counts and record.clients_read_clocks:
        yield f"[yellow]Not injected[/]: a wrong clock of a client (--random all,{CLIENT_SKEW})"
    if record.faults_not_wanted:
        kinds = ", ".join(record.faults_not_wanted) if counts else "any fault"
        yield f"[yellow]Not injected[/] (left out by --random): {kinds}"
    if absent := [kind for kind, count in counts.items() if not count]:
        yield f"[yellow]Not injected[/] (in no schedule): {escape(', '.join(absent))}"
    if record.faults_left_out:
        yield f"[yellow]Not injected[/] (not tolerated): {', '.join(record.faults_left_out)}"
    if count := record.schedules_with_sieges:
        yield f"{counted(count, 'schedule')} repeated one fault, up to {record.most_repetitions} times."
    if count := record.sieges_undecided:
        yield f"[yellow]Not counted[/]: {count:,} of these, which exceeded the checker's budget"
    if counts and record.faults_begin_s:
        yield "[yellow]Not injected[/] during the first start: faults wait for ready and prepare"


def _lulls(record: CheckRecord) -> Iterator[str]:
    if record.schedules_with_lulls:
        fault = f", and a fault up to {_long(record.longest_fault_s)}" if record.longest_fault_s else ""
        longest = f"up to {_long(record.longest_s)} instead of {record.duration_s:g} s"
        yield f"With long waits, a schedule lasted {longest}{fault}."
    yield from _periods(record)
    if timer := record.timer_not_awaited:
        yield f"[yellow]Not waited for[/]: a timer of {_long(timer.seconds)} in {escape(timer.node)}"


def _periods(record: CheckRecord) -> Iterator[str]:
    periods, longest = record.periods_s or (), record.longest_fault_s
    if passed := ", ".join(_exactly(seconds) for seconds in periods if seconds < longest):
        yield f"Faults outlasted these timers and time_scales: {passed}."
    if longer := ", ".join(_exactly(seconds) for seconds in periods if seconds >= longest):
        yield f"[yellow]Not outlasted[/] by a fault: {longer}"
    if periods and record.faults_injected.get("skew"):
        yield "[yellow]Not injected[/]: a clock jump as long as these times"
    if record.periods_s == ():
        yield (
            "The nodes read clocks, but no timer of 5 s or more was seen. To aim waits at a lease or an "
            "expiry, name its seconds in the architecture's time_scales."
        )


def _surges(record: CheckRecord) -> Iterator[str]:
    if count := record.schedules_with_surges:
        most = record.most_in_surges
        yield f"{counted(count, 'schedule')} had bursts of changes, with up to {most:,} operations."
    if record.most_subjects:
        yield f"Bursts wrote and read up to {counted(record.most_subjects, 'new key')}."
    elif record.most_subjects == 0:
        yield "[yellow]Not tried[/]: any keys beyond the job's own"
    if seeds := record.seeds_given_up:
        yield f"[yellow]Given up[/]: {counted(len(seeds), 'schedule')} whose bursts took too long"
        yield f"  To wait for one, add: --seed {seeds[0]} --seeds 1"
    if sizes := "; ".join(f"{size:,}" for size in record.sizes_not_passed):
        yield f"[yellow]Not passed[/] by a burst, if these parameters count changes: {sizes}"


def _never_ran(record: CheckRecord) -> Iterator[RenderableType]:
    """The longest parts, in the order of their lines."""
    if not record.never_ran:
        return
    yield "[yellow]Never ran[/] in a schedule, so a bug there was not looked for:"
    longest = sorted(record.never_ran, key=lambda part: (not part.whole, part.first - part.last))[:_PARTS]
    for part in (part for part in record.never_ran if part in longest):
        lines = f"{part.first}-{part.last}" if part.last > part.first else part.first
        yield Text(f"  {Path(part.file).name}:{lines}, {'all of' if part.whole else 'in'} {part.function}")
    if more := len(record.never_ran) - len(longest):
        yield f"  and {counted(more, 'shorter part')}, which --json lists"


def _long(seconds: float) -> str:
    """``45 s``, ``12 minutes``, ``28 hours``."""
    unit, name = (1, "s") if seconds < 120 else (60, "minutes") if seconds < 7200 else (3600, "hours")
    return f"{seconds / unit:,.0f} {name}"


def _exactly(seconds: float) -> str:
    """``137 s``, ``5 minutes``, ``1 hour``."""
    for unit, name in ((86400, "day"), (3600, "hour"), (60, "minute")):
        if seconds % unit == 0:
            return counted(int(seconds // unit), name)
    return f"{seconds:g} s"


@parts.register
def _(record: Replay, width: int, full: bool = False) -> Iterator[RenderableType]:
    example = _replayed(record)
    yield from _told(story.tell(example, remake(example)), width)
    if record.exact and record.parameters:  # the trace does not include the contents of messages
        yield "[yellow]It fails too[/], with the same order of messages and the same outcomes."
    elif record.exact:
        yield f"[green]Reproduced exactly[/]: the trace {record.trace_hash} is the same."
    else:
        what = "fails too" if record.violations else "does not fail any more"
        yield f"[yellow]This run differs from the saved one[/]: it {what}."
        if record.trace_hash == record.saved_trace_hash:
            yield "Its messages came in the same order, and until the final audit its clients saw the same."
        else:
            yield f"Its trace is {record.trace_hash}; the saved one is {record.saved_trace_hash}."


def _told(told: Story, width: int) -> Iterator[RenderableType]:
    yield f"[bold]{escape(told.title)}[/]\n"
    for line in told.summary:
        yield Text(wrapped(line, width), "bold red" if line.startswith(("violated", "  ")) else "")
    yield ""
    for kind, line in space_time.diagram(told, width):
        yield Text(line, _COLOURS.get(kind, ""))
    yield ""


@write.register
def _(record: CheckRecord, folder: Path) -> Path | None:
    found = record.violation
    return None if found is None or found.example is None else _page(found.file, found.example, folder, {})


@write.register
def _(record: Replay, folder: Path) -> Path | None:
    return _page(record.file, _replayed(record), folder, record.parameters)


def _replayed(record: Replay) -> Example:
    return with_classes(with_parameters(load(Path(record.file)), record.parameters), record.classes)


def _page(file: str | None, example: Example, folder: Path, changed: Mapping[str, Any]) -> Path:
    from polyarch.report.view.page import write_recording

    return write_recording(recording(file, example, changed), folder / "index.html")


def recording(file: str | None, example: Example, changed: Mapping[str, Any]) -> Recording:
    """The recording of a schedule, with the command that repeats it; ``changed``: the parameters that differ
    from those in the file."""
    run = headlined(example, remake(example))
    options = [shlex.quote(f"--{name.replace('_', '-')}={value}") for name, value in changed.items()]
    run = msgspec.structs.replace(run, command=" ".join([command(file or "FILE", example), *options]))
    return Recording((run,))


# -- in notebooks -----------------------------------------------------------------------------------------


@page.register
def _(record: CheckRecord) -> str:
    found = record.violation
    return as_text(record) if found is None or found.example is None else _pictured(found.example)


@page.register
def _(record: Replay) -> str:
    return _pictured(_replayed(record))


def _pictured(example: Example) -> str:
    from polyarch.report.page import framed

    told = story.tell(example, remake(example))
    lines = "".join(f"<li>{html.escape(line.strip())}</li>" for line in told.summary)
    return framed(f"<b>{html.escape(told.title)}</b><ul>{lines}</ul>{space_time.picture(told)}")


def failing_at_most(schedules: int) -> str:
    """If more than this share failed, one of so many schedules would have with a probability of 95 %.  It is
    rounded up."""
    share = 1 - 0.05 ** (1 / schedules)
    digits = max(1, -math.floor(math.log10(100 * share)))
    return percent(math.ceil(share * 10 ** (digits + 2) - 1e-9) / 10 ** (digits + 2), digits)
