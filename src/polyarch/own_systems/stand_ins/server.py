"""One stand-in: it accepts every request of HTTP and every mail, in plain text."""

from __future__ import annotations

import asyncio
import contextlib
import hashlib
import json
import logging
import re
import secrets
from collections.abc import Sequence
from fnmatch import fnmatchcase
from http.client import responses
from typing import Any, NamedTuple

import h11
from aiosmtpd.smtp import SMTP, AuthResult

from polyarch.own_systems.stand_ins.records import Answer

_KEY = re.compile(r"idempoten|paypal-request-id")
_LARGEST, _REMEMBERED = 1 << 20, 256 << 20
"""The bytes of an upload that can be read back, and of all responses that are remembered."""
_JSON = {"content-type": "application/json"}

logging.getLogger("mail.log").setLevel(logging.CRITICAL)  # it warns at every login


class _Response(NamedTuple):
    status: int
    headers: dict[str, str]
    body: bytes = b""


class StandIn:
    """The servers for one host."""

    def __init__(self, host: str, answers: Sequence[Answer]) -> None:
        self.host, self.answers = host, answers
        self.fault = ""
        """``crash``, ``pause``, or the status of every response, as in ``http-503``."""
        self._remembered: dict[tuple[str, str], _Response] = {}
        """By path and idempotency key; without a key, what a GET of that path returns."""
        self._size = 0

    async def _while_paused(self) -> None:
        while self.fault == "pause":
            await asyncio.sleep(0.02)

    # -- HTTP ---------------------------------------------------------------------------------------------

    async def serve_http(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Answer the requests of a connection."""
        link, body = h11.Connection(h11.SERVER), b""
        with contextlib.suppress(OSError, h11.ProtocolError), contextlib.closing(writer):
            while not isinstance(event := link.next_event(), h11.ConnectionClosed):
                if event is h11.NEED_DATA:
                    if link.they_are_waiting_for_100_continue:
                        writer.write(
                            link.send(
                                h11.InformationalResponse(status_code=100, headers=[], reason="Continue")
                            )
                        )
                    link.receive_data(await reader.read(1 << 16))
                elif isinstance(event, h11.Request):
                    request, body = event, b""
                elif isinstance(event, h11.Data):
                    body += event.data if len(body) <= _LARGEST else b""
                else:
                    await self._while_paused()
                    writer.write(_encoded(link, request, self._respond(request, body)))
                    await writer.drain()
                    link.start_next_cycle()  # it raises if the connection must be closed

    def _respond(self, request: h11.Request, body: bytes) -> _Response:
        if self.fault.startswith("http-"):
            status = int(self.fault.removeprefix("http-"))
            error = json.dumps({"error": {"message": responses[status]}}).encode()
            return _Response(status, {**_JSON, "retry-after": "1"}, error)
        method, target = request.method.decode(), request.target.decode("latin-1")
        path, new = target.partition("?")[0], secrets.token_hex(12)
        headers = {name.decode(): value.decode("latin-1") for name, value in request.headers}
        key = next(
            (f"{method} {value}" for name, value in headers.items() if _KEY.search(name) and value), ""
        )
        if key and (path, key) in self._remembered:
            return self._remembered[path, key]
        if method in ("GET", "HEAD"):  # a page that shows the answer must not change with every request
            new = hashlib.sha256(target.encode()).hexdigest()[:24]
        response = self._default(method, path, headers, body, new)
        for one in self.answers:
            if one.method in (method, "*") and fnmatchcase(target if "?" in one.path else path, one.path):
                text = response.body if one.body is None else one.body.replace("{id}", new).encode()
                response = _Response(one.status, {**_JSON, **one.headers}, text)
                break
        if key:
            self._remember(path, key, response)
        if method == "POST" and response.status < 300:
            self._remember(f"{path.rstrip('/')}/{new}", "", response._replace(status=200))
        return response

    def _default(self, method: str, path: str, headers: dict[str, str], body: bytes, new: str) -> _Response:
        created = _Response(200, _JSON, json.dumps({"id": new}).encode())
        if method in ("GET", "HEAD"):
            return self._remembered.get((path, ""), created)
        if method == "DELETE":
            self._remember(path, "", _Response(404, _JSON, b"{}"))
        elif method == "PUT" and len(body) > _LARGEST:
            self._remember(path, "", _Response(501, {}, b"the stand-in keeps no upload of this size"))
        elif method == "PUT":
            body = _without_chunks(body) if "x-amz-decoded-content-length" in headers else body
            tag = {"etag": f'"{hashlib.md5(body, usedforsecurity=False).hexdigest()}"'}
            kind = headers.get("content-type", "application/octet-stream")
            self._remember(path, "", _Response(200, {"content-type": kind, **tag}, body))
            created = created._replace(headers=_JSON | tag)
        is_s3 = "x-amz-content-sha256" in headers  # its clients take a body that is not XML for an error
        return created._replace(body=b"") if is_s3 else created

    def _remember(self, path: str, key: str, response: _Response) -> None:
        def size(one: _Response | None) -> int:
            return 0 if one is None else 1000 + len(one.body)

        self._size += size(response) - size(self._remembered.pop((path, key), None))
        self._remembered[path, key] = response
        while self._size > _REMEMBERED:
            self._size -= size(self._remembered.pop(next(iter(self._remembered))))

    # -- SMTP ---------------------------------------------------------------------------------------------

    def serve_mail(self) -> SMTP:
        """The protocol for a connection.  Every login is accepted."""
        return SMTP(
            self, hostname=self.host, enable_SMTPUTF8=True, auth_require_tls=False,
            authenticator=lambda *_: AuthResult(success=True), loop=asyncio.get_running_loop(),
        )  # fmt: skip

    async def handle_EHLO(
        self, server: SMTP, session: Any, envelope: Any, name: str, lines: list[str]
    ) -> list[str]:
        """STARTTLS is performed before the wires, so the server does not know that it can be offered."""
        session.host_name = name
        return [lines[0], "250-STARTTLS", *lines[1:]]

    async def handle_DATA(self, server: SMTP, session: Any, envelope: Any) -> str:
        """Accept a mail, and forget it."""
        await self._while_paused()
        return "451 Try again later" if self.fault else "250 OK"


def _encoded(link: h11.Connection, request: h11.Request, response: _Response) -> bytes:
    body = b"" if response.status in (204, 304) else response.body
    headers = [
        (k.encode(), v.encode("latin-1"))
        for k, v in {**response.headers, "content-length": str(len(body))}.items()
    ]
    head = h11.Response(
        status_code=response.status, headers=headers, reason=responses.get(response.status, "")
    )
    data = h11.Data(b"" if request.method == b"HEAD" else body)
    return link.send(head) + link.send(data) + link.send(h11.EndOfMessage())


def _without_chunks(body: bytes) -> bytes:
    """The content of an upload in S3's encoding ``aws-chunked``."""
    content = b""
    while (line := re.match(rb"([0-9a-fA-F]+)[^\r]*\r\n", body)) and (size := int(line[1], 16)):
        content, body = content + body[line.end() :][:size], body[line.end() + size + 2 :]
    return content
