"""Reads the users' requests from existing sources: lines of text, an OpenAPI document, a recording, an access
log, or the routes in the system's source code."""

from __future__ import annotations

import json
import re
from pathlib import Path

import msgspec
import yaml

from polyarch.own_systems.description import Note
from polyarch.own_systems.workload.har_and_logs import arrivals, from_har, from_log, is_log
from polyarch.own_systems.workload.openapi import from_openapi
from polyarch.own_systems.workload.routes import guessed
from polyarch.own_systems.workload.templates import Asked, Template, template

__all__ = ["Asked", "Template", "arrivals", "guessed", "requests", "template"]


def requests(source: str, folder: str | Path, notes: list[Note] | None = None) -> list[Template]:
    """The requests in ``source``: a template, or a file in ``folder`` with templates (one per line), an
    OpenAPI or Swagger document, a browser's recording (HAR) or an access log.  Requests that cannot be sent
    are reported in ``notes``.  ``ValueError`` for any other source."""
    notes = [] if notes is None else notes
    path = Path(folder, source.strip())
    try:
        is_file = path.is_file()
    except (OSError, ValueError):  # too long for a name
        is_file = False
    if not is_file:
        if re.fullmatch(r"[\w./-]+\.(json|ya?ml|har|log|txt)", source.strip()):
            raise ValueError(f"no such file: {path}")
        return [template(source)]
    text = path.read_text(encoding="utf-8-sig", errors="replace")
    document = _document(path, text)
    try:
        if isinstance(document, dict) and "paths" in document:
            found = from_openapi(document, notes)
        elif isinstance(document, dict) and isinstance(document.get("log"), dict):
            found = from_har(document, notes)
        elif isinstance(document, dict) and document.keys() & {"openapi", "swagger", "info"}:
            raise ValueError("it has no paths")
        else:
            lines = [line for line in text.splitlines() if line.strip() and not line.lstrip().startswith("#")]
            found = from_log(lines, notes) if is_log(lines) else [template(line) for line in lines]
    except ValueError as error:
        raise ValueError(f"{path}: {error}") from None
    except (AttributeError, KeyError, TypeError) as error:
        raise ValueError(f"{path}: not of the form that it seems to have ({error!r})") from None
    if not found:
        raise ValueError(f"{path}: no requests in it")
    return found


def _document(path: Path, text: str) -> object:
    """The value in a JSON or YAML file; None for other files, including JSON lines."""
    if path.suffix in (".yaml", ".yml"):
        try:
            return yaml.load(text, Loader=getattr(yaml, "CSafeLoader", yaml.SafeLoader))
        except yaml.YAMLError as error:
            raise ValueError(f"{path}: this is not YAML: {' '.join(str(error).split())}") from None
    try:
        return msgspec.json.decode(text) if text.lstrip().startswith("{") else None
    except msgspec.DecodeError:
        try:
            json.loads(text.lstrip().splitlines()[0])
        except ValueError as error:
            raise ValueError(f"{path}: this is not JSON: {error}") from None
        return None
