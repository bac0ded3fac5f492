"""The simulated nodes that stand for programs and for their clients.

Messages between programs, and to the services, cross the simulated links.  As in Maelstrom, a client always
reaches its node at once, so its messages bypass the links and their faults.
"""

from __future__ import annotations

import functools
import re
from typing import Any, ClassVar

import msgspec

from polyarch.checking.foreign.chains import Link
from polyarch.checking.foreign.fleet import (
    FOLLOWS_PROTOCOL,
    KEEPS_RUNNING,
    NO_STORM,
    WITHIN_LIMITS,
    Entry,
    Fleet,
)
from polyarch.checking.foreign.protocol import (
    DEFINITE,
    Envelope,
    Topology,
    neighbours,
    printable,
    read_envelope,
    type_of,
)
from polyarch.checking.foreign.schemas import read_closed, rejected_in
from polyarch.checking.foreign.services import SERVICES
from polyarch.core import Future, Node, Refused, Timeout, oneway, rpc
from polyarch.core.errors import Broken, Unreachable
from polyarch.core.messages import Method, schema_of
from polyarch.core.tasks import Timer

Body = dict[str, Any]

_HARNESS = "c0"  # sends init and topology
_NEARBY = 0.0001  # seconds between a client and its node
_STARTING = 30.0  # seconds within which a program must answer init
_STORM = 20_000  # messages of one node in one second
_LONGEST_LINE = 16 << 20
_LAST_WORDS = 10  # lines of standard error
_EPOCH = 1_767_225_600 * 10**9  # 1 January 2026, when simulations begin
_CLIENT = re.compile(r"c\d+")


class Endpoint(Node):
    """Sends and receives lines of the protocol."""

    fleet: Fleet

    @oneway
    def take(self, line: str) -> None:
        """One message."""

    @property
    def _kernel(self) -> Any:
        return self._env.kernel  # type: ignore[attr-defined]

    def post(
        self, src: str, dest: str, kind: str, body: bytes, *, linked: bool, cause: Link | None = None
    ) -> None:
        """Send a message of a type; ``linked``: over the simulated links; ``cause``: what it reacts to."""
        fleet = self.fleet
        if src[0] == "c" or dest[0] == "c":
            fleet.client_messages += 1
        else:
            fleet.server_messages += 1
        number = fleet.client_messages + fleet.server_messages
        line = f'{{"id":{number},"src":"{src}","dest":"{dest}","body":{body.decode(errors="replace")}}}'
        target = fleet.nodes.get("c1" if dest in SERVICES else dest)
        if target is None:
            return
        if linked:
            held = fleet.chains.sent(
                number, Link(1, fleet.requests, self._kernel.now, kind, src, dest), cause
            )
            reference: Any = self.at(target.address, Endpoint)
            message = reference, _labelled(target.__class__, kind[:40]), (line,)
            if held:
                self.after(held, self._env.send, *message)
            else:
                self._env.send(*message)
            return
        target.after(_NEARBY, target.take, line)
        if fleet.log is not None:
            now, sender = self._kernel.now, getattr(self, "name", src)
            fleet.log.append(Entry(now, sender, dest, line.encode(), (now + round(_NEARBY * 1e9),)))


@functools.lru_cache(1024)
def _labelled(receiver: type[Endpoint], kind: str) -> Method:
    """``take`` under the name of a message's type, which traces, counts and recordings show."""
    name = "".join(c if c.isascii() and c.isalnum() else "_" for c in kind)
    method = schema_of(type(receiver.__name__, (receiver,), {})).methods["take"]
    method.name, method.owner = name, receiver
    return method


class Server(Endpoint):
    """One process of the program."""

    topology: Topology | None = None
    """The topology to suggest, if the workload has one."""
    distant: bool = False
    """Whether clients are reached over the simulated links."""

    async def start(self) -> None:
        fleet = self.fleet
        self.name = fleet.names[int(self.address.rpartition("-")[2])]
        self.ready = False
        fleet.nodes[self.name] = self
        # Programs that seed their randomness from the clock must not all see the same time.
        await self.sleep(self.random.between(0.0, 0.02))
        self.clock, self.looked, self.ahead = (
            self.random.below(10**12),
            self._kernel.now,
            self.random.below(10**6),
        )
        self.due: int | None = None
        self.timer: Timer | None = None
        self.unfinished = self.last_errors = b""
        self.second = self.sent = 0
        self.active = self.looked
        """When it last got or sent a message."""
        self.cause: Link | None = None
        self.stray = ""
        """A message that may have been meant as the answer to ``init`` or ``topology``."""
        try:
            self.process = fleet.launch(self.name, self.random.bits64())
        except OSError as error:
            return fleet.violate(KEEPS_RUNNING, f"{self.name} could not be started: {error.strerror}")
        self.setup: list[Body] = [
            {"type": "init", "node_id": self.name, "node_ids": fleet.names, "msg_id": 1}
        ]
        if self.topology:
            self.setup.append(
                {
                    "type": "topology",
                    "topology": neighbours(self.topology, len(fleet.names), fleet.names),
                    "msg_id": 2,
                }
            )
        self.after(_STARTING, self._check_started)
        self._set_up()

    def _set_up(self) -> None:
        self.ready = not self.setup
        if self.setup:
            self.fleet.client_messages += 2
            self.take(
                msgspec.json.encode(
                    {"id": 0, "src": _HARNESS, "dest": self.name, "body": self.setup[0]}
                ).decode()
            )

    def _check_started(self) -> None:
        if self.setup:
            hint = self.stray or (
                "its line lacks a newline"
                if self.unfinished
                else "does it flush its output after each message?"
            )
            self._fail(
                FOLLOWS_PROTOCOL, f"did not answer {self.setup[0]['type']} within {_STARTING:g} s; {hint}"
            )

    @oneway
    def take(self, line: str) -> None:
        self.active, self.cause = self._kernel.now, self.fleet.chains.arrived(line)
        self._step(line.encode() + b"\n")

    def _wake(self) -> None:
        self.timer = self.cause = None
        self._step(b"")

    def _step(self, data: bytes) -> None:
        fleet, kernel = self.fleet, self._kernel
        if fleet.problems:
            return
        if fleet.pace is not None:
            fleet.pace.wait_until(kernel.now * 1e-9)
        # Skew moves only the date: a monotonic clock may drift, but never jumps.
        spec = self._env.process.spec  # type: ignore[attr-defined]
        self.clock += round((kernel.now - self.looked) * spec.drift)
        self.looked = fleet.now = kernel.now
        date = _EPOCH + round(kernel.now * spec.drift) + round(spec.offset * 1e9) + self.ahead
        step = self.process.step(self.clock, date - self.clock, data)
        for note in step.notes:
            fleet.notes[note] = None
        if step.errors:
            self.last_errors = (self.last_errors + step.errors[-4000:])[-4000:]
            if fleet.log is not None:
                fleet.log += (
                    Entry(kernel.now, self.name, "", line, ()) for line in step.errors.splitlines()[-200:]
                )
        if step.output:
            kernel.note(step.output)
            *lines, self.unfinished = (self.unfinished + step.output).split(b"\n")
            for line in lines:
                if not line.strip():
                    fleet.reject(["an empty line on standard output"])
                elif not fleet.problems:
                    self._route(line)
            if len(self.unfinished) > _LONGEST_LINE:
                self._fail(FOLLOWS_PROTOCOL, f"wrote more than {_LONGEST_LINE >> 20} MB without a newline")
        if step.ended:
            self._fail(WITHIN_LIMITS if step.at_limit else KEEPS_RUNNING, step.ended)
        elif step.due is not None and (
            self.timer is None
            or self.due is None
            or step.due < self.due
            or (fleet.traced and step.due != self.due)
        ):
            if self.timer is not None:
                self.timer.cancel()
            self.due, self.timer = step.due, self.after((step.due - self.clock) * 1e-9, self._wake)

    def _envelope(self, line: bytes) -> Envelope:
        try:
            return read_closed(line)
        except msgspec.ValidationError as error:
            message = read_envelope(line)
            self.fleet.reject(
                [f"a message with more than src, dest, body and an integer id ({printable(str(error), 80)})"]
            )
            return message

    def _route(self, line: bytes) -> None:
        fleet = self.fleet
        try:
            message = self._envelope(line)
            kind = type_of(message.body)
        except msgspec.ValidationError as error:
            return self._fail(
                FOLLOWS_PROTOCOL, f"wrote {printable(line, 100)}, which is not a message: {error}"
            )
        except msgspec.DecodeError, UnicodeDecodeError, RecursionError:
            return self._fail(
                FOLLOWS_PROTOCOL, f"wrote {printable(line, 100)!r}, which is not JSON; logs belong on stderr"
            )
        src, dest = message.src, message.dest
        for field, name in ("dest", dest), ("src", src):
            if name not in fleet.addresses and name not in SERVICES and not _CLIENT.fullmatch(name):
                return self._fail(
                    FOLLOWS_PROTOCOL, f"sent {printable(kind)} with the unknown {field} {printable(name)!r}"
                )
        second = self.looked // 10**9
        self.second, self.sent = second, self.sent + (dest[0] != "c") if second == self.second else 0
        if self.sent > _STORM:
            return self._fail(
                NO_STORM, f"sent more than {_STORM:,} messages in one second, the last a {printable(kind)}"
            )
        if dest in fleet.addresses:
            fleet.longest_timer = max(fleet.longest_timer, self.looked - self.active)
            self.active = self.looked
        if dest != _HARNESS:
            linked = self.distant or dest[0] != "c"
            return self.post(src, dest, kind, bytes(message.body), linked=linked, cause=self.cause)
        if self.setup:
            asked, body = self.setup[0], msgspec.json.decode(message.body)
            if body.get("in_reply_to") == asked["msg_id"] and kind == f"{asked['type']}_ok":
                fleet.reject(rejected_in(body) if kind != "init_ok" else ())
                del self.setup[0]
                self.stray = ""
                self.after(_NEARBY, self._set_up)
            elif body.get("in_reply_to") != asked["msg_id"]:
                self.stray = f"{printable(bytes(message.body))} lacks in_reply_to {asked['msg_id']}"
            else:
                wanted = f"{asked['type']}_ok with in_reply_to {asked['msg_id']}"
                self._fail(
                    FOLLOWS_PROTOCOL,
                    f"answered {asked['type']} with {printable(bytes(message.body))}, not {wanted}",
                )

    def _fail(self, promise: str, what: str) -> None:
        lines = [line for line in self.last_errors.splitlines() if line.strip()]
        telling = [line for line in lines if re.search(rb"panic|^\S*(Error|Exception)\b", line)]
        clues = {KEEPS_RUNNING: telling or lines, NO_STORM: telling, WITHIN_LIMITS: lines}.get(promise)
        said = f" (stderr: {printable(clues[-1])})" if clues else ""
        if not self.fleet.problems:
            self.fleet.failed_at = self._kernel.now
            self.fleet.culprit, self.fleet.last_words = self.name, lines[-_LAST_WORDS:]
        self.fleet.violate(promise, f"{self.name} {what}{said}")


class Client(Endpoint):
    """The base of the workloads' clients.  The first client also hosts the services."""

    timeout: ClassVar[float | None] = 3600.0
    patience: float = 5.0
    """Seconds to wait for a reply."""
    roams: bool = False
    """Whether it asks a random node each time, and not always its own."""
    distant: bool = False

    async def start(self) -> None:
        self.number = int(self.address.rpartition("-")[2])
        self.name = f"c{self.number + 1}"
        self.asked = 0
        self.waiting: dict[int, Future[Body]] = {}
        self.fleet.nodes[self.name] = self

    @oneway
    def take(self, line: str) -> None:
        message, cause = read_envelope(line), self.fleet.chains.arrived(line)
        try:
            body = msgspec.json.decode(message.body)
        except msgspec.DecodeError as error:
            return self.fleet.violate(FOLLOWS_PROTOCOL, f"{message.src} sent {printable(line)}: {error}")
        if message.dest in SERVICES:
            services = self.fleet.services
            if message.dest not in services:
                services[message.dest] = SERVICES[message.dest](self.random.fork(message.dest))
            reply = services[message.dest].handle(message.src, body) | {"in_reply_to": body.get("msg_id")}
            self.post(
                message.dest, message.src, reply["type"], msgspec.json.encode(reply), linked=True, cause=cause
            )
        elif type(number := body.get("in_reply_to")) is not int:
            self.fleet.notes["sends clients messages without an integer in_reply_to, which they ignore"] = (
                None
            )
        elif number in self.waiting:
            self.waiting.pop(number).set(body)

    @rpc
    async def started(self) -> None:
        """Wait until every node has been initialised, or one has failed."""
        fleet = self.fleet
        while not fleet.problems and not all(fleet.nodes[name].ready for name in fleet.names):
            await self.sleep(0.01)

    @rpc
    async def ready(self) -> None:
        """Wait until the nodes can be expected to take requests."""
        await self.started()

    @rpc
    async def findings(self) -> tuple[dict[str, float], dict[str, str]]:
        """The fleet's figures and problems."""
        return self.fleet.figures(), self.fleet.problems

    def own_node(self) -> str:
        """The node for the next request."""
        names = self.fleet.names
        return self.random.choice(names) if self.roams else names[self.number % len(names)]

    async def ask(self, request: Body, *, node: str = "", allowed: tuple[int, ...] = ()) -> Body:
        """The reply to a request.  Errors are raised, except those with ``allowed`` codes."""
        node, kind = node or self.own_node(), request["type"]
        if not self.fleet.nodes[node].ready:
            await self.sleep(_NEARBY)
            raise Unreachable(f"{node} is starting")
        number = self.asked = self.asked + 1
        self.fleet.requests += 1
        answer = self.waiting[number] = self.future()
        self.post(
            self.name, node, kind, msgspec.json.encode(request | {"msg_id": number}), linked=self.distant
        )
        try:
            reply: Body = await answer.within(self.patience)
        finally:
            self.waiting.pop(number, None)
        if reply.get("type") == "error":
            code = reply["code"] if type(reply.get("code")) is int else None
            if code not in allowed:
                text = f"error {code}: {printable(str(reply.get('text', '')))}"
                raise Refused(text) if code in DEFINITE else Timeout(text)
        elif reply.get("type") != f"{kind}_ok":
            raise self.malformed(reply, f"the type must be {kind}_ok or error")
        else:
            self.fleet.reject(rejected_in(reply, getattr(self, "elements", "value")))
        return reply

    def field(self, reply: Body, name: str, shape: Any = Any) -> Any:
        """A field of a reply, which must have a shape."""
        if name not in reply:
            raise self.malformed(reply, f"the field {name} is missing")
        try:
            return msgspec.convert(reply[name], shape)
        except msgspec.ValidationError as error:
            raise self.malformed(reply, f"{name}: {error}") from None

    def malformed(self, reply: Body, why: str) -> Broken:
        """Record an invalid reply; returns the failure to raise."""
        self.fleet.violate(FOLLOWS_PROTOCOL, f"{self.name} got the reply {_shown(reply)}, but {why}")
        return Broken(why)


def _shown(body: Body) -> str:
    return printable(msgspec.json.encode(body), 120)
