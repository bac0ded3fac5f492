"""Reads histories of list-append transactions as Jepsen, Maelstrom and Elle write them.

Each event begins or ends a transaction, as EDN, as JSON, or as a line of a log::

    {:process 0, :type :invoke, :value [[:append 1 7] [:r 2 nil]]}
    {"process": 0, "type": "ok", "value": [["append", 1, 7], ["r", 2, [3, 4]]]}
"""

from __future__ import annotations

import json
import math
import re
from collections.abc import Hashable, Iterator, Sequence
from typing import Any, NamedTuple

import msgspec

from polyarch.core.limits import HISTORY, PastLimit
from polyarch.jobs.consistency import edn
from polyarch.jobs.consistency.histories import plain
from polyarch.jobs.consistency.list_append import Step, Transaction

_FIELDS = r"(?>(?:[ ,]*+:(?!value )[\w-]++ [:\w-]++)*)"
_SIMPLE = re.compile(rf"\{{({_FIELDS})[ ,]*:value (\[[\[\]\d :a-z]*\])({_FIELDS})\}}", re.ASCII)
"""An event as Jepsen usually writes it, which the parser of JSON can read many times faster."""
_LOGGED = re.compile(r"(?<!\S)(\d+)\s+:(invoke|ok|fail|info)\s+:txn\s+(.*)")
_STEP = re.compile(r"""\[\s*\[\s*(?::append|:r|"append"|"r")[\s,]""")
_BETWEEN = re.compile(r"[\s,\[\]]*")
_ACTIONS = {":append": "append", "append": "append", ":r": "r", "r": "r"}
_AS_THEY_ARE = {int, str}
_SEQUENCES = (list, tuple)
_decode = msgspec.json.Decoder().decode


class _Event(NamedTuple):
    line: int
    process: Any
    kind: Any
    value: Any
    number: Any = None
    time: Any = None


def has_transactions(text: str) -> bool:
    """Whether the beginning of a history contains list-append transactions."""
    return _STEP.search(text, 0, 100_000) is not None


def read_transactions(text: str) -> list[Transaction]:
    """The transactions of a history, named by the index of their last event, or else by its line.
    ``ValueError``, with the line, if it cannot be read."""
    try:
        every = _events(text.replace("\r\n", "\n").replace("\r", "\n"))
        events = [event for event in every if event.process not in (":nemesis", "nemesis")]
        return list(_paired(_in_order(events)))
    except RecursionError:
        raise ValueError("a value is nested too deeply") from None


def _events(text: str) -> list[_Event]:
    if re.match(r'[\s\[]*\{\s*"', text):
        HISTORY.check_json(text, "its JSON")
        return [_event(line, one, "") for line, one in _objects(text)]
    lines = text.split("\n")
    if not re.match(r"\s*[{\[(#;]", text) and _LOGGED.search(text):
        return [_logged(n, found) for n, line in enumerate(lines, 1) if (found := _LOGGED.search(line))]
    try:
        return [_one_line(number, line) for number, line in enumerate(lines, 1) if line]
    except ValueError:  # another layout, or a mistake, for which the whole text gives the right line
        return [_event(line, one, ":") for line, one in edn.elements(text)]


def _one_line(number: int, line: str) -> _Event:
    if (simple := _SIMPLE.fullmatch(line)) and line.count("[") < HISTORY.depth:
        words = f"{simple[1]} {simple[3]}".replace(",", " ").split()
        fields = dict(zip(words[::2], words[1::2]))
        steps = simple[2].replace(":append ", '"append" ').replace(":r ", '"r" ').replace("nil", "null")
        if 2 * len(fields) == len(words) and ":type" in fields:
            try:
                process, index, time = fields.get(":process"), fields.get(":index"), fields.get(":time")
                return _Event(
                    number, process and int(process), fields[":type"][1:], _decode(steps.replace(" ", ",")),
                    index and int(index), time and int(time),
                )  # fmt: skip
            except ValueError, msgspec.DecodeError:
                pass
    ((_, one),) = edn.elements(line)
    return _event(number, one, ":")


def _logged(line: int, found: re.Match[str]) -> _Event:
    try:
        return _Event(line, int(found[1]), found[2], edn.first(found[3]))
    except PastLimit as error:
        raise PastLimit(f"line {line}:{str(error).partition(':')[2]}") from None
    except ValueError:
        raise ValueError(f"line {line}: the transaction is incomplete") from None


def _objects(text: str) -> Iterator[tuple[int, Any]]:
    """JSON objects and their lines, one after another or in an array."""
    if text.partition("{")[0].count("[") != text.rpartition("}")[2].count("]"):
        raise ValueError("the history is incomplete: was the file truncated?")
    decoder, line, before, at = json.JSONDecoder(), 1, 0, 0
    while (between := _BETWEEN.match(text, at)) and (at := between.end()) < len(text):
        line, before = line + text.count("\n", before, at), at
        try:
            one, at = decoder.raw_decode(text, at)
        except ValueError as error:
            raise ValueError(f"line {line}: invalid JSON: {getattr(error, 'msg', error)}") from None
        yield line, one


def _event(line: int, one: Any, mark: str) -> _Event:
    if not isinstance(one, dict):
        raise ValueError(f"line {line}: not a history: expected JSON, EDN or a Jepsen log")
    process, kind, *rest = (one.get(mark + name) for name in ("process", "type", "value", "index", "time"))
    return _Event(line, plain(process), str(kind).removeprefix(":"), *rest)


def _in_order(events: list[_Event]) -> list[_Event]:
    """Files that were merged from several clients are not in the order of time."""
    if all(isinstance(event.number, int) for event in events):
        return sorted(events, key=lambda event: event.number)
    if all(isinstance(event.time, int | float) for event in events):
        return sorted(events, key=lambda event: event.time)
    return events


def _paired(events: Sequence[_Event]) -> Iterator[Transaction]:
    running: dict[Hashable, tuple[float, _Event]] = {}
    one_line = len({event.line for event in events}) < len(events)

    def made(event: _Event, outcome: Any, start: float, now: int) -> Transaction:
        number = event.number if isinstance(event.number, int) else now if one_line else event.line
        end = now if outcome == "ok" else math.inf
        return Transaction(_steps(event), outcome, start, end, event.process, number)

    for now, event in enumerate(events):
        if event.kind not in ("invoke", "ok", "fail", "info"):
            raise ValueError(f"line {event.line}: an event needs a type: invoke, ok, fail or info")
        start, begun = running.pop(event.process, (-math.inf, None))
        if event.kind == "invoke":
            if begun is not None:
                raise ValueError(
                    f"line {event.line}: process {event.process} has not ended its transaction "
                    f"of line {begun.line}"
                )
            running[event.process] = now, event
        elif event.kind != "ok" and begun is not None:
            yield made(event._replace(value=begun.value), event.kind, start, now)
        elif event.kind == "ok" or isinstance(event.value, list | tuple):  # otherwise it is a note
            yield made(event, event.kind, start, now)
    for start, begun in running.values():
        yield made(begun, "info", start, int(start))


def _steps(event: _Event) -> list[Step]:
    steps = []
    if not isinstance(event.value, _SEQUENCES):
        raise ValueError(f"line {event.line}: the value must be a list of steps, like [[:append 1 7]]")
    for step in event.value:
        if not isinstance(step, _SEQUENCES) or len(step) != 3 or not (action := _ACTIONS.get(str(step[0]))):
            raise ValueError(f"line {event.line}: a step must be [:append key value] or [:r key list]")
        _, key, value = step
        if action == "append":
            value = value if type(value) is int else plain(value)
        elif isinstance(value, _SEQUENCES):
            value = tuple(value) if _AS_THEY_ARE.issuperset(map(type, value)) else plain(value)
        elif value is not None:
            raise ValueError(f"line {event.line}: a read must return a list, not {str(value)[:40]!r}")
        steps.append((action, key if type(key) is int else plain(key), value))
    return steps
