"""The sentence that ends a counterexample: what went wrong, and after which faults.

A shrunk schedule does not tell which fault is the cause, so the sentence names or counts all of them.  It
takes them from the schedule, because a recording has neither slow disks nor the faults of single messages.
"""

from __future__ import annotations

import dataclasses
import math
from collections import Counter
from collections.abc import Sequence

import msgspec

from polyarch.checking.loop import examples
from polyarch.checking.loop.records import Example
from polyarch.checking.shrinking.gaps import long_gaps
from polyarch.checking.simulated.moments import LASTING, is_of_one_message
from polyarch.checking.simulated.result import Result
from polyarch.core import Architecture, Job
from polyarch.experiment.recording.format import ANSWER, Run, in_words
from polyarch.report.counterexample.fault_sentences import FaultSentences, sentences_for, slows_one_flush
from polyarch.report.counterexample.story_watcher import Watcher
from polyarch.report.figures import counted, several
from polyarch.report.view.misreads import claim
from polyarch.report.view.telling import process_names
from polyarch.runtimes.faults.kinds import FAULTS
from polyarch.runtimes.faults.spec import Fault

_FEW = 3
"""The most faults that are named one by one."""
_MESSAGES = {"loss": "lost message", "reorder": "late message", "duplicate": "duplicated message"}


def headlined(example: Example, made: tuple[Architecture, Job]) -> Run:
    """The recording of a schedule.  If its error can be named, the headline also gives the faults."""
    run = examples.recorded(example, made)
    if run.violated is None:
        return run
    result = examples.replay(example, made, watch=(watcher := Watcher()))
    sentences = sentences_for(result.schedule, made[0])
    sentences = dataclasses.replace(sentences, names={**sentences.names, **process_names(run)})
    violated = msgspec.structs.replace(run.violated, causes=_causes(watcher, result, sentences))
    run = msgspec.structs.replace(run, violated=violated)
    if not violated.operations:
        return run
    audit, schedule = result.audit if isinstance(result.audit, dict) else {}, result.schedule
    final = {in_words(ANSWER, key): in_words(ANSWER, value) for key, value in audit.items()}
    if not (error := claim(run, final)):
        return run
    seen = max(run.operations.end[i] for i in violated.operations)
    faults = sorted((f for f in schedule.faults if int(f.start * 1e6) <= seen), key=lambda f: f.start)
    headline = error.told(history(faults, sentences) if faults else "")
    if surged := sum(surge.operations for surge in result.surges):
        headline += f" The schedule has {counted(surged, 'operation')} in bursts."
    for since, until in long_gaps(schedule)[: not surged]:
        if until - since > LASTING and 0 < since < seen * 1e-6:
            headline += f" Before that, {until - since:,.0f} s passed without a new operation."
    return msgspec.structs.replace(run, violated=msgspec.structs.replace(violated, headline=headline))


def _causes(watcher: Watcher, result: Result, sentences: FaultSentences) -> tuple[tuple[int, str], ...]:
    """The lines of the terminal's diagram that a recording lacks, with their times in microseconds."""
    lines = [(e.time, e.text) for e in (*watcher.losses(result.begin), *watcher.exceptions(result.begin))]
    for fault in result.schedule.faults:
        if is_of_one_message(fault) or fault.kind in ("slow_disk", "slow_core", "operate"):
            lines.append((fault.start, sentences.begins(fault)))
    end = min((violation.at for violation in result.violations), default=math.inf)
    return tuple(sorted((math.ceil(at * 1e6), text) for at, text in lines if 0 <= at <= end))


def history(faults: Sequence[Fault], sentences: FaultSentences) -> str:
    """Faults that are sorted by their start, as words that can follow ``after``."""
    if len(faults) > _FEW:
        kinds = [_count(count, noun) for noun, count in Counter(map(_noun, faults)).items()]
        return f"{len(faults)} faults: {several(kinds)}" if kinds[1:] else kinds[0]
    clauses: list[tuple[Fault, int]] = []
    for fault in faults:
        last, times = clauses[-1] if clauses else (fault, 0)
        alike = times == 1 and last.kind == fault.kind and fault.kind in ("crash", "power", "pause")
        if times and sentences.recalls(last) == sentences.recalls(fault):
            clauses[-1] = last, times + 1
        elif alike and set(last.sources).isdisjoint(fault.sources):
            clauses[-1] = msgspec.structs.replace(last, sources=(*last.sources, *fault.sources)), 1
        else:
            clauses.append((fault, 1))
    *first, final = (sentences.recalls(f) + {1: "", 2: " twice"}.get(n, f" {n} times") for f, n in clauses)
    then = "then " * (len({f"{fault.start:.4f}" for fault in faults}) == len(faults))
    return f"{f', {then}'.join(first)}, and {then}{final}" if first else final


def _noun(fault: Fault) -> str:
    if is_of_one_message(fault):
        return _MESSAGES[fault.kind]
    if fault.kind == "partition" and not fault.both_ways:
        return "one-way partition"
    return "slow disk flush" if slows_one_flush(fault) else FAULTS[fault.kind].noun


def _count(count: int, noun: str) -> str:
    head, of, rest = noun.partition(" of ")
    plural = "" if count == 1 else "es" if head.endswith("sh") else "s"
    return f"{count} {head}{plural}{of}{rest}"
