"""What ``run`` does with a user's own system: the diagnosis, a trial of remedies, and files for a CI."""

from __future__ import annotations

import dataclasses
import functools
import os
import time
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import cast

import msgspec

from polyarch.api.diagnosis_options import DiagnosisOptions
from polyarch.api.exploring import with_untested
from polyarch.api.saving import with_saved_findings
from polyarch.api.wording import diagnosed, held_against, in_words
from polyarch.api.writes import WriteTests
from polyarch.core.durations import parse_duration
from polyarch.core.suggestions import suggested
from polyarch.diagnosis.checks.architectures.examination import ALL
from polyarch.diagnosis.checks.architectures.move import all_moves
from polyarch.diagnosis.checks.repairs import repaired
from polyarch.diagnosis.engine.copies import MOST
from polyarch.diagnosis.engine.scope import Scope
from polyarch.diagnosis.findings.baseline import judged, read_baseline, unmeasured
from polyarch.diagnosis.findings.gate import gated, without_ignored_gaps
from polyarch.diagnosis.findings.of_outages import REPLACE
from polyarch.diagnosis.findings.record import Costs, Diagnosis, Fix
from polyarch.diagnosis.findings.remedies.fix import remedies, with_results
from polyarch.diagnosis.oracle.aims import RACE, parse_call
from polyarch.diagnosis.oracle.ways import USUAL, WAYS
from polyarch.diagnosis.outages.diagnose import diagnose
from polyarch.experiment.errors import BadUse
from polyarch.experiment.results import outputs
from polyarch.experiment.results.base import shown
from polyarch.experiment.results.files import refuse_foreign, write_file
from polyarch.experiment.results.targets import Target
from polyarch.experiment.settings.checks import one_line
from polyarch.experiment.settings.paths import check_file
from polyarch.experiment.trial.spec import Question
from polyarch.own_systems.description.invariants import ignored_in, invariants_in, once_in, untested_in
from polyarch.own_systems.description.settings import FILE
from polyarch.own_systems.requests.job import Requests
from polyarch.own_systems.system import OwnSystem
from polyarch.report.own_system.for_ci import junit_xml, markdown
from polyarch.report.own_system.sarif import sarif_json
from polyarch.runtimes.base import SessionError
from polyarch.runtimes.hints import say
from polyarch.runtimes.supervise.scratch import scratch_folder

SYSTEM_FILES = ("compose.yaml", "compose.yml", "docker-compose.yaml", "docker-compose.yml", "Procfile")
_LIMIT = 1800.0
"""Seconds after which no further experiment begins."""


class Examination(DiagnosisOptions):
    """A diagnosis with its options."""

    def check(self, question: Question, *, examined: bool) -> None:
        """Refuse what cannot work, before anything starts."""
        if isinstance(question.job, Requests):
            _ = question.job.scripts, question.job.listing, question.job.secrets, question.job.journey
        description = cast("OwnSystem", question.architecture).description
        _ = invariants_in(description), ignored_in(description), once_in(description)
        if not examined:
            self.refuse()
            return
        self._scope(question)
        if self.fail_on not in (None, "error", "warning"):
            raise BadUse(f"--fail-on takes error or warning, not {self.fail_on!r}")
        for option, file, output in (
            ("--junit", self.junit, outputs.JUNIT),
            ("--summary", self.summary, outputs.SUMMARY),
            ("--sarif", self.sarif, outputs.SARIF),
            ("--save-fix", self.save_fix, outputs.NEW),
        ):
            check_file(option, file, output)
            if str(file) == "-":
                raise BadUse(f"{option} takes a file, not -")
        if self.tests and (cast("Requests", question.job).ask or question.rate):
            raise BadUse("--tests brings its own requests: give neither --ask nor --rate with it")

    def _scope(self, question: Question) -> Scope:
        system = cast("OwnSystem", question.architecture)
        running = [service.name for service in system.description.services if not service.completes]
        ways = _chosen("--fault-kinds", self.fault_kinds, [*WAYS, RACE])
        races, is_usual = not ways or RACE in ways, not ways
        ways = [way for way in ways if way != RACE]
        if self.quick and ways not in ([], ["crash"]):
            raise BadUse("--quick chooses its own faults, so --fault-kinds can then name only crash and race")
        try:
            limit = _LIMIT if self.time_limit is None else parse_duration(str(self.time_limit))
        except ValueError:
            limit = 0.0
        if limit <= 0:
            raise BadUse(f"--time-limit takes a duration such as 90s or 10min, not {self.time_limit!r}")
        if self.workers is not None and str(self.workers) not in map(str, range(1, MOST + 1)):
            raise BadUse(f"--workers takes a number of copies from 1 to {MOST}, not {self.workers!r}")
        return Scope(
            copies=None if self.workers is None else int(self.workers),
            parts=_chosen("--parts", self.parts, running),
            ways=(["crash"] if self.quick else USUAL) if is_usual else ways,
            races=races,
            moves=_chosen("--as", self.moves, [*all_moves(), ALL]),
            older=self.older,
            quick=self.quick,
            call=str(parse_call(self.call)) if self.call else "",
            seconds=limit,
            traffic=self.tests or "",
            baseline=read_baseline(self.baseline) if self.baseline else None,
            repeat=functools.partial(self._command, question),
        )

    def _command(self, question: Question, part: str, way: str) -> str:
        """The command that repeats one experiment."""
        values = {
            name: value
            for made in (question.architecture, question.job)
            for name, value in made.values.items()
            if name not in ("file", "engine", "logs") and value != made.parameters[name].default
        }
        values |= dict.fromkeys(
            (
                "on",
                "quick",
                "fix",
                "baseline",
                "call",
                "workers",
                "browse",
                "explore",
                "all",
                "fail_on",
            )
        ) | {
            "tests": self.tests,
            "parts": part,
            "fault_kinds": way,
        }
        file = cast("OwnSystem", question.architecture).file
        return suggested("run", file, "--on", question.runtime, options=values)

    def run(
        self,
        question: Question,
        targets: Sequence[Target],
        of_findings: Sequence[str],
        early: Callable[[Costs], None] | None,
        writes: WriteTests = WriteTests(),
    ) -> Diagnosis:
        """Diagnose the system.  ``targets``: for its steady load."""
        with one_line():
            untested = untested_in(cast("OwnSystem", question.architecture).description)
        writes, question = writes.after_exploring(question, self._scope(question))
        scope, began = self._scope(question), time.monotonic()
        is_named = not getattr(question.job, "is_guessed", True)

        def under_load(rest: Scope) -> Diagnosis:
            job = cast("Requests", question.job)
            return in_words(
                lambda: diagnose(question, early=early, scope=rest),
                lambda one: with_saved_findings(
                    one, question, writes.steps if job.follows_the_journey else (), tests=self.tests
                ),
            )

        def measure() -> Diagnosis:
            found = writes.diagnose(question, scope, under_load)
            if not self.fix and not self.save_fix:
                return found
            left = dataclasses.replace(scope, seconds=scope.seconds - (time.monotonic() - began))
            return self._with_fix(found, question, left)

        def completed(found: Diagnosis) -> Diagnosis:
            found = writes.explored.added_to(found) if writes.explored else with_untested(found, untested)
            ignored = ignored_in(cast("OwnSystem", question.architecture).description)
            calls = None if found.moves else without_ignored_gaps(found.calls, ignored)
            expected = judged(of_findings, found.findings or (), unmeasured(found), calls)
            found = msgspec.structs.replace(found, expected=expected, baseline=str(self.baseline or ""))
            found = msgspec.structs.replace(
                found, repaired=repaired(found, scope), fail_on=self.fail_on or "error"
            )
            found = gated(found, ignored, scope.baseline)
            found = diagnosed(held_against(targets, found, is_named=is_named))
            if self.junit:
                write_file(self.junit, junit_xml(shown(found)), outputs.JUNIT)
            if self.sarif:
                project = Path(cast("OwnSystem", question.architecture).description.root)
                write_file(self.sarif, sarif_json(shown(found), project), outputs.SARIF)
            if self.summary:
                write_file(self.summary, markdown(shown(found)), outputs.SUMMARY)
            return found

        return in_words(measure, completed)

    def _with_fix(self, found: Diagnosis, question: Question, scope: Scope) -> Diagnosis:
        """Repeat the experiments whose findings have a remedy, with an override file."""
        system, findings = cast("OwnSystem", question.architecture), found.findings or ()
        files_at = functools.partial(
            remedies,
            findings,
            system.description,
            system.overrides.splitlines(),
            inspections=system.inspections,
        )
        place = Path(self.save_fix or Path(system.description.root, "fix.yaml"))
        files, remedied = files_at(place)
        if not files:
            return msgspec.structs.replace(found, fix=Fix(override=""))
        text = files[place]
        only = [(one.part, "crash" if one.fault == REPLACE else one.fault) for one in remedied]
        scope = dataclasses.replace(scope, only=only, races=False)
        before = tuple(
            one for one in findings if (one.part, "crash" if one.fault == REPLACE else one.fault) in only
        )
        with scratch_folder() as folder:
            for file, content in files_at(override := Path(folder, "fix.yaml"))[0].items():
                write_file(file, content, outputs.INTERNAL)
            logs = str(Path(system.logs, "fix")) if system.logs else ""
            fixed = system.with_values(overrides=f"{system.overrides}\n{override}".strip(), logs=logs)
            again = dataclasses.replace(question, architecture=fixed, job=Requests(**question.job.values))
            journey = cast("Requests", question.job).for_a_load
            cast("Requests", again.job).repeat_under_load(journey)
            try:
                if any(one.call for one in before):
                    writes = WriteTests(journey=journey, saves=False)
                    after = writes.diagnose(again, scope, lambda rest: diagnose(again, scope=rest))
                else:
                    after = diagnose(again, scope=scope)
                fix = Fix(
                    override=text,
                    before=before,
                    after=after.findings or (),
                    obstacle=_obstacle(found, after, only),
                )
            except (SessionError, ValueError) as error:
                fix = Fix(override=text, before=before, obstacle=" ".join(str(error).split()))
            except KeyboardInterrupt:
                fix = Fix(override=text, before=before, obstacle="it was interrupted")
                found = msgspec.structs.replace(found, interrupted=True)
        if not fix.obstacle:
            findings = with_results(findings, remedied, fix.after)
            if self.save_fix:
                fix = _saved_fix(fix, files, self.save_fix)
        return msgspec.structs.replace(found, findings=findings, fix=fix)


def _saved_fix(fix: Fix, files: Mapping[Path, str], override: str | Path) -> Fix:
    """Save all its files or none.  The names of those beside the override were not known in advance."""
    try:
        for file in files:
            refuse_foreign(file, outputs.NEW)
    except FileExistsError as error:
        say(f"--save-fix: {error.filename} exists, so nothing is saved")
        return fix
    for file, content in files.items():
        write_file(file, content, outputs.NEW)
    return msgspec.structs.replace(fix, file=str(override))


def _obstacle(before: Diagnosis, after: Diagnosis, only: Sequence[tuple[str, str]]) -> str:
    """Why the absence of findings with the override proves nothing."""
    exercised = {part.name for part in after.parts if part.exercised}
    reasons = [reason for reason in after.undecided if reason not in before.undecided]
    reasons += [
        f"requests no longer reach {p.name}" for p in before.parts if p.exercised and p.name not in exercised
    ]
    tried = {(card.role, card.way) for card in after.experiments}
    reasons += [f"the {way} of {part} was not repeated" for part, way in only if (part, way) not in tried]
    unread = [
        name for name in before.stores_checked if (name, "crash") in only and name not in after.stores_checked
    ]
    return next(iter([*reasons, *(f"{name} could not be looked into" for name in unread)]), "")


def _chosen(option: str, given: str | Sequence[str], known: Sequence[str]) -> list[str]:
    """The known names that were given, in their usual order."""
    names = [
        name.strip() for one in ([given] if isinstance(given, str) else given) for name in one.split(",")
    ]
    if option == "--parts":  # outside hosts are known only when the system runs
        known = list(dict.fromkeys([*known, *(name for name in names if "." in name)]))
    if unknown := next((name for name in names if name and name not in known), None):
        raise BadUse(f"{option}: unknown name {unknown!r}; choose from {', '.join(known)}")
    return [name for name in known if name in names]


def system_in(given: str | Path) -> str:
    """The file of a system that may be given by its folder."""
    if not os.path.isdir(given):
        return str(given)
    files = (Path(given, name) for name in SYSTEM_FILES)
    if (found := next((file for file in files if file.is_file()), None)) is None:
        raise BadUse(f"{Path(given).absolute()} has neither a Compose file nor a Procfile: name yours")
    return str(found)


def files_of_a_draft(system: Path, output: Path | None) -> tuple[Path, Path]:
    """The file of a system that may be given by its folder, and the new file for its settings."""
    system = Path(system_in(system))
    file = output or system.with_name(FILE)
    if output is None and file.exists():
        raise BadUse(f"{file} exists: name another file with --output")
    check_file("--output", file, outputs.NEW)
    return system, file
