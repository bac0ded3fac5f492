"""Explains a schedule that fails: operations, messages, faults, and the results that contradict each other.

The schedule is performed again and observed.  Repeated messages are folded (``folding.py``), so that a long
story stays readable.
"""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

import msgspec

from polyarch.checking.loop.examples import replay, spare_messages
from polyarch.checking.loop.records import Example
from polyarch.checking.shrinking.gaps import long_gaps
from polyarch.checking.simulated.moments import LASTING, in_a_sentence, is_of_one_message
from polyarch.checking.simulated.result import Result
from polyarch.checking.simulated.revisions import Since
from polyarch.core import Architecture, Done, Job
from polyarch.experiment.results.evidence import readable
from polyarch.report.counterexample import folding, story_messages, story_surges
from polyarch.report.counterexample.fault_sentences import (
    FaultSentences,
    outages,
    sentences_for,
    slows_one_flush,
)
from polyarch.report.counterexample.space_time import natural
from polyarch.report.counterexample.story_folds import folded
from polyarch.report.counterexample.story_lines import Event, Story
from polyarch.report.counterexample.story_suspects import bearings
from polyarch.report.counterexample.story_watcher import Message, Watcher
from polyarch.runtimes.faults.spec import Fault

_LINKS = ("partition", "loss", "delay", "duplicate", "reorder")
_RANKS = {"arrival": 1, "operation": 2, "answer": 2, "message": 3, "several": 3, "exception": 3}
"""The order of simultaneous events: causes come first, beginning with faults."""


def tell(example: Example, made: tuple[Architecture, Job]) -> Story:
    """Perform a schedule again and collect what happened; ``made`` as for ``replay``."""
    watcher = Watcher()
    result = replay(example, made, watch=watcher)
    conflict = list(result.conflict(made[1]))
    sentences = sentences_for(result.schedule, made[0])
    drifted = example.simulator >= Since.DRIFTED_CLOCKS_STAY_WRONG and any(
        fault.kind == "drift" for fault in result.schedule.faults
    )
    events = _events(watcher, result, made[1], conflict, sentences, drifted and result.schedule.clocks_jump)
    used = dict.fromkeys(name for e in events for name in (e.source, e.target) if name)
    clients = sorted(filter(story_messages.is_client, used))
    columns = clients + [n for n in used if n not in clients]
    columns[len(clients) :] = sorted(columns[len(clients) :], key=natural)
    job = type(made[1]).__name__ if example.job == example.architecture else example.job  # named by one file
    title = f"{example.architecture} · {job}: {(*result.violations, example.violation)[0].kind}"
    summary = _summary(example, made, result, conflict, sentences)
    return Story(title, summary, columns, events, result, example.is_run(result))


# -- what happened -----------------------------------------------------------------------------------------


def _events(
    watcher: Watcher,
    result: Result,
    job: Job,
    conflict: Sequence[Done],
    sentences: FaultSentences,
    clocks_jump: bool,
) -> list[Event]:
    over = result.schedule.duration
    last = max([over, *(m.time - result.begin for m in watcher.messages[-1:])])
    end = round(result.violations[0].at if result.violations else last, 9)
    audit = max([over, *(done.end for done in result.history)])
    digits = 9 if result.schedule.order is None else 6  # its history is some nanoseconds behind its messages

    def in_order(*events: Event) -> list[Event]:
        happened = (e for e in events if round(e.time, digits) <= round(end, digits))
        return sorted(happened, key=lambda e: (round(e.time, digits), _RANKS.get(e.kind, 0), -e.waited))

    dull = story_surges.middles(result, conflict)
    messages = story_surges.outside(watcher.delivered(result, end), dull)
    operations = list(_operations(story_surges.shown(result.history, dull), conflict))
    if result.schedule.order is not None:
        _align(operations, messages, result.schedule.order.step / 1e9)
    faults = list(_faults(result, end, sentences))
    for loss in watcher.losses(result.begin):  # right below its crash, even if the restart follows at once
        begun = [i for i, e in enumerate(faults) if e.kind == "fault" and e.time <= loss.time + 2e-9]
        if begun and loss.time - faults[begun[-1]].time <= 2e-9:
            loss.time = faults[begun[-1]].time
        faults.insert(max(begun, default=-1) + 1, loss)
    said = story_messages.lines(messages, audit, bearings(messages, result, conflict, job, audit))
    spare = spare_messages(watcher.recorder.taken(), result, conflict)
    for message, event in zip(messages, said):
        event.spare = (message.request or message).number in spare and not event.futile
    events = in_order(*operations, *faults, *watcher.exceptions(result.begin), *said)
    verdict = [Event(end, "violation", f"{violation.kind}: violated") for violation in result.violations[:1]]
    events = [event for event in folded([*events, *verdict]) if event.kind != "violation"]
    story_messages.note_races(events)
    events += story_surges.lines(result.history, dull)
    if over < end:
        rest = "final audit" if audit == over else "final audit after the last operation"
        clocks = "clocks jump to the right time; " * clocks_jump
        events.append(Event(over, "healed", f"the load ends; {clocks}{rest}"))
    finals = [
        Event(end, "answer", f"the final {_asked(done)} {_answer(done)}", "client", contradicts=True)
        for done in conflict
        if done.client < 0
    ]
    return [*in_order(*events, *(late for event in events for late in event.stragglers)), *finals, *verdict]


def _summary(
    example: Example,
    made: tuple[Architecture, Job],
    result: Result,
    conflict: Sequence[Done],
    sentences: FaultSentences,
) -> list[str]:
    s = example.schedule
    values = {**_changed(made[0], {}), **_changed(made[1], made[1].small)}
    given = ", ".join(f"{name}={value}" for name, value in values.items())
    lines = [f"{example.architecture} with {given}"] if given else []
    latency = s.latency + ", fixed for each link" * s.per_link
    timing = f"network latency {latency}; disk flush {s.disk_sync:g} s"
    lines.append(f"seed {example.found_with_seed}; {'one message or flush at a time' if s.order else timing}")
    lines += [sentences.line(fault) for fault in _in_order(result)] or ["no faults"]
    lulls = [(since, until - since) for since, until in long_gaps(s)[::-1] if until - since > LASTING]
    lines += [
        f"wait at {at:.4f} s: no operation begins for {seconds:,.0f} s"
        for at, seconds in lulls
        if not result.surges
    ]
    lines += map(story_surges.sentence, sorted(result.surges, key=lambda surge: surge.since))
    violated = [": ".join(filter(None, (v.kind, readable(v.detail)))) for v in result.violations[:1]]
    lines += [f"violated: {text}" for text in violated] or ["no violation in this run"]
    if conflict:
        lines.append("these contradict each other:" if conflict[1:] else "this result breaks a promise:")
        lines += [f"  {_line(done)}" for done in sorted(conflict, key=lambda d: d.start)]
    return lines


def _changed(made: Architecture | Job, small: Mapping[str, Any]) -> dict[str, Any]:
    """The parameters that differ from what ``check`` uses by default."""
    usual = {name: small.get(name, parameter.default) for name, parameter in made.parameters.items()}
    return {name: value for name, value in made.values.items() if (name, value) not in usual.items()}


def _in_order(result: Result) -> list[Fault]:
    """The faults that began before a violation ended the run."""
    end = result.violations[0].at + 1e-9 if result.violations else math.inf
    return sorted((f for f in result.schedule.faults if f.start <= end), key=lambda fault: fault.start)


def words(fault: Fault) -> str:
    """A fault in the format of ``--fault``, unless it concerns a single message."""
    if is_of_one_message(fault):
        return in_a_sentence(fault)
    when = f"@{fault.start:g}" + ("" if fault.end is None else f"-{fault.end:g}")
    sources, targets = ",".join(fault.sources), ",".join(fault.targets)
    if fault.kind in _LINKS:
        link = f"{sources}{'|' if fault.both_ways else '>'}{targets}"
        amount = "" if fault.kind == "partition" else f"{fault.amount:g}:"
        return f"{fault.kind}:{amount}{link}{when}"
    if fault.kind == "operate":
        return f"operate{when}"
    amount = f":{fault.amount:g}" if fault.kind in ("skew", "drift", "slow_disk", "slow_core") else ""
    torn = " (torn)" if fault.kind == "crash" and fault.amount else ""
    return f"{fault.kind}:{sources}{amount}{when}{torn}"


def _asked(done: Done) -> str:
    return f"{done.name}({', '.join(map(repr, done.arguments))})"


def _answer(done: Done) -> str:
    if done.outcome == "ok":
        return f"= {done.value!r}"
    code = "" if done.code == "refused" else done.code
    why = ": ".join(filter(None, (code, story_messages.reason(done.detail))))
    return ("refused" if done.outcome == "fail" else "outcome unknown") + f" ({why})" * bool(why)


def _line(done: Done) -> str:
    who = "after the load" if done.client < 0 else f"client {done.client}"
    when = "" if done.client < 0 else f", {done.start:.4f} to {done.end:.4f} s"
    return f"{who}: {_asked(done)} {_answer(done)}{when}"


def _client(number: int) -> str:
    return f"client-{number}" if number else "client"


def _operations(history: Sequence[Done], conflict: Sequence[Done]) -> Iterator[Event]:
    chosen = {(d.client, d.start) for d in conflict}
    for done in history:
        marked = (done.client, done.start) in chosen
        yield Event(done.start, "operation", f"{_asked(done)}?", _client(done.client), contradicts=marked)
        text = f"{_asked(done)} {_answer(done)}"
        if done.code != "running":
            yield Event(done.end, "answer", text, _client(done.client), contradicts=marked)


def _align(operations: list[Event], messages: Sequence[Message], step: float) -> None:
    """Move operations back to the steps that begin or end them: in an exhaustive run, clocks are ahead."""
    operations.sort(key=lambda event: event.time)
    for event in operations:
        times = [m.time for m in messages if m.source == event.source]
        times += [at for m in messages if m.goal == event.source for at in m.arrivals]
        event.time = max((at for at in times if event.time - step < at <= event.time), default=event.time)


def _faults(result: Result, end: float, sentences: FaultSentences) -> Iterator[Event]:
    def line(time: float, kind: str, text: str, fault: Fault) -> Event:
        where = fault.sources[0] if fault.kind not in _LINKS and len(fault.sources) == 1 else ""
        changed = "the network" if fault.kind in _LINKS else where
        return Event(time, kind, text, where, moment=folding.Moment(time, changed))

    faults, over = _in_order(result), result.schedule.duration
    crashed = outages(faults, over)
    down = {(name, b) for name, _, b in crashed}
    paused = {  # a crash ends a pause
        (name, b)
        for name, a, b in outages(faults, over, ("pause",))
        if not any(who == name and start < b and a < back for who, start, back in crashed)
    }
    for fault in faults:
        yield line(fault.start, "fault", sentences.begins(fault), fault)
        healed, ended = over if fault.end is None else min(fault.end, over), fault
        if fault.kind in ("crash", "power", "pause"):
            stopped = paused if fault.kind == "pause" else down
            ended = msgspec.structs.replace(
                fault, sources=tuple(n for n in fault.sources if (n, healed) in stopped)
            )
            stopped -= {(name, healed) for name in ended.sources}
        elif fault.end is None or is_of_one_message(fault) or slows_one_flush(fault):
            continue
        if healed < end and (ended.sources or not fault.sources):
            yield line(healed, "healed", sentences.ends(ended), ended)
