"""Findings in SARIF 2.1.0, so that they appear at their lines in a pull request."""

from __future__ import annotations

import contextlib
import hashlib
import json
import os
from importlib.metadata import version
from pathlib import Path
from typing import Any
from urllib.parse import quote

from polyarch.diagnosis.findings.record import Diagnosis, Finding
from polyarch.report.own_system.findings import surprises_first

_RULES = {
    "lost": "Confirmed work is lost.",
    "twice": "Work is done twice.",
    "race": "Two actors that overlap end as they do in neither order.",
    "partial": "Work is left half done.",
    "stuck": "The system does not recover by itself.",
    "down": "Requests fail while a part is broken.",
    "slow": "Requests wait while a part is broken.",
    "risk": "Something may go wrong that the experiment could not confirm.",
}
_METHOD = (
    "Polyarch saw this while it broke, repeated or overlapped the work of a private copy of the application."
)
_HELP = (
    "The alert describes the experiment, its result, and what to change. "
    "The report of the run has a command that repeats the experiment, with which you can check a repair."
)


def sarif_json(found: Diagnosis, project: Path) -> str:
    """Paths are relative to the current folder, which is the repository's in a CI."""
    rules = [_rule(kind, text) for kind, text in _RULES.items()]
    what = "The upgrade fails at the stage" if found.since else "The application breaks with --as"
    rules += [_rule(row.name, f"{what} {row.name}.") for row in found.moves]
    distinct: dict[str, Finding] = {}
    for one in surprises_first(found.findings or ()):
        distinct.setdefault(_fingerprint(one), one)
    run = {
        "tool": {"driver": {"name": "Polyarch", "version": version("polyarch"), "rules": rules}},
        "invocations": [_invocation(found)],
        "columnKind": "unicodeCodePoints",
        "results": [_result(one, found.system, project) for one in distinct.values() if one.surprises],
    }
    document = {"$schema": "https://json.schemastore.org/sarif-2.1.0.json", "version": "2.1.0", "runs": [run]}
    return json.dumps(document, indent=2) + "\n"


def _rule(kind: str, text: str) -> dict[str, Any]:
    """GitHub requires all three texts."""
    return {
        "id": kind,
        "shortDescription": {"text": text},
        "fullDescription": {"text": f"{text} {_METHOD}"},
        "help": {"text": _HELP},
    }


def _invocation(found: Diagnosis) -> dict[str, Any]:
    """An incomplete run is no success even with findings, since a missing result would close its alert."""
    unjudged = (f"{name}: {reason}" for name, reason in found.unjudged.items())
    reasons = [*dict.fromkeys((*found.undecided, *unjudged))]
    targets = (*found.expected, *found.run.targets)
    reasons += [f"{judged.target} was not tested" for judged in targets if judged.met is None]
    if found.interrupted:
        reasons.append("it was interrupted")
    if not reasons and found.exit_code not in (0, 1):
        reasons.append("too little could be tested")
    texts = (f"The run was incomplete: {reason.rstrip('.')}." for reason in reasons)
    return {
        "executionSuccessful": not reasons,
        "exitCode": found.exit_code,
        "toolExecutionNotifications": [
            {"level": "error", "message": {"text": _plain(text)}} for text in texts
        ],
    }


def _result(finding: Finding, system: str, project: Path) -> dict[str, Any]:
    """Without a line of its own, a finding belongs to the system's file."""
    file = project / Path(system).name
    places = [_place(project / location.file, location.line) for location in finding.locations]
    whole = _place(file if os.path.isfile(file) else project, 1)
    fingerprint = _fingerprint(finding)
    text = " ".join(filter(None, (finding.afterwards, finding.evidence, finding.advice)))
    result = {
        "ruleId": finding.move or finding.kind,
        "level": finding.severity if finding.is_harm or finding.new else "warning",
        "message": {"text": _plain(text)},
        "locations": places[:1] or [whole],
        "relatedLocations": [{"id": number, **one} for number, one in enumerate(places[1:], 1)],
        # GitHub's upload-sarif adds primaryLocationLineHash, and warns of any value but its own.
        "partialFingerprints": {"polyarchFinding/v1": fingerprint},
    }
    if finding.new is not None:
        result["baselineState"] = "new" if finding.new else "unchanged"
    return result


def _place(file: Path, line: int) -> dict[str, Any]:
    """GitHub requires all four bounds of a region."""
    region = {"startLine": line, "startColumn": 1, "endLine": line, "endColumn": _width(file, line) + 1}
    return {"physicalLocation": {"artifactLocation": {"uri": _uri(file)}, "region": region}}


def _width(file: Path, line: int) -> int:
    """The number of characters in a line; 0 if it cannot be read."""
    with contextlib.suppress(OSError), file.open(encoding="utf-8-sig", errors="replace") as lines:
        for number, text in enumerate(lines, 1):
            if number == line:
                return len(text.rstrip("\n"))
    return 0


def _uri(file: Path) -> str:
    """GitHub shows no result in a symbolic link."""
    return quote(os.path.relpath(os.path.realpath(file)))


def _plain(text: str) -> str:
    """In a message, brackets make a link, and braces a placeholder."""
    return text.replace("[", "\\[").replace("]", "\\]").replace("{", "{{").replace("}", "}}")


def _fingerprint(finding: Finding) -> str:
    """It stays the same when lines move, or when another call shows the same fault."""
    if finding.move:
        return hashlib.sha256(f"{finding.move}\0{finding.cause}".encode()).hexdigest()
    where = finding.other if finding.call else f"{finding.part} {finding.fault} {finding.service}"
    call = finding.call.partition(" #")[0] if finding.kind == "race" else ""
    return hashlib.sha256(
        "\0".join((finding.kind, finding.cause, finding.request, where, call)).encode()
    ).hexdigest()
