"""PostgreSQL's protocol."""

from __future__ import annotations

import re
from collections.abc import Iterator

from polyarch.runtimes.links.protocols.decoder import Decoder
from polyarch.runtimes.links.protocols.names import (
    SESSION,
    first_write,
)
from polyarch.runtimes.links.protocols.sql import first_words, statement_name

_LOGS_IN = (b"\x04\xd2\x16\x2f", b"\0\3\0\0")
"""The client's request for encryption, or its startup message."""
_PASSWORD = re.compile(rb"p\0\0..[ -~\0]", re.DOTALL)
_MOST_STATEMENTS = 1000


class PostgreSql(Decoder):
    """A call is named by its statement, even if that was prepared long before."""

    def __init__(self) -> None:
        self.statements: dict[bytes, bytes] = {}

    @staticmethod
    def opens(data: bytes) -> bool:
        return data[4:6] in (b"\x04\xd2", b"\0\3") and data[:2] == b"\0\0"

    @staticmethod
    def summary(head: bytes) -> str:
        if head[:2] in (b"P\0", b"Q\0"):  # Parse or Query; the text follows the length
            return first_words(head[5:])
        return "log in" if head[4:8] in _LOGS_IN or _PASSWORD.match(head) else ""

    def prepare(self, data: bytes) -> None:
        """Remember the statements in Parse messages.  JDBC sends several at once."""
        for kind, fields in _messages(data):
            if kind == b"P":
                self._remember(*fields[:2])

    def _remember(self, name: bytes, statement: bytes) -> None:
        if len(self.statements) >= _MOST_STATEMENTS:
            del self.statements[next(iter(self.statements))]
        self.statements[name] = statement

    def request(self, data: bytes, new_turn: bool) -> str | None:
        names = []
        for kind, fields in _messages(data):
            if kind == b"P":
                self._remember(*fields[:2])
            elif kind in b"QB":
                self.statement = fields[0] if kind == b"Q" else self.statements.get(fields[1], b"EXECUTE")
                names.append(statement_name(self.statement))
        return first_write(names, SESSION if new_turn else "")

    def is_delivery(self, data: bytes) -> bool:
        return data.startswith(b"A\0\0")


def _messages(data: bytes) -> Iterator[tuple[bytes, list[bytes]]]:
    """The kind and the first strings of each message of a client."""
    at = 0
    while data[at + 1 : at + 2] == b"\0" and data[at] in b"QPBDECSH":
        end = at + 1 + max(4, int.from_bytes(data[at + 1 : at + 5]))
        yield data[at : at + 1], [*data[at + 5 : end].split(b"\0", 2), b""]
        at = end
