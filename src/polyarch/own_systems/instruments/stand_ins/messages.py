"""The requests and responses of HTTP, as stand-ins see them."""

from __future__ import annotations

from typing import NamedTuple
from urllib.parse import parse_qsl

LARGEST = 64 << 20
"""Bytes of a request's body that are kept in memory.  Clients of S3 split larger uploads by default."""


class Request(NamedTuple):
    """Its headers have lower-case names."""

    host: str
    method: str
    target: str
    headers: dict[str, str]
    body: bytes = b""

    @property
    def path(self) -> str:
        return self.target.partition("?")[0]

    @property
    def query(self) -> dict[str, str]:
        return dict(parse_qsl(self.target.partition("?")[2], keep_blank_values=True))


class Response(NamedTuple):
    """Its headers have lower-case names."""

    status: int
    headers: dict[str, str]
    body: bytes = b""


class Unsupported(Exception):
    """A stand-in cannot answer as the real service would.  The text follows "does not support"."""
