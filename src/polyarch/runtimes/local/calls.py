"""The calls of a live process: outgoing messages, to which the active rules are applied, and returning
answers."""

from __future__ import annotations

import time
from collections import defaultdict
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

from polyarch.core import Broken, Failure, Random, Task, Timeout, TooLarge, Unreachable
from polyarch.core.errors import copy_of, of_a_copy
from polyarch.core.messages import FOREVER_NS, Method
from polyarch.core.wire import ANSWER, BASE, FAILURE, HEADER, MAX_FRAME, UNSENDABLE, encode
from polyarch.runtimes.base import EXPERIMENTER, PACKET, Rule
from polyarch.runtimes.local.counters import Counter
from polyarch.runtimes.local.transport import Connection, Link, Member
from polyarch.runtimes.supervise.ports import HOST

_SWEEP_NS = 1 << 26  # deadlines of calls are checked every 67 ms


class Calls(Member):
    """A process that calls others."""

    def __init__(self, name: str, epoch: int, folder: Path, token: bytes | None, random: Random) -> None:
        """``random`` decides about disturbances of messages."""
        super().__init__(name, epoch, folder, token)
        self.random = random
        self.places: dict[str, str] = {}
        """The process of each node."""
        self.regions: dict[str, str] = {}
        """The region of each process, if the placement names regions."""
        self.ports: dict[str, int] = {}
        """The port on which each process accepts frames."""
        self.hosts: dict[str, str] = {}
        """The hosts of processes that are not on this machine."""
        self.http_hosts: dict[str, str] = {}
        """The ``Host`` of requests to the services of an own system, by address."""
        self.http_ports: dict[str, int | str] = {}
        """The address of each node that answers HTTP or DNS: a port, or the path of a socket."""
        self.rules: list[Rule] = []
        self.held_until: dict[Any, int] = {}
        """For each connection with messages that are held back, when the last one leaves."""
        self.uplink: float | None = None
        """Outgoing bandwidth of this process in bytes per second; None: unlimited."""
        self._link_free = 0.0
        """When the link will have sent all large messages."""
        self.calls = BASE
        self.bytes = 0
        self.by_method: defaultdict[str, int] = defaultdict(int)
        """Number of sent messages by name."""
        self._links: dict[str, Link] = {}
        self._expected: dict[int, tuple[Task, int, Method, int, Link | None]] = {}
        """Pending calls by number, with their deadlines."""
        self._horizon = 0
        """Calls with deadlines before this time have their own timers."""
        self._sweeping = False

    def endpoint(self, name: str) -> tuple[str, int]:
        """The address of a process; LookupError if its name is unknown."""
        return self.hosts.get(name, HOST), self.ports[name]

    def ask(self, task: Task, token: int, to: str, data: bytes, method: Method, timeout_ns: int) -> None:
        """Send a request with number ``self.calls``, and register the task for its answer."""
        place = self.places.get(to)
        if place is None:
            refused = Unreachable(f"no node has the address {to!r}")
            self.ready.append((self.resume, (task, token, False, refused)))
            return
        link = self._links.get(place)
        if link is None:
            link = self._links[place] = Link(self, place)
        self.expect(task, token, method, timeout_ns, link)
        self.count(len(data) + HEADER, method.name, place, task.operation)
        send = self.paced(link.send, len(data), place)
        if self.rules or self.held_until:
            if self.carry(self.name, place, send, data, self.calls) > 1:
                task.copied = token
        else:
            send(data, self.calls)

    def transmit(self, to: str, data: bytes, method: str, operation: int) -> None:
        """Send a one-way frame to the process of a node, if the node exists."""
        place = self.places.get(to)
        if place is None:
            return
        self.count(len(data) + HEADER, method, place, operation)
        link = self._links.get(place)
        if link is None:
            link = self._links[place] = Link(self, place)
        send = self.paced(link.send, len(data), place)
        if self.rules or self.held_until:
            self.carry(self.name, place, send, data)
        else:
            send(data)

    def count(self, size: int, method: str, peer: str, operation: int) -> None:
        """Count an outgoing message, for an operation if that is not 0.  The experimenter's messages are not
        counted as the system's."""
        if peer != EXPERIMENTER:
            self.bytes += size
            self.by_method[method] += 1
        if operation:
            self.counted[Counter.MESSAGES] += 1
            self.counted[Counter.BYTES] += size

    def paced(self, send: Callable[..., None], size: int, peer: str) -> Callable[..., None]:
        """How to send a message: immediately or, if it is large, when the link has capacity."""
        if self.uplink is None or peer == EXPERIMENTER:
            return send
        if size <= PACKET:
            return partial(self.in_order, send, 0.0, send)
        now = time.monotonic()
        self._link_free = max(now, self._link_free) + size / self.uplink
        return partial(self.in_order, send, self._link_free - now, send)

    def in_order(self, connection: Any, seconds: float, send: Callable[..., None], *what: Any) -> None:
        """Send a message after some time, but not before earlier ones of its connection."""
        if not seconds and connection not in self.held_until:
            send(*what)
            return
        due = time.monotonic_ns() + round(seconds * 1e9 / self.drift)
        self.held_until[connection] = due = max(due, self.held_until.get(connection, 0) + 1)
        self.timers.at(due, self._send_held, connection, due, send, what)

    def _send_held(self, connection: Any, due: int, send: Callable[..., None], what: tuple[Any, ...]) -> None:
        if self.held_until[connection] == due:
            del self.held_until[connection]
        send(*what)

    def carry(
        self, source: str, target: str, send: Callable[..., None], *what: Any, answer: bool = False
    ) -> int:
        """Apply the active rules and send, perhaps late.  Returns the number of copies: 0 if it is lost."""
        observer = self.observer if what and type(what[0]) is bytes else None  # it follows frames only
        if observer is not None:
            observer.frame_held(what[0])
        delay, copies, reordered = 0.0, 1, False
        for rule in self.rules:
            if EXPERIMENTER not in (source, target) and rule.applies(source, target):
                lost = rule.loss and self.random.chance(rule.loss)
                if lost or (answer and rule.mute and self.random.chance(rule.mute)):
                    if observer is not None:
                        observer.frame_lost(getattr(send, "__self__", None), what[0])
                    return 0
                delay += rule.delay
                if rule.duplicate and self.random.chance(rule.duplicate):
                    copies = 2
                if rule.reorder and self.random.chance(rule.reorder):
                    delay += 0.005 * self.random.random()
                    reordered = True
        for _ in range(copies):
            if reordered:
                self.later(delay, send, *what)
            else:
                self.in_order((source, target, answer), delay, send, *what)
        return copies

    def give(
        self, back: Connection | None, call: int, method: str, task: Task | None, ok: bool, value: Any
    ) -> None:
        """Answer a request that came on a connection, or from this process itself (None)."""
        operation, depth = (0, 0) if task is None else (task.operation, task.depth)
        if back is None:
            self.ready.append((self._settle_here, (call, depth, ok, value)))
            return
        depth = depth + 1 if operation else 0
        try:
            if ok:
                data = encode((ANSWER, call, value, depth))
            else:
                data = encode((FAILURE, call, value.code, value.detail, value.definite, depth))
            if len(data) > MAX_FRAME:
                raise TooLarge(f"{method}: an answer of {len(data)} bytes; the limit is {MAX_FRAME}")
        except (*UNSENDABLE, TooLarge) as error:
            # The work was done; only the answer cannot be sent.
            broken = Broken(str(error))
            data = encode((FAILURE, call, broken.code, broken.detail, broken.definite, depth))
        self.count(len(data) + HEADER, method, back.peer, operation)
        send = self.paced(back.send, len(data), back.peer)
        if (self.rules or self.held_until) and back.peer:
            self.carry(self.name, back.peer, send, data, answer=True)
        else:
            send(data)

    def expect(self, task: Task, token: int, method: Method, timeout_ns: int, link: Link | None) -> None:
        """Register the task that waits for the answer to call number ``self.calls``, with its deadline and
        the link on which the answer arrives (None: in this process)."""
        deadline = time.monotonic_ns() + timeout_ns
        self._expected[self.calls] = (task, token, method, deadline, link)
        if deadline < self._horizon:
            self.timers.at(deadline, self._expire, self.calls)
        elif not self._sweeping and deadline < FOREVER_NS:
            self._sweep()

    def _sweep(self) -> None:
        """Create timers for calls whose deadlines are near.  Most calls are answered earlier, so their
        timeouts cost nothing."""
        near, now = self._horizon, time.monotonic_ns()
        self._horizon = horizon = now + 2 * _SWEEP_NS
        self._sweeping = False
        for call, (_, _, _, deadline, _) in self._expected.items():
            if near <= deadline < horizon:
                self.timers.at(deadline, self._expire, call)
            elif horizon <= deadline < FOREVER_NS:
                self._sweeping = True
        if self._sweeping:
            self.timers.at(now + _SWEEP_NS, self._sweep)

    def _expire(self, call: int) -> None:
        waiting = self._expected.get(call)
        if waiting is not None:
            self._fail(call, Timeout(f"{waiting[2].name} was not answered in time"))

    def unreachable(self, call: int, reason: str) -> None:
        """A request could not be sent."""
        self._fail(call, Unreachable(reason))

    def broken(self, call: int, reason: str) -> None:
        """A request was sent, but will not be answered."""
        self._fail(call, Broken(reason))

    def link_lost(self, link: Link) -> None:
        """The connection to a process was lost: the outcome of its calls is unknown."""
        lost = [call for call, waiting in self._expected.items() if waiting[4] is link]
        for call in lost:
            self.broken(call, f"{link.name} died or closed the connection")

    def _fail(self, call: int, failure: Failure) -> None:
        if self.observer is None:
            self._throw(call, failure)
        else:
            self.observer.run(self.observer.call_failed(call, failure), self._throw, (call, failure))

    def _throw(self, call: int, failure: Failure) -> None:
        waiting = self._expected.pop(call, None)
        if waiting is not None:
            task, token, *_ = waiting
            self.resume(task, token, False, failure)

    def resume(self, task: Task, token: int, ok: bool, value: Any) -> None:
        """Resume a task with the outcome of its call, unless it already has one."""
        if task.token == token and not task.done:
            task.token = token + 1
            if task.copied == token:
                value = of_a_copy(value)
            if ok:
                task.resume(value)
            else:
                task.throw(value)

    def _settle_here(self, call: int, depth: int, ok: bool, value: Any) -> None:
        waiting = self._expected.pop(call, None)
        if waiting is not None:
            task, token, *_ = waiting
            task.depth = max(task.depth, depth)
            if not ok:
                value = copy_of(value)
            self.resume(task, token, ok, value)

    def _settled(self, call: int, depth: int, value: Any, failure: Failure | None) -> None:
        """An answer has arrived over the network."""
        waiting = self._expected.pop(call, None)
        if waiting is None:
            return  # too late
        task, token, method, _, _ = waiting
        if depth > task.depth:
            task.depth = depth
        if failure is None:
            try:
                value = method.check_result(value)
            except Broken as broken:
                failure = broken
            else:
                if task.token == token and not task.done:  # as `resume` does
                    task.token = token + 1
                    task.resume(value)
                return
        self.resume(task, token, False, failure)
