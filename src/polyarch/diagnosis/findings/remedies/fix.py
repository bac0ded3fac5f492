"""The remedies that are configuration, as a Compose override file."""

from __future__ import annotations

import contextlib
import itertools
import os
import re
import shlex
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

import msgspec
import yaml

from polyarch.diagnosis.findings.of_outages import NOT_TRIED
from polyarch.diagnosis.findings.record import Finding
from polyarch.diagnosis.findings.remedies.upstreams import eager_files
from polyarch.own_systems.description.located_yaml import Map, load
from polyarch.own_systems.description.model import Description, Inspection
from polyarch.own_systems.products.known import REMEDIES, STORES
from polyarch.own_systems.readers.compose_merge import overrides_of

_HEADING = "# Written by polyarch run --fix.  Use it with docker compose -f, after your own files.\n"
_ARGUMENTS = {cause: remedy.command for cause, remedy in REMEDIES.items() if remedy.command}
_PROGRAMS = "|".join(name for product in STORES.values() for name in product.programs)


def remedies(
    findings: Sequence[Finding],
    description: Description,
    overrides: Sequence[str],
    override: Path,
    inspections: Mapping[str, Inspection | None] = {},
) -> tuple[dict[Path, str], list[Finding]]:
    """The texts of an override file and of the files beside it that it mounts, and the findings that it
    should remove."""
    main, services = Path(description.file), {service.name: service for service in description.services}
    if main.suffix not in (".yaml", ".yml"):
        return {}, []
    files, root = [main, *overrides_of(main), *map(Path, overrides)], Path(description.root)
    changes: dict[str, dict[str, Any]] = {}
    volumes: dict[str, Any] = {}
    mounted: dict[Path, str] = {}
    causes: dict[str, dict[str, None]] = {}
    remedied = []
    for finding in findings:
        service = services[finding.service or finding.part]
        name, change = service.declared_as or service.name, dict[str, Any]()
        if finding.cause == "no-restart-policy":
            change = {"restart": "unless-stopped"}
        elif finding.cause in _ARGUMENTS:
            causes.setdefault(name, {})[finding.cause] = None
            more = [word for cause in causes[name] for word in _ARGUMENTS[cause][1:]]
            inspection = inspections.get(service.name) or service.inspection
            change = _with_arguments(_definitions(name, files), inspection, more)
        elif finding.cause == "no-volume" and (folder := re.search(r" at (/.*) of ", finding.advice)):
            volume = _unused(f"{name}-data", description)
            change, volumes[volume] = {"volumes": [f"{volume}:{folder[1].replace('$', '$$')}"]}, {}
        elif finding.cause == "fail-timeout":
            for target, text in eager_files(_definitions(name, files), root).items():
                copy = override.with_name(
                    f"{override.stem}.{name}.{target.split('/', 3)[3].replace('/', '.')}"
                )
                mounted[copy] = text
                source = os.path.join(".", os.path.relpath(copy, root)).replace("$", "$$")
                change.setdefault("volumes", []).append(f"{source}:{target}:ro")
        if change:
            changes.setdefault(name, {}).update(change)
            remedied.append(finding)
    whole = {"services": changes, **({"volumes": volumes} if volumes else {})}
    return (
        {override: _HEADING + yaml.safe_dump(whole, sort_keys=False), **mounted} if changes else {}
    ), remedied


def _definitions(name: str, files: Sequence[Path]) -> list[Map]:
    """A service as the files write it, so that the values of its variables stay out of the override."""
    found = []
    for file in files:
        with contextlib.suppress(ValueError):
            found.append(load(file).map("services").map(name))
    return found


def _unused(name: str, description: Description) -> str:
    """A name for a new volume.  One that is in use would give the store other files."""
    taken = {volume.name for service in description.services for volume in service.volumes}
    names = (f"{name}-{number}" if number > 1 else name for number in itertools.count(1))
    return next(one for one in names if one not in taken)


def _with_arguments(
    definitions: Sequence[Map], inspection: Inspection | None, more: Sequence[str]
) -> dict[str, Any]:
    """The container's whole command with further arguments, because an override replaces it.  Empty if it is
    unknown, or a script, to which arguments cannot be added."""
    if inspection is None or not any(
        re.fullmatch(rf"-.*|(\S*/)?({_PROGRAMS})", word)
        for word in (*inspection.entrypoint[:1], *inspection.command[:1])
    ):
        return {}
    if inspection.inherits_command:
        return {"command": shlex.join([*inspection.command, *more]).replace("$", "$$")}
    written = next((fields["command"] for fields in reversed(definitions) if "command" in fields), None)
    if isinstance(written, str):
        return {"command": f"{written.strip()} {shlex.join(more)}"}
    return {"command": [*map(str, written), *more]} if isinstance(written, list) else {}


def with_results(
    findings: Sequence[Finding], tried: Sequence[Finding], after: Sequence[Finding]
) -> tuple[Finding, ...]:
    """The findings, whose advice says what happened when it was tried."""

    def told(one: Finding) -> Finding:
        result = "the finding is gone"
        if one.persists_in(after):
            result = "that is not enough"
        elif any(one.place == other.place for other in after):
            result = "the outage no longer outlasts the fault"
        return msgspec.structs.replace(one, advice=f"{one.advice.removesuffix(NOT_TRIED)} (Tried: {result}.)")

    return tuple(told(one) if one in tried else one for one in findings)
