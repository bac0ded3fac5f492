"""From the measurements of single requests to the description that ``choose`` answers."""

import asyncio
import gzip
import os
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from types import SimpleNamespace

import pytest
from aiohttp import web

import polyarch as pa
from polyarch.choosing.applications.drafts import draft
from polyarch.core import Request
from polyarch.diagnosis.capacity.compilers import compiled_between, compilers
from polyarch.diagnosis.capacity.costs import Cost, Timing, observed
from polyarch.diagnosis.capacity.locks import longest_lock
from polyarch.diagnosis.capacity.measuring import wire_bytes
from polyarch.diagnosis.capacity.run_queue import RunQueues, Thread, delay_between, our_processes, run_queues
from polyarch.diagnosis.capacity.traffic_mix import group_of, usual_mix
from polyarch.diagnosis.capacity.warming import until_compiled, warm_up
from polyarch.diagnosis.oracle.aims import Call
from polyarch.diagnosis.oracle.observation import Observation, Timed
from polyarch.own_systems.requests.sending.connections import Door

STEP = SimpleNamespace(service="web", sent=Request("POST", "/orders"))


def calls(*timed):
    return Observation(
        calls=tuple(Timed(Call("POST /orders", "web", "db", name), at, at + 0.001) for name, at in timed)
    )


ORDER = calls(("BEGIN", 0), ("UPDATE public.stock", 0.002), ("COMMIT of UPDATE public.stock", 0.401))


def answer(tmp_path, cost, expect, **options):
    text = draft("shop", [observed("POST /orders", 1, cost, ["db"], [])], [], wanted_rate=100, **options)
    (file := tmp_path / "app.yaml").write_text(text)
    return pa.choose(file, "one_server", expect=expect, workers=1, duration=12)


@pytest.mark.parametrize(("elapsed", "is_met"), [(0.4, False), (0.2, True)])
def test_a_target_that_the_measurement_misses_is_missed(tmp_path, elapsed, is_met):
    cost = Cost(STEP, Observation(), [Timing({"web": 0.001}, elapsed, 100)] * 2)
    assert bool(answer(tmp_path, cost, "p99<300ms").best) == is_met


def test_a_shared_row_that_is_locked_for_400_ms_allows_two_and_a_half_orders_a_second(tmp_path):
    lock = longest_lock([ORDER])
    cost = Cost(STEP, ORDER, [Timing({"web": 0.001, "db": 0.0003}, 0.403, 100)] * 5, lock)
    limit = answer(tmp_path, cost, (), keys={lock.data: 1}).others[0].limit
    assert "db-stock would be locked 4,0" in limit


def test_only_an_update_before_a_late_commit_is_a_lock():
    assert longest_lock([ORDER]).seconds == pytest.approx(0.4)
    quick = calls(("UPDATE stock", 0), ("COMMIT", 0.002))
    assert not longest_lock([ORDER, quick])  # the machine was busy
    assert not longest_lock([calls(("INSERT INTO orders", 0), ("COMMIT", 0.4))])
    assert not longest_lock([calls(("UPDATE stock", 0), ("BEGIN", 0.1), ("COMMIT", 0.4))])
    read = longest_lock([calls(("SELECT FROM stock", 0), ("UPDATE stock", 0.4), ("COMMIT", 0.401))])
    assert (read.seconds, read.since_read) == pytest.approx((0.002, 0.402))


@pytest.mark.parametrize("is_chunked", [False, True])
def test_the_size_of_an_answer_is_that_on_the_wire(is_chunked):
    packed = gzip.compress(page := b"timetable " * 10_000)

    async def handle(_):
        response = web.Response(body=packed, headers={"content-encoding": "gzip"})
        if is_chunked:
            response.enable_chunked_encoding()
        return response

    async def ask():
        await (runner := web.ServerRunner(web.Server(handle))).setup()
        await web.TCPSite(runner, "127.0.0.1", 0).start()
        door = Door(runner.addresses[0][1])
        try:
            return await door.exchange(Request("GET", "/"), None)
        finally:
            await door.close()
            await runner.cleanup()

    response = asyncio.run(ask())
    assert response.body == page
    assert len(packed) < wire_bytes(response) < len(packed) + 300


@pytest.mark.parametrize(
    ("theirs", "ours", "idle", "spent", "delay"),
    [
        ({1: Thread(1.01, 1.03), 2: Thread(0.01, 0.02)}, {}, 0.0, 0.02, 0.05),  # a loop and its pool
        ({1: Thread(1.001, 1.3)}, {}, 0.0, 0.001, 0.025),  # a thread beside it cannot hide a wait
        ({}, {3: Thread(0.0, 0.04)}, 0.0, 0.0, 0.04),
        ({}, {}, 0.0, 0.15, 0.4),  # threads that have ended, on a busy machine
        ({}, {}, 0.6, 0.15, 0.0),  # and on an idle one
        ({}, {}, 0.0, 0.003, 0.0),  # a thread that has slept, and has ended with its request
    ],
)
def test_waiting_for_a_core_is_no_wait_but_cannot_hide_one(theirs, ours, idle, spent, delay):
    before = RunQueues({1: Thread(1.0, 1.0)}, {}, 0.0)
    assert delay_between(before, RunQueues(theirs, ours, idle), spent, 0.4) == pytest.approx(delay)


def test_the_wait_while_the_counters_are_read_is_no_delay_of_the_request():
    before = RunQueues({}, {1: Thread(1.0, 1.0)}, 0.0, reading=0.006)
    after = RunQueues({}, {1: Thread(1.0, 1.008)}, 0.0, reading=0.1)
    assert delay_between(before, after, 0.0, 0.05) == pytest.approx(0.002)


def test_a_process_that_has_ended_has_no_threads():
    assert os.getpid() in our_processes([2**30])
    assert run_queues([2**30], []).theirs == {}


@pytest.mark.parametrize(
    ("is_read", "part", "name", "group"),
    [
        (False, "field", "user[password]", "logins and sign-ups"),
        (False, "field", "password1", "logins and sign-ups"),
        (False, "field", "title", "other writes"),
        (True, "login", "password", "reads"),  # basic authentication comes with every request
    ],
)
def test_a_request_that_sends_a_password_is_a_login(is_read, part, name, group):
    step = SimpleNamespace(is_read=is_read, slots=[SimpleNamespace(part=part, name=name)])
    assert group_of(step) == group


def test_logins_are_rare_however_often_the_journey_logs_in():
    groups = {"login": "logins and sign-ups", "add": "other writes", "list": "reads", "show": "reads"}
    mix = usual_mix({"login": 4, "add": 4, "list": 2, "show": 1}, groups)
    assert [round(100 * mix[kind] / mix.total()) for kind in groups] == [1, 9, 60, 30]


def warmed(cost, seconds):
    """The fall at the end, and the cost of the next round."""
    state = SimpleNamespace(rounds=0, spent=0.0)

    async def play():
        state.rounds, state.spent = state.rounds + 1, state.spent + cost(state.rounds)

    async def spent():
        return state.spent

    return asyncio.run(warm_up(play, spent, lambda: state.spent, seconds)), cost(state.rounds), state.spent


def test_the_warm_up_lasts_until_the_cost_has_settled_or_says_that_it_has_not():
    def compiling(rounds):
        return 0.002 + 0.024 / (1 + rounds / 150)

    falling, cost, _ = warmed(compiling, 600)
    assert (falling, cost) == (0, pytest.approx(0.002, rel=0.1))
    assert warmed(compiling, 10)[0] > 0.2
    assert warmed(compiling, 0.5)[0] is None
    assert warmed(lambda rounds: 0.01 if rounds < 320 else 0.002, 600)[2] > 8  # one plateau is not enough
    falling, _, seconds = warmed(lambda _: 0.01, 600)
    assert falling == 0
    assert seconds < 9


@pytest.mark.parametrize(("seconds", "has_ended", "played"), [(240, True, 64), (30, False, 30)])
def test_the_warm_up_waits_for_a_compiler_even_while_the_cost_seems_steady(seconds, has_ended, played):
    state = SimpleNamespace(now=0)

    async def play():
        state.now += 1

    async def spent():
        return state.now

    async def compiling():
        return min(state.now, 56) / 2

    assert asyncio.run(until_compiled(play, spent, compiling, lambda: state.now, seconds)) == has_ended
    assert state.now == played


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux names threads")
def test_only_the_time_of_a_compilers_thread_counts_as_compiling():
    def work(name):
        Path("/proc/thread-self/comm").write_text(name)
        before, until = compilers([os.getpid()]), time.thread_time() + 0.05
        while time.thread_time() < until:
            pass
        return compiled_between(before, compilers([os.getpid()]))

    with ThreadPoolExecutor(1) as pool:
        handler, compiler = pool.map(work, ["http-nio-8080", "C2 CompilerThre"])
    assert handler == 0
    assert compiler > 0.03


@pytest.mark.parametrize(
    ("spent", "share", "left"), [(4, 0.25, 3), (40, 0.25, 38), (1, 1, 0.2), (4, -1, 4)], ids=str
)
def test_the_cost_of_waking_is_removed_within_limits_and_becomes_no_wait(spent, share, left):
    timing = Timing({"web": spent / 1e3, "db": 0.001}, 0.1, 0).without_waking({"web": share})
    assert timing.spent == pytest.approx({"web": left / 1e3, "db": 0.001})
    assert timing.elapsed - timing.spent["web"] == pytest.approx(0.1 - spent / 1e3)
