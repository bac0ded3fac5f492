"""Simulations on the processors of a Ray cluster give what those on one machine give.

Each test is a program of its own, as users have them: this process runs the cluster, and what has used gRPC
once cannot be forked.
"""

from __future__ import annotations

import os
import subprocess
import sys
import textwrap
from pathlib import Path
from typing import Any

import pytest

pytestmark = pytest.mark.cluster

STORE = Path(__file__).parents[2] / "examples" / "store.py"
"""A file of the user's own, which loses confirmed writes when it crashes."""


def succeeds(program: str, folder: Path) -> None:
    command = [sys.executable, "-c", textwrap.dedent(program)]
    done = subprocess.run(command, cwd=folder, capture_output=True, text=True, timeout=120)
    assert done.returncode == 0, done.stdout + done.stderr


def test_the_first_seed_that_fails_is_the_same_and_own_files_are_sent_along(
    ray_nodes: Any, tmp_path: Path
) -> None:
    program = f"""
        import polyarch as pa
        found = [pa.check({str(STORE)!r}, seeds=60, workers=workers) for workers in (2, "ray")]
        seeds = [record.violation and record.violation.seed for record in found]
        assert seeds[0] is not None and seeds[0] == seeds[1], seeds
    """
    succeeds(program, tmp_path)


def test_what_a_job_raises_is_raised_here(ray_nodes: Any, tmp_path: Path) -> None:
    program = """
        from polyarch.experiment.workers.pool import spread_out, spread_over

        def half(number):
            if number % 2:
                raise ArithmeticError(f"{number} is odd")
            return number // 2

        with spread_over("ray"):
            assert dict(spread_out(half, range(0, 20, 2))) == {i: i for i in range(10)}
            try:
                dict(spread_out(half, [2, 4, 3]))
            except ArithmeticError as error:
                assert "3 is odd" in str(error)
            else:
                raise AssertionError("nothing was raised")
    """
    succeeds(program, tmp_path)


def test_a_cluster_elsewhere_is_reached_by_its_client_port(ray_nodes: Any, tmp_path: Path) -> None:
    host = os.environ["RAY_ADDRESS"].partition(":")[0]
    program = f"""
        from polyarch.experiment.workers.pool import spread_out
        from polyarch.runtimes.base import SessionError
        there = "ray://{host}:{ray_nodes.client_port}"
        for _ in range(2):  # the first releases the processors
            assert dict(spread_out(abs, [-1, -2], workers=there)) == {{0: 1, 1: 2}}
        try:
            dict(spread_out(abs, [-1, -2], workers="ray://127.0.0.1:1"))
        except SessionError as error:
            assert "no Ray cluster can be reached" in str(error)
        else:
            raise AssertionError("it was reached")
    """
    succeeds(program, tmp_path)
