"""What a restart forgets: the search restarts processes between two rivals' requests."""

import re

import pytest

import polyarch as pa
from corpus.failover import Failover
from corpus.raft import Raft
from corpus.synod import Synod
from polyarch.checking.loop.records import Example
from polyarch.checking.simulated.execute import SIMULATOR, perform
from polyarch.checking.simulated.moments import moment_of, tied
from polyarch.checking.simulated.schedule import PlannedVisit, Schedule, Setting
from polyarch.checking.strategies.presets import attempt
from polyarch.checking.strategies.support.profile import routine
from polyarch.core import Operation
from polyarch.jobs.kv import KeyValue, Kv
from polyarch.report.counterexample import story
from polyarch.runtimes.faults.spec import Fault


class Keeper(pa.Node):
    async def start(self):
        self.heard = 0

    @pa.rpc(timeout=1.0)
    async def ask(self) -> None:
        self.heard += 1

    @pa.oneway
    def tell(self) -> None:
        self.heard += 1

    @pa.rpc
    async def count(self) -> int:
        return self.heard


class Caller(KeyValue):
    async def put(self, key: str, value: str | int) -> None:
        keeper = self.at("keeper-0", Keeper)
        if value == "ask":
            await keeper.ask()
        else:
            keeper.tell()

    async def get(self, key: str) -> int:
        return await self.at("keeper-0", Keeper).count()

    async def compare_and_set(self, key: str, expected: str | int | None, value: str | int) -> bool:
        return False


class Counting(pa.Architecture):
    jobs = (Kv,)

    def build(self, system):
        system.role("keeper", Keeper())
        system.clients(Caller())


def setting(architecture):
    return Setting(architecture, Kv(**Kv.small))


def late_put(method, kind, back=0.11, simulator=SIMULATOR, down=0.1):
    """A run in which the message of a put is 0.2 s late, and the keeper restarts."""
    made = setting(Counting())
    key = ("call" if method == "ask" else "send", method, "client-0", "keeper-0")
    late = tied(Fault(kind, ("client",), ("keeper-0",), False, 0.2, 0.0, None, ""), key, 10**7, 0, 10**9)
    crash = Fault("crash", ("keeper-0",), (), False, 0.0, down, back, "")
    visits = (
        PlannedVisit(0, 0.01, (Operation("put", ("key-0", method)),)),
        PlannedVisit(0, 0.5, (Operation("get", ("key-0",)),)),
    )
    schedule = Schedule(*made.named, 0, 1.0, 1, "1ms", 0.001, (late, crash), visits, True)
    result = perform(schedule, made=(made.architecture, made.job), simulator=simulator)
    assert len(result.schedule.faults) == 2
    return result


def after_a_restart(*how, **more):
    """The outcome of that put, and how often the restarted keeper has heard it."""
    result = late_put(*how, **more)
    return result.history[0].outcome, result.history[1].value


@pytest.mark.parametrize("method", ["ask", "tell"])
def test_a_message_that_is_held_back_reaches_a_restarted_process_but_a_copy_does_not(method):
    assert after_a_restart(method, "reorder") == ("ok", 1)
    assert after_a_restart(method, "duplicate") == ("ok", 0)


def test_a_request_that_found_no_process_has_no_copy_that_finds_one():
    assert after_a_restart("ask", "duplicate", down=0.0) == ("fail", 0)
    assert after_a_restart("ask", "duplicate", down=0.0, simulator=5) == ("fail", 1), "as it was saved"


def test_it_is_in_doubt_if_the_process_is_still_down_and_in_schedules_of_earlier_simulators():
    assert after_a_restart("ask", "reorder", back=0.3) == ("info", 0)
    assert after_a_restart("ask", "reorder", simulator=4) == ("info", 0)


@pytest.mark.parametrize("method", ["ask", "tell"])
@pytest.mark.parametrize(
    ("kind", "down", "said"),
    [("reorder", 0.1, "arrives"), ("duplicate", 0.1, ""), ("duplicate", 0.4, "arrives again")],
)
def test_the_diagram_marks_a_late_arrival_unless_the_message_has_died_with_its_receiver(
    method, kind, down, said
):
    result, made = late_put(method, kind, down + 0.01, down=down), setting(Counting())
    example = Example(result.given, result.violations[0], "", "counting", "kv", 0, simulator=SIMULATOR)
    events = story.tell(example, (made.architecture, made.job)).events
    marks = [(round(e.time, 3), e.source, e.text) for e in events if e.kind == "arrival"]
    assert marks == [(0.211, "keeper-0", f"{method}() that client-0 sent at 0.0100 {said}")] * bool(said)


@pytest.mark.parametrize(("crash", "continues"), [(0.2, False), (0.5, True)])
def test_a_process_that_crashes_while_it_is_paused_is_not_said_to_continue(crash, continues):
    made = setting(Counting())
    faults = tuple(
        Fault(kind, ("keeper-0",), (), False, 0.0, start, end, "")
        for kind, start, end in (("pause", 0.1, 0.4), ("crash", crash, crash + 0.1))
    )
    visits = (PlannedVisit(0, 0.8, (Operation("get", ("key-0",)),)),)  # it reads a value that nobody wrote
    schedule = Schedule(*made.named, 0, 1.0, 1, "1ms", 0.001, faults, visits, True)
    result = perform(schedule, made=(made.architecture, made.job))
    example = Example(
        schedule, result.violations[0], result.trace_hash, "counting", "kv", 0, simulator=SIMULATOR
    )
    told = story.tell(example, (made.architecture, made.job))
    assert any("continues" in event.text for event in told.events) == continues


@pytest.mark.slow
def test_the_diagram_says_which_unsynced_writes_a_crash_destroys(tmp_path):
    found = pa.check(Raft(bug="append_unsynced"), Kv(**Kv.small), workers=1, folder=tmp_path)
    assert re.search(
        r"server-\d loses (a part of )?its unsynced writes to 'log'",
        " ".join(found.text().replace("│", " ").split()),
    )


def test_processes_restart_right_after_their_answers():
    faults = [fault for seed in range(10) for fault in attempt(setting(Synod()), seed).schedule.faults]
    brief = [moment_of(f) for f in faults if f.kind == "crash" and f.text and f.end - f.start < 0.001]
    assert {moment.key[:2] for moment in brief} == {
        *((event, message) for event in ("call", "answer") for message in ("prepare", "accept", "submit")),
        *(("flush", key) for key in ("promised", "accepted", "life")),
    }


def test_a_leader_is_known_by_heartbeats_that_nobody_else_sends():
    assert routine(setting(Raft())).leaders == {"append"}
    assert not routine(setting(Failover())).leaders, "both servers report to the controller"
