"""The remedies that are configuration, as a Compose override file."""

from __future__ import annotations

import contextlib
import re
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import msgspec
import yaml

from polyarch.diagnosis.findings import NOT_TRIED
from polyarch.diagnosis.record import Finding
from polyarch.own_systems.description import Description, Service
from polyarch.own_systems.readers.compose_merge import overrides_of
from polyarch.own_systems.readers.located_yaml import load

__all__ = ["remedies", "with_results"]

_HEADING = "# Written by polyarch run --fix.  Use it with docker compose -f, after your own files.\n"


def remedies(
    findings: Sequence[Finding], description: Description, overrides: Sequence[str]
) -> tuple[str, list[Finding]]:
    """The text of an override file, and the findings that it should remove."""
    main, services = Path(description.file), {service.name: service for service in description.services}
    if main.suffix not in (".yaml", ".yml"):
        return "", []
    files = [main, *overrides_of(main), *map(Path, overrides)]
    changes: dict[str, dict[str, Any]] = {}
    volumes: dict[str, Any] = {}
    remedied = []
    for finding in findings:
        service = services[finding.service or finding.part]
        name, change = service.declared_as or service.name, dict[str, Any]()
        if finding.cause == "no-restart-policy":
            change = {"restart": "unless-stopped"}
        elif finding.cause == "no-append-only-file":
            change = _with_arguments(service, files, "redis-server", ["--appendonly", "yes"])
        elif finding.cause == "asynchronous-commit":
            change = _with_arguments(service, files, "postgres", ["-c", "synchronous_commit=on"])
        elif finding.cause == "no-volume" and (folder := re.search(r" at (/.*) of ", finding.advice)):
            change, volumes[f"{name}-data"] = {"volumes": [f"{name}-data:{folder[1]}"]}, {}
        if change:
            changes.setdefault(name, {}).update(change)
            remedied.append(finding)
    whole = {"services": changes, **({"volumes": volumes} if volumes else {})}
    return (_HEADING + yaml.safe_dump(whole, sort_keys=False) if changes else ""), remedied


def _with_arguments(service: Service, files: Sequence[Path], program: str, more: list[str]) -> dict[str, Any]:
    """A command with further arguments.  It is taken from the files as written, so that the values of its
    variables stay out of the override.  Empty if it is a script, to which arguments cannot be added."""
    written: Any = None
    for file in files:
        with contextlib.suppress(ValueError):
            fields = load(file).map("services").map(service.declared_as or service.name)
            if "entrypoint" in fields or "extends" in fields:
                return {}
            written = fields.get("command", written)
    if not written:
        return {"command": " ".join([program, *more])}
    words = written.split() if isinstance(written, str) else written
    if not isinstance(words, list) or not re.fullmatch(
        r"-.*|(.*/)?((redis|valkey)-server|postgres)", words[0]
    ):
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
    remaining = {(one.kind, one.part, one.fault) for one in after}

    def told(one: Finding) -> Finding:
        stays = (one.kind, one.part, one.fault) in remaining
        result = " (Tried: that is not enough.)" if stays else " (Tried: the finding is gone.)"
        return msgspec.structs.replace(one, advice=one.advice.removesuffix(NOT_TRIED) + result)

    return tuple(told(one) if one in tried else one for one in findings)
