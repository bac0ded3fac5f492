"""Records the messages of a live process in a file of the run's folder.

Only a process that is to be recorded has an ``Observer``, which the runtime calls wherever a message passes.
A line is written for each message when it is sent, including the message that was being handled then, and one
when it arrives.  Both ends identify a message by its connection and its number there; an HTTP request carries
its name in a header.  Written lines survive when the process is killed.
"""

from __future__ import annotations

import contextlib
import os
import time
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path
from typing import Any, TypeVar

import msgspec

from polyarch.core import Failure, Request, Response, Task, Timeout
from polyarch.core.picture import Snapshot, has_picture, snapshot_of
from polyarch.core.wire import ANSWER, FAILURE, ONEWAY, REQUEST

T = TypeVar("T")

FOLDER = "messages"
"""The folder of the files, one for each incarnation of a process."""
_MOST = 256 << 20
"""Maximum size of such a file in bytes."""
_LONG = 600
"""Size in bytes above which only the name of a message is recorded."""
_FEW = 4
"""The most nodes of a process whose pictures are looked at after every event."""
_LOOK_NS = 50_000_000
"""Time between two looks at the pictures of more nodes."""
_NAME = "polyarch-message"
_encode = msgspec.json.Encoder().encode
_decode = msgspec.msgpack.Decoder().decode


class _Ready(deque[Any]):
    """A queue that preserves the cause of functions that run later in the same turn."""

    def __init__(self, observer: Observer, waiting: Iterable[Any]) -> None:
        self.observer = observer
        super().__init__(waiting)

    def append(self, entry: Any) -> None:
        function, arguments = entry
        super().append((self.observer.run, (self.observer.cause, function, arguments)))


class _Respond:
    """Wraps the function that answers an HTTP request, to record the answer."""

    def __init__(self, respond: Any, told: Callable[[int], None]) -> None:
        self._respond = respond
        self._told = told

    def __call__(self, status: int, *rest: Any) -> None:
        self._told(status)
        self._respond(status, *rest)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._respond, name)


class Observer:
    """Records the messages of a process, its nodes' pictures, and the leader according to them."""

    def __init__(self, process: Any, *, led: bool) -> None:
        folder = process.folder / FOLDER
        folder.mkdir(exist_ok=True)
        self.process = process
        self.cause = ""
        """The message that is being handled."""
        file = folder / f"{process.name}.{process.incarnation}"
        self._file = os.open(file, os.O_CREAT | os.O_WRONLY | os.O_APPEND, 0o600)
        self._lines: list[bytes] = []
        self._written = 0
        self._led = led
        self._leader: Any = None
        self._pictures: dict[str, Snapshot] = {}
        self._next_look = 0
        self._numbers = 0
        self._frames: dict[tuple[Any, bool], int] = {}
        """Numbers of sent and received frames of each connection."""
        self._names: dict[Any, str] = {}
        self._asked: dict[tuple[Any, int], tuple[str, str, int, str, str]] = {}
        """Received requests: name of the message, its method, operation, sender and receiver."""
        self._why: dict[int, tuple[int, str]] = {}
        """By identity of a frame that waits to be sent: since when, and its cause."""
        self._unsent: dict[int, bytes] = {}
        """By number of the call: requests for which there is no connection yet."""
        self._awaited: dict[int, tuple[str, str, str, str, int]] = {}
        """By number of the call: name of its request, its method, sender, receiver and operation."""
        self._http: dict[tuple[Any, int], tuple[str, str, str]] = {}
        process.ready = _Ready(self, process.ready)

    # -- output --------------------------------------------------------------------------------

    def _note(self, *entry: Any) -> None:
        if self._written < _MOST:
            self._lines.append(_encode(entry))

    def _now(self) -> int:
        return time.monotonic_ns() - self.process.epoch  # type: ignore[no-any-return]

    def _sent(
        self, name: str, kind: int, method: str, source: str, target: str, operation: int, says: Any,
        *, call: str = "", at: int | None = None, cause: str | None = None,
    ) -> None:  # fmt: skip
        why = self.cause if cause is None else cause
        self._note(
            "sent",
            self._now() if at is None else at,
            name,
            kind,
            method,
            source,
            target,
            operation,
            why,
            call,
            says,
        )

    def _arrived(self, name: str) -> None:
        self._note("arrived", self._now(), name)

    def _new(self) -> str:
        self._numbers += 1
        return f"{self.process.name}.{self.process.incarnation}.{self._numbers}"

    def note_leader(self) -> None:
        """Record the leader if it has changed."""
        if self._led and (leader := self.process.leader()) != self._leader:
            self._leader = leader
            self._note("leads", self._now(), *(leader or (0, "")))

    def _note_pictures(self) -> None:
        """Record the pictures that have changed."""
        now = self._now()
        if now < self._next_look:
            return
        envs = [env for env in self.process.envs.values() if has_picture(env.declared)]
        few = len(envs) <= _FEW
        self._next_look = now if few else now + _LOOK_NS
        for env in envs:
            if env.up and env.inbox is None:
                picture = snapshot_of(env.node)
                if picture != self._pictures.get(env.address):
                    is_first = env.address not in self._pictures
                    self._pictures[env.address] = picture
                    self._note("picture", now, env.address, self.cause if few else "", is_first, picture)

    def flush(self) -> None:
        """Write the pending lines to the file."""
        self._note_pictures()
        if self._lines:
            data = b"\n".join([*self._lines, b""])
            self._written += os.write(self._file, data)
            self._lines.clear()

    # -- waiting: the cause is preserved ---------------------------------------------

    def run(self, cause: str, function: Callable[..., T], arguments: tuple[Any, ...]) -> T:
        """Run a function with a known cause."""
        before, self.cause = self.cause, cause
        try:
            return function(*arguments)
        finally:
            self._note_pictures()
            self.cause = before

    def keep_cause(self, function: Callable[..., T]) -> Callable[..., T]:
        """Wrap a callback so that it runs with the current cause."""
        cause = self.cause
        return lambda *arguments: self.run(cause, function, arguments)

    # -- frames -----------------------------------------------------------------------------------------

    def _frame(self, connection: Any, ours: bool) -> str:
        """The name of the next frame of a connection, which is the same at both ends."""
        number = self._frames[connection, ours] = self._frames.get((connection, ours), 0) + 1
        opened = connection.link is not None
        name = self._names.get(connection)
        if name is None:
            ports = [connection._transport.get_extra_info(end)[1] for end in ("sockname", "peername")]
            name = self._names[connection] = "-".join(map(str, ports if opened else reversed(ports)))
        return f"{name}{'>' if opened == ours else '<'}{number}"

    def _leaves(self, connection: Any, data: bytes, name: str) -> None:
        """A frame is sent on a connection; None: it was lost."""
        at, cause = self._why.pop(id(data), (self._now(), self.cause))
        frame, short = _decode(data), len(data) <= _LONG
        kind = frame[0]
        if kind == REQUEST:
            _, number, to, sender, method, arguments, operation, _ = frame
            self._unsent.pop(number, None)
            self._awaited[number] = name, method, sender, to, operation
            self._sent(
                name, kind, method, sender, to, operation, arguments if short else None, at=at, cause=cause
            )
        elif kind == ONEWAY:
            _, to, sender, method, arguments, operation, _ = frame
            self._sent(
                name, kind, method, sender, to, operation, arguments if short else None, at=at, cause=cause
            )
        elif connection is not None and (asked := self._asked.pop((connection, frame[1]), None)):
            call, method, operation, sender, to = asked
            says = (frame[2] if short else None,)
            self._sent(name, kind, method, to, sender, operation, says, call=call, at=at, cause=cause)

    def frame_sent(self, connection: Any, data: bytes) -> None:
        """Record a frame that is sent on a connection."""
        self._leaves(connection, data, self._frame(connection, True))

    def frame_queued(self, data: bytes, call: int) -> None:
        """Remember the time and cause of a frame that waits for its connection to open."""
        self._why.setdefault(id(data), (self._now(), self.cause))
        if call:
            self._unsent[call] = data

    def frame_held(self, data: bytes) -> None:
        """Remember the time and cause of a frame that a fault may delay."""
        self._why[id(data)] = self._now(), self.cause

    def frame_lost(self, connection: Any, data: bytes) -> None:
        """Record a frame that a fault dropped.  Only an answer needs its connection."""
        self._leaves(connection, data, self._new())

    def call_failed(self, call: int, failure: Failure) -> str:
        """Record that a call ends without an answer, and return the cause with which its task resumes."""
        is_timeout = failure.code == Timeout.code  # Broken is a subclass of Timeout
        if call in self._unsent and not is_timeout:  # the host has refused the connection
            name = self._new()
            self._leaves(None, self._unsent[call], name)
            self._arrived(name)
        request = self._awaited.pop(call, None)
        if request is None:
            return self.cause
        return request[0] if is_timeout else self._refuse(*request, failure.code)

    def _refuse(self, name: str, method: str, source: str, to: str, operation: int, code: str) -> str:
        """Record that the host refused a request in place of its process, and return the refusal's name."""
        refusal = self._new()
        self._sent(refusal, FAILURE, method, to, source, operation, (code,), call=name, cause=name)
        self._arrived(refusal)
        return refusal

    def handle_frame(self, connection: Any, frame: Any, size: int) -> None:
        """Record an arriving frame, and pass it to the process."""
        name = self._frame(connection, False)
        self._arrived(name)
        if frame and frame[0] == REQUEST and len(frame) == 8:
            _, call, to, sender, method, _, operation, _ = frame
            self._asked[connection, call] = name, method, operation, sender, to
        elif frame and frame[0] in (ANSWER, FAILURE) and len(frame) > 1:
            self._awaited.pop(frame[1], None)
        self.run(name, self.process.handle, (connection, frame, size))

    # -- HTTP -------------------------------------------------------------------------------------------

    def http_sent(self, task: Task, token: int, to: str, request: Request) -> Request:
        """Record an outgoing request, and return it with its name in a header."""
        name, source = self._new(), task.env.address
        self._sent(name, REQUEST, "http", source, to, task.operation, (f"{request.method} {request.target}",))
        self._http[task, token] = name, source, to
        return msgspec.structs.replace(request, headers={**request.headers, _NAME: name})

    def http_answered(self, task: Task, token: int, value: Any) -> str:
        """Record an arriving response, and return the cause with which the task resumes."""
        name, _, _ = self._http.pop((task, token), ("", "", ""))
        if not name or not isinstance(value, Response):
            return self.cause
        self._arrived(f"{name}!")
        return f"{name}!"

    def http_failed(self, task: Task, token: int, operation: int, failure: Failure) -> str:
        """Record a failed request, and return the cause with which the task resumes."""
        name, source, to = self._http.pop((task, token), ("", "", ""))
        if not name:
            return self.cause
        self._arrived(name)
        return self._refuse(name, "http", source, to, operation, failure.code)

    def handle_http(
        self, address: str, handler: Callable[..., None],
        method: str, target: str, headers: Any, body: bytes, respond: Any,
    ) -> None:  # fmt: skip
        """Pass an arriving request to a node's handler, and record the request and its response."""
        name = headers.get(_NAME, "")
        if not name:  # from another program
            handler(method, target, headers, body, respond)
            return
        headers = {key: value for key, value in headers.items() if key != _NAME}
        self._arrived(name)

        def answered(status: int) -> None:
            self._sent(f"{name}!", ANSWER, "http", address, "", 0, (status,), call=name)

        self.run(name, handler, (method, target, headers, body, _Respond(respond, answered)))


def observed(folder: Path, read: dict[str, int]) -> Iterator[tuple[str, list[Any]]]:
    """The recorded lines of a run's processes, with the process.  ``read``: how many bytes of each file were
    already read; it is updated.  The last line of a killed process may be incomplete."""
    for file in sorted((folder / FOLDER).glob("*")):
        with file.open("rb") as opened:
            opened.seek(read.get(file.name, 0))
            data = opened.read()
        whole = data.rfind(b"\n") + 1
        read[file.name] = read.get(file.name, 0) + whole
        for line in data[:whole].splitlines():
            with contextlib.suppress(msgspec.DecodeError):
                yield file.name.rpartition(".")[0], msgspec.json.decode(line)
