"""The diagram of a fixed schedule says what happened, in the order of cause and effect."""

import itertools

import pytest

import polyarch as pa
from polyarch.checking.loop.records import Example
from polyarch.checking.simulated.execute import SIMULATOR
from polyarch.checking.simulated.moments import tied
from polyarch.checking.simulated.result import Violation
from polyarch.checking.simulated.schedule import Order, PlannedVisit, Schedule, Setting
from polyarch.core import Operation, Refused
from polyarch.jobs.kv import KeyValue, Kv
from polyarch.report.counterexample import space_time, story
from polyarch.runtimes.faults.spec import Fault


class Sieve(pa.Node):
    """Never reads what it writes, and refuses the first reads."""

    @pa.rpc(timeout=0.2)
    async def write(self, value: str | int) -> None:
        if isinstance(value, str) and value.startswith("no:"):
            raise Refused(value[3:])
        self.disk.put("value", value)
        self.at("pulse-0", Pulse).copy(value)

    @pa.rpc
    async def read(self, key: str, attempt: int) -> None:
        if attempt < 3:
            raise Refused("not yet")

    @pa.oneway
    def beat(self, number: int) -> None:
        pass

    @pa.rpc
    async def slow(self) -> None:
        await self.sleep(0.1)


class Pulse(pa.Node):
    async def start(self):
        numbers = itertools.count()
        self.every(0.02, lambda: self.at("sieve-0", Sieve).beat(next(numbers)))

    @pa.oneway
    async def copy(self, value: str | int) -> None:
        if value == "bad":
            raise KeyError(value)
        if value == "slow":
            await self.at("sieve-0", Sieve).slow()


class Client(KeyValue):
    async def put(self, key: str, value: str | int) -> None:
        await self.at("sieve-0", Sieve).write(value)

    async def get(self, key: str) -> None:
        for attempt in itertools.count():
            try:
                return await self.at("sieve-0", Sieve).read(key, attempt)
            except Refused:
                continue

    async def compare_and_set(self, key: str, expected: str | int | None, value: str | int) -> bool:
        return False


class Forgetful(pa.Architecture):
    jobs = (Kv,)

    def build(self, system):
        system.role("sieve", Sieve())
        system.role("pulse", Pulse())
        system.clients(Client())


def told(*faults, values=(1,), order=None, job=None):
    made = Setting(Forgetful(), job or Kv(**Kv.small))
    visits = (PlannedVisit(0, 0.1, tuple(Operation("put", ("key-0", value)) for value in values)),)
    schedule = Schedule(*made.named, 0, 2.0, 1, "1ms", 0.001, faults, visits, True, order)
    example = Example(schedule, Violation("", "", 0.0), "", "forgetful", "kv", 0, simulator=SIMULATOR)
    return story.tell(example, (made.architecture, made.job))


def rows(*faults, about, **more):
    return [event.text for event in told(*faults, **more).events if about in event.text]


def late(seconds, kind="reorder"):
    fault = Fault(kind, ("client",), ("sieve-0",), False, seconds, 0.0, None, "")
    return tied(fault, ("call", "write", "client-0", "sieve-0"), 10**8, 0, 10**9)


def crash(name, start, end):
    return Fault("crash", (name,), (), False, 0.0, start, end, "")


@pytest.mark.parametrize("seconds", [0.004, 0.1])
@pytest.mark.parametrize(("kind", "verb"), [("reorder", "arrives"), ("duplicate", "arrives again")])
def test_a_late_arrival_is_above_its_answer(seconds, kind, verb):
    arrival = f"write() that client-0 sent at 0.1000 {verb}"
    answer = "write = None" + "  (ignored: the call already has an answer)" * (kind == "duplicate")
    assert rows(late(seconds, kind), about="write")[-2:] == [arrival, answer]


def test_an_answer_after_the_timeout_is_said_to_be_ignored():
    assert rows(late(0.3), about="write =") == ["write = None  (ignored: the call has timed out)"]


def test_a_call_that_was_answered_has_not_timed_out_when_its_copy_is_answered():
    answers = rows(late(0.3, "duplicate"), about="write =")
    assert answers == ["write = None", "write = None  (ignored: the call already has an answer)"]


def test_an_answer_does_not_reach_a_caller_that_has_restarted():
    events = told(crash("pulse-0", 0.12, 0.13), values=["slow"]).events
    assert [e.arrival for e in events if e.text == "slow = None"] == [None]


def test_a_failure_from_a_crashed_process_says_that_it_is_down():
    assert rows(crash("sieve-0", 0.05, 0.2), about="write:") == [
        "write: unreachable  (sieve-0 is down, so its host answers)"
    ]


def test_a_failure_after_the_timeout_still_says_that_the_process_is_down():
    assert rows(late(0.3), crash("sieve-0", 0.2, 0.6), about="write:") == [
        "write: broken  (sieve-0 is down, so its host answers; ignored: the call has timed out)"
    ]


@pytest.mark.parametrize(
    ("faults", "value", "row"),
    [
        (
            [late(0.3), crash("sieve-0", 0.2, 0.6)],
            1,
            "write(1)  LOST: sieve-0 crashes at 0.2000, before it arrives",
        ),
        ([crash("sieve-0", 0.05, 0.2)], 1, "write(1)  LOST: sieve-0 is down"),
        ([crash("pulse-0", 0.12, 0.13)], "slow", "slow = None  LOST: pulse-0 has restarted since its call"),
        ([late(0.0, "loss")], 1, "write(1)  LOST"),
    ],
)
def test_a_lost_message_names_the_crash_that_destroyed_it(faults, value, row):
    assert any(line.endswith(row) for _, line in space_time.diagram(told(*faults, values=[value]), 200))


def pause(name, start, end):
    return Fault("pause", (name,), (), False, 0.0, start, end, "")


@pytest.mark.parametrize("end", [0.105, 0.2])
def test_a_message_to_a_paused_process_is_delivered_when_it_continues(end):
    events = told(pause("sieve-0", 0.1005, end)).events
    assert [(e.time, e.text) for e in events if "write" in e.text or "continues" in e.text] == [
        (0.1, "write(1)  (waits: sieve-0 is paused)"),
        (end, "sieve-0 continues"),
        (end, "write() that client-0 sent at 0.1000 is delivered after the pause"),
        (end, "write = None"),
    ]


def test_an_answer_waits_for_a_paused_caller():
    assert rows(pause("pulse-0", 0.15, 0.3), about="slow", values=["slow"])[-2:] == [
        "slow = None  (waits: pulse-0 is paused)",
        "the answer to slow() that sieve-0 sent at 0.2030 is delivered after the pause",
    ]


def test_waiting_messages_are_delivered_in_the_order_of_their_arrival():
    delivered = rows(pause("sieve-0", 0.09, 0.135), late(0.03), about="after the pause")
    assert len(delivered) > 1
    assert delivered[-1].startswith("write()")


def test_a_crash_destroys_the_messages_that_wait_at_a_paused_process():
    events = told(pause("sieve-0", 0.05, 0.3), crash("sieve-0", 0.2, 0.25)).events
    assert [(e.arrival, e.loss) for e in events if e.text == "write(1)"] == [
        (None, "sieve-0 is paused, and crashes at 0.2000 before handling it")
    ]


def test_an_exception_has_a_row_when_it_is_raised():
    (event,) = (e for e in told(values=["bad"]).events if e.kind == "exception")
    assert (event.time, event.source) == (0.102, "pulse-0")
    assert event.text == "pulse-0 raises KeyError: 'bad'"


def test_a_fault_that_was_due_after_the_violation_is_not_shown():
    found = told(crash("sieve-0", 1.0, 1.1), values=["bad"])
    assert "no faults" in found.summary
    assert not [e for e in found.events if e.kind == "fault"]


def test_overlapping_crashes_have_one_restart():
    found = told(crash("pulse-0", 0.3, 0.8), crash("pulse-0", 0.4, 0.5))
    assert [e.time for e in found.events if e.text == "pulse-0 restarts"] == [0.5]
    assert "brings pulse-0 back at 0.5000" in "".join(found.summary)


def test_the_audit_keeps_its_answers_and_loses_its_failed_attempts():
    fold, *shown = rows(about="read")
    assert fold.startswith("… failed attempts of the audit")
    assert fold.endswith(": 9 read")
    assert shown[:2] == ["read('key-0', 3)", "read('key-0', 3) = None"]
    assert [(line.split(" since")[0], line.split(": ")[1]) for line in shown[2:]] == [
        ("… other calls during the audit", "2 read")
    ]
    assert rows(about="the final") == ["the final get('key-0') = None"]


def test_a_torn_crash_that_keeps_nothing_is_not_said_to_have_written_anything():
    torn = Fault("crash", ("sieve-0",), (), False, 0.95, 0.5, 0.6, "")
    assert rows(torn, about="unsynced") == [
        "sieve-0 crashes, and restarts 0.10 s later; the crash is torn, so it may keep the oldest "
        "unsynced writes",
        "sieve-0 loses its unsynced writes to 'value'; this crash keeps none",
    ]


def test_numbered_heartbeats_are_folded():
    beats = rows(about="beat")
    assert len(beats) <= 8
    assert any(text.startswith("… repeats with higher numbers") for text in beats)


@pytest.mark.parametrize("values", [range(20), [1] * 20])
def test_the_work_of_an_operation_is_not_taken_for_a_heartbeat(values):
    assert rows(about="copy", values=values) == [f"copy({value})" for value in values]


def test_unsynced_writes_are_lost_before_an_immediate_restart():
    verbs = [text.split()[1] for text in rows(crash("sieve-0", 0.1015, 0.1015), about="sieve-0 ")]
    assert verbs == ["crashes,", "loses", "restarts"]


def test_an_operation_of_an_exhaustive_run_is_above_its_messages():
    events = told(values=[1, 2], order=Order((), True, 100_000)).events
    texts = [e.text for e in events if e.source == "client"]
    assert texts[2:5] == ["put('key-0', 1) = None", "put('key-0', 2)?", "write(2)"]


def slow_disk(start, end):
    return Fault("slow_disk", ("sieve-0",), (), False, 0.5, start, end, "")


def test_a_disk_that_is_slow_for_an_instant_is_told_as_one_flush():
    events = told(slow_disk(0.101, 0.101001)).events
    assert [e.text for e in events if e.kind in ("fault", "healed") and e.source] == [
        "a disk flush of sieve-0 begins, and takes 0.50 s"
    ]


def test_the_end_of_a_slow_disk_is_not_said_to_end_a_flush():
    assert rows(slow_disk(0.1, 0.11), about="flush") == [
        "for 10 ms, each new disk flush of sieve-0 takes 0.50 s",
        "the slowness that began at 0.1000 ends for new flushes",
    ]


@pytest.mark.parametrize(
    ("reason", "shown"),
    [
        ("", ""),
        ("locked", " (locked)"),
        ("a\nb\x07", " (a b\\x07)"),
        ("redis://:Tr0ub4dor@db", " (redis://:***@db)"),
        ("x" * 99, f" ({'x' * 59}…)"),
    ],
)
def test_a_refusal_shows_its_reason(reason, shown):
    message, operation = (
        text for text in rows(about="refused", values=[f"no:{reason}"]) if "read" not in text
    )
    assert message == f"write: refused{shown}"
    assert operation.endswith(f"') refused{shown}")


def test_the_summary_names_only_the_parameters_that_were_changed():
    assert told().summary[0].startswith("seed ")
    assert told(job=Kv(**{**Kv.small, "keys": 2})).summary[0] == "forgetful with keys=2"


class Blaming(Kv):
    def conflict(self, history, audit):
        return super().conflict(history, audit)[-1:]


def test_a_single_result_is_not_said_to_contradict_others():
    assert told().summary[-3] == "these contradict each other:"
    assert told(job=Blaming(**Kv.small)).summary[-2] == "this result breaks a promise:"
