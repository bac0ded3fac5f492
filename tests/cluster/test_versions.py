"""Machines with other code refuse to help."""

from __future__ import annotations

import subprocess
import sys

import msgspec
import pytest

from polyarch.experiment.workers.ray import Worker
from polyarch.runtimes.cluster.outpost import Order
from polyarch.runtimes.cluster.tunnel import Peer

pytestmark = pytest.mark.cluster


def test_a_worker_with_other_code_refuses() -> None:
    with pytest.raises(ValueError, match="another version of Polyarch"):
        Worker("0123456789abcdef", [], b"")


def test_a_machine_with_other_code_starts_nothing() -> None:
    order = Order(
        host="127.0.0.1", home=Peer(host="127.0.0.1", port=1, certificate=""), version="0123456789abcdef"
    )
    done = subprocess.run(
        [sys.executable, "-P", "-m", "polyarch.runtimes.cluster.outpost"],
        input=msgspec.json.encode(order) + b"\n", capture_output=True, timeout=60,
    )  # fmt: skip
    assert b"another version of Polyarch is installed there" in done.stdout
