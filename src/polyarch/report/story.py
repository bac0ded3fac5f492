"""Explains a schedule that fails: operations, messages, faults, and the results that contradict each other.

The schedule is performed again and observed.  Repeated messages are folded (``folding.py``), so that a long
story stays readable.
"""

from __future__ import annotations

import bisect
import dataclasses
import math
import textwrap
from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Any, NamedTuple

from polyarch.core import Architecture, Done, Job
from polyarch.experiment.check.execute import Result
from polyarch.experiment.check.moments import in_a_sentence, is_of_one_message
from polyarch.experiment.check.schedule import Schedule
from polyarch.experiment.check.search import Example, replay
from polyarch.experiment.recording.format import ANSWER, CALL, FAILURE, in_words
from polyarch.experiment.results.evidence import readable
from polyarch.faults.spec import Fault
from polyarch.report import folding
from polyarch.report.fault_sentences import FaultSentences
from polyarch.report.figures import percent
from polyarch.report.space_time import diagram as diagram
from polyarch.report.space_time import natural
from polyarch.report.space_time import picture as picture
from polyarch.report.story_lines import Event as Event
from polyarch.report.story_lines import Story as Story

_SHORT = 30
"""A story of at most this many events is shown whole."""
_LONGEST = 300
"""Beyond this many events, even messages that are not repeats are folded."""
_LATE = 0.025
"""A message that takes more seconds has a line for its arrival, and so has one that is overtaken."""
_REQUESTS = ("call", "send")
_LINKS = ("partition", "loss", "delay", "duplicate", "reorder")


class _Message(NamedTuple):
    time: float
    source: str
    goal: str
    kind: str
    method: str
    value: Any
    arrivals: list[float]


class _Watcher:
    """Records every message between processes, and the writes that crashes destroy."""

    def __init__(self) -> None:
        self.messages: list[tuple[str, int, str, str, str, Any, tuple[int, ...]]] = []
        self.homes: dict[str, str] = {}
        self.unconnected: set[int] = set()
        self.unsynced: list[tuple[int, str, str]] = []
        """The time, the process, and what it loses in words."""

    def __call__(self, session: Any) -> None:
        kernel = session.kernel
        kernel.observer = self.note
        if kernel.unconnected is not None:
            self.unconnected = kernel.unconnected
        self.homes = {address: env.process.name for address, env in kernel.directory.items()}
        crash = session.control.crash

        async def noted(name: str, **how: Any) -> None:
            process = kernel.processes[name]
            disks = [env._disk for env in process.envs if env._disk and not process.spec.page_cache]
            if names := dict.fromkeys(repr(written) for disk in disks for written, _ in disk._journal):
                lost = f"{'a part of ' * bool(how.get('kept'))}its unsynced writes to {', '.join(names)}"
                self.unsynced.append((kernel.now, name, f"{name} loses {textwrap.shorten(lost, 120)}"))
            await crash(name, **how)

        session.control.crash = noted

    def note(
        self,
        kind: str,
        time: int,
        sender: str,
        target: str,
        method: Any,
        value: Any,
        arrivals: tuple[int, ...],
    ) -> None:
        self.messages.append((kind, time, sender, target, method.name, value, arrivals))


def tell(example: Example, made: tuple[Architecture, Job]) -> Story:
    """Perform a schedule again and collect what happened; ``made`` as for ``replay``."""
    watcher = _Watcher()
    result = replay(example, made, watch=watcher)
    conflict = list(made[1].conflict(result.history, result.audit)) if result.violations else []
    last = max([result.schedule.duration, *(m[1] * 1e-9 - result.begin for m in watcher.messages[-1:])])
    end = result.violations[0].at if result.violations else last
    audit = max([result.schedule.duration, *(done.end for done in result.history)])
    sentences = _sentences(result.schedule, made[0])
    events = sorted(
        [
            *_operations(result.history, conflict),
            *_faults(result, end, sentences),
            *(
                Event(at * 1e-9 - result.begin + 1e-9, "fault", text, name)
                for at, name, text in watcher.unsynced
            ),
            *_messages(list(_delivered(watcher, result, end)), audit),
        ],
        key=lambda e: e.time,
    )
    if result.schedule.order is not None:  # its history is some nanoseconds behind its messages
        events.sort(key=lambda e: (round(e.time, 6), e.kind not in ("operation", "answer")))
    if result.violations:
        violation = result.violations[0]
        events.append(Event(end, "violation", f"{violation.kind}: violated"))
    if len(events) > _SHORT:
        events = list(_folded(events))
    if (over := result.schedule.duration) < end:
        bisect.insort(events, Event(over, "healed", "the load ends; final audit"), key=lambda e: e.time)
    for arrival in [arrival for event in events for arrival in event.stragglers if arrival.time < end]:
        bisect.insort(events, arrival, key=lambda e: e.time)
    used = dict.fromkeys(name for e in events for name in (e.source, e.target) if name)
    clients = sorted(filter(_is_client, used))
    columns = clients + [n for n in used if n not in clients]
    columns[len(clients) :] = sorted(columns[len(clients) :], key=natural)
    title = f"{example.architecture} · {example.job}: {(*result.violations, example.violation)[0].kind}"
    summary = _summary(example, result, conflict, sentences)
    return Story(title, summary, columns, events, result, example.is_run(result))


# -- what happened -----------------------------------------------------------------------------------------


def _summary(
    example: Example, result: Result, conflict: Sequence[Done], sentences: FaultSentences
) -> list[str]:
    s = example.schedule
    values = {**s.architecture.values, **s.job.values}
    given = ", ".join(f"{name}={value}" for name, value in values.items())
    lines = [f"{example.architecture} with {given}"] if given else []
    latency = s.latency + ", fixed for each link" * s.per_link
    timing = f"network latency {latency}; disk flush {s.disk_sync:g} s"
    lines.append(f"seed {example.found_with_seed}; {'one message or flush at a time' if s.order else timing}")
    lines += [sentences.line(fault) for fault in _in_order(result)] or ["no faults"]
    violated = [": ".join(filter(None, (v.kind, readable(v.detail)))) for v in result.violations[:1]]
    lines += [f"violated: {text}" for text in violated] or ["no violation in this run"]
    if conflict:
        lines.append("these contradict each other:")
        lines += [f"  {_line(done)}" for done in sorted(conflict, key=lambda d: d.start)]
    return lines


def _sentences(schedule: Schedule, architecture: Architecture) -> FaultSentences:
    roles = {role.name: role.process_names() for role in architecture.system().roles.values()}
    clients = [_client(number) for number in range(schedule.clients)]
    names = {"client": "client-0"}
    return FaultSentences(schedule.duration, {**roles, "client": clients}, names, schedule.faults)


def _in_order(result: Result) -> list[Fault]:
    return sorted(result.schedule.faults, key=lambda fault: fault.start)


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
    torn = (
        f" ({percent(fault.amount)} of the unsynced data was written)"
        if fault.kind == "crash" and fault.amount
        else ""
    )
    return f"{fault.kind}:{sources}{amount}{when}{torn}"


def _asked(done: Done) -> str:
    return f"{done.name}({', '.join(map(repr, done.arguments))})"


def _answer(done: Done) -> str:
    if done.outcome == "ok":
        return f"= {done.value!r}"
    return f"refused ({done.code})" if done.outcome == "fail" else f"outcome unknown ({done.code})"


def _line(done: Done) -> str:
    who = "after the load" if done.client < 0 else f"client {done.client}"
    when = "" if done.client < 0 else f", {done.start:.4f} to {done.end:.4f} s"
    return f"{who}: {_asked(done)} {_answer(done)}{when}"


def _client(number: int) -> str:
    return f"client-{number}" if number else "client"


def _is_client(process: str) -> bool:
    return process == "client" or process.startswith("client-")


def _operations(history: Sequence[Done], conflict: Sequence[Done]) -> Iterator[Event]:
    chosen = {(d.client, d.start) for d in conflict}
    for done in history:
        marked = (done.client, done.start) in chosen
        yield Event(done.start, "operation", f"{_asked(done)}?", _client(done.client), contradicts=marked)
        text = f"{_asked(done)} {_answer(done)}"
        if done.code != "running":
            yield Event(done.end, "answer", text, _client(done.client), contradicts=marked)


def _faults(result: Result, end: float, sentences: FaultSentences) -> Iterator[Event]:
    for fault in _in_order(result):
        where = fault.sources[0] if fault.kind not in _LINKS and len(fault.sources) == 1 else ""
        yield Event(fault.start, "fault", sentences.begins(fault), where)
        if fault.end is not None and (healed := min(fault.end, result.schedule.duration)) < end:
            crashes = [
                f for f in result.schedule.faults if f.kind == "crash" and fault.start < f.start < healed
            ]
            if fault.kind != "pause" or set(fault.sources).difference(*(f.sources for f in crashes)):
                yield Event(healed, "healed", sentences.ends(fault), where)  # a crash ends a pause


def _outages(schedule: Schedule, end: float) -> list[tuple[str, float, float]]:
    """From when to when each process is down.  Of crashes that overlap, the first to end restarts it."""
    crashes = sorted(
        (name, fault.start, min(end if fault.end is None else fault.end, schedule.duration))
        for fault in schedule.faults
        if fault.kind in ("crash", "power")
        for name in fault.sources
    )
    down: list[tuple[str, float, float]] = []
    for name, start, own in crashes:
        if not (down and down[-1][0] == name and start < down[-1][2]):
            down.append((name, start, min([own, *(b for n, _, b in crashes if n == name and b > start)])))
    return down


def _delivered(watcher: _Watcher, result: Result, end: float) -> Iterator[_Message]:
    """The messages of the load and the audit.  One that is on its way to a process dies with it, unless it is
    a request that has no connection yet."""
    down = _outages(result.schedule, end)
    for kind, sent, sender, target, method, value, arrivals in watcher.messages:
        source, goal = watcher.homes[sender], watcher.homes[target]
        time, times = sent * 1e-9 - result.begin, []
        if not 0 <= time <= end or "experimenter" in (source, goal):
            continue
        for arrival in sorted(arrivals):
            at, spared = arrival * 1e-9 - result.begin, kind in _REQUESTS and arrival in watcher.unconnected
            if not any(n == goal and a <= at and (at < b or (time < a and not spared)) for n, a, b in down):
                times.append(at)
        yield _Message(time, source, goal, kind, method, value, times)


def _messages(messages: Sequence[_Message], over: float) -> list[Event]:
    """``over``: when the final audit begins.  Only later messages show that one is overtaken or futile."""
    events = []
    soonest: dict[tuple[str, str], float] = {}  # the first arrival of the later messages on each link
    asked: dict[str, set[str]] = {}  # the arguments of the audit's later requests, by method
    for time, source, goal, kind, method, value, times in reversed(messages):
        asks, futile = kind in _REQUESTS, False
        if time >= over and asks and _is_client(source):
            futile = repr(value) in asked.setdefault(method, set())
            asked[method].add(repr(value))
        elif time >= over and _is_client(goal):
            futile = kind == "failure" and method in asked
        what = f"{method}()" if asks else f"the answer to {method}()"
        what += f" that {'client-0' if source == 'client' else source} sent at {time:.4f} arrives"
        later = soonest.get((source, goal), math.inf)
        soonest[source, goal] = min([later, *times])
        stragglers = tuple(
            Event(at, "arrival", what + " again" * bool(number), goal)
            for number, at in enumerate(times)
            if at > min(time + _LATE, later)
        )
        text = _said(kind, method, value)
        if len(times) > 1:
            text += "  (twice)" if len(times) == 2 else f"  ({len(times)} times)"
        if stragglers:
            text += f"  ({'again' if len(times) > 1 else 'arrives'} at {times[-1]:.4f})"
        fate, name = (len(times), bool(stragglers)), method if asks else f"{method} reply"
        moment = folding.Moment(
            min(times, default=time), source, goal, name, (repr(value), fate), fate != (1, False)
        )
        event = Event(time, "message", text, source, goal, min(times, default=None), moment=moment)
        events.append(dataclasses.replace(event, stragglers=stragglers, futile=futile))
    return events[::-1]


def _said(kind: str, method: str, value: Any) -> str:
    if kind in _REQUESTS:
        return f"{method}({in_words(CALL, value)})"
    if kind == "failure":
        return f"{method}: {in_words(FAILURE, value)}"
    return f"{method} = {in_words(ANSWER, value)}"


def _folded(events: Sequence[Event]) -> Iterator[Event]:
    """The events, with one line for each stretch of folded messages."""
    moments = [event.moment or folding.Moment(event.time) for event in events]
    repeats = folding.repeats(moments) | {place for place, event in enumerate(events) if event.futile}
    chatter = folding.chatter(moments, repeats, _LONGEST) | folding.prelude(moments, repeats, _SHORT)
    for hidden, places in folding.runs(len(events), repeats | chatter):
        if not hidden:
            yield from (events[place] for place in places)
            continue
        names = Counter(moments[place].name.removesuffix(" reply") for place in places)
        what = "repeats" if repeats.issuperset(places) else "messages (--report shows them)"
        text = f"… {len(places):,} {what}: {', '.join(name for name, _ in names.most_common())}"
        yield Event(events[places[0]].time, "several", text, count=len(places))
