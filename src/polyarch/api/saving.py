"""Saves findings, so that a short command repeats each of them."""

from __future__ import annotations

import hashlib
import itertools
import os
import shlex
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, cast

import msgspec
from msgspec.structs import replace

from polyarch.core.known_secrets import MASK
from polyarch.core.redaction import redacted, secrets_in
from polyarch.core.suggestions import given_options, shell_line
from polyarch.diagnosis.findings.damage import BYPASSED
from polyarch.diagnosis.findings.record import Diagnosis, Finding
from polyarch.diagnosis.findings.request_names import count_kinds
from polyarch.diagnosis.findings.saved import OPTIONS, SavedFinding, file_name
from polyarch.diagnosis.findings.written import fields_of
from polyarch.experiment.results import outputs
from polyarch.experiment.results.files import write_file
from polyarch.experiment.results.stored import FINDING, cached_finding
from polyarch.experiment.trial.spec import Question
from polyarch.own_systems.requests.messages.known import PROTOCOLS
from polyarch.own_systems.requests.secrets import private_folder
from polyarch.own_systems.system import OwnSystem

_NEVER_SAVED = ("allow", "overrides", "resend", "since")
"""They grant or run something, so they stay in the command."""
_LINE = 78
"""Characters of a command that fits a terminal with its indentation."""


def with_saved_findings(
    found: Diagnosis,
    question: Question,
    journey: Sequence[dict[str, Any]] = (),
    *,
    in_the_project: bool = False,
    tests: str | None = None,
) -> Diagnosis:
    """The record, in which each finding has its short command.  Without a file, it keeps its long one.
    ``in_the_project``: whether the files go there, and not into the cache.  ``tests``: the command that was
    the load."""
    saver = _Saver(found, question, journey, in_the_project)
    if tests:
        saver.options["tests"] = tests
    try:
        return replace(found, findings=tuple(map(saver.save, found.findings or ())))
    except OSError as error:
        return replace(found, remarks=(*found.remarks, f"the findings could not be saved: {error}"))


class _Saver:
    def __init__(
        self, found: Diagnosis, question: Question, journey: Sequence[dict[str, Any]], in_the_project: bool
    ) -> None:
        self.in_the_project = in_the_project
        self.found, self.question, self.journey = found, question, tuple(journey)
        self.system = cast("OwnSystem", question.architecture)
        self.project = Path(self.system.description.root).absolute()
        self.program = self.system.file[2:] if self.system.file.startswith("$ ") else ""
        values = {
            name: value
            for made in (question.architecture, question.job)
            for name, value in made.values.items()
            if value != made.parameters[name].default
        }
        self.options = {
            k: v for k, v in {**given_options(), **values}.items() if k in (*OPTIONS, *_NEVER_SAVED)
        }
        self.written: dict[Path, SavedFinding] = {}

    def save(self, finding: Finding) -> Finding:
        """The finding with a command that fits a line."""
        finding = finding if self.question.runtime == "cluster" else self._saved(finding)
        if len(finding.repeat) <= _LINE:
            return finding
        return replace(finding, repeat=in_a_script(finding.repeat), command=finding.command or finding.repeat)

    def _saved(self, finding: Finding) -> Finding:
        saved = self._described(finding)
        if not self.in_the_project:
            return replace(finding, repeat=self._in_the_cache(finding, saved), command=finding.repeat)
        file = private_folder(self.project) / f"{file_name(finding)}.json"
        first = self.written.get(file, saved)
        if {first.request, first.other} - {""} != {saved.request, saved.other} - {""}:
            file = file.with_stem(file_name(finding, "a namesake"))  # as POST /a and POST /a/{unique} are
        self._write(file, saved)
        command = self._replay(os.path.relpath(file), self.options)
        if len(command) <= _LINE:
            return replace(finding, repeat=command)
        return replace(finding, repeat=self._in_the_cache(finding, saved), command=command)

    def _write(self, file: Path, saved: SavedFinding) -> None:
        """Findings that one replay decides share a file.  It must remember a bypassed refusal, so that a
        deleted check is no repair."""
        first = self.written.get(file)
        if first is None or BYPASSED in {*saved.damage} - {*first.damage}:
            self.written[file] = saved
            write_file(file, _encoded(saved), outputs.INTERNAL)

    def _format(self, scenario: Mapping[str, str]) -> str:
        """The oldest that can hold it.  Releases that read only the first would send a message as HTTP."""
        has_messages = any(str(step["ask"]).split()[0] in PROTOCOLS for step in self.journey)
        return FINDING.mark if scenario else f"{FINDING.name} {2 if has_messages else 1}"

    def _described(self, one: Finding) -> SavedFinding:
        scenario = fields_of(one)
        return SavedFinding(
            polyarch=self._format(scenario), scenario=scenario,
            system="" if self.program else Path(self.system.file).name,
            on=cast("Any", self.question.runtime), kind=one.kind, fault=one.fault, cause=one.cause,
            service=one.service, part=one.part, request=redacted(one.request), other=redacted(one.other),
            parts=() if one.call or one.move else parts_of(one), move=one.move,
            quick=self.found.quick, front=self.system.front, rewinds=self.found.only_writes,
            journey=self.journey,
            damage=tuple(map(redacted, one.damage)), kinds=self._kinds(one),
        )  # fmt: skip

    def _kinds(self, finding: Finding) -> dict[str, int]:
        writes = self.found.reached.writes if self.found.reached else ()
        counts = {redacted(name): count_kinds(name, writes) for name in (finding.request, finding.other)}
        return {name: count for name, count in counts.items() if count > 1}

    def _in_the_cache(self, finding: Finding, saved: SavedFinding) -> str:
        kept = {k: v for k, v in self.options.items() if k in OPTIONS and not _has_a_secret(str(v))}
        path = "" if self.program else os.path.abspath(self.system.file)
        saved = replace(saved, system=path, options=kept, quick=saved.quick and not saved.parts)
        system = path or (str(self.project), redacted(self.program))
        how = saved.on, saved.front, saved.parts, saved.quick, saved.rewinds
        name = file_name(finding, system, sorted(kept.items()), how)
        file = cached_finding(name)
        file.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        self._write(file, saved)
        return self._replay(name, {k: v for k, v in self.options.items() if k not in kept})

    def _replay(self, name: str, options: Mapping[str, Any]) -> str:
        return shell_line("replay", name, options=options, program=self.program)


def parts_of(finding: Finding) -> tuple[str, ...]:
    """Its long command may name more parts than the one that is blamed."""
    words = itertools.takewhile(lambda word: word != "--", shlex.split(finding.repeat))
    named = (value for option, value in itertools.pairwise(words) if option == "--parts")
    return tuple(next(named, finding.part).split(","))


def in_a_script(command: str) -> str:
    """A short command for a long one that no saved finding may hold.  Polyarch never runs this script.
    Words with a secret stay out of it, and become its arguments."""
    words, secret = list[str](), list[str]()
    known = [MASK, *filter(None, secrets_in(command))]
    for word in shlex.split(command):
        # A secret may be known only by the word before it, as in --password VALUE.
        if words and (_has_a_secret(word) or any(one in word for one in known)):
            secret.append(
                f"the value of {words[-1]}" if words[-1].startswith("--") else "a word of the program"
            )
            words.append(f'"${{{len(secret)}}}"')
        else:
            words.append(shlex.quote(word))
    lines = [f"cd {shlex.quote(os.getcwd())} || exit 3"]
    if secret:
        usage = shlex.quote(f"Secrets are not saved. Add these as arguments: {', '.join(secret)}.")
        lines.append(f"[ $# -eq {len(secret)} ] || {{ echo {usage} >&2; exit 3; }}")
    lines += [f"printf '%s\\n' {shlex.quote(' '.join(words))} >&2", f"exec {' '.join(words)}", ""]
    text = "\n".join(lines)
    file = cached_finding(hashlib.sha256(text.encode()).hexdigest()[:12]).with_suffix(".sh")
    file.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    write_file(file, text, outputs.INTERNAL)
    if len(plain := shlex.join(["sh", str(file)])) <= _LINE:
        return plain
    cache = '"$XDG_CACHE_HOME"' if os.environ.get("XDG_CACHE_HOME") else "~/.cache"
    return f"sh {cache}/{file.relative_to(file.parents[2])}"


def _has_a_secret(text: str) -> bool:
    return any(secrets_in(text)) or redacted(text) != text


def _encoded(saved: SavedFinding) -> str:
    if saved.scenario:
        saved = replace(saved, fault="", request="", other="")
    return msgspec.json.format(msgspec.json.encode(saved)).decode() + "\n"
