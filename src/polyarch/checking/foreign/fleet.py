"""What the nodes of one simulation share: processes, folders, services, counts and problems."""

from __future__ import annotations

import contextlib
import subprocess
import tempfile
from collections.abc import Iterable
from pathlib import Path
from typing import Any, NamedTuple

from polyarch.checking.foreign.chains import Chains
from polyarch.checking.foreign.program import Process, Program
from polyarch.checking.foreign.real_time import Pace, Untraced
from polyarch.checking.foreign.services import Service
from polyarch.checking.foreign.tracer.process import Traced, on_one_core
from polyarch.core.node import Attachable

KEEPS_RUNNING = "every node keeps running"
FOLLOWS_PROTOCOL = "every message follows the protocol"
NO_STORM = "nodes do not keep each other busy for ever"
WITHIN_LIMITS = "the tracer can follow every node"
"""It ends a run like a broken promise, but that run gets no verdict."""
_MOST_WARNINGS = 10

_JANITOR = (
    'while read -r line; do groups=$line; done; [ -z "$groups" ] || kill -s KILL -- $groups; rm -rf -- "$1"'
)
"""Reads lists of process groups.  When Polyarch is gone, it kills the last list and removes the folder."""


class Entry(NamedTuple):
    """A message, or a line of a node's standard error (without ``dest``)."""

    time: int
    src: str
    dest: str
    text: bytes
    arrivals: tuple[int, ...]


class Fleet(Attachable):
    """It starts nothing before its first node does, and ends everything in ``close``."""

    def __init__(self, program: Program, names: list[str], traced: bool) -> None:
        self.program = program
        self.names = names
        self.addresses = {name: f"node-{i}" for i, name in enumerate(self.names)}
        self.traced = traced
        self.pace: Pace | None = None
        self.nodes: dict[str, Any] = {}
        """The running nodes and clients, by their names in messages."""
        self.services: dict[str, Service] = {}
        self.problems: dict[str, str] = {}
        """The first violation of each promise that all programs make.  After one, no program runs again."""
        self.failed_at: int | None = None
        """When a program failed, by the simulator's clock."""
        self.culprit = ""
        """The node that failed."""
        self.last_words: list[bytes] = []
        """The last lines of its standard error."""
        self.notes: dict[str, None] = {}
        self.rejected: dict[str, None] = {}
        """The kinds of messages that Maelstrom would reject."""
        self.chains = Chains(len(names))
        self.now = 0
        """When a program last ran, by the simulator's clock."""
        self.longest_timer = 0
        """Nanoseconds of the longest silence that a node has ended by itself, with a message to another."""
        self.log: list[Entry] | None = None
        self.server_messages = self.client_messages = self.requests = 0
        self._processes: dict[str, Process] = {}
        self._starts = 0
        self._pinned = contextlib.ExitStack()
        self._janitor: subprocess.Popen[bytes] | None = None

    def attach(self, env: Any) -> Fleet:
        return self

    def attach_live(self, env: Any, addresses: Any) -> Fleet:
        raise ValueError("programs run on the simulator, also when they run in real time")

    def launch(self, name: str, seed: int) -> Process:
        """Start a node's process in its folder, in place of the one that crashed."""
        if self._janitor is None:
            self._folder = Path(tempfile.mkdtemp(prefix="polyarch-nodes-"))
            self._janitor = subprocess.Popen(
                ["sh", "-c", _JANITOR, "janitor", self._folder], stdin=subprocess.PIPE, bufsize=0,
                stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, start_new_session=True,
            )  # fmt: skip
            if self.traced:
                self._pinned.enter_context(on_one_core())
            else:
                self.pace = Pace()
        if name in self._processes:
            self._processes.pop(name).close()
        (folder := self._folder / name).mkdir(exist_ok=True)
        self._starts += 1
        made = (
            Traced(self.program, folder, seed, self._starts)
            if self.traced
            else Untraced(self.program, folder, self._tell_janitor)
        )
        self._processes[name] = made
        return made

    def _tell_janitor(self, *new: int) -> None:
        """A new process reports its own group, because Polyarch may be killed while it starts."""
        running = [process.group for process in self._processes.values() if isinstance(process, Untraced)]
        groups = " ".join(f"-{group}" for group in [*running, *new])
        if self._janitor is not None and self._janitor.stdin is not None:
            with contextlib.suppress(BrokenPipeError):
                self._janitor.stdin.write(f"{groups}\n".encode())

    def violate(self, promise: str, detail: str) -> None:
        """Record the first problem."""
        if not self.problems:
            self.problems[promise] = detail

    def reject(self, kinds: Iterable[str]) -> None:
        """Record messages that Maelstrom would reject."""
        if len(self.rejected) < _MOST_WARNINGS:
            self.rejected.update(dict.fromkeys(kinds))

    def warnings(self) -> dict[str, str]:
        """What is wrong although it breaks no promise, by keys that are the same in all runs."""
        found = {kind: f"Maelstrom would reject {kind}." for kind in self.rejected}
        if not self.problems and (circling := self.chains.warning(self.now)):
            found[NO_STORM] = circling
        return found

    def figures(self) -> dict[str, float]:
        """Messages for each request of a client, counted from the start as Maelstrom does."""
        counts = {"": self.server_messages + self.client_messages, "server_": self.server_messages}
        return {
            f"{of}messages_per_op": round(n / self.requests, 2) for of, n in counts.items() if self.requests
        }

    def close(self) -> None:
        """Kill all processes, and remove their folders."""
        while self._processes:
            self._processes.popitem()[1].close()
        self._pinned.close()
        self._tell_janitor()
        self.nodes.clear()
        if self._janitor is not None:
            self._janitor.communicate()
            self._janitor = None
