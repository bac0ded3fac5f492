"""The protocol of MySQL and MariaDB."""

from __future__ import annotations

from polyarch.runtimes.links.protocols.decoder import Decoder
from polyarch.runtimes.links.protocols.names import (
    SESSION,
)
from polyarch.runtimes.links.protocols.sql import first_words, statement_name

_QUERY, _EXECUTE, _BULK = b"\0\x03", b"\0\x17", b"\0\xfa"


class MySql(Decoder):
    """Prepared statements all have one name."""

    @staticmethod
    def opens(data: bytes) -> bool:
        return data[3:4] == b"\x01" and data[13:32] == bytes(19)

    @staticmethod
    def summary(head: bytes) -> str:
        return first_words(head[5:]) if head[3:5] == _QUERY else ""

    def request(self, data: bytes, new_turn: bool) -> str | None:
        if data[3:5] == _QUERY:
            self.statement = data[5:]
            return statement_name(self.statement, is_mysql=True)
        return "EXECUTE" if data[3:5] in (_EXECUTE, _BULK) else SESSION if new_turn else ""
