"""A finding in a file, from which ``replay`` repeats its experiments.

The file holds requests and names, and neither a command, a permission nor a secret.  Its system is the one in
whose project it lies, or the one that the user names.  Only a file in the user's own cache has a path to
its system, and options."""

from __future__ import annotations

import hashlib
import os
import re
from pathlib import Path
from typing import Any, Literal

import msgspec
from msgspec.structs import replace

from polyarch.core.records import Record
from polyarch.core.redaction import redacted
from polyarch.diagnosis.findings.record import INVARIANT, OF_WRITES, Finding, Kind
from polyarch.diagnosis.findings.written import Written, written_in
from polyarch.diagnosis.oracle.aims import LOST_REPLY, RACE
from polyarch.diagnosis.oracle.passages import OF_TIME
from polyarch.experiment.results.stored import FINDING
from polyarch.own_systems.journeys.recording.links import route_words

OPTIONS = ("ask", "final", "seed", "rate", "latency", "place", "setup", "replicas", "replicated", "keep")
"""Those that a finding in the cache may hold."""
_LONGEST_NAME = 30
"""Characters, so that the command fits a line."""


class SavedFinding(Record, frozen=True, kw_only=True, omit_defaults=True):
    """It is about a request and a kind of finding, and not only about one call, which a repair may change."""

    polyarch: str
    system: str
    """The name of its file in the project; empty for a command, which the user must give again."""
    on: Literal["local", "docker"]
    kind: Kind
    scenario: dict[str, str] = {}
    """The fields of ``Written``.  In a file they take the place of the next three."""
    fault: str = ""
    request: str = ""
    other: str = ""
    quick: bool = True
    front: str = ""
    journey: tuple[str | dict[str, Any], ...] = ()
    """The steps that people have shown; none if the settings have the requests."""
    cause: str = ""
    service: str = ""
    part: str = ""
    parts: tuple[str, ...] = ()
    """The services to break as a whole; none if the finding is about a request's calls."""
    rewinds: bool = True
    """Whether it comes from a journey, and not from the visits of a load."""
    options: dict[str, str | int | float] = {}
    move: str = ""
    """The name of ``--as``."""
    damage: tuple[str, ...] = ()
    kinds: dict[str, int] = {}
    """For each of its requests whose address had several kinds of write: their number."""

    @property
    def written(self) -> Written | None:
        """Its scenario, which ``read_finding`` has checked."""
        return written_in(self.scenario, str, is_exact=False) if self.scenario else None

    @property
    def finding(self) -> Finding:
        """As far as it is needed to recognise it in another run."""
        return Finding(
            kind=self.kind, part=self.part, fault=self.fault, cause=self.cause, service=self.service,
            request=self.request, other=self.other, call="" if self.parts else "any",
            evidence="", repeat="", advice="", move=self.move, damage=self.damage,
        )  # fmt: skip


def file_name(finding: Finding, *setting: object) -> str:
    """``race-bookings``, with a checksum unless these words say everything.  It depends only on what
    ``replay`` asks, and so neither on other findings nor on the damage or the severity.  ``setting``: what
    else must tell two files apart."""
    requests = sorted({redacted(name) for name in (finding.request, finding.other) if name})
    route = requests[0].partition(" ")[2].partition(" ")[0] if requests else ""
    words = route_words(
        route or f"/{finding.part}/{finding.cause.partition(' ')[0] if finding.move else finding.fault}"
    )
    name = "-".join([finding.move or finding.kind, *words])
    question: tuple[object, ...] = finding.kind, finding.fault, requests
    has_a_cause_of_its_own = finding.cause == INVARIANT or finding.cause.startswith(OF_TIME)
    if finding.move or not finding.call or finding.kind not in OF_WRITES or has_a_cause_of_its_own:
        question += finding.move, finding.cause, finding.service, finding.part
    fault, request = RACE if finding.kind == RACE else LOST_REPLY, f"POST /{'/'.join(words)}"
    spelled = [(finding.kind, fault, [request + end]) for end in ("", "/{unique}")]
    if question in spelled and not setting and len(name) <= _LONGEST_NAME:
        return name
    return f"{name[:_LONGEST_NAME]}-{hashlib.sha256(repr((question, setting)).encode()).hexdigest()[:6]}"


def read_finding(file: Path, *, is_cached: bool = False) -> SavedFinding:
    """``ValueError`` says what is wrong with it."""
    try:
        saved = FINDING.decode(FINDING.limit.json(file), SavedFinding, file)
    except msgspec.DecodeError as error:
        raise ValueError(f"{file} is not a saved finding: {error}") from None
    if refused := [name for name in saved.options if not is_cached or name not in OPTIONS]:
        raise ValueError(f"{file} must not set --{refused[0]}: give that option yourself")
    if (
        saved.system
        and not is_name_of_a_system(saved.system)
        and not (is_cached and os.path.isabs(saved.system))
    ):
        raise ValueError(f"{file}: its system must be the name of a Compose file or a Procfile")
    if saved.scenario:
        return _as_in_its_scenario(saved, file)
    if not (saved.fault or saved.move):
        raise ValueError(f"{file} is not a saved finding: it has neither a scenario nor a fault")
    return saved


def _as_in_its_scenario(saved: SavedFinding, file: Path) -> SavedFinding:
    """A person may have edited that, and even have turned a fault into a race."""

    def place_of(field: str) -> str:
        lines = enumerate(FINDING.limit.text(file).splitlines(), 1)
        return f"{file}:{next((number for number, line in lines if f'"{field}":' in line), 1)}"

    written = written_in(saved.scenario, place_of, is_exact=False)
    kind = saved.kind
    if written.way == RACE and kind in OF_WRITES:
        kind = "race"
    elif kind == RACE:
        kind = "partial"
    return replace(saved, kind=kind, fault=written.way, request=written.send, other=written.meanwhile)


def is_name_of_a_system(name: str) -> bool:
    """Whether it could be that of a Compose file or a Procfile, without a folder."""
    return bool(re.fullmatch(r"[\w. -]+\.ya?ml|Procfile[\w.-]*", name))
