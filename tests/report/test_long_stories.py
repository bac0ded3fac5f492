"""A story that is too long keeps the messages that the evidence points to."""

from pathlib import Path

import pytest

import polyarch as pa
from polyarch.checking.loop import examples
from polyarch.checking.loop.records import Example
from polyarch.checking.simulated.execute import SIMULATOR
from polyarch.checking.simulated.result import Violation
from polyarch.checking.simulated.schedule import PlannedVisit, Schedule, Setting
from polyarch.core import Operation
from polyarch.jobs.kv import KeyValue, Kv
from polyarch.report.counterexample import story

COPIES = 5


class Copy(pa.Node):
    """Drops the value 13."""

    async def start(self):
        self.values = {}

    @pa.rpc
    async def store(self, key: str, value: str | int) -> None:
        if value != 13:
            self.values[key] = value

    @pa.rpc
    async def load(self, key: str) -> str | int | None:
        return self.values.get(key)


class Client(KeyValue):
    def copies(self):
        return [self.at(f"copy-{i}", Copy) for i in range(COPIES)]

    async def put(self, key: str, value: str | int) -> None:
        await pa.gather(*(copy.store(key, value) for copy in self.copies()))

    async def get(self, key: str) -> str | int | None:
        return (await pa.gather(*(copy.load(key) for copy in self.copies())))[0]

    async def compare_and_set(self, key: str, expected: str | int | None, value: str | int) -> bool:
        return False


class Superstitious(pa.Architecture):
    jobs = (Kv,)

    def build(self, system):
        system.role("copy", Copy(), count=COPIES)
        system.clients(Client())


class OwnRule(Kv):
    """Names its suspects only in the text of the verdict."""

    def check(self, history, audit):
        read = [done.value for done in history if done.name == "get"]
        return [pa.Verdict("writes are read", 13 in read, "13 was written to key-0, but not read.")]

    def conflict(self, history, audit):
        return ()


class AuditRule(OwnRule):
    def check(self, history, audit):
        return [pa.Verdict("writes stay", audit["key-0"] == 13, "key-0 is not 13")]


def texts(job, filler):
    """The story of a dropped write and a read, between many writes to the key ``filler``."""
    before, after = ([Operation("put", (filler, at + i)) for i in range(40)] for at in (100, 200))
    core = [Operation("put", ("key-0", 13)), Operation("get", ("key-0",))]
    made = Setting(Superstitious(), job(**Kv.small))
    visits = (PlannedVisit(0, 0.1, (Operation("put", ("key-0", 1)), *before, *core, *after)),)
    schedule = Schedule(*made.named, 0, 2.0, 1, "1ms", 0.001, (), visits, True, None)
    example = Example(schedule, Violation("", "", 0.0), "", "superstitious", "kv", 0, simulator=SIMULATOR)
    return [event.text for event in story.tell(example, (made.architecture, made.job)).events]


@pytest.mark.parametrize("filler", ["key-0", "key-1"])
@pytest.mark.parametrize("job", [Kv, OwnRule])
def test_the_suspect_write_is_shown_although_its_kind_is_the_most_frequent(job, filler):
    shown = texts(job, filler)
    assert shown.count("store('key-0', 13)") == COPIES
    assert f"store('{filler}', 110)" not in shown


@pytest.mark.parametrize(("job", "reads"), [(OwnRule, 1), (AuditRule, 2)])
def test_the_audit_is_folded_unless_the_violation_needs_it(job, reads):
    shown = texts(job, "key-1")
    assert shown.count("load('key-0')") == reads * COPIES
    assert "load('key-1')" not in shown


def test_a_request_that_only_restates_its_operation_does_not_displace_the_protocol():
    example = examples.load(
        Path(__file__).parent.parent / "catalogue/architectures/schedules/paxos-promise_on_disk.json"
    )
    events = story.tell(example, examples.remake(example)).events
    assert any(e.text.startswith("accept(") and 0.76 < e.time < 0.78 for e in events)
