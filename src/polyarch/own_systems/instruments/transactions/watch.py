"""Logs the write transactions of one experiment, and strikes those that it aims at.

A thread cannot simply be stopped at its lock: there it owns a mutex of SQLite, and often a read lock, which
would block the other request too.  It is told that the database is busy instead.  SQLite then frees both, and
sleeps.  That sleep is held, and counts against no busy timeout, since SQLite adds up the times that it asks
for.  A busy handler that waits in another way is refused again and again.
"""

from __future__ import annotations

import contextlib
import dataclasses
import errno
import os
import re
import struct
import time
from collections import Counter, defaultdict
from collections.abc import Collection, Sequence

from polyarch.own_systems.instruments.transactions.locks import SET_LOCK, Step, step_of
from polyarch.own_systems.instruments.transactions.naming import Copies, name_of
from polyarch.own_systems.instruments.transactions.ptrace import SystemCall, status_of
from polyarch.own_systems.instruments.transactions.records import (
    UNCHANGED,
    UNNAMED,
    Fault,
    Report,
    Strike,
    Transaction,
)

_COMPANION = re.compile(r"-(shm|wal|journal)$")


@dataclasses.dataclass
class _Open:
    transaction: Transaction
    process: str
    has_written: bool = False
    is_compared: bool = False


@dataclasses.dataclass
class _Held:
    strike: Strike
    fault: Fault
    refused: Step | None
    """The lock that its thread does not get for now."""
    reads: int = 0
    """The read locks that it has got since."""


class Watch:
    """Decides about the system calls of one process of a service, and of its descendants."""

    def __init__(self, copies: Copies, databases: Collection[str], faults: Sequence[Fault]) -> None:
        self.copies, self.databases, self.faults = copies, databases, dict(enumerate(faults))
        self.report = Report()
        self._open: dict[str, _Open] = {}
        self._ended = defaultdict[str, Counter[str]](Counter)
        self._reads = Counter[str]()
        self._held: _Held | None = None

    def release(self) -> None:
        """Refuse no more locks."""
        if self._held:
            self._held.refused = None

    def decide(self, call: SystemCall) -> None:
        """Note a call, and perhaps hold it or make it fail."""
        with contextlib.suppress(OSError, struct.error):  # the call is invalid, or its thread was killed
            if call.name == "sleep":
                call.is_held = self._refused(call) is not None
            elif call.name == "write" and self._open:
                self._at_write(call)
            elif call.name == "fcntl" and call.arguments[1] in SET_LOCK:
                self._at_lock(call)

    def _refused(self, call: SystemCall) -> Step | None:
        return self._held.refused if self._held and self._held.strike.thread == call.thread else None

    def _at_lock(self, call: SystemCall) -> None:
        file = call.path()
        path = _COMPANION.sub("", file)
        database = os.path.basename(path)
        if database not in self.databases or not (step := step_of(call, file)):
            return
        process = status_of(call.thread)["Tgid"]
        if step == "end":
            if path in self._open and self._open[path].process == process:
                self._end(call, path)
            return
        self._hold_if_due(call, step, database, process)
        if self._refused(call) == step:
            call.error = errno.EAGAIN
        elif step == "write":
            call.on_success = lambda: self._begin(call.thread, path, process)
        elif self._held and self._held.strike.thread == call.thread:
            self._held.reads += 1

    def _hold_if_due(self, call: SystemCall, step: Step, database: str, process: str) -> None:
        for number, fault in [*self.faults.items()]:
            if call.thread in fault.spared:
                continue
            is_next = self._is_next(fault, database)
            if is_next and step == "read":
                self._reads[process] += 1
            reads = self._reads[process]
            if fault.action == "first-lock":
                self._held, call.is_held = _Held(self._strike(number, call), fault, None), True
            elif is_next and fault.action == f"{step}-lock" and (step == "write" or reads == fault.reads):
                self._held = _Held(self._strike(number, call, reads), fault, step)

    def _is_next(self, fault: Fault, database: str) -> bool:
        """An update that sets the time may change a row in one run, and none in another."""
        if fault.database != database:
            return False
        ended, wanted = self._ended[database], Counter(fault.after)
        missing, spare = wanted - ended, ended - wanted
        return (
            missing.total() == missing[UNCHANGED] + _updates(missing)
            and _updates(missing) <= spare[UNCHANGED]
            and missing[UNCHANGED] <= _updates(spare)
        )

    def _strike(self, number: int, call: SystemCall, reads: int = 0) -> Strike:
        del self.faults[number]
        self.report.strikes.append(Strike(number, time.monotonic(), call.thread, reads))
        return self.report.strikes[-1]

    def _strikes(self, action: str, call: SystemCall, transaction: Transaction) -> bool:
        for number, fault in self.faults.items():
            if (
                fault.action == action
                and call.thread not in fault.spared
                and self._is_next(fault, transaction.database)
            ):
                transaction.fault = self._strike(number, call).fault
                return True
        return False

    def _begin(self, thread: int, path: str, process: str) -> None:
        transaction, held = Transaction(os.path.basename(path), thread, time.monotonic()), self._held
        self._open[path] = _Open(transaction, process)
        if held is None or held.refused or not self._is_next(held.fault, transaction.database):
            return
        if held.fault.action == "write-lock":
            was_held = held.strike.thread == thread
        else:  # a later statement of the transaction may run on another thread
            was_held = held.fault.action == "first-lock" or held.reads == 1
        if was_held and thread not in held.fault.spared:
            transaction.fault, self._held = held.strike.fault, None

    def _at_write(self, call: SystemCall) -> None:
        path = _COMPANION.sub("", call.path())
        if (one := self._open.get(path)) is None or one.has_written:
            return
        one.has_written = True
        one.is_compared = self.copies.look(call.thread, path, is_first=True) is not None
        if self._strikes("fail", call, one.transaction):
            call.error = errno.ENOSPC

    def _end(self, call: SystemCall, path: str) -> None:
        one = self._open.pop(path)
        transaction = one.transaction
        if one.has_written:
            rows = self.copies.look(call.thread, path, is_first=False) if one.is_compared else None
            transaction.name = UNNAMED if rows is None else name_of(rows)
            transaction.tables = sorted({row[0] for row in rows or ()})
            call.is_held = transaction.fault is None and self._strikes("stop-after", call, transaction)
        transaction.end = time.monotonic()
        self._ended[transaction.database][transaction.name] += 1
        self.report.transactions.append(transaction)


def _updates(names: Counter[str]) -> int:
    return sum(count for name, count in names.items() if name.startswith("UPDATE "))
