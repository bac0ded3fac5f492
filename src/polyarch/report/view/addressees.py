"""Finds out whether the only operations that fail are those that clients send to a dead process itself."""

from collections.abc import Sequence

from polyarch.experiment.recording.format import CALL, ONEWAY, Run
from polyarch.experiment.recording.steering import Report
from polyarch.report.view.blame import Incident

_OTHER = -1
"""In place of a process: the client has asked several, or its messages are unknown."""


class Addressees:
    """Follows whom the clients of failed operations have asked."""

    def __init__(self) -> None:
        self._asked: dict[int, int] = {}
        """The process to which each operation that has not ended was sent."""
        self._failures: list[tuple[int, int]] = []
        """The end of each failed operation, and the process to which it was sent."""

    def add(self, report: Report) -> None:
        """Note a report's operations.  Live processes report their messages too late for this."""
        run = report.run
        for row in report.messages if run.runtime == "sim" else ():
            is_request = row.kind in (CALL, ONEWAY) and run.parts[row.source].role == "client"
            if (
                row.operation
                and is_request
                and self._asked.setdefault(row.operation, row.target) != row.target
            ):
                self._asked[row.operation] = _OTHER
        for operation in report.operations:
            asked = self._asked.pop(operation.number, _OTHER)
            if operation.outcome:
                self._failures.append((operation.end, asked))
        self._failures += [(run.duration, _OTHER)] * (report.failed - len(self._failures))

    def sentence(self, run: Run, incidents: Sequence[Incident]) -> str:
        """Empty unless the latest fault is the lasting death of one process among several of its role, and
        every operation that has failed since was sent to that process alone."""
        if not incidents or (death := incidents[-1]).kind != "crash" or death.end is not None:
            return ""
        dead, *others = death.who
        asked = [part for end, part in self._failures if end > death.start]
        if others or set(asked) != {dead} or sum(one.role == run.parts[dead].role for one in run.parts) == 1:
            return ""
        return f"Only requests that clients sent to {death.name} itself have failed: {len(asked):,} so far."
