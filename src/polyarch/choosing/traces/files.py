"""Reads files of traces, within the limits on their size."""

from __future__ import annotations

import dataclasses
import re
from collections.abc import Iterator, Sequence
from pathlib import Path

from msgspec import DecodeError, Raw, msgpack

from polyarch.choosing.traces.formats import DAMAGED, spans_in
from polyarch.choosing.traces.spans import Span
from polyarch.core.limits import SPANS, PastLimit
from polyarch.core.text import unicode_pieces

MOST_SPANS = 2_000_000
_NAME = re.compile(r"(?i)[^.].*\.(json|jsonl|ndjson)(\.gz)?")
_LINE = re.compile(rb"\n(?=[{\[])")
_EMPTY_ARRAY, _LENGTH = b"\xdd\0\0\0\0", slice(1, 5)
_unpacked = msgpack.Decoder(list[Span | None]).decode
_SPACE = b" \t\r\n\0"


@dataclasses.dataclass
class Collected:
    """The content of all files."""

    traces: dict[str, bytearray] = dataclasses.field(default_factory=dict)
    """The spans of each as an array of MessagePack, which needs far less memory than objects."""
    spans: int = 0
    size: int = 0
    unreadable: int = 0
    """The number of lines or files that are damaged, or that hold no span."""

    def add(self, trace: str, span: Span | None) -> None:
        """Keep a span; None stands for a damaged one."""
        packed = self.traces.setdefault(trace, bytearray(_EMPTY_ARRAY))
        packed += msgpack.encode(span)
        packed[_LENGTH] = (int.from_bytes(packed[_LENGTH]) + 1).to_bytes(4)
        self.spans += 1

    def spans_of(self, trace: str) -> list[Span | None]:
        """The spans of a trace."""
        return _unpacked(self.traces[trace])


def files_in(path: Path) -> list[Path]:
    """The file itself, or the files in a folder, as far as their names suit traces."""
    found = sorted(one for one in path.rglob("*") if one.is_file()) if path.is_dir() else [path]
    return [file for file in found if _NAME.fullmatch(file.name)]


def collect(paths: Sequence[Path]) -> Collected:
    """Read files and folders.  ``ValueError`` if there is no span in them."""
    found, cause = Collected(), ""
    files = [file for path in paths for file in (files_in(path) if path.is_dir() else [path])]
    try:
        SPANS.check_size(sum(file.stat().st_size for file in files), paths[0])
        for file in files:
            for document in _documents(file, found):
                before = found.spans
                problem = _add(document, found, file)
                found.unreadable += bool(problem) or found.spans == before
                cause = cause or problem
    except OSError as error:
        raise ValueError(f"{error.filename}: {error.strerror}") from None
    if not found.spans:
        raise ValueError(cause or f"{paths[0]}: there are no spans of OTLP JSON, Jaeger or Zipkin in it")
    return found


def _add(document: bytearray, found: Collected, file: Path) -> str:
    """Add the spans of a document.  Returns what is wrong with it."""
    try:
        for trace, span in spans_in(Raw(document)):
            found.add(trace, span)
            if found.spans > MOST_SPANS:
                raise PastLimit(f"{file}: too many spans: the limit is {MOST_SPANS:,}")
    except PastLimit:
        raise
    except (DecodeError, *DAMAGED) as error:
        why = "it is nested too deeply" if isinstance(error, RecursionError) else error
        return f"{file}: this is not the JSON of OTLP, Jaeger or Zipkin: {why}"
    return ""


def _documents(file: Path, found: Collected) -> Iterator[bytearray]:
    """A line that begins with a bracket begins a new document, unless JSON expects a value there."""
    pending = bytearray()
    for text in unicode_pieces(SPANS.pieces(file), "replace"):
        piece = text.encode()
        found.size += len(piece)
        SPANS.check_size(found.size, file)
        for number, part in enumerate(_LINE.split(bytes(pending[-1:]) + piece)):
            if number == 0:
                part = part[len(pending[-1:]) :]
            elif _trimmed(pending) and pending[-1] not in b",:[":
                yield pending
                pending = bytearray()
            pending += part if pending else part.lstrip(_SPACE)
    if _trimmed(pending):
        yield pending


def _trimmed(text: bytearray) -> bytearray:
    """Remove the white space at its end without copying it."""
    while spaces := len(end := text[-4096:]) - len(end.rstrip(_SPACE)):
        del text[-spaces:]
    return text
