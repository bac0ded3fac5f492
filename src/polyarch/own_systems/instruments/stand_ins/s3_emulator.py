"""Lets moto, of the extra ``s3``, answer requests for S3.

It runs in this process and not as a server, because only here can its state be saved and restored."""

from __future__ import annotations

import copy
import copyreg
import dataclasses
import re
import warnings
from collections.abc import Sequence
from typing import Any
from urllib.parse import quote

from moto.core.model_instances import reset_model_data
from moto.core.models import DEFAULT_ACCOUNT_ID
from moto.core.request import Request as MotoRequest
from moto.s3.models import FakeKey, s3_backends
from moto.s3.responses import S3Response

from polyarch.own_systems.instruments.stand_ins.messages import Request, Response, Unsupported

_SELECTORS = re.compile(
    r"acl|attributes|cors|delete|encryption|legal-hold|lifecycle|location|object-lock|ownershipControls|policy"
    r"|publicAccessBlock|retention|tagging|uploads|uploadId|partNumber|versionId|versioning|versions|website"
    r"|list-type|prefix|delimiter|encoding-type|fetch-owner|start-after|continuation-token|[\w-]*marker"
    r"|max-\w+|response-[\w-]+"
)
"""moto takes a request with a parameter that it does not know for a plain upload, download or listing."""
_RECEIVED = 1 << 30
"""Bytes of uploads after which no more are accepted, because moto keeps them in memory."""

warnings.filterwarnings("ignore", "S3 key was not disposed of in time")  # a rewind drops them


@dataclasses.dataclass(frozen=True, eq=False)
class State:
    """A copy of moto's S3."""

    fields: dict[str, Any]
    accounts: dict[str, tuple[str, str]]
    received: int


class _SavedKey:
    """An object in a snapshot, which needs no file of its own.  A copy of it is moto's object again."""

    def __reduce__(self) -> tuple[Any, ...]:
        return FakeKey.__new__, (FakeKey,), vars(self)


class Emulator:
    """moto's S3, of which a process has only one."""

    def __init__(self) -> None:
        self._backend = s3_backends[DEFAULT_ACCOUNT_ID]["aws"]
        self._received = 0
        self._contents: dict[bytes, bytes] = {}
        """Those of all snapshots, each once."""
        self._current: State | None = None
        """The snapshot of the present state, if there is one."""

    def respond(self, request: Request, bucket: str, key: str, selectors: Sequence[str]) -> Response | None:
        """None if moto cannot answer."""
        if not all(map(_SELECTORS.fullmatch, selectors)) or "x-amz-write-offset-bytes" in request.headers:
            return None
        if request.method not in ("GET", "HEAD"):
            if self._received + len(request.body) > _RECEIVED:
                raise Unsupported(f"more than {_RECEIVED >> 30} GB of uploads")
            self._current, self._received = None, self._received + len(request.body)
        if request.method == "PUT" and not key and not selectors:
            return Response(200, {})
        try:
            if bucket and bucket not in self._backend.buckets:
                self._backend.create_bucket(bucket, "us-east-1")
            return _dispatch(request, bucket, key)
        except Exception:  # moto has no common class for what it lacks
            return None
        finally:
            reset_model_data()  # it would keep every object that has ever existed

    def clear(self) -> None:
        """Remove all buckets."""
        self._backend.reset()
        self._current, self._received = None, 0

    def snapshot(self) -> State:
        """The state, for ``restore``."""
        if self._current is None:
            copyreg.dispatch_table[FakeKey] = self._saved
            try:
                fields = copy.deepcopy(vars(self._backend))
            finally:
                del copyreg.dispatch_table[FakeKey]
            self._current = State(fields, dict(s3_backends.bucket_accounts), self._received)
            reset_model_data()  # or moto's next reset would close the copies too
        return self._current

    def _saved(self, key: FakeKey) -> tuple[Any, ...]:
        fields = key.__getstate__()
        fields["value"] = self._contents.setdefault(fields["value"], fields["value"])
        return _SavedKey, (), fields

    def restore(self, state: State) -> None:
        """Return to a snapshot."""
        if state is not self._current:
            self.clear()
            vars(self._backend).update(copy.deepcopy(state.fields))
            s3_backends.bucket_accounts.update(state.accounts)
            self._current, self._received = state, state.received


def _dispatch(request: Request, bucket: str, key: str) -> Response:
    path = f"{bucket}/{quote(key)}" if key else bucket
    url = f"https://s3.amazonaws.com/{path}{request.target[len(request.path) :]}"
    headers = {**request.headers, "host": "s3.amazonaws.com", "content-length": str(len(request.body))}
    headers["authorization"] = "accepted"  # without one, moto applies the ACLs
    if "form-urlencoded" in headers.get("content-type", ""):
        del headers["content-type"]  # the default of curl and urllib, with which moto would drop the body
    asked = MotoRequest.from_primitives(request.method, url, headers, request.body)
    dispatch = S3Response.key_dispatch if key else S3Response.bucket_dispatch
    status, answered, body = dispatch(asked, url, asked.headers)
    lines = {name.lower(): str(value) for name, value in answered.items() if value is not None}
    return Response(int(status), lines, body.encode() if isinstance(body, str) else body or b"")
