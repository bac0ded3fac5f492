"""The stand-in for S3, which all hosts of a run share.  Every bucket exists, and every signature is valid.

Most applications only put, get and delete whole objects.  That is done here, because it needs no extra and
costs almost nothing under load.  At the first request for anything else, moto takes the objects over."""

from __future__ import annotations

import asyncio
import hashlib
import importlib
import re
from email.utils import formatdate
from typing import TYPE_CHECKING, NamedTuple
from urllib.parse import unquote

from polyarch.own_systems.instruments.stand_ins.messages import LARGEST, Request, Response, Unsupported

if TYPE_CHECKING:
    from polyarch.own_systems.instruments.stand_ins.s3_emulator import Emulator, State

EMULATOR = "polyarch.own_systems.instruments.stand_ins.s3_emulator"
_ENDPOINT = re.compile(
    r"(?:(?P<bucket>.+)\.)?(?:s3[.-].+|storage\.googleapis\.com|[^.]+\.digitaloceanspaces\.com"
    r"|[^.]+(?:\.eu)?\.r2\.cloudflarestorage\.com)"
)
_SIGNATURE = re.compile(r"(?i)x-amz-.*|x-id|AWSAccessKeyId|Signature|Expires|content-type")
"""Parameters of a query that do not select an operation."""
_CONDITIONS = re.compile(r"range|if-.*|x-amz-(copy-source|rename-source|write-offset-bytes)")
_RETURNED = re.compile(r"content-(type|encoding|disposition|language)|cache-control|expires|x-amz-meta-.*")
_KEPT = 256 << 20
"""Bytes of distinct contents.  The oldest are dropped, so that a load of uploads cannot fill the memory."""


class _Object(NamedTuple):
    upload: Request
    """Without its body."""
    digest: str
    size: int
    modified: str


class Snapshot(NamedTuple):
    """The state of an ``ObjectStore``."""

    objects: dict[tuple[str, str], _Object]
    emulated: State | None


def error(status: int, code: str, message: str) -> Response:
    """An error as clients of S3 expect it."""
    body = f"<Error><Code>{code}</Code><Message>{message}</Message></Error>"
    return Response(status, {"content-type": "application/xml"}, body.encode())


class ObjectStore:
    """Buckets and their objects."""

    def __init__(self) -> None:
        self._objects: dict[tuple[str, str], _Object] = {}
        """By bucket and key."""
        self._contents: dict[str, bytes] = {}
        self._size = 0
        self._hosts: set[str] = set()
        self._bucket_hosts: set[str] = set()
        """The hosts of unknown providers that have turned out to name a bucket."""
        self._emulator: Emulator | None = None
        self._is_emulated = False

    def serves(self, request: Request) -> bool:
        """Whether a request is meant for S3.  One for a public object has no signature."""
        query, login = request.query, request.headers.get("authorization", "")
        if scope := re.search(r"/([\w-]+)/aws4_request", login + query.get("X-Amz-Credential", "")):
            return scope[1] == "s3"
        is_signed = "x-amz-content-sha256" in request.headers or login.startswith("AWS ")
        is_presigned = {"AWSAccessKeyId", "Expires"} <= query.keys()
        is_known = request.host in self._hosts or re.search(r"(^|\.)s3[.-]", request.host)
        return bool(is_signed or is_presigned or is_known)

    def snapshot(self) -> Snapshot:
        """It shares the objects' contents."""
        emulated = self._emulator.snapshot() if self._emulator and self._is_emulated else None
        return Snapshot(dict(self._objects), emulated)

    def restore(self, snapshot: Snapshot) -> None:
        """Return to a snapshot."""
        self._objects, self._is_emulated = dict(snapshot.objects), snapshot.emulated is not None
        if self._bucket_hosts:
            self._relocate()
        if self._emulator and snapshot.emulated:
            self._emulator.restore(snapshot.emulated)

    async def respond(self, request: Request) -> Response:
        """``Unsupported`` if neither this store nor moto can answer."""
        if len(request.body) > LARGEST:
            raise Unsupported(f"uploads of more than {LARGEST >> 20} MB in one request")
        request = _decoded(request)
        selectors = [name for name in request.query if not _SIGNATURE.fullmatch(name)]
        self._learn_addressing(request, selectors)
        bucket, key = self._place(request)
        features = [*selectors, *filter(_CONDITIONS.fullmatch, request.headers)]
        if not self._is_emulated and not features:
            if key and request.method in ("PUT", "GET", "HEAD", "DELETE"):
                return self._plain(request, (bucket, key))
            if not key and request.method in ("PUT", "HEAD"):
                return Response(200, {})
        operation = f"{request.method} of {'an object' if key else 'a bucket'}"
        if features:
            operation += " with " + re.sub(r"[^\w-]", "", features[0])[:30]
        emulator = await self._hand_over(operation)
        if (response := emulator.respond(request, bucket, key, selectors)) is None:
            raise Unsupported(operation)
        return response

    def _place(self, request: Request) -> tuple[str, str]:
        """The bucket and the key."""
        path, known = unquote(request.path[1:]), _ENDPOINT.fullmatch(request.host)
        if known and known["bucket"]:
            return known["bucket"], path
        if request.host in self._bucket_hosts:
            return request.host.partition(".")[0], path
        bucket, _, key = path.partition("/")
        return bucket, key

    def _learn_addressing(self, request: Request, selectors: list[str]) -> None:
        """An unknown provider has the bucket in the path, until a request makes no sense that way."""
        self._hosts.add(request.host)
        bucket, key = self._place(request)
        if key or request.host in self._bucket_hosts or _ENDPOINT.fullmatch(request.host):
            return
        is_upload = request.method == "PUT" and request.body and b"<CreateBucket" not in request.body[:200]
        is_object = (is_upload and not selectors) or (request.method, selectors) == ("POST", ["uploads"])
        is_file_name = re.search(r"[^a-z0-9.-]|\.\w{3,4}$|^.{1,2}$", bucket)
        if is_object or is_file_name or (selectors and not bucket):
            if self._is_emulated:
                raise Unsupported("this provider's buckets in host names (use path-style addressing)")
            self._bucket_hosts.add(request.host)
            self._relocate()

    def _relocate(self) -> None:
        self._objects = {self._place(one.upload): one for one in self._objects.values()}

    def _plain(self, request: Request, place: tuple[str, str]) -> Response:
        if request.method == "DELETE":
            self._objects.pop(place, None)
            return Response(204, {})
        if request.method == "PUT":
            digest, now = self._keep(request.body), formatdate(usegmt=True)
            self._objects[place] = _Object(request._replace(body=b""), digest, len(request.body), now)
            return Response(200, {"etag": f'"{digest}"'})
        if (found := self._objects.get(place)) is None:
            return error(404, "NoSuchKey", "No object has this key.")
        headers = {name: value for name, value in found.upload.headers.items() if _RETURNED.fullmatch(name)}
        headers.setdefault("content-type", "binary/octet-stream")
        headers |= {"etag": f'"{found.digest}"', "last-modified": found.modified}
        if request.method == "HEAD":
            return Response(200, {**headers, "content-length": str(found.size)})
        return Response(200, headers, self._content(found))

    def _keep(self, content: bytes) -> str:
        digest = hashlib.md5(content, usedforsecurity=False).hexdigest()
        self._size += len(content) - len(self._contents.pop(digest, b""))
        self._contents[digest] = content
        while self._size > _KEPT:
            self._size -= len(self._contents.pop(next(iter(self._contents))))
        return digest

    def _content(self, one: _Object) -> bytes:
        if one.digest not in self._contents:
            raise Unsupported(f"reading more than the latest {_KEPT >> 20} MB of uploads")
        return self._contents[one.digest]

    async def _hand_over(self, operation: str) -> Emulator:
        if self._emulator is None:
            try:  # the import is slow, and the wires share this event loop
                module = await asyncio.to_thread(importlib.import_module, EMULATOR)
            except ImportError:
                raise Unsupported(f"{operation} (install polyarch[s3] for that)") from None
            self._emulator = self._emulator or module.Emulator()
        if not self._is_emulated:
            self._emulator.clear()
            for (bucket, key), one in self._objects.items():
                copied = self._emulator.respond(one.upload._replace(body=self._content(one)), bucket, key, ())
                if copied is None or copied.status != 200:
                    raise Unsupported(f"{operation} after an upload that moto refuses")
            self._objects, self._is_emulated = {}, True
        return self._emulator


def _decoded(request: Request) -> Request:
    """An upload without S3's encoding ``aws-chunked``.  Its trailers become headers."""
    if "x-amz-decoded-content-length" not in request.headers:
        return request
    chunks, at, head = [], 0, re.compile(rb"([0-9a-fA-F]{1,8})[^\r]*\r\n")
    while (line := head.match(request.body, at)) and (size := int(line[1], 16)):
        chunks.append(request.body[line.end() : line.end() + size])
        at = line.end() + size + 2
    headers = {**request.headers, "x-amz-content-sha256": "UNSIGNED-PAYLOAD"}
    headers.update(re.findall(r"(x-amz-checksum-\w+):(\S+)", request.body[at:].decode("latin-1")))
    for name in "x-amz-decoded-content-length", "x-amz-trailer":
        headers.pop(name, None)
    if encoding := headers.pop("content-encoding", "").replace("aws-chunked", "").strip(", "):
        headers["content-encoding"] = encoding
    return request._replace(headers=headers, body=b"".join(chunks))
