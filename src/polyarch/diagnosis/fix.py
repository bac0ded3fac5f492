"""The remedies that are configuration, as a Compose override file."""

from __future__ import annotations

import contextlib
import os
import re
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import msgspec
import yaml

from polyarch.diagnosis.findings import NOT_TRIED
from polyarch.diagnosis.record import Finding
from polyarch.diagnosis.upstreams import eager_files
from polyarch.own_systems.description import Description
from polyarch.own_systems.products.known import REMEDIES, STORES
from polyarch.own_systems.readers.compose_merge import overrides_of
from polyarch.own_systems.readers.located_yaml import Map, load

__all__ = ["remedies", "with_results"]

_HEADING = "# Written by polyarch run --fix.  Use it with docker compose -f, after your own files.\n"
_ARGUMENTS = {cause: remedy.command for cause, remedy in REMEDIES.items() if remedy.command}
_PROGRAMS = "|".join(name for product in STORES.values() for name in product.programs)


def remedies(
    findings: Sequence[Finding], description: Description, overrides: Sequence[str], override: Path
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
    remedied = []
    for finding in findings:
        service = services[finding.service or finding.part]
        name, change = service.declared_as or service.name, dict[str, Any]()
        if finding.cause == "no-restart-policy":
            change = {"restart": "unless-stopped"}
        elif finding.cause in _ARGUMENTS:
            change = _with_arguments(_definitions(name, files), *_ARGUMENTS[finding.cause])
        elif finding.cause == "no-volume" and (folder := re.search(r" at (/.*) of ", finding.advice)):
            change, volumes[f"{name}-data"] = {"volumes": [f"{name}-data:{folder[1]}"]}, {}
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


def _with_arguments(definitions: Sequence[Map], program: str, *more: str) -> dict[str, Any]:
    """A command with further arguments.  Empty if it is a script, to which arguments cannot be added."""
    if any("entrypoint" in fields or "extends" in fields for fields in definitions):
        return {}
    written = next((fields["command"] for fields in reversed(definitions) if "command" in fields), None)
    if not written:
        return {"command": " ".join([program, *more]).strip()}
    words = written.split() if isinstance(written, str) else written
    if not isinstance(words, list) or not re.fullmatch(f"-.*|(.*/)?({_PROGRAMS})", words[0]):
        return {}
    return {
        "command": " ".join([written.strip(), *more])
        if isinstance(written, str)
        else [*map(str, words), *more]
    }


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
