"""Runs ``transactions/tracer.py`` on an engine, in a container that sees only one container's processes."""

from __future__ import annotations

import contextlib
import json
import threading
from collections.abc import Mapping
from typing import Any

from polyarch.own_systems.sandbox.containers.container import Container
from polyarch.own_systems.sandbox.containers.derive import Run
from polyarch.own_systems.sandbox.containers.streams import attach
from polyarch.own_systems.sandbox.containers.sweeper import BORROWS, LABEL

_TRACER = (
    "python",
    "-S",
    "-B",
    "-P",
    "-m",
    "polyarch.own_systems.instruments.transactions.tracer",
    "1",
    "/scratch",
)


class Tracers:
    """One for each start of a container.  The kernel ends it with that container."""

    def __init__(self) -> None:
        self._helpers: dict[str, str] = {}
        self._streams: dict[str, Any] = {}
        self._lock = threading.Lock()

    def ask(self, container: Container, run: Run, order: Mapping[str, Any]) -> Any:
        """See ``Operations.transactions``.  It blocks."""
        with self._lock:
            report = self._exchange(container.process, order)
            if report or order["step"] != "begin":
                return report
            try:
                found = container.client.inspect_container(container.id)
                if found["HostConfig"].get("PidMode") not in (None, "", "private"):
                    return {"obstacle": "its container shares a PID namespace"}
                if not found["State"]["Running"]:
                    return {}
                self._start(container, run)
            except OSError as error:  # which includes the errors of the engine
                return {"obstacle": str(getattr(error, "explanation", error))}
            return self._exchange(container.process, order) or {"obstacle": "the tracer has exited"}

    def _start(self, container: Container, run: Run) -> None:
        client, process = container.client, container.process
        if process in self._helpers:
            client.remove_container(self._helpers.pop(process), force=True)
        options = client.create_host_config(
            pid_mode=f"container:{container.id}", network_mode="none", cap_add=["SYS_PTRACE"],
            security_opt=["label=disable"],
        )  # fmt: skip
        helper = self._helpers[process] = client.create_container(
            run.image, list(_TRACER), name=f"{run.name}-tracer-{process}", stdin_open=True,
            labels={LABEL: run.name, BORROWS: ""}, host_config=options,
        )["Id"]  # fmt: skip
        client.start(helper)
        self._streams[process] = attach(client, helper, {"stdin": 1, "stdout": 1, "stream": 1}, self)

    def _exchange(self, process: str, order: Mapping[str, Any]) -> Any:
        """Empty if no tracer runs."""
        from docker.utils.socket import SocketError, frames_iter

        if (stream := self._streams.get(process)) is None:
            return {}
        with contextlib.suppress(OSError, SocketError):
            getattr(stream, "_sock", stream).sendall(json.dumps(order).encode() + b"\n")
            answer = bytearray()
            for _, data in frames_iter(stream, tty=False):
                answer += data
                if answer.endswith(b"\n"):
                    return json.loads(answer)
        del self._streams[process]
        return {}
