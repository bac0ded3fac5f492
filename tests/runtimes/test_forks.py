"""Polyarch forks only when none of its threads runs.  pytest has threads, so this needs its own process."""

import subprocess
import sys

import pytest

PROGRAM = """
import io, os, time, psutil
import polyarch as pa
from polyarch.cli.progress_line import Console, progress_line
from polyarch.runtimes.local import disk

def count():
    time.sleep(0.1)  # before Python 3.13, a thread outlives its join for a moment
    os.write(1, b"%d " % psutil.Process().num_threads())

pa.run("single_server", "kv", on="local", duration=0.1)
disk._flushers().submit(int)  # as by a client with a disk
os.register_at_fork(after_in_parent=count)

with progress_line(Console(file=io.StringIO(), force_terminal=True), spins=True) as tell:
    tell("searching", 0, None)
    pa.check("single_server", "kv", seeds=4, workers=2)
"""


@pytest.mark.local
def test_neither_a_live_run_nor_the_line_of_progress_leaves_a_thread_for_the_next_fork(tmp_path):
    printed = subprocess.check_output([sys.executable, "-c", PROGRAM], cwd=tmp_path, text=True)
    assert set(printed.split()) == {"1"}
