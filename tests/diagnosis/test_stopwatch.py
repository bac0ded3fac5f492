"""Counting the attempts of a caller whose dependency hangs."""

import asyncio
from types import SimpleNamespace

import pytest

from polyarch.diagnosis.oracle.usual.reach import Reach
from polyarch.diagnosis.outages.runner.timeouts import Stopwatch
from polyarch.own_systems.instruments.operations import Connection


class Payment:
    """A request that tries three times for 2 s, and its clock.  It also stands for the sandbox."""

    kind, now, epoch = "POST /pay", 0.0, 0.0

    def __init__(self, slow_handshakes):
        self.slow_handshakes = slow_handshakes
        self.sandbox = SimpleNamespace(exchanges=lambda: asyncio.sleep(0, []))

    @property
    def is_open(self):
        return self.now < 6

    def send(self, x, seconds):
        pass

    async def sleep(self, seconds):
        self.now += seconds

    async def connections(self):
        attempt, waits = divmod(self.now, 2)
        what = "" if attempt in self.slow_handshakes and waits < 0.1 else "POST /charges"
        return [Connection(int(attempt), "web-0", "bank-0", 443, what, waits, 0)] if 0 < self.now < 6 else []


@pytest.mark.parametrize("slow_handshakes", [(), (0,), (1,), (0, 1, 2)])
def test_a_handshake_does_not_split_the_attempts_of_one_call(slow_handshakes):
    payment, reach = Payment(slow_handshakes), Reach([], 1.0)
    reach.direct[payment.kind] = ["web", "bank"]
    reach.caused.add(("web", "bank", "POST /charges"))
    stopwatch = Stopwatch(payment, reach, "bank-0", 30)
    asyncio.run(stopwatch.run(payment, [payment]))
    assert [(one.timeout_s, one.attempts) for one in stopwatch.waits] == [(2.0, 3)]
