"""A system is idle when its gates are closed, and a gate that stays open is named."""

import asyncio
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from polyarch.diagnosis.copy import durations, polling, settle
from polyarch.diagnosis.copy.observing.polls import Polls
from polyarch.diagnosis.copy.scenario import TOO_LATE, Unreadable
from polyarch.diagnosis.copy.settle import Expected, Gate, Settler
from polyarch.diagnosis.oracle.aims import KILLED, LOST_REPLY, Aim, Call
from polyarch.diagnosis.oracle.observation import Answer, Context, Observation, Timed
from polyarch.diagnosis.oracle.usual.requests import Usual
from polyarch.own_systems.instruments.feeds.feed import WAITING, Change, net
from polyarch.runtimes.links.call_faults import Message, Point
from polyarch.runtimes.links.protocols.names import DELIVERY

CONTEXT = Context(feeds=("db", "redis"))
ORDER, INVOICE = (Change("db", table, "row", "1", None, '{"cents": 700}') for table in ("orders", "invoices"))
JOB, TAKEN = Change("redis", "default", WAITING, after="{}"), Change("redis", "default", WAITING, before="{}")
ANSWERED = Observation(answers=(Answer("POST /", "accepted", "200", 0.01),), rewound=True)


def insert(change, at, **fields):
    return Timed(Call("POST /", "web", "db", f"INSERT INTO {change.table}"), at, at, **fields)


def usually(*changes):
    calls = tuple(insert(change, 0.001) for change in changes if change.store == "db")
    return Usual(CONTEXT, [replace(ANSWERED, calls=calls, changes=changes)] * 2)


class Timeline:
    """A system in which each change comes at its time, with a call.  It is its own observer and clock."""

    joined, idle, context, active, now, real, is_busy = -1e9, frozenset(), CONTEXT, 0.0, 0.0, 0.0, False

    def __init__(self, monkeypatch, *events, has_a_clock=True):
        self.events, self.made, self.unread, self.has_a_clock = [*events], [], [], has_a_clock
        self.subject = SimpleNamespace(workers=[], operations=self)
        self.settler = Settler(self, self)
        for module in settle, polling:
            monkeypatch.setattr(module, "asyncio", SimpleNamespace(sleep=self.sleep))
            monkeypatch.setattr(module, "time", SimpleNamespace(monotonic=lambda: self.real))

    def settle(self, seen=ANSWERED, *usual, **expected):
        self.active = self.now
        return asyncio.run(self.settler.settle(seen, Expected(usual, **expected)))

    async def sleep(self, seconds):
        self.now += seconds + 1e-9
        self.real += seconds

    async def look(self):
        due = [event for event in self.events if event[0] <= self.now]
        for event in due:
            at, change, *fields = self.events.pop(self.events.index(event))
            self.made.append(insert(change, at, **(fields[0] if fields else {})))
            self.unread.append(change)
            self.active = self.now
        return bool(due)

    def calls(self, request):
        return tuple(self.made)

    async def completed(self, seen):
        changes, self.unread = self.unread, []
        return replace(seen, calls=self.calls(""), changes=tuple(net([*seen.changes, *changes])))

    async def is_quiet(self):
        return not self.is_busy

    async def can_skip(self):
        return self.has_a_clock

    async def skip(self, left, *, is_a_timeout):
        while (seconds := left()) > 0:
            self.now += min(seconds, 0.1) + 1e-9
            await self.look()
        return True


def after(way):
    return replace(ANSWERED, aims=(Aim(insert(ORDER, 0).call, way),))


@pytest.mark.parametrize("seconds", [0.5, 1, 4, 5.9])
def test_a_new_request_is_watched_for_a_whole_horizon_at_no_cost(monkeypatch, seconds):
    system = Timeline(monkeypatch, (0, ORDER), (seconds, INVOICE))
    assert system.settle(is_new=True).changes == (ORDER, INVOICE)
    assert system.real < 0.5


def test_a_known_request_that_has_done_its_work_ends_at_once(monkeypatch):
    system = Timeline(monkeypatch, (0, ORDER))
    assert system.settle(ANSWERED, usually(ORDER)).changes == (ORDER,)
    assert system.now < durations.QUIET


def test_work_that_only_a_fault_causes_is_seen(monkeypatch):
    system = Timeline(monkeypatch, (0, ORDER), (5, INVOICE))
    assert INVOICE in system.settle(after(LOST_REPLY), usually(ORDER)).changes


@pytest.mark.parametrize(("way", "is_seen"), [(KILLED, True), (LOST_REPLY, False)])
def test_missing_work_gets_longer_after_a_kill(monkeypatch, way, is_seen):
    system = Timeline(monkeypatch, (0, ORDER), (12, INVOICE))
    assert (INVOICE in system.settle(after(way), usually(ORDER, INVOICE)).changes) == is_seen


@pytest.mark.parametrize("is_confirmation", [False, True])
def test_a_real_horizon_is_spent_only_on_a_finding(monkeypatch, is_confirmation):
    system = Timeline(monkeypatch, (0, ORDER), (4, INVOICE), has_a_clock=False)
    seen = system.settle(after(LOST_REPLY), usually(ORDER, INVOICE), is_confirmation=is_confirmation)
    assert (INVOICE in seen.changes, system.real > 1) == (is_confirmation, is_confirmation)


def test_a_job_in_a_queue_is_awaited(monkeypatch):
    system = Timeline(monkeypatch, (0, ORDER), (0, JOB), (12, TAKEN), has_a_clock=False)
    assert system.settle(ANSWERED, usually(ORDER)).changes == (ORDER,)


def test_a_queue_that_never_drains_is_awaited_only_once(monkeypatch):
    system, waits = Timeline(monkeypatch, has_a_clock=False), []
    for _ in range(2):
        began = system.now
        system.settle(replace(ANSWERED, changes=(ORDER, JOB)), usually(ORDER))
        waits.append(round(system.now - began))
    assert waits == [16, 1]


def test_a_job_that_one_of_the_requests_always_leaves_is_no_backlog(monkeypatch):
    system = Timeline(monkeypatch, has_a_clock=False)
    both = replace(ANSWERED, answers=ANSWERED.answers * 2, changes=(ORDER, JOB))
    system.settle(both, usually(ORDER), usually(JOB))
    assert system.now < 1


def test_a_call_that_stays_open_is_named(monkeypatch):
    system = Timeline(monkeypatch, (0, ORDER, {"answered": False}))
    assert system.settle(ANSWERED, usually(ORDER)).caveat == Gate.CALLS


def test_a_call_that_is_answered_with_the_next_job_is_not_open(monkeypatch):
    system = Timeline(monkeypatch, (0, ORDER, {"answered": False}))
    system.made.append(Timed(Call("POST /", "web", "db", DELIVERY), 0.001, 0.001, asked=False))
    assert system.settle(ANSWERED, usually(ORDER)).caveat == ""


def test_a_system_that_keeps_talking_is_named(monkeypatch):
    system = Timeline(monkeypatch, *((at, INVOICE) for at in range(0, 600, 3)))
    assert system.settle(is_new=True).caveat == Gate.SILENCE


@pytest.mark.parametrize(("is_always_busy", "caveat"), [(False, Gate.THREADS), (True, "")])
def test_threads_that_compute_are_named_unless_they_always_do(monkeypatch, is_always_busy, caveat):
    system = Timeline(monkeypatch, (0, ORDER))
    system.is_busy = is_always_busy
    asyncio.run(system.settler.learn_whether_threads_rest())
    system.is_busy = True
    assert system.settle(ANSWERED, usually(ORDER)).caveat == caveat


def test_a_wait_that_the_time_limit_cuts_short_is_no_observation(monkeypatch):
    system = Timeline(monkeypatch, (0, ORDER), (4, INVOICE))
    system.settler.deadline = -1.0
    with pytest.raises(Unreadable, match=TOO_LATE):
        system.settle(after(LOST_REPLY), usually(ORDER, INVOICE))


@pytest.mark.parametrize(
    ("callee", "name", "pause", "is_a_poll"),
    [
        ("db", "HGET order", 0.01, True),
        ("db", "GET shipped", 2.0, True),
        ("db", "GET shipped", 0.01, False),
        ("db", "INCR parcels", 2.0, False),
        ("partner", "GET /status", 2.0, False),
    ],
    ids=["another reply", "a further read", "a loop of reads", "a write", "a job that waits for a partner"],
)
def test_what_a_poller_reads_in_each_turn_is_no_news(callee, name, pause, is_a_poll):
    polls = Polls([("worker", "db", "HGET order")])
    messages = [Message(Point("worker", callee, name, True, turn), turn * pause, 7, 0) for turn in (1, 2, 3)]
    assert [polls.repeats(message) for message in messages] == [False, False, is_a_poll]
