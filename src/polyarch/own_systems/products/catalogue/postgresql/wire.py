"""The messages of PostgreSQL's protocol."""

from __future__ import annotations

import asyncio
import re
from typing import NamedTuple

_ENCRYPTION_REQUESTS = (80877103, 80877104)
"""In place of a protocol version: for TLS, and for GSSAPI."""
_TOKEN = re.compile(
    r"""(?P<comment>--[^\n]*|/\*.*?\*/)|\b[eE]'(?:[^'\\]|\\.|'')*+'|'[^']*'|"[^"]*"|"""
    r"(?P<tag>\$(?:[A-Za-z_]\w*)?\$).*?(?P=tag)|(?P<end>;)",
    re.DOTALL,
)


class Message(NamedTuple):
    """Any message but the first."""

    kind: bytes
    body: bytes = b""

    def __bytes__(self) -> bytes:
        return self.kind + (len(self.body) + 4).to_bytes(4) + self.body

    def text(self, index: int) -> str:
        """One of the strings with which its body begins."""
        return b"".join(self.body.split(b"\0", index + 1)[index : index + 1]).decode(errors="replace")

    @property
    def statements(self) -> list[str]:
        """Those of a client's Query or Parse, without comments."""
        if self.kind not in (b"Q", b"P"):
            return []
        marked = _TOKEN.sub(_mark_end, self.text(0 if self.kind == b"Q" else 1))
        return [statement.strip() for statement in marked.split("\0") if statement.strip()]

    @property
    def complaint(self) -> tuple[str, str]:
        """The SQLSTATE and the text of a server's error or notice."""
        fields = {field[:1]: field[1:] for field in self.body.decode(errors="replace").split("\0")}
        return fields.get("C", ""), fields.get("M", "")


def _mark_end(token: re.Match[str]) -> str:
    if token["end"]:
        return "\0"
    return " " if token["comment"] else token[0]


def query(text: str) -> Message:
    """A simple query."""
    return Message(b"Q", text.encode() + b"\0")


async def read_message(reader: asyncio.StreamReader) -> Message:
    """``EOFError`` at the end of the stream."""
    head = await reader.readexactly(5)
    return Message(head[:1], await reader.readexactly(max(0, int.from_bytes(head[1:]) - 4)))


async def read_startup(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> bytes:
    """A client's first message.  Encryption is declined."""
    while True:
        length = await reader.readexactly(4)
        body = await reader.readexactly(max(0, int.from_bytes(length) - 4))
        if int.from_bytes(body[:4]) not in _ENCRYPTION_REQUESTS:
            return length + body
        writer.write(b"N")


def parameters_of(startup: bytes) -> dict[str, str]:
    """Such as ``user`` and ``database``."""
    words = startup[8:].decode(errors="replace").split("\0")
    return dict(zip(words[::2], words[1::2]))
