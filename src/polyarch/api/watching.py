"""Records runs, and serves the page on which they can be watched."""

from __future__ import annotations

import contextlib
import dataclasses
import inspect
import sys
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any

import msgspec

from polyarch.experiment import catalogue
from polyarch.experiment.interrupts import Interrupted
from polyarch.experiment.load.generator import USUAL
from polyarch.experiment.recording.format import Recording, Run, command_line
from polyarch.experiment.results.run import Comparison
from polyarch.experiment.settings import resolve
from polyarch.experiment.settings.options import Conditions
from polyarch.experiment.settings.resolve import is_own
from polyarch.experiment.trial.spec import Question
from polyarch.report.tradeoffs import claim
from polyarch.report.view.cast import cast, definitions

if TYPE_CHECKING:
    from polyarch.report.view.live import LivePage

LONGEST = 600.0
"""Default duration of a steered load in seconds."""
_GENTLE = 20.0
"""Operations per second for a job that runs as real processes by default.  A small machine must sustain them
beside a browser, or else an overload would be taken for the effect of a fault."""


def say_where(address: str) -> None:
    """Print the address of the page."""
    print(f"watch the run and inject faults at {address}", file=sys.stderr, flush=True)


def staged(
    architecture: Any, job: Any, conditions: Conditions, parameters: Mapping[str, Any]
) -> tuple[Conditions, dict[str, Any]]:
    """The options of a watched run: the architecture's scene, unless the user has set a parameter.  Its
    values depend on each other, so none is mixed with the user's."""
    chosen = resolve.architecture(architecture, job)
    if chosen.kind.tradeoff is None or parameters or chosen.settings:
        return conditions, dict(parameters)
    scene, work = chosen.kind.tradeoff.scene, resolve.job_of(chosen.kind, job)
    is_usual = work.kind is resolve.job_of(chosen.kind).kind and not work.settings
    own = {name: value for name, value in scene.items() if chosen.has(name) or (is_usual and work.has(name))}
    if is_usual and not (conditions.rate or conditions.clients or conditions.trace):
        load: dict[str, Any] = {name: scene[name] for name in ("rate", "clients") if name in scene}
        if not load and work.kind.runtime != "sim" and conditions.on != "sim":
            load = {"rate": _GENTLE}
        conditions = dataclasses.replace(conditions, **load)
    return conditions, own


def _lesson(q: Question) -> str:
    """What an architecture is, how it compares with its rival, and what its job is."""
    tradeoff = q.architecture.tradeoff
    if tradeoff is None:
        return ""
    compared = []
    if _has_usual_job(q):
        compared = [claim(tradeoff, rival=_rival(q, tradeoff.against)), definitions(tradeoff)]
    return " ".join(filter(None, [_summary(type(q.architecture)), *compared, _task(q)]))


def _task(q: Question) -> str:
    """What the job asks of the system, whose name alone says little."""
    summary = _summary(type(q.job))
    if not summary:
        return ""
    return f"The job is {type(q.job).name} (“{summary.removesuffix('.')}”)."


def _summary(kind: type) -> str:
    return " ".join((inspect.getdoc(kind) or "").partition("\n\n")[0].split())


def _has_usual_job(q: Question) -> bool:
    return type(q.job) is resolve.job_of(type(q.architecture)).kind


def _rival(q: Question, against: str) -> str:
    """The name of a rival, with an explanation."""
    name, *settings = against.split(":")
    kind = catalogue.architectures().get(name)
    if kind is None:
        return against
    if kind is type(q.architecture):
        options = " ".join(f"--{setting.replace('=', ' ')}" for setting in settings)
        return f"the same architecture with {options}"
    summary = _summary(kind).removesuffix(".")
    return f"{against} (“{summary}”)"


@dataclasses.dataclass
class Recorded:
    """The recordings so far."""

    line: str
    runs: list[Run] = dataclasses.field(default_factory=list)
    comparison: Comparison | None = None
    page: LivePage | None = None

    def steered(
        self, q: Question, conditions: Conditions, parameters: Mapping[str, Any], tell: Callable[[str], None]
    ) -> None:
        """Serve a page for the run, and pass its address to a callback."""
        from polyarch.report.view.guide import Guide
        from polyarch.report.view.live import LivePage

        def again(**changed: Any) -> str:
            changed["faults"] = (*conditions.faults, *changed["faults"])
            if changed["duration"] == USUAL and not is_own(q.architecture):
                changed["duration"] = None
            options = dataclasses.replace(conditions, **changed)
            return command_line("run", *q.arguments, options=options, parameters=parameters)

        q.recording = self.runs.append
        if conditions.duration is None:
            q.duration = LONGEST
        guide, legend = None, ""
        if tradeoff := q.architecture.tradeoff:
            is_staged = all(tradeoff.scene.get(name) == value for name, value in parameters.items())
            guide = Guide(tradeoff, explains=is_staged and _has_usual_job(q) and ":" not in q.called)
            legend = cast(q.architecture)
        self.page = LivePage(
            again, q.job.expected_refusals, lesson=_lesson(q), legend=legend, guide=guide, work=q.job,
            locate=q.architecture.locate, architecture=q.called, job=type(q.job).name, runtime=q.runtime,
            seed=q.seed, parameters={**q.architecture.values, **q.job.values},
        )  # fmt: skip
        q.steering = self.page.steering
        tell(self.page.address)


@contextlib.contextmanager
def recorded(questions: list[Question], line: str, file: str | Path | None) -> Iterator[Recorded]:
    """Record the questions' runs in a file, if one is given; after Ctrl-C with everything until then."""
    made = Recorded(line)
    for question in questions if file is not None else ():
        from polyarch.checking.foreign.architecture import Foreign

        question.recording = made.runs.append
        if isinstance(question.architecture, Foreign):
            made.line = question.architecture.repeated_by
    try:
        yield made
    except Interrupted as interrupt:
        made.comparison = interrupt.record if isinstance(interrupt.record, Comparison) else None
        raise
    finally:
        if made.page is not None:
            made.line = made.page.steering.command
        runs = tuple(msgspec.structs.replace(run, command=made.line) for run in made.runs)
        recording = Recording(runs, made.comparison) if runs else None
        if made.page is not None:
            made.page.close(recording)
        if file is not None and recording is not None:
            recording.save(file)
