"""MongoDB's protocol."""

from __future__ import annotations

import re

from polyarch.runtimes.links.protocols.decoder import Decoder
from polyarch.runtimes.links.protocols.names import (
    SESSION,
    command_name,
)

_COMMAND = re.compile(rb".{12}\xdd\x07\0\0.{4}\0.{4}(?:\x02(\w+)\0.{4}([^\0]*)|.(\w+)\0)", re.DOTALL)
_HANDSHAKE, _MESSAGE = b"\xd4\x07\0\0", b"\xdd\x07\0\0"
_HEADER = 21
"""The bytes of a message before its command, which a driver may send separately."""


class MongoDb(Decoder):
    """A call is named by its command and its collection."""

    def __init__(self) -> None:
        self._header = b""

    @staticmethod
    def opens(data: bytes) -> bool:
        return data[12:16] in (_HANDSHAKE, _MESSAGE)

    def request(self, data: bytes, new_turn: bool) -> str | None:
        if not self.opens(data):
            data = self._header + data
        is_only_a_header = data[12:16] == _MESSAGE and len(data) <= _HEADER
        self._header = data if is_only_a_header else b""
        if is_only_a_header:
            return ""
        if found := _COMMAND.match(data):
            return command_name((found[1] or found[3]).decode(), found[2])
        return SESSION if data[12:16] == _HANDSHAKE else None
