"""Whether programs are at work."""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
import sys
import time
from collections.abc import Iterator

import pytest

from polyarch.own_systems.sandbox import threads as module
from polyarch.own_systems.sandbox.threads import Threads

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="it reads /proc")

PROGRAM = """
import os, threading, time
def spin():
    os.write(1, b"!")
    while True: pass
def in_a_child():
    if not os.fork(): spin()
    os.wait()
def in_a_thread(work):
    threading.Thread(target=work).start()
for _ in range({sleepers}): in_a_thread(lambda: time.sleep(999))
os.write(1, b"?")
os.read(0, 1)
{work}
"""


@pytest.fixture
def threads() -> Iterator[Threads]:
    with contextlib.closing(Threads()) as threads:
        yield threads


@contextlib.contextmanager
def at_rest(threads: Threads, work: str = "", sleepers: int = 0) -> Iterator[subprocess.Popen[bytes]]:
    command = sys.executable, "-S", "-c", PROGRAM.format(work=work, sleepers=sleepers)
    with subprocess.Popen(
        command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0, start_new_session=True
    ) as program:
        try:
            assert program.stdout.read(1) == b"?"
            until = time.monotonic() + 60
            while threads.are_at_work(program.pid):
                assert time.monotonic() < until
                time.sleep(0.01)
            yield program
        finally:
            os.killpg(program.pid, signal.SIGKILL)


@pytest.mark.parametrize("lists_children", [True, False])
@pytest.mark.parametrize("work", ["spin()", "in_a_thread(spin)", "in_a_child()", "in_a_thread(in_a_child)"])
def test_work_that_begins_after_a_look_is_seen(threads, monkeypatch, work, lists_children):
    monkeypatch.setattr(module, "_LISTS_CHILDREN", lists_children and module._LISTS_CHILDREN)
    with at_rest(threads, work) as program:
        program.stdin.write(b"\n")
        assert program.stdout.read(1) == b"!"
        assert any(threads.are_at_work(program.pid) for _ in range(1000))  # it may wait for Python's lock


def test_many_threads_do_not_use_up_the_files(threads):
    before = len(os.listdir("/proc/self/fd"))
    with at_rest(threads, sleepers=300):
        assert len(os.listdir("/proc/self/fd")) < before + 300


def test_a_program_that_has_ended_is_not_at_work(threads):
    with at_rest(threads) as program:
        pass
    assert not threads.are_at_work(program.pid)
