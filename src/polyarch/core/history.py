"""The history as a rule sees it.  A mistyped operation, argument or outcome raises an exception."""

from __future__ import annotations

import functools
from collections.abc import Callable, Iterable, Iterator, Sequence
from types import SimpleNamespace
from typing import Any, overload

import msgspec

from polyarch.core.errors import Refused
from polyarch.core.messages import Method, _hints, schema_of
from polyarch.core.outcomes import Done
from polyarch.core.records import Record
from polyarch.core.rules import operation_name


class Arguments(SimpleNamespace):
    """The arguments of an operation, under the names of its method's parameters."""

    def __getattr__(self, name: str) -> Any:
        raise AttributeError(
            f"the operation has no argument {name!r}; it has: {', '.join(vars(self)) or 'none'}"
        )


class Invocation(Record):
    """One operation as its client saw it.  Arguments and results have the types that the port declares."""

    method: str
    kind: str
    """The ``kind`` of its ``Operation``, or else the name of its method."""
    args: Arguments
    value: Any
    """The result, or None if it did not succeed."""
    ok: bool
    failed: bool
    """Whether it was refused, and so had no effect."""
    unknown: bool
    """Whether it got no answer, and so may have had an effect, or may still have one."""
    start: float
    end: float
    client: int
    """Operations with the same number never overlap."""
    code: str
    """The code of its failure."""
    detail: str


class History(Sequence[Invocation]):
    """Operations in the order in which they ended: ``history.of(Log.add).ok``."""

    def __init__(self, port: type, operations: Iterable[Invocation]) -> None:
        self._port, self._operations = port, tuple(operations)

    def of(self, operation: Callable[..., Any], *others: Callable[..., Any], kind: str = "") -> History:
        """The calls of these methods of the port; with ``kind``, only those of that kind."""
        names = {operation_name(self._port, one) for one in (operation, *others)}
        return History(self._port, (one for one in self if one.method in names and kind in ("", one.kind)))

    @property
    def ok(self) -> History:
        """The operations that succeeded."""
        return History(self._port, (one for one in self if one.ok))

    @property
    def failed(self) -> History:
        """The operations that were refused, and so had no effect."""
        return History(self._port, (one for one in self if one.failed))

    @property
    def unknown(self) -> History:
        """The operations that got no answer, and so may or may not have had an effect."""
        return History(self._port, (one for one in self if one.unknown))

    def __len__(self) -> int:
        return len(self._operations)

    def __iter__(self) -> Iterator[Invocation]:
        return iter(self._operations)

    @overload
    def __getitem__(self, index: int) -> Invocation: ...
    @overload
    def __getitem__(self, index: slice) -> Sequence[Invocation]: ...
    def __getitem__(self, index: int | slice) -> Invocation | Sequence[Invocation]:
        return self._operations[index]


def history_of(port: type, history: Sequence[Done]) -> History:
    """The history for the rules of a job with this port."""
    methods = schema_of(port).methods
    return History(port, (_invocation(done, methods[done.method or done.name]) for done in history))


def _invocation(done: Done, method: Method) -> Invocation:
    try:
        given = method.check(tuple(done.arguments))
    except Refused:  # as the operation was
        given = done.arguments
    args = {one.name: one.default for one in method.parameters}
    args.update(zip(tuple(args), given))
    return Invocation(
        method=method.name,
        kind=done.name,
        args=Arguments(**args),
        value=_typed(done.value, method) if done.ok else None,
        ok=done.ok,
        failed=done.failed,
        unknown=done.unknown,
        start=done.start,
        end=done.end,
        client=done.client,
        code=done.code,
        detail=done.detail,
    )


def _typed(value: Any, method: Method) -> Any:
    try:
        return msgspec.convert(value, _result_type(method))
    except msgspec.ValidationError, TypeError:  # the client's class may declare another type than the port
        return value


@functools.lru_cache(256)
def _result_type(method: Method) -> Any:
    return _hints(method.function, method.owner).get("return", Any)
