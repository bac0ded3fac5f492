"""The interface of the stores that keep documents or objects in collections, and are called over HTTP."""

from __future__ import annotations

import contextlib
import http.client
import json
import socket
import ssl
from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Any, NamedTuple

from polyarch.own_systems.products.configuration import Login
from polyarch.own_systems.products.product import MOST_TABLES, PATIENCE, Contents

WRITE_PATIENCE = 6 * PATIENCE
"""Seconds for a request that creates an index, or for the writes that a store has queued."""


class Listed(NamedTuple):
    """What a store says about an index or a bucket without reading it."""

    definition: str
    """What ``create`` needs, as JSON."""
    version: object
    """It changes with every write."""
    size: int
    obstacle: str = ""
    """Why its documents cannot be copied."""


class Document(NamedTuple):
    """A document or an object."""

    key: str
    value: str
    """What a change shows of it, as JSON."""
    rest: tuple[Any, ...] = ()
    """What else is needed to write it again."""


class Answer(NamedTuple):
    """A response."""

    status: int
    headers: dict[str, str]
    body: bytes


class DocumentStore:
    """A connection to one server.  Its methods block, and raise ``OSError`` or ``HTTPException``."""

    unit = "document"
    folder = ""
    """Where its image keeps the data."""

    def __init__(self, path: str, login: tuple[str, str]) -> None:
        self.path, self.login = path, Login(*login)
        self.uses_tls = False
        self._connection = http.client.HTTPConnection("localhost")

    def collections(self) -> dict[str, Listed]:
        """Those of the application, once all accepted writes are visible."""
        raise NotImplementedError

    def documents(self, name: str) -> list[Document]:
        """All of a collection."""
        raise NotImplementedError

    def create(self, name: str, definition: str) -> None:
        """Make an empty collection."""
        raise NotImplementedError

    def drop(self, name: str) -> None:
        """Remove a collection with its documents."""
        raise NotImplementedError

    def write(self, name: str, deleted: Sequence[Document], added: Sequence[Document]) -> None:
        """Delete documents, then add or replace others, and return when that is visible."""
        raise NotImplementedError

    def headers(self, method: str, target: str, body: bytes, given: Mapping[str, str]) -> Mapping[str, str]:
        """Those of a request, with the login."""
        raise NotImplementedError

    def send(
        self, method: str, target: str, body: bytes = b"", headers: Mapping[str, str] = {}, *, allow: int = 0
    ) -> Answer:
        """Make a request.  ``allow``: an error status that is no failure."""
        try:
            self._connection.sock = self._connection.sock or self._connect()
            self._connection.request(method, target, body, dict(self.headers(method, target, body, headers)))
            response = self._connection.getresponse()
            answer = Answer(
                response.status, {k.lower(): v for k, v in response.getheaders()}, response.read()
            )
        except BaseException:
            self.close()
            raise
        if answer.status >= 300 and answer.status != allow:
            raise OSError(f"it answers {answer.status}: {answer.body[:200].decode(errors='replace')}")
        return answer

    def ask(self, method: str, target: str, value: object = None) -> Any:
        """Make a request in JSON."""
        body = b"" if value is None else json.dumps(value).encode()
        return json.loads(self.send(method, target, body, {"content-type": "application/json"}).body)

    def _connect(self) -> socket.socket:
        connection = socket.socket(socket.AF_UNIX)
        with contextlib.ExitStack() as stack:
            stack.callback(connection.close)
            connection.settimeout(WRITE_PATIENCE)
            connection.connect(self.path)
            stack.pop_all()
        if not self.uses_tls:
            return connection
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)  # the socket leads only to the run's own server
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        return context.wrap_socket(connection)

    def close(self) -> None:
        """Close the connection.  The next request opens another."""
        self._connection.close()


def reader(kind: type[DocumentStore]) -> Callable[[str, Login, Collection[str]], Contents]:
    """The function ``Product.read`` for such a store."""

    def read(path: str, login: Login, names: Collection[str]) -> Contents:
        with contextlib.closing(kind(path, login)) as store:
            listed = sorted(store.collections().items())[:MOST_TABLES]
        sizes = {f" {name}": one.size for name, one in listed}
        return Contents("object" if kind.unit == "file" else kind.unit, sizes, folder=kind.folder)

    return read
