"""Reads the users' requests from existing sources: lines of text, an OpenAPI document, a recording, or an
access log."""

from __future__ import annotations

import contextlib
import re
from collections.abc import Sequence
from pathlib import Path

from polyarch.core.limits import HAR, LOG, OPENAPI
from polyarch.core.log_lines import FORMATS, logged
from polyarch.core.text import decoded
from polyarch.own_systems.description.model import Note
from polyarch.own_systems.requests.formats.documents import parsed
from polyarch.own_systems.requests.formats.har_and_logs import (
    from_har,
    from_log,
    is_log,
    lines_of,
    tell,
)
from polyarch.own_systems.requests.formats.openapi import from_openapi
from polyarch.own_systems.requests.formats.postman import from_postman, is_collection
from polyarch.own_systems.requests.formats.postman_variables import environment_in
from polyarch.own_systems.requests.templates import Template, template

_MOST_LINES = 100_000
_UNKNOWN = (
    "this is neither a list of requests (GET /path), OpenAPI, a Postman collection, "
    f"a HAR file nor a log in {FORMATS}"
)


def requests(source: str, folder: str | Path, notes: list[Note] | None = None) -> list[Template]:
    """The requests in ``source``: a template, or a file in ``folder`` with templates (one per line), an
    OpenAPI or Swagger document, a Postman collection, a browser's recording (HAR) or an access log.  Requests
    that cannot be sent are reported in ``notes``; without it, the user is told.  ``ValueError`` for
    any other source."""
    path = Path(folder, source.strip())
    try:
        is_file = path.is_file()
    except OSError, ValueError:  # too long for a name
        is_file = False
    if not is_file:
        if re.fullmatch(r"[\w./-]+\.(json|ya?ml|har|log|txt|gz)", source.strip()):
            raise ValueError(f"no such file: {path}")
        return [template(source, folder=folder)]
    left_out: list[Note] = []
    try:
        found = _read(path, left_out)
    except OSError as error:
        raise ValueError(f"{error.filename}: {error.strerror}") from None
    except ValueError as error:
        raise ValueError(str(error) if str(error).startswith(str(path)) else f"{path}: {error}") from None
    if not found:
        raise ValueError("; ".join([f"{path}: no requests in it", *(note.text for note in left_out[:3])]))
    if notes is None:
        tell(path, left_out)
    else:
        notes += left_out
    return found


def collection_in(
    source: str, folder: str | Path, environments: Sequence[Path] = ()
) -> list[tuple[Template, dict[str, str]]]:
    """The requests of a Postman collection, each with the values that it captures; none for other sources."""
    path, notes = Path(folder, source.strip()), list[Note]()
    with contextlib.suppress(OSError, ValueError):  # ``requests`` says what is wrong
        if path.is_file() and b'"item"' in next(OPENAPI.pieces(path)).replace(b"\0", b""):
            found = (
                from_postman(document, notes, path.parent, environments)
                if is_collection(document := parsed(path, OPENAPI))
                else []
            )
            tell(path, notes)
            return found
    return []


def _read(path: Path, notes: list[Note]) -> list[Template]:
    is_har = ".har" in map(str.lower, path.suffixes)
    begin = decoded(next((HAR if is_har else LOG).pieces(path)), path, "replace").lstrip()
    if {".yaml", ".yml"} & set(map(str.lower, path.suffixes[-2:])) or is_har:
        return _of_document(path, is_har, notes)
    if begin.startswith("{") and not _is_json_log(begin):
        return _of_document(path, re.match(r'\{\s*"log"', begin) is not None, notes)
    if is_log(begin.split("\n")):
        return from_log(lines_of(path), notes)
    found: list[Template] = []
    for number, line in enumerate(lines_of(path), 1):
        if line.strip() and not line.lstrip().startswith("#"):
            try:
                if len(found) == _MOST_LINES:
                    raise ValueError(f"too many requests: the limit is {_MOST_LINES:,}")
                found.append(template(line, folder=path.parent))
            except ValueError as error:
                problem = (
                    str(error)[-300:] if found or "/" in line[:12] or line.startswith("curl ") else _UNKNOWN
                )
                raise ValueError(f"{path}:{number}: {problem}") from None
    return found


def _is_json_log(begin: str) -> bool:
    """Whether a file that begins with a brace has a JSON object on each line."""
    first, *others = begin.split("\n", 2)
    has_more = first.rstrip().endswith("}") and "".join(others).lstrip().startswith("{")
    return has_more or logged(first) is not None


def _of_document(path: Path, is_har: bool, notes: list[Note]) -> list[Template]:
    document = parsed(path, HAR if is_har else OPENAPI)
    if isinstance(document, dict) and "paths" in document:
        return from_openapi(document, notes, path)
    if isinstance(document, dict) and isinstance(document.get("log"), dict):
        return from_har(document, notes)
    if is_collection(document):
        return [request for request, _ in from_postman(document, notes, path.parent)]
    if environment_in(path) is not None:
        raise ValueError("this is a Postman environment: name its collection too, with another --ask")
    if isinstance(document, dict) and document.keys() & {"openapi", "swagger", "info"}:
        raise ValueError("it has no paths")
    raise ValueError(_UNKNOWN)
