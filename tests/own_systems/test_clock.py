"""The clock that Polyarch moves, with real programs and without a sandbox."""

import asyncio
import contextlib
import os
import select
import shutil
import subprocess
import sys
import time
from pathlib import Path

import pytest

from polyarch.own_systems.instruments.clock.build import library
from polyarch.own_systems.instruments.clock.dials import Sleeper
from polyarch.own_systems.instruments.clock.itinerary import (
    DAY,
    DAY_AND_NIGHT,
    HOUR,
    YEAR,
    Itinerary,
    itinerary_for,
    next_tick,
)
from polyarch.own_systems.instruments.clock.keeper import Keeper
from polyarch.own_systems.instruments.clock.programs import unmoved
from polyarch.own_systems.instruments.clock.services import FOLDER, clock_variables

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="the clock needs Linux")

WAITS = r"""
#define _GNU_SOURCE
#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <stdio.h>
#include <sys/epoll.h>
#include <sys/select.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static struct timespec in_an_hour(clockid_t clock) {
    struct timespec t;
    clock_gettime(clock, &t);
    t.tv_sec += 3600;
    return t;
}

static void on_a_condition(clockid_t clock) {
    pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
    pthread_condattr_t how;
    pthread_cond_t condition;
    pthread_condattr_init(&how), pthread_condattr_setclock(&how, clock), pthread_cond_init(&condition, &how);
    struct timespec end = in_an_hour(clock);
    pthread_mutex_lock(&mutex);
    while (pthread_cond_timedwait(&condition, &mutex, &end) != ETIMEDOUT) {}
}

static void *wait_an_hour(void *way) {
    struct timespec hour = {3600}, date = in_an_hour(CLOCK_REALTIME), end = in_an_hour(CLOCK_MONOTONIC);
    struct timeval length = {3600};
    struct epoll_event event;
    sem_t semaphore;
    sigset_t none;
    int word = 0;
    time_t began = time(0);
    sem_init(&semaphore, 0, 0), sigemptyset(&none);
    switch ((long)way) {
    case 0: sleep(3600); break;
    case 1: clock_nanosleep(CLOCK_REALTIME, TIMER_ABSTIME, &date, 0); break;
    case 2: poll(0, 0, 3600000); break;
    case 3: select(0, 0, 0, 0, &length); break;
    case 4: epoll_wait(epoll_create1(0), &event, 1, 3600000); break;
    case 5: sem_timedwait(&semaphore, &date); break;
    case 6: on_a_condition(CLOCK_REALTIME); break;
    case 7: on_a_condition(CLOCK_MONOTONIC); break;
    case 8: sigtimedwait(&none, 0, &hour); break;
    case 9: syscall(SYS_futex, &word, 9, 0, &end, 0, -1); break;
    }
    printf("%ld\n", (long)(time(0) - began) / 60);
    return 0;
}

int main(void) {
    pthread_t threads[10];
    for (long i = 0; i < 10; i++) pthread_create(&threads[i], 0, wait_an_hour, (void *)i);
    for (long i = 0; i < 10; i++) pthread_join(threads[i], 0);
}
"""

HEARTBEAT = """
import os, tempfile, time
beat = tempfile.TemporaryFile()
if not os.fork():
    for turn in range(4):
        os.fchmod(beat.fileno(), 0o600 + turn)
        os.utime(beat.fileno(), (time.monotonic(),) * 2)
        time.sleep(15)
    os._exit(0)
for _ in range(3):
    time.sleep(10)
    status = os.fstat(beat.fileno())
    print(time.monotonic() - status.st_mtime < 30, time.time() - status.st_ctime < 30, flush=True)
"""


async def a_moment():
    await asyncio.sleep(0.03)
    return True


@contextlib.contextmanager
def running(tmp_path, *command):
    keeper = Keeper(tmp_path / FOLDER, library().read_bytes(), ["web-0"], [], a_moment)
    environment = os.environ | clock_variables(str(tmp_path / FOLDER), "web-0", {})
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
    with subprocess.Popen(command, env=environment, start_new_session=True, **pipes) as program:
        try:
            until_loaded(program)
            yield keeper, program
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(program.pid, 9)


def until_loaded(program):
    """Popen returns in the middle of exec, before the process has its name.  Its arguments come last."""
    while not Path(f"/proc/{program.pid}/cmdline").read_bytes():
        assert program.poll() is None
        time.sleep(0.001)


def until_asleep(keeper, count):
    until = time.monotonic() + 30
    while len((reading := asyncio.run(keeper.read())).sleepers) < count:
        assert time.monotonic() < until
        time.sleep(0.01)
    return reading


def compiled(tmp_path, compiler, *options):
    if not shutil.which(compiler):
        pytest.skip(f"{compiler} is not installed")
    command = [compiler, "-x", "c", "-", "-pthread", *options, "-o", tmp_path / "waits"]
    subprocess.run(command, input=WAITS, text=True, check=True)
    return tmp_path / "waits"


@pytest.mark.parametrize("compiler", ["cc", "musl-gcc"])
def test_each_kind_of_wait_ends_at_its_deadline_and_not_before(tmp_path, compiler):
    with running(tmp_path, compiled(tmp_path, compiler)) as (keeper, program):
        reading = until_asleep(keeper, 10)
        assert {round(sleeper.length) for sleeper in reading.sleepers} == {3600}
        assert unmoved([program.pid]) == []
        asyncio.run(keeper.begin())
        asyncio.run(keeper.leap(reading.date + HOUR / 2))
        until_asleep(keeper, 10)
        asyncio.run(keeper.leap(reading.date + HOUR + 1))
        assert program.communicate(timeout=30)[0].split() == ["60"] * 10


def test_a_static_program_is_known_to_keep_the_real_time(tmp_path):
    with running(tmp_path, compiled(tmp_path, "musl-gcc", "-static")) as (_, program):
        assert unmoved([program.pid]) == ["waits is linked statically, or has dropped LD_PRELOAD"]


@pytest.mark.skipif(not shutil.which("gofmt"), reason="Go is not installed")
def test_so_is_a_program_in_go(tmp_path):
    with running(tmp_path, "gofmt") as (_, program):
        assert unmoved([program.pid]) == ["gofmt is written in Go"]


def test_a_forked_worker_sends_its_heartbeat_before_its_master_looks(tmp_path):
    with running(tmp_path, sys.executable, "-S", "-c", HEARTBEAT) as (keeper, program):
        asyncio.run(keeper.begin())
        for _ in range(3):
            asyncio.run(keeper.leap(until_asleep(keeper, 2).date + HOUR))
            assert select.select([program.stdout], [], [], 30)[0]
            assert program.stdout.readline() == "True True\n"


def test_the_date_goes_back_but_monotonic_time_does_not(tmp_path):
    tell = "import time\nwhile input(): print(time.time(), time.monotonic(), flush=True)"
    with running(tmp_path, sys.executable, "-S", "-c", tell) as (keeper, program):

        def ahead():
            print("now", file=program.stdin, flush=True)
            date, monotonic = map(float, program.stdout.readline().split())
            return round((date - time.time()) / HOUR), round((monotonic - time.monotonic()) / HOUR)

        asyncio.run(keeper.leap(time.time() + 5 * HOUR))
        assert ahead() == (5, 5)
        asyncio.run(keeper.set_date(0.0, {}))
        assert ahead() == (0, 5)
        asyncio.run(keeper.set_date(0.0, {"web-0": HOUR}))
        assert ahead() == (1, 5)


def test_a_timer_of_the_kernel_is_reported(tmp_path):
    code = "import signal, time; signal.alarm(60); time.sleep(60)"
    with running(tmp_path, sys.executable, "-S", "-c", code) as (keeper, _):
        assert until_asleep(keeper, 1).with_kernel_timers == ("web-0",)


def test_so_is_a_timeout_that_is_left_to_the_kernel(tmp_path):
    program = (
        "import socket as s, struct, time\n"
        "s.socket().setsockopt(s.SOL_SOCKET, s.SO_RCVTIMEO, struct.pack('ll', 5, 0))\n"
        "time.sleep(100)"
    )
    with running(tmp_path, sys.executable, "-c", program) as (keeper, _):
        assert until_asleep(keeper, 1).has_socket_timeouts


def test_a_short_wait_stops_at_each_timer_but_not_at_each_tick():
    tick, timer = Sleeper("web-0", 0.05, 0.1), Sleeper("web-0", 0.3, 2.0)
    assert next_tick([tick, timer], 8.0) == pytest.approx(0.3, abs=0.01)
    assert next_tick([tick], 8.0) == pytest.approx(2.0, abs=0.01)
    assert next_tick([tick], 0.0) == pytest.approx(0.2, abs=0.01)


def stops_for(*periods, begin=1_800_000_123.0):
    itinerary, date, stops = Itinerary(begin, DAY_AND_NIGHT), begin, []
    deadlines = {period: begin + period for period in periods}
    while date < itinerary.end:
        sleepers = [Sleeper("web-0", deadline - date, period) for period, deadline in deadlines.items()]
        stops.append(date := itinerary.next_stop(date, sleepers))
        deadlines = {period: date + period if due <= date else due for period, due in deadlines.items()}
    return [stop - begin for stop in stops]


def test_a_day_has_few_stops_but_meets_slow_deadlines_and_round_times():
    stops = stops_for(0.5, 100, 7 * HOUR)
    assert len(stops) < 80
    for wanted in 100, 200, 7 * HOUR, 21 * HOUR, 3 * HOUR - 123, 20.5 * HOUR - 123:
        assert any(0 <= stop - wanted < 0.1 for stop in stops), wanted
    assert len(stops_for()) < 15


COUNTING = """
import threading, time
def count(wait):
    for _ in range(3000):
        wait(1)
    print("counted", flush=True)
threading.Thread(target=count, args=[threading.Event().wait]).start()
count(time.sleep)
"""


def test_a_loop_that_counts_short_sleeps_makes_those_that_a_leap_skips(tmp_path):
    with running(tmp_path, sys.executable, "-S", "-c", COUNTING) as (keeper, program):
        asyncio.run(keeper.begin())
        for _ in range(4):
            asyncio.run(keeper.leap(until_asleep(keeper, 2).date + 600))
        assert not select.select([program.stdout], [], [], 0)[0]
        for _ in range(20):  # a busy machine may cost it some rounds
            if program.poll() is None:
                asyncio.run(keeper.leap(asyncio.run(keeper.read()).date + 600))
        assert program.communicate(timeout=30)[0].count("counted") == 2


def test_a_loop_that_does_something_still_fires_once_for_a_leap(tmp_path):
    ticking = "import time\nwhile True: time.sleep(60); print('tick', flush=True)"
    with running(tmp_path, sys.executable, "-S", "-c", ticking) as (keeper, program):
        asyncio.run(keeper.begin())
        asyncio.run(keeper.leap(until_asleep(keeper, 1).date + HOUR))
        assert program.stdout.readline() == "tick\n"
        until_asleep(keeper, 1)
        program.kill()
        assert program.stdout.read() == ""


DIRECT = r"""
#include <sys/epoll.h>
int main(void) {
    struct epoll_event event;
    register long r10 __asm__("r10");
    long file = epoll_create1(0), number = 232;
    r10 = 3600000;
    __asm__ volatile("syscall" : "+a"(number) : "D"(file), "S"(&event), "d"(1), "r"(r10) : "rcx", "r11");
}
"""


@pytest.mark.skipif(os.uname().machine != "x86_64", reason="the program is in assembly")
def test_an_event_loop_that_passes_by_the_c_library_is_known_to_keep_the_real_time(tmp_path):
    subprocess.run(["cc", "-x", "c", "-", "-o", tmp_path / "direct"], input=DIRECT, text=True, check=True)
    with running(tmp_path, tmp_path / "direct") as (_, program):
        while not Path(f"/proc/{program.pid}/syscall").read_text().startswith("232 "):
            assert program.poll() is None
        assert unmoved([program.pid]) == ["direct waits without the C library, so the clock does not see it"]


def days_of_stops(*waits):
    """Where the clock stops in the weeks after a day, for threads that sleep for so many seconds."""
    itinerary, date, stops = itinerary_for(0.0, YEAR, 0.0), 0.0, []
    while True:
        sleepers = [Sleeper("web-0", length - date % length, length) for length in waits]
        if itinerary.is_over(date, sleepers):
            return stops
        date = itinerary.next_stop(date, sleepers)
        stops.append(round(date / DAY))


def test_time_goes_on_to_each_pending_deadline():
    assert days_of_stops(7 * DAY, 90 * DAY) == [7, 8, 14, 32, 90, 180]
    assert days_of_stops(0.1, 1e9) == [8, 32]  # an event loop's tick may hide a weekly timer
    assert days_of_stops() == []
