"""Transactions that write registers and read them.

A read shows only the latest write, so the order of writes is mostly unknown.  The two weak models are checked
for the anomalies that a history can prove.  Strict serializability is decided exactly, by a search for an
order of whole transactions.
"""

from __future__ import annotations

import graphlib
import math
from collections.abc import Iterator, Sequence
from typing import Any

from polyarch.checkers.calls import Call, Model
from polyarch.checkers.linearizability import check
from polyarch.checkers.list_append import Transaction
from polyarch.core import Done, Verdict, parameter
from polyarch.foreign.workloads.base import verdict
from polyarch.foreign.workloads.transactions import TransactionClient, Transactions, transactions_of


class RwRegister(Transactions):
    """Transactions that write registers and read them."""

    name = "txn-rw-register"
    port = TransactionClient
    writing = "w"
    models = ("read-uncommitted", "read-committed", "strict-serializable")
    budget: int = parameter(1_000_000, "maximum steps of the search for a serial order", least=1)

    def verdicts(self, history: Sequence[Done], audit: Any) -> list[Verdict]:
        transactions, verdicts = transactions_of(history), []
        reads = sum(
            a == "r" and v is not None for t in transactions if t.outcome == "ok" for a, _, v in t.steps
        )
        for model in self.wanted:
            wrong = list(_anomalies(transactions, dirty=model == "read-uncommitted"))
            found = verdict(model, wrong, reads, "reads of written values")
            if model == "strict-serializable" and not wrong:
                outcome = check(_calls(transactions), _STORE, budget=self.budget)
                if outcome.stuck is not None:
                    stuck = next(t for t in transactions if t.steps is outcome.stuck.arguments[0])
                    found = Verdict(
                        model, False, f"no serial order allows {_shown(stuck)} at {stuck.start:.4f} s"
                    )
                elif outcome.holds is None:
                    found = Verdict(model, None, outcome.detail, undecided=True)
            verdicts.append(found)
        return verdicts


def _shown(transaction: Transaction) -> str:
    return f"[{', '.join(f'{action} {key} = {value}' for action, key, value in transaction.steps)}]"


def _anomalies(history: Sequence[Transaction], *, dirty: bool) -> Iterator[str]:
    """Violations of read committed or, if ``dirty`` reads are allowed, of read uncommitted."""
    writers = {(k, v): at for at, t in enumerate(history) for action, k, v in t.steps if action == "w"}
    finals = [{key: value for action, key, value in t.steps if action == "w"} for t in history]
    before: dict[int, list[int]] = {}
    for at, one in enumerate(history):
        own: dict[Any, Any] = {}
        for action, key, value in one.steps if one.outcome == "ok" else ():
            writer = writers.get((key, value))
            if action == "w":
                own[key] = value
            elif value is not None and writer is None:
                yield f"{_shown(one)} read {value} from {key}, which nobody wrote (an absent key is null)"
            elif (key in own and value != own[key]) or (key not in own and writer == at):
                yield f"internal: {_shown(one)} contradicts its own writes to {key}"
            elif writer is not None and writer != at:
                if not dirty and history[writer].outcome == "fail":
                    yield f"G1a: {_shown(one)} read from {_shown(history[writer])}, which was aborted"
                elif not dirty and finals[writer][key] != value:
                    yield f"G1b: {_shown(one)} read an intermediate value of {_shown(history[writer])}"
                # A transaction that overwrites what it has read also follows that write.
                if not dirty or (key in finals[at] and finals[writer][key] == value):
                    before.setdefault(at, []).append(writer)
    try:
        graphlib.TopologicalSorter(before).prepare()
    except graphlib.CycleError as error:
        cycle = " before ".join(_shown(history[at]) for at in error.args[1])
        yield f"{'G0' if dirty else 'G1c'}: transactions depend on each other in a circle: {cycle}"


def _calls(history: Sequence[Transaction]) -> list[Call]:
    """Transactions as operations on the whole store.  One without an answer matters only if it was read."""
    read = {(k, v) for t in history if t.outcome == "ok" for action, k, v in t.steps if action == "r"}
    ended = sorted((t for t in history if t.outcome == "ok"), key=lambda t: t.end)
    needed = {key: t.end for t in ended for action, key, _ in t.steps if action == "r"}
    calls = []
    for one in history:
        written = [step for step in one.steps if step[0] == "w"]
        if one.outcome == "ok":
            arguments = one.steps, read, needed, one.start
            calls.append(Call("write" if written else "read", arguments, one.start, one.end, True))
        elif one.outcome == "info" and any((key, value) in read for _, key, value in written):
            calls.append(Call("write", (written, read, needed, one.start), one.start, math.inf))
    return calls


def _apply(state: Any, name: str, arguments: tuple[Any, ...]) -> tuple[Any, bool]:
    """The next state, and whether all reads match.  To keep states few and small, values that nobody reads
    are alike, and a key is dropped once all its readers have ended."""
    (steps, read, needed, start), values = arguments, dict(state)
    for action, key, value in steps:
        if action == "w":
            values[key] = value if (key, value) in read else -1
        elif values.get(key) != value:
            return state, False
    if name == "read":
        return state, True
    return tuple(sorted(item for item in values.items() if needed.get(item[0], -1) >= start)), True


_STORE = Model((), _apply, frozenset({"read"}))
