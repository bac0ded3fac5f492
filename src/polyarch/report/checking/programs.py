"""The display of a program's check, replay and test: its messages by type, with its standard error."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterator, Sequence
from html import escape
from pathlib import Path
from typing import Any

from rich.console import RenderableType
from rich.padding import Padding
from rich.text import Text

from polyarch.checking.foreign.fleet import NO_STORM
from polyarch.checking.foreign.protocol import printable
from polyarch.checking.foreign.records import Account, Line, MaelstromTest, ProgramCheck, ProgramReplay
from polyarch.checking.loop.records import CheckRecord
from polyarch.core.suggestions import shell_line
from polyarch.experiment.results import outputs
from polyarch.experiment.results.base import as_text, page, parts, write
from polyarch.experiment.results.files import write_file
from polyarch.experiment.results.run import never
from polyarch.report import display
from polyarch.report.checking.checks import CUT_SHORT
from polyarch.report.counterexample import space_time
from polyarch.report.counterexample.fault_sentences import FaultSentences, wrapped
from polyarch.report.counterexample.story_lines import Event, Story
from polyarch.report.figures import counted
from polyarch.report.page import framed, whole_page
from polyarch.runtimes.faults.random_kinds import UNSYNCED, waits
from polyarch.runtimes.faults.spec import LEADER, OTHERS, Fault

_IN_TERMINAL, _ON_PAGE = 70, 800  # events
_SLOW_TIMER = 0.5  # seconds
_ALARMING = re.compile(r"panic|^stderr: \S*(Error|Exception)\b")
_STYLES = {"violation": "bold red", "lost": "red", "fault": "yellow", "healed": "green", "several": "dim",
           "head": "bold", "stderr": "magenta"}  # fmt: skip
_FIGURES = {
    "server_messages_per_op": "messages per operation, among servers",
    "messages_per_op": "messages per operation, in all",
    "stable_latency_p50_ms": "stable latency, median (ms)",
    "stable_latency_p95_ms": "stable latency, p95 (ms)",
    "stable_latency_p99_ms": "stable latency, p99 (ms)",
    "stable_latency_max_ms": "stable latency, maximum (ms)",
    "latency_p50_ms": "time to a reply, median (ms)",
    "latency_max_ms": "time to a reply, maximum (ms)",
}


def real_time_warning(why: str) -> str:
    """What a run in real time loses."""
    return (
        f"The nodes run in real time ({why}): this is slower, a seed does not repeat, "
        "and failures are not shrunk."
    )


def _caveats(record: Any) -> Iterator[Text]:
    if record.real_time:
        yield Text(real_time_warning(record.real_time), "yellow")
    yield from (Text(f"The program {note}.", "yellow") for note in record.notes)
    yield from (Text(f"warning: {text}", "yellow") for text in record.warnings)
    if record.limit:
        yield Text(
            f"The tracer gave up, because {record.limit}.  The program may be stuck in a loop, or it may be "
            "correct and need threads that run at the same time.",
            "yellow",
        )


def _replay(file: str, record: ProgramCheck | MaelstromTest) -> str:
    """The file holds all other options."""
    on = "local" if record.real_time else None
    return shell_line("replay", file, options={"on": on}, program=record.command)


def _timer(record: ProgramCheck) -> Iterator[Text]:
    if record.timer_s and record.timer_s >= _SLOW_TIMER:
        seen = f"The nodes have timers of up to {record.timer_s:.2g} s"
        if record.duration_s < 4 * record.timer_s:
            yield Text(f"{seen}, which few faults outlast: raise --duration.", "yellow")
        else:
            yield Text(f"{seen}, so some faults were made longer.")


# -- what happened -----------------------------------------------------------------------------------------


def _sentences(account: Account) -> FaultSentences:
    processes = [name for fault in account.faults for name in (*fault.sources, *fault.targets)]
    names = {name: re.sub(r"node-(\d+)", r"n\1", name) for name in processes}
    names |= {f"node-{at}": name for at, name in enumerate(account.names)}
    return FaultSentences(account.duration, {}, names)


def _begun(account: Account) -> list[Fault]:
    """The faults that began before the end, in that order.  One that never began may still wait for its
    moment, or aim at a leader in place of a node."""
    aimed = (f for f in account.faults if not waits(f) and {LEADER, OTHERS, UNSYNCED}.isdisjoint(f.sources))
    return sorted((fault for fault in aimed if fault.start <= account.end), key=lambda fault: fault.start)


def _event(line: Line) -> Event:
    if not line.dest:
        return Event(line.time, "stderr", f"stderr: {line.text}", line.src)
    return Event(line.time, "message", f"{line.type} {line.text}".strip(), line.src, line.dest, line.arrival)


def _events(account: Account, most: int) -> list[Event]:
    """The clients' messages and the faults, and between them as much of the rest as fits."""
    early = account.end <= 0.11  # then the start of the nodes is part of the story
    events = [
        _event(line) for line in account.lines if (early or line.time >= 0) and line.time <= account.end
    ]
    sentences = _sentences(account)
    for fault in _begun(account):
        events.append(Event(fault.start, "fault", sentences.begins(fault)))
        if fault.end is not None and (healed := min(fault.end, account.duration)) < account.end:
            events.append(Event(healed, "healed", sentences.ends(fault)))
    events.sort(key=lambda event: event.time)
    if account.violated:
        events.append(Event(account.end, "violation", f"{account.violated}: violated"))
    for allowance in (most, 100, 30, 12, 6, 3, 1, 0):
        shown = list(_condensed(events, allowance))
        if len(shown) <= most:
            return shown
    return [Event(shown[0].time, "several", f"… {len(shown) - most} earlier events"), *shown[-most:]]


def _condensed(events: Sequence[Event], allowance: int) -> Iterator[Event]:
    run: list[Event] = []
    for event in events:
        if event.kind == "stderr" or (
            event.kind == "message" and "c" not in (event.source[0], event.target[0])
        ):
            run.append(event)
            continue
        yield from _some(run, allowance, ending=event.kind == "violation")
        yield event
        run = []
    yield from _some(run, allowance, ending=False)


def _some(run: Sequence[Event], allowance: int, *, ending: bool) -> Iterator[Event]:
    """First come errors and lost messages, then what was not said before.  Last words are always kept."""
    said: Counter[Any] = Counter()
    ranks = []
    for at, event in enumerate(run):
        lost = event.kind == "message" and event.arrival is None
        what = (
            lost,
            event.source,
            event.target,
            re.sub(r"\d+", "", event.text[:30]) if not event.target else event.text.split(" ")[0],
        )
        alarming = event.kind == "stderr" and _ALARMING.search(event.text) is not None
        ranks.append((said[what], 0 if alarming else 1 if lost else 2, at))
        said[what] += 1
    kept = {at for repeats, _, at in sorted(ranks)[:allowance] if repeats < 3 or len(run) <= allowance}
    if ending:
        kept.update([at for at, event in enumerate(run) if event.kind == "stderr"][-8:])
    yield from (event for at, event in enumerate(run) if at in kept)
    rest = [event for at, event in enumerate(run) if at not in kept]
    if rest:
        kinds = Counter("lines of stderr" if e.kind == "stderr" else e.text.split(" ")[0] for e in rest)
        lost_ones = sum(e.kind == "message" and e.arrival is None for e in rest)
        text = ", ".join(f"{count} {kind}" for kind, count in kinds.most_common(6))
        yield Event(run[-1].time, "several", f"… also {text}" + (f"; {lost_ones} lost" if lost_ones else ""))


def _story(title: str, account: Account, most: int) -> Story:
    events = _events(account, most)
    names = {name for event in events for name in (event.source, event.target) if name}
    columns = sorted(names, key=lambda name: ("cn".find(name[0]) % 3, len(name), name))
    summary = [f"network latency {account.latency}; {account.duration:g} s of load"]
    none = "no fault had begun" if account.faults else "no faults"
    summary += [*map(_sentences(account).line, _begun(account))] or [none]
    if account.violated:
        summary.append(f"violated: {account.violated}: {account.detail}")
    if account.conflict:
        summary.append("these contradict each other:")
    for done in sorted(account.conflict, key=lambda done: done.start):
        result = {"ok": f"= {done.value!r}", "fail": "was refused"}.get(done.outcome, "got no answer")
        asked = f"{done.name}({', '.join(map(repr, done.arguments))})"
        summary.append(
            "  " + printable(f"c{done.client + 1}: {asked} {result}, {done.start:.4f} to {done.end:.4f} s")
        )
    nothing: Any = None
    return Story(title, summary, columns, events, nothing, True)


def _clues(account: Account) -> Iterator[str]:
    """What is known about the node that failed."""
    if account.violated == NO_STORM and account.culprit:
        yield (
            f"One node is enough for this: {account.culprit} may be in a loop that sends without waiting, "
            "or in an endless exchange with others."
        )
    if account.last_words:
        yield f"The last lines of {account.culprit}'s standard error:"
        yield from (f"  {line}" for line in account.last_words)


def _told(title: str, account: Account, width: int) -> Iterator[RenderableType]:
    told = _story(title, account, _IN_TERMINAL)
    yield Text(f"{title}\n", "bold")
    for line in told.summary:
        yield Text(wrapped(line, width), "bold red" if line.startswith(("violated", "  ")) else "")
    yield ""
    yield from (Text(line, _STYLES.get(kind, "")) for kind, line in _diagram(told, width))
    yield ""
    if clues := list(_clues(account)):
        yield from (Text(line, _STYLES["stderr"] if line.startswith("  ") else "") for line in clues)
        yield ""


def _diagram(told: Story, width: int) -> Iterator[tuple[str, str]]:
    """One event a line.  With clients and services there are too many columns for a space-time diagram."""
    wide = max(map(len, told.columns), default=2)
    for event in told.events:
        lost = event.kind == "message" and event.arrival is None
        who = f"{event.source:>{wide}} {'✗' if lost else '→' if event.target else ' '} {event.target:<{wide}}"
        line = f"{event.time:9.4f}  {who}  {'LOST ' if lost else ''}{event.text}"
        yield "lost" if lost else event.kind, line if len(line) <= width else line[: width - 1] + "…"


def _pictured(record: ProgramCheck | ProgramReplay) -> str:
    if record.account is None:
        return as_text(record)
    told = _story(f"{record.architecture} · {record.job}", record.account, _ON_PAGE)
    for before, event in zip(told.events, told.events[1:]):  # the picture has one row for each moment
        event.time = max(event.time, before.time + 1e-9)
    texts = [*told.summary, *_clues(record.account), *(caveat.plain for caveat in _caveats(record))]
    lines = "".join(f"<li>{escape(line.strip())}</li>" for line in texts)
    fitted = '<svg style="max-width:100%;height:auto;font-size:11px" '
    return (
        f"<h1>{escape(told.title)}</h1><ul>{lines}</ul>{space_time.picture(told).replace('<svg ', fitted, 1)}"
    )


# -- the records ---------------------------------------------------------------------------------------------


@parts.register
def _(record: ProgramCheck, width: int, full: bool = False) -> Iterator[RenderableType]:
    found = record.violation
    if found is None or record.account is None:
        yield Text(f"{record.command} · {record.job}, {counted(record.parameters['nodes'], 'node')}", "bold")
        yield f"Random faults: {', '.join(record.faults) or 'none'}."
        yield from _timer(record)
        yield from _caveats(record)
        if record.limit:
            yield display._Command(f"To try it in real time: {record.next_command}")
            last = record.first_seed + record.seeds_tried - 1
            yield f"[yellow]No verdict[/]: the search ended at seed {last}."
            return
        yield from parts.dispatch(CheckRecord)(record, width, full)
        return
    yield from _told(f"{record.architecture} · {record.job}: {found.kind}", record.account, width)
    yield from _caveats(record)
    if record.repeats and found.shrunk_events == found.events:
        yield f"It repeats exactly, with all its {found.events} operations and faults."
    elif record.repeats:
        yield f"Reduced from {found.events} operations and faults to {found.shrunk_events}."
    elif record.repeats is False:
        yield Text(
            "This run does not repeat: a second performance differed, so it was not shrunk, and a replay may "
            "pass.  The program depends on something outside the simulation, such as a file or the network.",
            "yellow",
        )
    if record.interrupted and not record.real_time:
        yield Text(CUT_SHORT, "yellow")
    if found.file is None:
        yield Text(f"It could not be saved: {found.unsaved}")
    else:
        yield display._Command(f"To see it again: {_replay(found.file, record)}")
    tried = counted(record.seeds_tried, "schedule")
    yield f"\nFound with seed {found.seed}, after {tried} of up to {record.duration_s:g} s."
    yield Text(f"Broken: {found.kind} ({record.account.detail}).", "bold red")


@parts.register
def _(record: ProgramReplay, width: int, full: bool = False) -> Iterator[RenderableType]:
    if record.account is not None:
        yield from _told(f"{record.architecture} · {record.job}", record.account, width)
    yield from _caveats(record)
    if not record.same_program:
        yield "The program has changed since the schedule was saved."
    if record.exact:
        yield f"[green]Reproduced exactly[/]: the trace {record.trace_hash} is the same."
        return
    what = "fails, with another trace" if record.violations else "does not fail any more"
    if record.untested:
        what = f"gives no verdict on whether {record.untested[0]}"
    yield Text.assemble(("This is not the run that was saved", "yellow"), f": it {what}.")
    yield f"Its trace is {record.trace_hash}; the saved one is {record.saved_trace_hash}."


@parts.register
def _(record: MaelstromTest, width: int, full: bool = False) -> Iterator[RenderableType]:
    yield Text(f"{record.command} · {record.workload}", "bold")
    nodes, partitions = counted(record.nodes, "node"), counted(record.partitions, "partition")
    yield f"{nodes}, {record.duration_s:g} s of load, {partitions}, seed {record.seed}."
    if record.tests > 1:
        yield f"This is test {record.tests}; no earlier one failed."
    yield f"It took {record.wall_s:.1f} s.\n"
    for kind, done in record.operations_by_kind.items():
        yield f"  {kind:<24}{done.ok:>7,} ok {done.failed:>6,} failed {done.unknown:>6,} unknown"
    yield ""
    yield from (
        f"  {text:<40}{record.metrics[name]:>10,}"
        for name, text in _FIGURES.items()
        if name in record.metrics
    )
    yield ""
    for verdict in record.verdicts:
        style = {True: "green", False: "bold red", None: "yellow"}[verdict.holds]
        detail = f" ({printable(verdict.detail, 2000)})" if verdict.detail else ""
        yield Padding(
            Text.assemble((verdict.outcome, style), f": {verdict.name}{detail}"), (0, 0, 0, 2), expand=False
        )
    yield ""
    yield from _caveats(record)
    yield from (f"[bold red]{kind} never succeeded.[/]" for kind in never(record.operations_by_kind))
    if record.file:
        yield display._Command(f"To see its messages: {_replay(record.file, record)}")
    if record.limit:
        yield display._Command(f"To try it in real time: {record.next_command}")
    elif record.exit_code in (0, 1) and record.next_command:
        more = "To find a small example" if record.exit_code else "To try many schedules"
        yield display._Command(f"{more}: {record.next_command}")
    if record.warnings and not record.exit_code:
        yield "[bold yellow]Every promise holds, but see the warnings above.[/]"
        return
    yield {0: "[bold green]Everything looks good.[/]", 1: "[bold red]Analysis invalid.[/]"}.get(
        record.exit_code, "[yellow]No verdict: the run did not test or decide every promise.[/]"
    )


@page.register(ProgramCheck)
@page.register(ProgramReplay)
def _(record: Any) -> str:
    return framed(_pictured(record))


@page.register
def _(record: MaelstromTest) -> str:
    return as_text(record)


@write.register(ProgramCheck)
@write.register(ProgramReplay)
@write.register(MaelstromTest)
def _(record: Any, folder: Path) -> Path:
    body = as_text(record) if isinstance(record, MaelstromTest) else _pictured(record)
    write_file(
        folder / "index.html", whole_page(getattr(record, "job", "maelstrom test"), body), outputs.PAGE
    )
    return folder / "index.html"
