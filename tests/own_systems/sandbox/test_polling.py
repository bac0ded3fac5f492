"""A worker is recognised by its calls, and nothing else is."""

from __future__ import annotations

import pytest
from labs import Here, script, service
from msgspec.structs import replace

from polyarch.own_systems.sandbox.local import processes
from polyarch.own_systems.sandbox.polling import Request, Routine
from polyarch.runtimes.component import ComponentError

POP = b"*3\r\n$5\r\nBRPOP\r\n$4\r\njobs\r\n$1\r\n1\r\n"
CLAIM = b"Q\0\0\0\x30SELECT id FROM jobs FOR UPDATE SKIP LOCKED\0"

ASK = """
import os, select, socket, threading, time
def ask(path="/?jobs=SKIP LOCKED"):
    with socket.create_connection(("queue", 80)) as queue:
        queue.sendall(f"GET {path} HTTP/1.0\\r\\n\\r\\n".encode())
        queue.recv(1)
def compute(seconds):
    until = time.monotonic() + seconds
    while time.monotonic() < until: pass
def poll(turns=10**6):
    for _ in range(turns):
        ask()
        compute(0.1)
"""


def is_polling(*requests: tuple[float, bytes]) -> bool:
    routine = Routine()
    routine.note(Request(*request) for request in requests)
    return routine.is_polling


@pytest.mark.parametrize("ask", [POP, CLAIM])
def test_a_worker_keeps_asking_for_work(ask):
    assert is_polling((5.0, b"PING"), (5.0, ask), (6.0, b"PING"), (6.0, ask))
    assert not is_polling((5.0, ask))
    assert not is_polling((5.0, ask), (5.1, ask))


def test_a_program_that_waits_for_its_database_is_no_worker():
    assert not is_polling(*((float(second), b"SELECT 1") for second in range(9)))


def test_a_program_that_works_off_old_jobs_may_go_on_to_something_else():
    assert not is_polling((5.0, CLAIM), (5.9, b"DELETE 1"), (6.0, CLAIM))
    assert not is_polling((5.0, CLAIM), (6.0, CLAIM), (6.1, b"DELETE 1"))


def start(here: Here, tmp_path, program, *, again: bool = False):
    lab = here.open(tmp_path.name, service("queue", 80), program, logs=str(tmp_path))
    try:
        here.run(lab.start("queue-0"))
        if again:
            here.run(lab.start("program-0"))
            here.run(lab.kill("program-0"))
        return here.run(lab.start("program-0"))
    finally:
        here.run(lab.close())


@pytest.mark.local
@pytest.mark.slow
@pytest.mark.usefixtures("namespaces")
class TestStarts:
    def test_a_worker_that_polls_is_ready_although_it_never_rests(self, here, tmp_path):
        # The start is given up before the time after which any process counts as a worker.
        worker = script("program", ASK + "poll()", start_seconds=processes.ALONE)
        assert start(here, tmp_path, worker).ports == ()

    def test_a_worker_that_dies_of_its_first_answer_does_not_start(self, here, tmp_path):
        worker = script("program", ASK + "ask(); time.sleep(1.2); sys.exit('TypeError: no job')")
        with pytest.raises(ComponentError, match=r"ended with status 1 \(TypeError: no job\)"):
            start(here, tmp_path, worker)

    def test_a_worker_that_asks_once_in_each_of_its_crashes_does_not_start(self, here, tmp_path):
        worker = script("program", ASK + "ask(); compute(0.5); sys.exit('TypeError: no job')", restarts=True)
        with pytest.raises(ComponentError, match=r"keeps exiting \(TypeError: no job\)"):
            start(here, tmp_path, worker)

    @pytest.mark.parametrize(
        "polls",
        [
            "threading.Thread(target=poll).start(); compute(2)",
            "os.fork() or poll(); compute(2)",
            "loop = select.epoll(); poll(15)",
        ],
        ids=["thread", "child", "event loop"],
    )
    def test_a_server_that_polls_on_the_side_is_awaited(self, here, tmp_path, polls):
        assert start(here, tmp_path, script("program", ASK + polls, 81)).ports == (81,)

    def test_a_server_that_is_expected_to_listen_is_awaited(self, here, tmp_path):
        server = replace(script("program", ASK + "poll(15)", 81), ports=(81,))
        assert start(here, tmp_path, server).ports == (81,)

    def test_a_worker_gets_its_time_after_a_restart(self, here, tmp_path):
        """It may look for abandoned jobs then, or die of one."""
        worker = script("program", ASK + "poll()")
        assert start(here, tmp_path, worker, again=True).seconds >= processes.QUIET

    def test_a_worker_whose_calls_are_brief_is_ready_after_a_restart(self, here, tmp_path):
        worker = """
if not os.path.exists("/tmp/again"):
    open("/tmp/again", "w").close()
    poll()
while True:
    ask("/")
    compute(1)
"""
        program = script("program", ASK + worker, start_seconds=processes.ALONE)
        assert start(here, tmp_path, program, again=True).ports == ()
