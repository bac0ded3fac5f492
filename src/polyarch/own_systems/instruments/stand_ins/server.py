"""One stand-in: it answers requests of HTTP and accepts mail, in plain text."""

from __future__ import annotations

import asyncio
import contextlib
import email
import hashlib
import json
import logging
import re
import secrets
from collections.abc import Sequence
from fnmatch import fnmatchcase
from http.client import responses
from typing import Any, NamedTuple
from urllib.parse import parse_qsl

import h11
from aiosmtpd.smtp import DATA_SIZE_DEFAULT, SMTP, AuthResult

from polyarch.own_systems.description.outside import Answer
from polyarch.own_systems.instruments.stand_ins import s3
from polyarch.own_systems.instruments.stand_ins.messages import LARGEST, Request, Response, Unsupported

_KEY = re.compile(r"idempoten|paypal-request-id")
_LARGEST, _REMEMBERED = 1 << 20, 256 << 20
"""The bytes of an upload that can be read back, and of all responses that are remembered."""
_JSON = {"content-type": "application/json"}
_MOST_REMARKS = 5
"""More would not fit into a sentence."""

logging.getLogger("mail.log").setLevel(logging.CRITICAL)  # it warns at every login


class _Kept(NamedTuple):
    response: Response | None
    """None: an upload that was too large."""
    fingerprint: bytes = b""
    """Of the request that first had the idempotency key."""


Memory = dict[tuple[str, str], _Kept]


class _Smtp(SMTP):
    line_length_limit = DATA_SIZE_DEFAULT  # providers accept far longer lines than the RFC allows


class StandIn:
    """The servers for one host."""

    def __init__(self, host: str, answers: Sequence[Answer], objects: s3.ObjectStore) -> None:
        self.host, self.answers, self.objects = host, answers, objects
        self.unsupported: list[str] = []
        self.fault = ""
        """``crash``, ``pause``, or the status of every response, as in ``http-503``."""
        self.remembered: Memory = {}
        """By path and idempotency key; without a key, what a GET of that path returns."""
        self._size = 0

    async def _while_paused(self) -> None:
        while self.fault == "pause":
            await asyncio.sleep(0.02)

    # -- HTTP ---------------------------------------------------------------------------------------------

    async def serve_http(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Answer the requests of a connection."""
        link, body = h11.Connection(h11.SERVER), bytearray()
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
                    request, body = event, bytearray()
                elif isinstance(event, h11.Data):
                    body += event.data if len(body) <= LARGEST else b""
                else:
                    await self._while_paused()
                    method, target = request.method.decode(), request.target.decode("latin-1")
                    headers = {name.decode(): value.decode("latin-1") for name, value in request.headers}
                    response = await self._respond(Request(self.host, method, target, headers, bytes(body)))
                    writer.write(_encoded(link, request, response))
                    await writer.drain()
                    link.start_next_cycle()  # it raises if the connection must be closed

    async def _respond(self, request: Request) -> Response:
        if self.fault.startswith("http-"):
            status = int(self.fault.removeprefix("http-"))
            return _error(status, responses[status])._replace(headers={**_JSON, "retry-after": "1"})
        stated, is_s3 = self._stated(request), self.objects.serves(request)
        try:
            if is_s3 and stated is None:
                return await self.objects.respond(request)
            return self._once(request, stated)
        except Unsupported as lack:
            if str(lack) not in self.unsupported and len(self.unsupported) < _MOST_REMARKS:
                self.unsupported.append(str(lack))
            message = f"Polyarch's stand-in does not support {lack}"
            return s3.error(501, "NotImplemented", message) if is_s3 else _error(501, message)

    def _stated(self, request: Request) -> Answer | None:
        for one in self.answers:
            asked = request.target if "?" in one.path else request.path
            if one.method in (request.method, "*") and fnmatchcase(asked, one.path):
                return one
        return None

    def _once(self, request: Request, stated: Answer | None) -> Response:
        """A repeated idempotency key gets its first answer, but only for the same request."""
        headers = request.headers
        key = next((value for name, value in headers.items() if _KEY.search(name) and value), "")
        if not key or request.method in ("GET", "HEAD"):
            return self._perform(request, stated)
        scope = f"{request.method} {request.path}"
        is_stripe = self.host.endswith(".stripe.com") or headers.get("user-agent", "").startswith("Stripe/")
        if is_stripe and request.method == "POST" and request.path.startswith("/v1/"):
            scope = headers.get("stripe-account", "")  # its keys hold for all endpoints
        first, fingerprint = self.remembered.get((scope, key)), _fingerprint(request)
        if first is None or first.response is None:
            response = self._perform(request, stated)
            self._remember(scope, key, _Kept(response, fingerprint))
            return response
        if first.fingerprint != fingerprint:
            return _error(400, "This idempotency key was used for another request.", type="idempotency_error")
        return first.response

    def _perform(self, request: Request, stated: Answer | None) -> Response:
        new = secrets.token_hex(12)
        if request.method in ("GET", "HEAD"):  # a page that shows the answer must not keep changing
            new = hashlib.sha256(request.target.encode()).hexdigest()[:24]
        response = self._default(request, new)
        if stated:
            usual = response.body if response else b""
            text = usual if stated.body is None else stated.body.replace("{id}", new).encode()
            response = Response(stated.status, {**_JSON, **stated.headers}, text)
        if response is None:
            raise Unsupported(f"reading an upload of more than {_LARGEST >> 20} MB")
        if request.method == "POST" and response.status < 300:
            self._remember(f"{request.path.rstrip('/')}/{new}", "", _Kept(response._replace(status=200)))
        return response

    def _default(self, request: Request, new: str) -> Response | None:
        method, path, body = request.method, request.path, request.body
        created = Response(200, _JSON, json.dumps({"id": new}).encode())
        if method in ("GET", "HEAD"):
            return self.remembered.get((path, ""), _Kept(created)).response
        if method == "DELETE":
            self._remember(path, "", _Kept(Response(404, _JSON, b"{}")))
        elif method == "PUT" and len(body) > _LARGEST:
            self._remember(path, "", _Kept(None))
        elif method == "PUT":
            tag = {"etag": f'"{hashlib.md5(body, usedforsecurity=False).hexdigest()}"'}
            kind = request.headers.get("content-type", "application/octet-stream")
            self._remember(path, "", _Kept(Response(200, {"content-type": kind, **tag}, body)))
            created = created._replace(headers=_JSON | tag)
        is_aws = "x-amz-content-sha256" in request.headers  # its clients may take JSON for an error
        return created._replace(body=b"") if is_aws else created

    def _remember(self, scope: str, key: str, kept: _Kept) -> None:
        self._size += _size_of(kept) - _size_of(self.remembered.pop((scope, key), None))
        self.remembered[scope, key] = kept
        while self._size > _REMEMBERED:
            self._size -= _size_of(self.remembered.pop(next(iter(self.remembered))))

    def restore(self, remembered: Memory) -> None:
        """Remember this, and nothing else."""
        self.remembered, self._size = dict(remembered), sum(map(_size_of, remembered.values()))

    # -- SMTP ---------------------------------------------------------------------------------------------

    def serve_mail(self) -> SMTP:
        """The protocol for a connection.  Every login is accepted."""
        return _Smtp(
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
        """Accept a mail, and keep the text of the latest one to each address."""
        await self._while_paused()
        if self.fault:
            return "451 Try again later"
        parts = email.message_from_bytes(envelope.content).walk()
        texts = (part.get_payload(decode=True) for part in parts if part.get_content_maintype() == "text")
        text = b"\n".join(text[:_LARGEST] for text in texts if isinstance(text, bytes))
        for address in envelope.rcpt_tos:
            self._remember(f"mailto:{address.lower()}", "", _Kept(Response(200, {}, text)))
        return "250 OK"

    def mail_to(self, address: str) -> str:
        """The text of the latest mail to an address; empty if there is none."""
        kept = self.remembered.get((f"mailto:{address.lower()}", ""))
        return kept.response.body.decode(errors="replace") if kept and kept.response else ""


def _encoded(link: h11.Connection, request: h11.Request, response: Response) -> bytes:
    body = b"" if response.status in (204, 304) else response.body
    length = str(len(body))
    if request.method == b"HEAD":
        length = response.headers.get("content-length", length)
    headers = [
        (k.encode(), v.encode("latin-1")) for k, v in {**response.headers, "content-length": length}.items()
    ]
    head = h11.Response(
        status_code=response.status, headers=headers, reason=responses.get(response.status, "")
    )
    data = h11.Data(b"" if request.method == b"HEAD" else body)
    return link.send(head) + link.send(data) + link.send(h11.EndOfMessage())


def _size_of(kept: _Kept | None) -> int:
    if kept is None:
        return 0
    return 1000 + len(kept.response.body if kept.response else b"")


def _error(status: int, message: str, **more: str) -> Response:
    return Response(status, _JSON, json.dumps({"error": {"message": message, **more}}).encode())


def _fingerprint(request: Request) -> bytes:
    """Equal for requests with the same parameters, in whatever order and spelling."""
    kind, text = request.headers.get("content-type", ""), request.body.decode(errors="surrogateescape")
    if boundary := re.search(r'boundary="?([^";]+)', kind):
        text = text.replace(boundary[1], "")
    elif "urlencoded" in kind:
        fields = parse_qsl(text, keep_blank_values=True, errors="surrogateescape")
        text = repr(sorted(fields, key=lambda field: field[0]))
    else:
        with contextlib.suppress(ValueError, RecursionError):
            text = json.dumps(json.loads(text), sort_keys=True)
    return hashlib.sha256(ascii((request.path, sorted(request.query.items()), text)).encode()).digest()
