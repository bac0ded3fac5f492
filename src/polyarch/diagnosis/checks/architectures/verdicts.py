"""Follows the steps of one architecture, and gives it its verdict.  ``yes`` needs evidence, and has no
conditions."""

from __future__ import annotations

import dataclasses
from collections.abc import Callable, Iterator
from typing import Any, TypeVar

from msgspec.structs import replace

from polyarch.diagnosis.checks.architectures.findings import some
from polyarch.diagnosis.checks.architectures.move import Move
from polyarch.diagnosis.checks.architectures.unchanged import Unchanged
from polyarch.diagnosis.findings.record import Finding, Moved
from polyarch.diagnosis.lab.instances import steps
from polyarch.diagnosis.lab.runner.changes import Unreadable
from polyarch.diagnosis.lab.steps import Step, Steps
from polyarch.runtimes.component import ComponentError

T = TypeVar("T")
Perform = Callable[[Step[Any]], object]
OBSTACLES = Unreadable, steps.NoStart, ComponentError
"""These end an architecture's experiments without a verdict."""


def follow(wanted: Steps[T], perform: Perform) -> T:
    """Perform the steps of a generator, and return its result."""
    try:
        step = next(wanted)
        while True:
            try:
                result = perform(step)
            except OBSTACLES as error:
                step = wanted.throw(error)
            else:
                step = wanted.send(result)
    except StopIteration as end:
        value: T = end.value
        return value


@dataclasses.dataclass
class Verdict:
    """What is known about one architecture so far."""

    move: Move
    findings: list[Finding] = dataclasses.field(default_factory=list)
    gaps: list[str] = dataclasses.field(default_factory=list)
    remarks: list[steps.Remark] = dataclasses.field(default_factory=list)
    conditions: list[steps.Require] = dataclasses.field(default_factory=list)
    because: str = ""
    """Empty unless its experiments have reached their end."""
    is_untried: bool = False
    seconds: float = 0.0

    def reach(self, known: Unchanged, perform: Perform) -> None:
        """Make its experiments."""

        def take(step: Step[Any]) -> object:
            match step:
                case steps.Report(finding):
                    self.findings.append(replace(finding, move=self.move.name, fault=self.move.name))
                case steps.Withhold(reason):
                    self.gaps.append(reason)
                case steps.Remark():
                    self.remarks.append(step)
                case steps.Require():
                    self.conditions.append(step)
                case _:
                    result = perform(step)
                    refuse_a_gap(known, result)
                    return result
            return None

        try:
            self.because = follow(self.move.experiments(known), take)
        except steps.CannotTry as why:
            self.because, self.is_untried = str(why), True
        except OBSTACLES as why:
            self.gaps.append(" ".join(str(why).split()))
        self.gaps += unjudged(known)

    def inherit(self, included: Verdict) -> None:
        """See ``Move.includes``."""
        name, shared = self.move.name, self.move.inherited
        self.findings += [
            replace(f, move=name, fault=name) for f in included.findings if f.cause.startswith(shared)
        ]
        self.gaps += included.gaps

    @property
    def record(self) -> Moved:
        titles = (finding.title for finding in self.findings if finding.severity == "error")
        errors = "; ".join(dict.fromkeys(title[:1].lower() + title[1:] for title in titles))
        found = Moved(
            name=self.move.name, works="yes", because=self.because, seconds=round(self.seconds, 1),
            gaps=tuple(dict.fromkeys(self.gaps)), remarks=tuple(remark.sentence for remark in self.remarks),
            shared=tuple(path for required in self.conditions for path in required.shared),
        )  # fmt: skip
        if errors:
            return replace(found, works="no", because=errors)
        if self.is_untried:
            return replace(found, works="untried", gaps=())
        if self.gaps or not self.because:
            return replace(found, works="unknown", because=next(iter(self.gaps), "the run ended early"))
        if self.conditions:
            clauses = dict.fromkeys(required.condition for required in self.conditions)
            return replace(found, works="if", because=", and ".join(clauses))
        return found


def refuse_a_gap(known: Unchanged, result: object) -> None:
    """``Unreadable`` for an incomplete outcome of a step that counts."""
    if isinstance(result, steps.Outcome) and result.seen.gap and known.is_steady(result.step):
        raise Unreadable(f"{result.step.name}: {result.seen.gap}")


def unjudged(known: Unchanged) -> Iterator[str]:
    """The kinds of step that even the unchanged system does not repeat."""
    compared = {step.name for step in known.compared}
    left = [
        step for step in known.steps if step.name not in compared and step.name not in known.context.ignored
    ]
    for step in left:
        yield from [f"{step.name}: {sample.seen.gap}" for sample in known.samples(step) if sample.seen.gap][
            :1
        ]
    if left:
        yield f"even the unchanged system does not repeat {some(step.name for step in left)}"
    for place, why in known.context.hidden.items():
        yield f"{place.strip()} is not compared: {why}"
