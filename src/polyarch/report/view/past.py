"""What the live page has been told so far, for a page that is opened later, or reloaded."""

from __future__ import annotations

import bisect
from collections.abc import Sequence
from typing import Any

import msgspec

from polyarch.core.picture import Snapshot
from polyarch.experiment.recording.format import CALL, Change, Disturbance, Messages, Run
from polyarch.experiment.recording.news import Message, Operation
from polyarch.experiment.recording.pictures import MOST_CHANGES, thinned_changes
from polyarch.experiment.recording.sim import LIMIT
from polyarch.experiment.recording.steering import Report
from polyarch.report.view.addressees import Addressees
from polyarch.report.view.progress import Spread
from polyarch.report.view.reactions import Reactions
from polyarch.report.view.telling import VOTES

_MOST_OPERATIONS = 20_000
_BEFORE = 250_000
_AFTER = 1_500_000
"""Microseconds around the beginning and the end of a fault whose messages are omitted last."""


class Past:
    """The rows of all reports.  Older ones are thinned out when there are too many."""

    def __init__(self) -> None:
        self.messages: list[Message] = []
        self.operations: list[Operation] = []
        self.changes: list[Change] = []
        self.totals: list[tuple[int, int, int]] = []
        """At the time of each report, the numbers of successful and of failed operations."""
        self.reactions = Reactions()
        self.spread = Spread()
        self.addressees = Addressees()
        self.pictures: dict[int, Snapshot] = {}
        """The latest picture of each node."""
        self.unanswered: dict[int, int] = {}
        """When each sampled operation that has not ended was first sent.  Live processes report their
        messages too late for this."""
        self._votes: list[Message] = []
        self._first: dict[int, Change] = {}
        """The first picture of each node."""

    def add(self, report: Report) -> bool:
        """Keep a report's rows; returns whether older ones were omitted to make room."""
        run = report.run
        self.messages += report.messages
        self.operations += report.operations
        self.changes += run.pictures.changes
        self.pictures |= {change.node: change.picture for change in run.pictures.changes}
        for change in run.pictures.changes:
            self._first.setdefault(change.node, change)
        for row in report.messages if run.runtime == "sim" else ():
            if row.operation and row.kind == CALL and run.parts[row.source].role == "client":
                self.unanswered.setdefault(row.operation, row.sent)
        for operation in report.operations:
            self.unanswered.pop(operation.number, None)
        self.reactions.read(run, report.messages)
        self.addressees.add(report)
        self.spread.add(report.deliveries)
        self._votes += (row for row in report.messages if row.name in VOTES and not row.cause)
        if not self.totals or self.totals[-1][0] < run.duration:
            self.totals.append((run.duration, report.succeeded, report.failed))
        if (
            len(self.messages) <= 2 * LIMIT
            and len(self.operations) <= 3 * _MOST_OPERATIONS
            and len(self.changes) <= 3 * MOST_CHANGES
        ):
            return False
        self.messages = _thinned_messages(self.messages, run.disturbances)
        older = self.operations[: -_MOST_OPERATIONS // 2]
        sample = older[:: 1 + len(older) // (_MOST_OPERATIONS // 2)]
        self.operations = sample + self.operations[len(older) :]
        self.changes = thinned_changes(self.changes, MOST_CHANGES)
        return True

    def rows(self) -> dict[str, list[Any]]:
        """Copies of all lists, by their names in a report."""
        return {name: list(getattr(self, name)) for name in ("messages", "operations", "changes", "totals")}

    def with_events(self, summary: Run) -> Run:
        """A run without messages and pictures, completed with those that sentences need."""
        names = (*summary.names, *VOTES)
        count = len(self._votes)
        votes = Messages(
            sent=[row.sent for row in self._votes],
            took=[row.took for row in self._votes],
            source=[row.source for row in self._votes],
            target=[row.target for row in self._votes],
            kind=[row.kind for row in self._votes],
            name=[names.index(row.name) for row in self._votes],
            cause=[-1] * count,
            call=[-1] * count,
            operation=[-1] * count,
            text=[0] * count,
        )
        first = (change for change in self._first.values() if not change.says)
        events = (*first, *(change for change in self.changes if change.says))
        pictures = msgspec.structs.replace(summary.pictures, changes=events)
        return msgspec.structs.replace(summary, names=names, messages=votes, pictures=pictures)


def _thinned_messages(messages: list[Message], faults: Sequence[Disturbance]) -> list[Message]:
    """The latest messages, and the latest of those near faults."""
    moments = sorted(at for fault in faults for at in (fault.start, fault.end) if at is not None)

    def is_near_a_fault(message: Message) -> bool:
        following = bisect.bisect_left(moments, message.sent - _AFTER)
        return following < len(moments) and moments[following] <= message.sent + _BEFORE

    older = messages[: -LIMIT // 2]
    return list(filter(is_near_a_fault, older))[-LIMIT // 2 :] + messages[len(older) :]
