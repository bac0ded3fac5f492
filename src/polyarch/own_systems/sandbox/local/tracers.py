"""Runs ``transactions/tracer.py`` for the processes of a laboratory, in whose namespaces it may trace."""

from __future__ import annotations

import contextlib
import json
import shutil
import subprocess
import sys
import threading
from collections.abc import Mapping
from typing import Any

from polyarch.own_systems.sandbox.local.processes import Instance

_TRACER = (sys.executable, "-P", "-m", "polyarch.own_systems.instruments.transactions.tracer")


class Tracers:
    """One for each start of a process.  They end with their input, and so with the laboratory."""

    def __init__(self) -> None:
        self._running: dict[str, tuple[int, subprocess.Popen[bytes]]] = {}
        self._lock = threading.Lock()

    def ask(self, instance: Instance, order: Mapping[str, Any]) -> Any:
        """See ``Operations.transactions``.  It blocks."""
        with self._lock:
            if order["step"] == "begin" and instance.running and instance.process:
                self._start(instance, instance.process.pid)
            if instance.name not in self._running:
                return {}
            _, tracer = self._running[instance.name]
            assert tracer.stdin is not None
            assert tracer.stdout is not None
            with contextlib.suppress(OSError, ValueError):
                tracer.stdin.write(json.dumps(order).encode() + b"\n")
                tracer.stdin.flush()
                return json.loads(tracer.stdout.readline())
            return {"obstacle": "the tracer has exited"}

    def _start(self, instance: Instance, root: int) -> None:
        if instance.name in self._running:
            traced, tracer = self._running[instance.name]
            if traced == root and tracer.poll() is None:
                return
            tracer.communicate()
        scratch = instance.lab / "transactions" / instance.name
        shutil.rmtree(scratch, ignore_errors=True)
        command = [*_TRACER, str(root), str(scratch)]
        tracer = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self._running[instance.name] = root, tracer
