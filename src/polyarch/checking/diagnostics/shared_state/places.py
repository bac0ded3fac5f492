"""The places in one Python object that can change: how to read them, and how to put their contents back.

Reading runs none of the user's code, because it goes through the methods of the built-in types.
"""

from __future__ import annotations

import argparse
import array
import collections
import contextlib
import functools
import gc
import itertools
import operator
import queue
import random
import re
import threading
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence, Set
from types import CellType, GeneratorType, MemberDescriptorType, MethodWrapperType, SimpleNamespace
from typing import Any, NamedTuple

import msgspec

from polyarch.checking.diagnostics.own_code import is_own_class

ATOMS = frozenset({int, float, complex, str, bytes, bool, type(None)})
MEMO = type(functools.cache(int))
"""What ``functools.cache`` and ``lru_cache`` make of a function."""
_LINES = (list, collections.deque, bytearray, array.array)
_HOLDERS = (Mapping, Sequence, Set, SimpleNamespace, argparse.Namespace, queue.Queue, msgspec.Struct)
"""Classes of others whose attributes are data.  Those of a logger or a path are their own business."""
_ABSENT = object()


class Place(NamedTuple):
    """Part of an object."""

    read: Callable[[], Iterable[Any]]
    write: Callable[[list[Any]], object]
    size: Callable[[], int] = int
    """The number of its entries, if there may be many."""
    memo: bool = False
    """Whether it fills itself with the results of a function."""


def is_same(before: list[Any], after: list[Any]) -> bool:
    """Whether two readings of a place have the same objects, or equal numbers and texts."""
    return len(before) == len(after) and (
        all(map(operator.is_, before, after))
        or all(a is b or (type(a) is type(b) and type(a) in ATOMS and a == b) for a, b in zip(before, after))
    )


def entry(space: dict[str, Any], name: str) -> Place:
    """A global variable."""
    return Place(
        lambda: (space.get(name, _ABSENT),),
        lambda old: space.pop(name, None) if old[0] is _ABSENT else space.update({name: old[0]}),
    )


def members(kind: type, wanted: Callable[[str], bool]) -> Place:
    """Some attributes of a class."""

    def write(old: list[Any]) -> None:
        for name in [*filter(wanted, vars(kind))]:
            type.__delattr__(kind, name)
        for name, value in zip(old[::2], old[1::2]):
            type.__setattr__(kind, name, value)

    return Place(functools.partial(_some, vars(kind), wanted), write)


def places_in(value: Any) -> Iterator[Place]:
    """None if it cannot change, or belongs to Polyarch or another package."""
    kind = type(value)
    if issubclass(kind, dict):
        yield _table(value)
    elif issubclass(kind, set):
        yield Place(lambda: set.__iter__(value), lambda old: set.__init__(value, old), _size(set, value))
    elif base := next((base for base in _LINES if issubclass(kind, base)), None):
        yield Place(lambda: base.__iter__(value), functools.partial(_refill, base, value), _size(base, value))
    elif kind is CellType:
        yield _slot(vars(CellType)["cell_contents"], value)
    elif kind is MEMO:
        yield _memo(value)
    elif kind is random.Random:
        yield Place(lambda: value.getstate()[1][::-1], lambda old: value.setstate((3, (*old[::-1],), None)))
    elif kind is itertools.count:  # it cannot go back, and so is ``renewed``
        yield Place(lambda: (repr(value),), lambda _: next(value))
    elif kind is GeneratorType:
        yield Place(lambda: [*value.gi_frame.f_locals.values()] if value.gi_frame else (), lambda _: None)
    elif kind.__module__ == "numpy" and kind.__name__ == "ndarray":
        yield Place(lambda: (value.tobytes(),), lambda old: _refill_array(value, old[0]))
    if is_own_class(kind) or issubclass(kind, (*_HOLDERS, threading.local)):
        yield from _attributes(value)


def renewed(value: Any) -> Any:
    """A copy of an ``itertools.count``, or of its ``__next__``; any other value itself."""
    if type(value) is MethodWrapperType and type(value.__self__) is itertools.count:
        return getattr(renewed(value.__self__), value.__name__)
    if type(value) is itertools.count and (
        numbers := re.fullmatch(r"count\((-?\d+)(?:, (-?\d+))?\)", repr(value))
    ):
        return itertools.count(int(numbers[1]), int(numbers[2] or 1))
    return value


def _table(table: dict[Any, Any]) -> Place:
    base: Any = collections.OrderedDict if issubclass(type(table), collections.OrderedDict) else dict

    def write(old: list[Any]) -> None:
        base.clear(table)
        for key, value in zip(old[::2], old[1::2]):
            base.__setitem__(table, key, value)

    return Place(lambda: itertools.chain.from_iterable(base.items(table)), write, _size(dict, table))


def _size(base: Any, value: Any) -> Callable[[], int]:
    return functools.partial(base.__len__, value)


def _refill(base: Any, line: Any, old: list[Any]) -> None:
    base.clear(line) if base is collections.deque else base.__delitem__(line, slice(None))
    base.extend(line, old)


def _refill_array(numbers: Any, old: bytes) -> None:
    if not numbers.dtype.hasobject:
        numbers[...] = type(numbers)(numbers.shape, numbers.dtype, old)


def _slot(slot: Any, owner: Any) -> Place:
    def read() -> tuple[Any, ...]:
        try:
            return (slot.__get__(owner),)
        except AttributeError, ValueError:  # it is empty
            return ()

    return Place(read, lambda old: slot.__set__(owner, *old) if old else slot.__delete__(owner))


def _memo(function: Any) -> Place:
    """Only the collector can look into it.  One with a ``maxsize`` can be emptied, but not filled."""
    tables = [one for one in gc.get_referents(function) if type(one) is dict and one is not vars(function)]
    if function.cache_info().maxsize is None and len(tables) == 1:
        return _table(tables[0])._replace(memo=True)
    own = {id(vars(function)), *map(id, tables[-1:])}  # its table comes after the results
    return Place(
        lambda: [one for one in gc.get_referents(function) if id(one) not in own],
        lambda _: function.cache_clear(),
        memo=True,
    )


def _attributes(value: Any) -> Iterator[Place]:
    kind = type(value)
    defined = {name: member for base in reversed(kind.__mro__) for name, member in vars(base).items()}
    for name, member in defined.items():
        if type(member) is MemberDescriptorType and not is_internal(name):
            yield _slot(member, value)
    with contextlib.suppress(AttributeError):
        base: Any = threading.local if issubclass(kind, threading.local) else object
        space = base.__getattribute__(value, "__dict__")
        memos = {name for name, member in defined.items() if type(member) is functools.cached_property}
        yield entries(space, lambda name: name not in memos and not is_internal(name))
        if memos:
            yield entries(space, memos.__contains__)._replace(memo=True)


def entries(space: dict[str, Any], wanted: Callable[[str], bool]) -> Place:
    """Some attributes of an object."""

    def write(old: list[Any]) -> None:
        for name in [*filter(wanted, space)]:
            del space[name]
        space.update(zip(old[::2], old[1::2]))

    return Place(functools.partial(_some, space, wanted), write)


def _some(space: Mapping[str, Any], wanted: Callable[[str], bool]) -> list[Any]:
    return [one for name in filter(wanted, space) for one in (name, space[name])]


def is_internal(name: Any) -> bool:
    """Whether Python, ``enum`` or Polyarch keeps an attribute of this name for itself."""
    return type(name) is str and (name[:1] == "_" == name[-1:] or name == "_schema")
