"""A DNS server for the services' names, for programs that do not read ``/etc/hosts``: nginx and some
libraries query Docker's at 127.0.0.11."""

from __future__ import annotations

import socket
from collections.abc import Callable, Mapping

SERVER = "127.0.0.11"
_TTL = (1).to_bytes(4)
_ADDRESS, _INTERNET = b"\0\1", b"\0\1"
_ADDRESS_6 = b"\0\x1c"
_NO_SUCH_NAME = 3


def answer(
    query: bytes, addresses: Mapping[str, str], otherwise: Callable[[str], str | None] | None = None
) -> bytes:
    """The reply to a DNS query; ``addresses``: by name.  ``otherwise`` is asked for the addresses of all
    other names.  ValueError if the query is not understood."""
    if len(query) < 17 or query[2] & 0x80 or query[4:6] != b"\0\1":
        raise ValueError("a query must contain exactly one question")
    labels, at = [], 12
    while size := query[at]:
        labels.append(query[at + 1 : at + 1 + size])
        at += 1 + size
        if size > 63 or at + 4 >= len(query):
            raise ValueError("the name does not end")
    question = query[12 : at + 5]
    name = b".".join(labels).decode("ascii", "replace").lower()
    address = addresses.get(name)
    if address is None and otherwise is not None and question[-4:-2] in (_ADDRESS, _ADDRESS_6):
        address = otherwise(name)
    found = b""
    if address is not None and question[-4:] == _ADDRESS + _INTERNET:
        found = b"\xc0\x0c" + _ADDRESS + _INTERNET + _TTL + b"\0\4" + socket.inet_aton(address)
    # An authoritative answer, with recursion if it was requested.
    flags = bytes([0x84 | query[2] & 1, 0x80 | (0 if address is not None else _NO_SUCH_NAME)])
    return query[:2] + flags + b"\0\1\0" + bytes([bool(found)]) + bytes(4) + question + found
