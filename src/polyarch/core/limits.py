"""How large and how deeply nested a file may be, and reading it within those limits.

Every reader of a user's file goes through the ``Limit`` of its kind: ``COMPOSE.text(path)`` reads it, and
``COMPOSE.check_yaml(text, path)`` refuses it before a parser can run out of time, memory or stack.
``docs/reference/limits.md`` shows the same table.
"""

from __future__ import annotations

import io
import os
import re
import zlib
from array import array
from collections.abc import Iterator
from functools import partial
from itertools import accumulate, chain
from typing import NamedTuple

from polyarch.core.text import decoded

File = str | os.PathLike[str]

_PIECE = 1 << 20
_GZIP = b"\x1f\x8b"
_NOT_STRUCTURE = bytes(set(range(256)) - set(b'"[]{},'))
_STEPS = bytes.maketrans(b"[{]}", b"\x01\x01\xff\xff")
_STRING = re.compile(rb'"[^"]*"?')


class PastLimit(ValueError):
    """A file is larger or more deeply nested than Polyarch reads; the message states the limit."""


class Limit(NamedTuple):
    """The limits of one kind of file.  ``where`` is the file's name, with a line if it is known."""

    what: str
    megabytes: int
    """After unpacking."""
    depth: int = 0
    """Levels of nesting; 0 if the format has none."""
    values: int = 0
    """Scalars, lists and mappings, with every alias expanded; 0 if only the size limits them."""

    def check_size(self, size: int, where: object) -> None:
        """Refuse more bytes than the limit."""
        if size > self.megabytes * 1_000_000:
            raise PastLimit(f"{where}: too large: the limit for {self.what} is {self.megabytes:,} MB")

    def check_depth(self, depth: int, where: object) -> None:
        """Refuse more levels than the limit."""
        if self.depth and depth > self.depth:
            raise PastLimit(f"{where}: nested too deeply: the limit for {self.what} is {self.depth} levels")

    def check_values(self, count: int, where: object) -> None:
        """Refuse more values than the limit."""
        if self.values and count > self.values:
            raise PastLimit(f"{where}: too many values: the limit for {self.what} is {self.values:,}")

    def pieces(self, file: File) -> Iterator[bytes]:
        """The content of a file or a pipe, piece by piece; unpacked if it is compressed with gzip."""
        with open(file, "rb") as stream:
            self.check_size(os.fstat(stream.fileno()).st_size, file)
            first = stream.read(_PIECE)
            pieces = self._counted(chain([first], iter(partial(stream.read, _PIECE), b"")), file)
            yield from self._counted(_unpacked(pieces, file), file) if first.startswith(_GZIP) else pieces

    def _counted(self, pieces: Iterator[bytes], where: object) -> Iterator[bytes]:
        size = 0
        for piece in pieces:
            size += len(piece)
            self.check_size(size, where)
            yield piece

    def read(self, file: File) -> bytes:
        """The whole content of a file or a pipe; unpacked if it is compressed with gzip."""
        whole = io.BytesIO()  # joining the pieces would need twice the memory
        whole.writelines(self.pieces(file))
        return whole.getvalue()

    def text(self, file: File, errors: str = "strict") -> str:
        """The content as text, in whichever Unicode encoding it was saved.  Line ends are not changed."""
        return decoded(self.read(file), file, errors)

    def json(self, file: File) -> bytes:
        """The content of a JSON file in UTF-8, which a parser can safely be given."""
        data = self.text(file).encode()
        self.check_json(data, file)
        return data

    def check_json(self, text: bytes | str, where: object) -> None:
        """Check JSON or JSON lines without parsing them.  Mistakes of syntax are left to the parser."""
        self.check_size(len(text), where)
        depth = count = 0
        pieces = []
        for marks in _structure(text):  # first the values, which are much faster to count
            pieces.append(steps := marks.translate(_STEPS, b","))
            count += len(marks) - steps.count(255)
            self.check_values(count, where)
        for steps in pieces:
            self.check_depth(max(accumulate(array("b", steps), initial=depth)), where)
            depth += 2 * steps.count(1) - len(steps)

    def check_yaml(self, text: str, where: object) -> None:
        """Check YAML as if its aliases were expanded.  Mistakes of syntax are left to the parser."""
        import yaml

        self.check_size(len(text), where)
        count = size = 0
        anchors: dict[str | None, tuple[int, int, int]] = {}  # the values, bytes and levels of each
        opened: list[tuple[str | None, int, int]] = []  # the anchor, and the values and bytes before it
        levels = [0]  # found so far below the document and below each open collection
        try:
            for event in yaml.parse(text, Loader=getattr(yaml, "CSafeLoader", yaml.SafeLoader)):
                if isinstance(event, yaml.ScalarEvent):
                    count, size = count + 1, size + len(event.value)
                    if event.anchor is None and count % 1024:
                        continue
                    anchors[event.anchor] = (1, len(event.value), 0)
                elif isinstance(event, yaml.CollectionStartEvent):
                    opened.append((event.anchor, count, size))
                    anchors.pop(event.anchor, None)
                    levels.append(0)
                    count += 1
                elif isinstance(event, yaml.CollectionEndEvent):
                    (anchor, count_before, size_before), below = opened.pop(), levels.pop() + 1
                    anchors[anchor] = (count - count_before, size - size_before, below)
                    levels[-1] = max(levels[-1], below)
                elif isinstance(event, yaml.AliasEvent):
                    if any(event.anchor == anchor for anchor, _, _ in opened):
                        line = event.start_mark.line + 1
                        raise PastLimit(f"{where}:{line}: the alias *{event.anchor} contains itself")
                    more, longer, below = anchors.get(event.anchor, (1, 0, 0))
                    count, size, levels[-1] = count + more, size + longer, max(levels[-1], below)
                place = f"{where}:{event.start_mark.line + 1}"
                self.check_depth(len(opened) + levels[-1], place)
                self.check_values(count, place)
                self.check_size(size, place)
        except yaml.YAMLError:
            return


def _unpacked(pieces: Iterator[bytes], where: object) -> Iterator[bytes]:
    """The content of gzip members that follow each other, in pieces of a bounded size."""
    member = zlib.decompressobj(31)
    try:
        for piece in pieces:
            while piece := (piece.lstrip(b"\0") if member.eof else piece):  # zeros may pad a member
                if member.eof:
                    member = zlib.decompressobj(31)
                yield member.decompress(piece, _PIECE)
                piece = member.unused_data if member.eof else member.unconsumed_tail
        yield member.flush()
    except zlib.error:
        raise ValueError(f"{where}: the compressed file is damaged") from None
    if not member.eof:
        raise ValueError(f"{where}: the compressed file is cut short")


def _structure(text: bytes | str) -> Iterator[bytes]:
    """The brackets and commas of JSON that are not inside strings, piece by piece."""
    carried = b""  # the opening quote of a string that goes on, and a backslash that escapes what follows
    for start in range(0, len(text), _PIECE):
        piece = text[start : start + _PIECE]
        data = carried + (piece.encode(errors="replace") if isinstance(piece, str) else piece)
        data = data.replace(b"\\\\", b"").replace(b'\\"', b"")
        marks = data.translate(None, _NOT_STRUCTURE).replace(b'""', b"")
        carried = b'"' * (marks.count(b'"') % 2) + b"\\" * data.endswith(b"\\")
        yield _STRING.sub(b"", marks)


COMPOSE = Limit("a Compose file or polyarch.yaml", 5, depth=64, values=200_000)
SCENARIO = COMPOSE._replace(what="a scenario")
ENV_FILE = Limit("an env file", 5, depth=32)
DOCKERFILE = Limit("a Dockerfile", 2, depth=32)
PROCFILE = Limit("a Procfile", 1)
OPENAPI = Limit("an OpenAPI file", 50, depth=128, values=2_000_000)
HAR = Limit("a HAR file", 200, depth=256, values=5_000_000)
LOG = Limit("a log or a list of requests", 250, depth=64)
TRACE = Limit("a trace", 250)
SPANS = Limit("distributed traces", 1000)
HISTORY = Limit("a history", 100, depth=64, values=10_000_000)
RECORD = Limit("a record", 100, depth=64, values=5_000_000)
RECORDING = Limit("a recording", 250, depth=128, values=25_000_000)
SCHEDULE = Limit("a schedule", 50, depth=128, values=5_000_000)
APPLICATION = Limit("an application", 1, depth=16, values=20_000)
PROFILE = Limit("a profile", 20, depth=64, values=2_000_000)
