"""The tracer's program.  Its arguments are the id of a process, and a folder for copies.

Each line of its input has a ``step`` as in ``Wires.calls``, and gets a line with a ``Report``.  ``begin``
comes with the names of the ``databases`` and with ``faults``.  Any step may name faults that are ``spent``.
"""

from __future__ import annotations

import dataclasses
import json
import os
import queue
import signal
import sys
import threading
import time
from typing import Any

from polyarch.own_systems.instruments.transactions.naming import Copies
from polyarch.own_systems.instruments.transactions.ptrace import Tracees
from polyarch.own_systems.instruments.transactions.records import Fault, Report
from polyarch.own_systems.instruments.transactions.watch import Watch


class Session(threading.Thread):
    """Traces until the step ``end``, or until an error."""

    def __init__(self, root: int, copies: Copies) -> None:
        super().__init__(daemon=True)
        self.root, self.tracees, self.watch = root, Tracees(), Watch(copies, (), ())
        self.orders, self.reports = queue.SimpleQueue[dict[str, Any]](), queue.SimpleQueue[Report]()

    def ask(self, order: dict[str, Any]) -> Report:
        """Have the thread follow an order."""
        self.orders.put(order)
        os.kill(os.getpid(), signal.SIGCHLD)
        return self.reports.get()

    def wait_until_detached(self) -> None:
        """``join`` returns before the kernel has ended the thread."""
        while os.path.exists(f"/proc/self/task/{self.native_id}"):
            time.sleep(0.001)

    def run(self) -> None:
        try:
            while self._follow(self._next_order()):
                pass
        except Exception as error:  # the programs must run on, and ``ask`` must get an answer
            self.reports.put(Report(obstacle=f"ptrace: {getattr(error, 'strerror', None) or repr(error)}"))

    def _next_order(self) -> dict[str, Any]:
        while self.orders.empty() or self.tracees.is_failing_a_call:
            if not self.tracees.serve(self.watch.decide):
                signal.sigwait([signal.SIGCHLD])
        return self.orders.get()

    def _follow(self, order: dict[str, Any]) -> bool:
        step: str = order["step"]
        if step != "look":
            self.watch.release()
            self.tracees.release()
        if step == "begin":
            faults = [Fault(**one) for one in order["faults"]]
            self.watch = Watch(self.watch.copies, order["databases"], faults)
            if not self.tracees.threads:
                self.tracees.attach(self.root)
        for number in order.get("spent", ()):
            self.watch.faults.pop(number, None)
        report, self.watch.report = self.watch.report, Report()
        self.reports.put(report)
        return step != "end"


def main(root: int, scratch: str) -> None:
    """Follow orders until the input ends."""
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGCHLD])
    copies, session = Copies(scratch), None
    for order in map(json.loads, sys.stdin):
        if session is None:
            session = Session(root, copies)
            session.start()
        report = session.ask(order)
        if report.obstacle or order["step"] == "end":
            session.wait_until_detached()
            session = None
        print(json.dumps(dataclasses.asdict(report)), flush=True)


if __name__ == "__main__":
    main(int(sys.argv[1]), sys.argv[2])
