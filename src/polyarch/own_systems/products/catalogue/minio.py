"""MinIO: the program that replaces its image, and how its objects are read and written through S3's API."""

from __future__ import annotations

import hashlib
import hmac
import json
import re
import time
from collections.abc import Mapping, Sequence
from typing import NamedTuple
from urllib.parse import quote, unquote_plus
from xml.etree import ElementTree

from polyarch.own_systems.products.configuration import Account
from polyarch.own_systems.products.documents import Document, DocumentStore, Listed, reader
from polyarch.own_systems.products.greetings import HTTP, Greeting
from polyarch.own_systems.products.product import Product
from polyarch.own_systems.products.programs import Container, Program, command_of, required

_MOST_BYTES = 256 << 20
"""Of a bucket, whose objects are kept in memory."""
_REGION = "us-east-1"
_KEPT = re.compile(r"content-(type|encoding|disposition|language)|cache-control|expires|x-amz-meta-.*")


def _on_local(container: Container) -> Program:
    program = required(container.path, "minio", "install MinIO")
    line = " ".join(container.words)
    folder = re.search(r"\bserver\b.*?\s(/[\w./-]+)", line)
    port = re.search(r"--address[ =]\W?[\w.]*:(\d+)", line)
    return Program(
        "MinIO",
        _command(container, program),
        (int(port[1]) if port else 9000,),
        {"MINIO_UPDATE": "off", "MINIO_CALLHOME_ENABLE": "off"},
        volumes=(folder[1].rstrip("/") if folder else "/data",),
    )


def _command(container: Container, program: str) -> tuple[str, ...]:
    """The image puts the program's name before its subcommand."""
    words = container.words or ("server", "/data")
    return (program, *words) if words[0] == "server" else command_of(container, program, "minio")


class _Entry(NamedTuple):
    """An object in a listing."""

    key: str
    tag: str
    modified: str
    size: int


class Minio(DocumentStore):
    """Only the current version of each object counts."""

    unit, folder = "file", "/data"

    def __init__(self, path: str, login: tuple[str, str]) -> None:
        super().__init__(path, login)
        self.region = ""
        self._known: dict[str, dict[_Entry, Document]] = {}

    def headers(self, method: str, target: str, body: bytes, given: Mapping[str, str]) -> Mapping[str, str]:
        """AWS Signature Version 4.  The target must be in its canonical form."""
        now, digest = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime()), hashlib.sha256(body).hexdigest()
        headers = {**given, "host": "localhost", "x-amz-content-sha256": digest, "x-amz-date": now}
        names = sorted(name for name in headers if name == "host" or name.startswith("x-amz-"))
        lines = "".join(f"{name}:{' '.join(headers[name].split())}\n" for name in names)
        request = "\n".join([method, *target.partition("?")[::2], lines, ";".join(names), digest])
        scope = f"{now[:8]}/{self.region or _REGION}/s3/aws4_request"
        text = f"AWS4-HMAC-SHA256\n{now}\n{scope}\n{hashlib.sha256(request.encode('latin-1')).hexdigest()}"
        key = f"AWS4{self.login.password}".encode()
        for part in (*scope.split("/"), text):
            key = hmac.digest(key, part.encode(), "sha256")
        fields = (
            f"Credential={self.login.user}/{scope}, SignedHeaders={';'.join(names)}, Signature={key.hex()}"
        )
        return headers | {"authorization": f"AWS4-HMAC-SHA256 {fields}"}

    def collections(self) -> dict[str, Listed]:
        found = {}
        for bucket in ElementTree.fromstring(self.send("GET", "/").body).iterfind(".//{*}Bucket"):
            name = bucket.findtext("{*}Name", "")
            if not self.region:  # this request and the list of buckets accept any
                self.region = (
                    ElementTree.fromstring(self.send("GET", f"/{name}?location=").body).text or _REGION
                )
            entries = self._entries(name)
            policy = self.send("GET", f"/{name}?policy=", allow=404)
            definition = _in_order(json.loads(policy.body)) if policy.status == 200 else None
            is_large = sum(entry.size for entry in entries) > _MOST_BYTES
            obstacle = f"it holds more than {_MOST_BYTES >> 20} MB" if is_large else ""
            found[name] = Listed(json.dumps(definition, sort_keys=True), entries, len(entries), obstacle)
        return found

    def _entries(self, bucket: str) -> tuple[_Entry, ...]:
        found, more = list[_Entry](), ""
        while True:
            page = ElementTree.fromstring(
                self.send("GET", f"/{bucket}?{more}encoding-type=url&list-type=2").body
            )
            for one in page.iterfind("{*}Contents"):
                key, tag, modified, size = (
                    one.findtext(f"{{*}}{name}", "") for name in ("Key", "ETag", "LastModified", "Size")
                )
                found.append(_Entry(unquote_plus(key), tag, modified, int(size)))
            if not (token := page.findtext("{*}NextContinuationToken")):
                return tuple(found)
            more = f"continuation-token={quote(token, safe='')}&"

    def documents(self, name: str) -> list[Document]:
        known = self._known.get(name, {})
        self._known[name] = {
            one: known.get(one) or self._object(name, one.key) for one in self._entries(name)
        }
        return [*self._known[name].values()]

    def _object(self, bucket: str, key: str) -> Document:
        answer = self.send("GET", f"/{bucket}/{quote(key)}")
        headers = tuple(sorted(pair for pair in answer.headers.items() if _KEPT.fullmatch(pair[0])))
        value = f"contents {hashlib.sha256(answer.body).hexdigest()[:8]}"
        return Document(key, json.dumps(value), (headers, answer.body))

    def create(self, name: str, definition: str) -> None:
        self.send("PUT", f"/{name}")
        if json.loads(definition):
            self.send("PUT", f"/{name}?policy=", definition.encode())

    def drop(self, name: str) -> None:
        self.send("DELETE", f"/{name}", headers={"x-minio-force-delete": "true"})

    def write(self, name: str, deleted: Sequence[Document], added: Sequence[Document]) -> None:
        for one in deleted:
            self.send("DELETE", f"/{name}/{quote(one.key)}")
        for one in added:
            headers, body = one.rest
            self.send("PUT", f"/{name}/{quote(one.key)}", body, dict(headers))


def _in_order(policy: object) -> object:
    """MinIO lists a policy's actions in another order each time."""
    if isinstance(policy, dict):
        return {name: _in_order(value) for name, value in policy.items()}
    if isinstance(policy, list):
        return sorted(map(_in_order, policy), key=lambda value: json.dumps(value, sort_keys=True))
    return policy


PRODUCT = Product(
    "MinIO",
    ("minio",),
    _on_local,
    programs=("minio",),
    port=9000,
    greeting=Greeting(HTTP, rb"\r\nServer: MinIO\r\n.*<Code>AccessDenied"),
    accounts=(
        Account("minioadmin", "MINIO_ROOT_USER", "MINIO_ROOT_PASSWORD", default_password="minioadmin"),
        Account("minioadmin", "MINIO_ACCESS_KEY", "MINIO_SECRET_KEY", is_optional=True),
    ),
    read=reader(Minio),
)
