"""Recognises a worker by its calls, so that its start need not be waited out."""

from __future__ import annotations

import itertools
import os
import re
import time
from collections.abc import Iterable
from typing import NamedTuple

from polyarch.runtimes.links.wires import AWAITS_WORK, Wires

_CLAIMS_A_ROW = re.compile(rb"SKIP\s+LOCKED", re.IGNORECASE)
_ROUTINE = 1.0
"""Seconds for which a worker must only have repeated itself."""


class Request(NamedTuple):
    """What a client has sent."""

    sent: float
    """Seconds of the monotonic clock."""
    head: bytes
    """The first bytes of the request."""


def requests_of(process: str, wires: Wires, since: float) -> list[Request]:
    """The requests that a process has sent since that time, and that are still in the wires' ledger."""
    recent = itertools.takewhile(lambda exchange: exchange[4] > since, reversed(wires.ledger))
    return [Request(exchange[4], exchange[3]) for exchange in recent if exchange[0] == process][::-1]


class Routine:
    """The requests of one start of a program."""

    def __init__(self) -> None:
        self._known: set[bytes] = set()
        self._latest_novelty = 0.0
        self.noted = time.monotonic()
        """The time up to which its requests are known."""
        self.is_polling = False
        """Whether it keeps asking a queue for work, and sends nothing that it has not sent before."""

    def note(self, requests: Iterable[Request]) -> None:
        """Add the next requests, in their order."""
        self.noted = time.monotonic()
        for sent, head in requests:
            if head not in self._known:
                self._known.add(head)
                self._latest_novelty = sent
                self.is_polling = False
            elif AWAITS_WORK.match(head) or _CLAIMS_A_ROW.search(head):
                self.is_polling = sent - self._latest_novelty >= _ROUTINE


def does_one_thing(pid: int) -> bool:
    """Whether a process has a single thread and no event loop.  Otherwise it could open a port, or fail to,
    while it polls."""
    try:
        threads = os.listdir(f"/proc/{pid}/task")
        files = [os.readlink(f"/proc/{pid}/fd/{number}") for number in os.listdir(f"/proc/{pid}/fd")]
    except OSError:
        return False
    return len(threads) == 1 and "anon_inode:[eventpoll]" not in files
