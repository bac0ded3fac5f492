"""A server on loopback that answers only those who know its secret address."""

from __future__ import annotations

import hmac
import secrets
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

PATIENCE = 5.0
"""Timeout in seconds for sending to a page."""
_HEADERS = {
    "Cache-Control": "no-store",
    "Referrer-Policy": "no-referrer",
    "X-Content-Type-Options": "nosniff",
    "Cross-Origin-Resource-Policy": "same-origin",
    "Content-Security-Policy": "default-src 'none'; script-src 'unsafe-inline'; style-src 'unsafe-inline'; "
    "worker-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
}


class PrivateServer(ThreadingHTTPServer):
    """Listens on a free port."""

    daemon_threads = True
    block_on_close = False

    def __init__(self, handler: type[PrivateHandler]) -> None:
        super().__init__(("127.0.0.1", 0), handler)
        self.secret = secrets.token_urlsafe(32)
        self.host = f"127.0.0.1:{self.server_port}"
        self.address = f"http://{self.host}/{self.secret}/"

    def handle_error(self, request: Any, client_address: Any) -> None:
        """A closed page is not an error."""


class PrivateHandler(BaseHTTPRequestHandler):
    """Each method of a subclass must ask ``_allowed`` first."""

    server: PrivateServer
    timeout = PATIENCE

    def _allowed(self) -> str | None:
        """The requested path without the secret; None: the request was refused."""
        _, secret, *rest = [*self.path.split("/", 2), ""]
        origin = self.headers.get("Origin")
        known = hmac.compare_digest(secret.encode(), self.server.secret.encode())
        # Another host name for this address may belong to a foreign page (DNS rebinding).
        if (
            known
            and self.headers.get("Host") == self.server.host
            and origin in (None, f"http://{self.server.host}")
        ):
            return rest[0]
        self._answer(403)
        return None

    def _answer(self, status: int, body: bytes = b"", kind: str = "text/plain; charset=utf-8") -> None:
        self._head(status, kind, len(body))
        self.wfile.write(body)

    def _head(self, status: int, kind: str, length: int | None = None) -> None:
        self.send_response_only(status)
        for name, value in {**_HEADERS, "Content-Type": kind}.items():
            self.send_header(name, value)
        if length is not None:
            self.send_header("Content-Length", str(length))
        self.end_headers()

    def log_message(self, format: str, *arguments: Any) -> None:
        """Do not log requests."""
