"""What ``replay`` and pytest do with scenarios.  Those with the same system and journey share one copy."""

import dataclasses
import json
import os
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import Any, cast

from msgspec.structs import replace

from polyarch.api.background import Progress, performed
from polyarch.api.examining import SYSTEM_FILES, system_in
from polyarch.api.own_system import in_a_sandbox
from polyarch.api.repeating import (
    conditions_in,
    judged_finding,
    opened,
    prepared,
    renamed_requests,
    repeat_finding,
    scope_of,
)
from polyarch.api.wording import diagnosed
from polyarch.core.suggestions import suggested
from polyarch.diagnosis.checks.writes.examination import examine_in_turn
from polyarch.diagnosis.checks.writes.results import NO_WRITE
from polyarch.diagnosis.copy.copy import Source
from polyarch.diagnosis.engine.scope import Scope
from polyarch.diagnosis.findings.gate import gated
from polyarch.diagnosis.findings.record import OF_A_SCENARIO, Diagnosis
from polyarch.diagnosis.findings.request_names import without_number
from polyarch.diagnosis.findings.scenario_files import read_scenario
from polyarch.diagnosis.findings.written import Written
from polyarch.diagnosis.oracle.aims import RACE
from polyarch.diagnosis.oracle.call_records import Calls
from polyarch.experiment.errors import BadUse
from polyarch.experiment.interrupts import Interrupted
from polyarch.experiment.results.targets import Judged
from polyarch.experiment.settings.checks import one_line
from polyarch.own_systems.description.located_yaml import Map
from polyarch.own_systems.readers.detect import is_system
from polyarch.own_systems.requests.job import Requests
from polyarch.runtimes.base import SessionError

type Outcome = Diagnosis | BadUse | SessionError


@dataclasses.dataclass(frozen=True, kw_only=True)
class _Test:
    """A scenario or a saved finding, before anything has started."""

    file: Path
    target: str
    parameters: Mapping[str, Any]
    steps: Map | Sequence[str | dict[str, Any]]
    """The journey in the file; empty if that of the settings is used."""
    scope: Scope
    apart: Sequence[str] = ()
    """See ``Source.apart``."""
    judge: Callable[[Diagnosis, Sequence[str]], Diagnosis]
    """Adds the verdict, given the entries of ``ignore``."""

    @property
    def copy(self) -> str:
        """What it has in common with the tests that can share its copy."""
        steps = self.steps["journey"] if isinstance(self.steps, Map) else self.steps
        uploads = os.path.abspath(self.file.parent) if steps else ""
        system = os.path.abspath(self.target), self.parameters
        return json.dumps([system, steps, uploads, bool(self.apart)], default=str)


def replay_scenario(file: Path, *own: str | Path, progress: Progress | None, **parameters: Any) -> Diagnosis:
    """Make the experiment in a file.  ``own``: the system, if it is elsewhere."""
    (outcome,) = _on_one_copy([_of_a_scenario(file, own, parameters)], progress)
    if isinstance(outcome, Exception):
        raise outcome
    return outcome


def judge_together(files: Sequence[Path], **parameters: Any) -> dict[Path, Outcome]:
    """The outcome of each scenario or saved finding.  A mistake in one leaves the others their verdicts."""
    outcomes: dict[Path, Outcome] = {}
    groups: dict[str, list[_Test]] = defaultdict(list)
    for file in files:
        try:
            if file.suffix != ".json":
                test = _of_a_scenario(file, (), parameters)
            elif (shared := _of_a_finding(file, parameters)) is not None:
                test = shared
            else:
                outcomes[file] = _repeat_alone(file, parameters)
                continue
            groups[test.copy].append(test)
        except (BadUse, SessionError) as error:
            outcomes[file] = error
    for tests in groups.values():
        try:
            outcomes.update(zip((test.file for test in tests), _on_one_copy(tests, None), strict=True))
        except (BadUse, SessionError) as error:
            outcomes.update((test.file, error) for test in tests)
    return outcomes


def _of_a_scenario(file: Path, own: Sequence[str | Path], parameters: Mapping[str, Any]) -> _Test:
    with one_line():
        scenario = read_scenario(file)
    target = system_in(own[0]) if own else _system_around(file, scenario.system)
    if not is_system(target):
        raise BadUse(f"{target} is not a Compose file or a Procfile")
    written = scenario.written
    names = filter(None, (written.send, written.meanwhile))
    scope = Scope(
        ways=[] if written.way == RACE else [written.way],
        races=written.way == RACE,
        call=written.call,
        written=written,
        takes=lambda request: written.sends(request.name) or written.sends_meanwhile(request.name),
    )
    return _Test(
        file=file,
        target=target,
        parameters={"on": scenario.on, **parameters} if scenario.on else parameters,
        steps=scenario.journey or (),
        scope=scope,
        apart=[without_number(name) for name in names if not name.startswith(("GET ", "HEAD "))],
        judge=partial(_judged, written, suggested("replay", file, *own)),
    )


def _of_a_finding(file: Path, parameters: Mapping[str, Any]) -> _Test | None:
    """None if it needs a copy of its own, as an outage does."""
    saved, target = opened(file, (), partial(_system_around, file))
    if not (saved.written and saved.rewinds):
        return None

    def judge(found: Diagnosis, ignored: Sequence[str]) -> Diagnosis:
        found = judged_finding(found, saved, suggested("replay", file, target), ignored)
        return _repeat_alone(file, parameters) if renamed_requests(saved, found) else found

    return _Test(
        file=file,
        target=target,
        parameters={"on": saved.on, "front": saved.front, **parameters},
        steps=saved.journey,
        scope=scope_of(saved, ""),
        judge=judge,
    )


def _repeat_alone(file: Path, parameters: Mapping[str, Any]) -> Diagnosis:
    _, target = opened(file, (), partial(_system_around, file))
    return repeat_finding(file, target, progress=None, **parameters)


def _system_around(file: Path, name: str) -> str:
    """The nearest one in the file's project."""
    for folder in _project_folders(file):
        for system in [name] if name else SYSTEM_FILES:
            if (folder / system).is_file():
                return os.path.relpath(folder / system)
    lacking = name or "a Compose file or a Procfile"
    raise BadUse(f"{file} lies in no project with {lacking}, so name that: polyarch replay FILE compose.yaml")


def _project_folders(file: Path) -> Iterator[Path]:
    """From its own up to the root of its repository, or else up to the current folder.  What lies above
    those, as in ``/tmp``, may be a stranger's."""
    folders = Path(os.path.abspath(file)).parents
    root = next((folder for folder in folders if (folder / ".git").exists()), Path.cwd())
    return (folder for folder in folders if folder.is_relative_to(root))


def _on_one_copy(tests: Sequence[_Test], progress: Progress | None) -> list[Outcome]:
    first = tests[0]
    parameters = {**first.parameters}
    conditions = conditions_in(parameters)

    def examined(on: Mapping[str, str], tell: Progress | None) -> list[Outcome]:
        question, journey, ignored = prepared(
            first.target, {**conditions, **on}, parameters, first.steps, first.file.absolute().parent, tell
        )
        job = cast("Requests", question.job)
        if journey is None and job.is_guessed:
            raise BadUse(f"{first.file} needs a journey, of its own or in polyarch.yaml")
        apart = {name for test in tests for name in test.apart}
        source = Source(journey=None if job.ask else journey, apart=apart)
        try:
            results = examine_in_turn(question, source, [test.scope for test in tests])
        except Interrupted as interrupt:
            interrupt.record = diagnosed(interrupt.record)
            raise
        return [
            BadUse(str(result)) if isinstance(result, ValueError) else test.judge(result, ignored)
            for test, result in zip(tests, results, strict=True)
        ]

    def work(on: Mapping[str, str]) -> list[Outcome]:
        return performed(partial(examined, on), {**conditions, **on}.get("on", "local"), progress)

    return in_a_sandbox(first.target, first.parameters, work)


def _judged(written: Written, command: str, found: Diagnosis, ignored: Sequence[str]) -> Diagnosis:
    """Any finding fails a scenario, and it passes only if its experiment has happened."""
    calls = _without_partners(written, found)
    findings = tuple(replace(finding, repeat=command) for finding in found.findings or ())
    undecided = tuple(reason for reason in found.undecided if reason != NO_WRITE)
    found = replace(found, calls=calls, findings=findings, undecided=undecided, is_replay=True)
    found = gated(found, ignored)
    if findings:
        verdict = Judged(OF_A_SCENARIO, False, float(len(findings)))
    elif not (calls.raced or any(write.faults for write in calls.tested)):
        why = f"{written.field_of_the_call} has met no call of {written.send}"
        verdict = Judged(OF_A_SCENARIO, None, reason=why)
    elif found.undecided or found.unjudged:
        verdict = Judged(OF_A_SCENARIO, None, reason="a question about it stays open")
    else:
        verdict = Judged(OF_A_SCENARIO, True, 0.0)
    return diagnosed(replace(found, expected=(verdict,)))


def _without_partners(written: Written, found: Diagnosis) -> Calls:
    """A request that only runs meanwhile gets no row in the table, unless it has an open question."""
    calls = found.calls or Calls()
    asked = {gap.request for gap in calls.gaps}
    rows = (write for write in calls.tested if written.sends(write.request) or write.request in asked)
    return replace(calls, tested=tuple(rows))
