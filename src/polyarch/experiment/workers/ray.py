"""Workers on the machines of a Ray cluster, behind the interface of local forks (``pool.py``).

One fork of this process joins the cluster and passes jobs on, so that this process itself stays free of Ray.
The function and its jobs go there as Ray sends all functions; modules of the user's own go as text before
them, and are executed there only if they were here.
"""

from __future__ import annotations

import contextlib
import os
import queue
import sys
import threading
import time
from collections.abc import Callable, Sequence
from typing import Any

from polyarch.runtimes.cluster.code import Sent, Source, sources, version
from polyarch.runtimes.cluster.engine import join
from polyarch.runtimes.sim.agenda import no_collector
from polyarch.runtimes.supervise.assistant import Refusal

_AHEAD = 2
"""Jobs that each worker has at a time: it need not wait for the next one."""
_PATIENCE = 15.0
"""Seconds within which a processor must be free."""


class Worker:
    """One processor of the cluster."""

    def __init__(self, ours: str, own: list[Source], work: bytes) -> None:
        """``ours``: the version of Polyarch; ``own``: modules of the user's; ``work``: the function and its
        jobs."""
        if version() != ours:
            raise ValueError("another version of Polyarch is installed there")
        import ray.cloudpickle

        sys.meta_path.append(Sent(own))
        self._function, self._jobs = ray.cloudpickle.loads(work)

    def do(self, at: int) -> tuple[Any, Exception | None]:
        """A job's result, or what it has raised."""
        try:
            with no_collector():
                return self._function(self._jobs[at]), None
        except Exception as error:
            return None, error


def serve(address: str, function: Callable[[Any], Any], jobs: Sequence[Any]) -> Callable[[Any], None]:
    """What the fork does at its end of a pipe: it says how many jobs it takes at a time, and then answers
    each number of a job with that, the result, and what was raised; or says why it cannot (``Refusal``)."""

    def run(pipe: Any) -> None:
        quiet = os.open(os.devnull, os.O_WRONLY)  # Ray writes reports when something of it ends
        for stream in (1, 2):
            os.dup2(quiet, stream)
        try:
            ray = join(address)
            workers = _start(ray, function, jobs)
        except Refusal as refusal:
            pipe.send(refusal)
            return
        orders: queue.SimpleQueue[int] = queue.SimpleQueue()
        turn, left = threading.Lock(), len(workers) * _AHEAD

        def work(worker: Any) -> None:
            nonlocal left
            while True:
                at = orders.get()
                try:
                    outcome = ray.get(worker.do.remote(at))
                except ray.exceptions.RayActorError as error:  # its machine is gone: others do it
                    left -= 1
                    if left:
                        return orders.put(at)
                    outcome = None, RuntimeError(f"all cluster workers have died: {error}")
                except Exception as error:
                    outcome = None, RuntimeError(str(error))
                with turn:
                    pipe.send((at, *outcome))

        pipe.send(left)
        for worker in workers * _AHEAD:
            threading.Thread(target=work, args=(worker,), daemon=True).start()
        while True:
            orders.put(pipe.recv())

    return run


def _start(ray: Any, function: Callable[[Any], Any], jobs: Sequence[Any]) -> list[Any]:
    """A worker on each processor of the cluster that is free."""
    try:
        work = ray.cloudpickle.dumps((function, jobs))
    except Exception as error:
        raise Refusal(f"the task cannot be sent to other machines: {error}") from None
    deadline = time.monotonic() + _PATIENCE
    while not (count := int(ray.available_resources().get("CPU", 0))):
        if time.monotonic() < deadline:  # those of a command that has just ended are free soon
            time.sleep(0.5)
            continue
        raise Refusal("all processors of the Ray cluster are in use")
    kind = ray.remote(num_cpus=1, scheduling_strategy="SPREAD")(Worker)
    told = ray.put(work)
    workers = [kind.remote(version(), sources(), told) for _ in range(count)]
    begun = []
    for worker, ready in [(worker, worker.__ray_ready__.remote()) for worker in workers]:
        try:
            ray.get(ready)
            begun.append(worker)
        except Exception as error:
            why = str(error)
            if isinstance(error, ray.exceptions.RayActorError) and "creation task" not in why:
                continue  # its machine was lost: use other workers
            break
    else:
        why = "all of its machines were lost"
        if begun:
            return begun
    lines = [line.strip() for line in why.splitlines() if line.strip()]
    with contextlib.suppress(Exception):
        ray.shutdown()
    raise Refusal(f"a cluster worker failed: {lines[-1] if lines else 'it gave no reason'}")
