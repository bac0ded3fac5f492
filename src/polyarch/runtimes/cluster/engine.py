"""Uses Ray to start the processes of a run on the machines of an existing cluster.  Neither messages nor
secrets pass through Ray.

    python -P -m polyarch.runtimes.cluster.engine SOCKET

It runs in a separate process, because joining a cluster starts threads and takes seconds.
"""

from __future__ import annotations

import asyncio
import json
import logging
import os
import socket
import subprocess
import sys
from typing import Any

from polyarch.runtimes.supervise.assistant import Refusal, serve

NOT_INSTALLED = "Ray is not installed: pip install 'polyarch[cluster]'"
_SECONDS = 180.0
"""Timeout for starting programs on the machines."""


def join(address: str = "", *, retries: int = 2) -> Any:
    """The module ``ray``, connected to a cluster: the given address, RAY_ADDRESS, or the cluster to which
    this machine belongs.  ``Refusal`` explains in one line why that is impossible."""
    os.environ.setdefault("RAY_USAGE_STATS_ENABLED", "0")
    # By default the workers of a client that has ended hold their processors for 30 s, in case it returns.
    os.environ.setdefault("RAY_CLIENT_RECONNECT_GRACE_PERIOD", "2")
    try:
        import ray
    except ModuleNotFoundError:
        raise Refusal(NOT_INSTALLED) from None
    where = address or os.environ.get("RAY_ADDRESS", "")
    host, colon, port = where.removeprefix("ray://").rpartition(":")
    if where and where != "auto":
        try:  # Ray's own timeout is long
            socket.create_connection((host.strip("[]"), int(port)), timeout=5.0).close()
        except (OSError, ValueError) as error:
            why = str(error) if isinstance(error, OSError) and colon else "expected HOST:PORT"
            raise Refusal(f"no Ray cluster can be reached at {where}: {why}") from None
    try:
        ray.init(address=where or "auto", logging_level=logging.ERROR, log_to_driver=False)
    except ConnectionError as error:
        if retries and "Initialization failure" in str(error):  # Ray's server for this client sometimes dies
            ray.shutdown()
            return join(address, retries=retries - 1)
        if where:
            raise Refusal(f"no Ray cluster can be reached at {where}: {_line(error)}") from None
        raise Refusal(
            "this machine belongs to no Ray cluster: start one (ray get-auth-token --generate, then "
            "ray start --head), or name one in RAY_ADDRESS"
        ) from None
    except Exception as error:  # for example, another version of Ray or Python
        raise Refusal(f"the Ray cluster cannot be joined: {_line(error)}") from None
    return ray


def _line(error: Exception) -> str:
    lines = [line.strip() for line in str(error).splitlines() if line.strip()] or [type(error).__name__]
    return f"{lines[0]} {lines[-1]}" if lines[0].endswith(":") and lines[1:] else lines[0]


class Starter:
    """An actor on each machine, which starts Polyarch's program there; the program ends with it."""

    def start(self, module: str, order: str) -> str:
        """Start a module and return its first line of output."""
        process = self.process = subprocess.Popen(
            [sys.executable, "-P", "-m", module],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            start_new_session=True,
            text=True,
        )
        assert process.stdin is not None
        assert process.stdout is not None
        process.stdin.write(order + "\n")
        process.stdin.flush()
        return process.stdout.readline()


class Engine:
    """The commands of this program."""

    ray: Any
    starters: list[Any]

    async def obey(self, **order: Any) -> Any:
        """``join`` the cluster and return this machine's address, or ``start`` a program on each machine."""
        if "join" in order:
            self.ray = join()
            return self.ray.util.get_node_ip_address()
        return self._start(**order)

    def _start(self, module: str, order: dict[str, Any]) -> list[Any]:
        from ray.util.scheduling_strategies import NodeAffinitySchedulingStrategy as At

        ray, asked = self.ray, []
        here = ray.get_runtime_context().get_node_id()
        alive = [node for node in ray.nodes() if node["Alive"]]
        alive.sort(key=lambda n: (n["NodeID"] != here, n["NodeManagerAddress"], n["NodeID"]))  # ours first
        machines = [(node["NodeManagerAddress"], node["NodeID"]) for node in alive]
        kind = ray.remote(num_cpus=0)(Starter)
        self.starters = [kind.options(scheduling_strategy=At(id, soft=False)).remote() for _, id in machines]
        for starter, (host, _) in zip(self.starters, machines):
            asked.append(starter.start.remote(module, json.dumps({**order, "host": host})))
        found = []
        for (host, _), answer in zip(machines, asked):
            try:
                line = ray.get(answer, timeout=_SECONDS).strip()
                hello = json.loads(line) if line.startswith("{") else {"refused": line or "it says nothing"}
            except ray.exceptions.RayActorError, ray.exceptions.ActorUnschedulableError:
                continue  # Ray considers a lost machine alive for some seconds
            except Exception as error:
                hello = {"refused": _line(error)}
            if why := hello.get("refused"):
                raise Refusal(f"Polyarch cannot run on the machine {host}: {why}")
            found.append(hello)
        if not found:
            raise Refusal("Polyarch cannot run on the cluster: none of its machines answers")
        return found


if __name__ == "__main__":
    asyncio.run(serve(sys.argv[1], Engine().obey))
