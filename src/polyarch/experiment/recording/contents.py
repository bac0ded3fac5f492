"""The contents of messages in words, for the viewer: values have their names, and none is cut in two."""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

import msgspec

from polyarch.core import Bulk, Request, Response, System
from polyarch.core.messages import schema_of
from polyarch.core.redaction import redacted

_WIDEST = 110
"""The most characters of a message's content."""
_NESTED = 44
"""The most characters of a text, a list or a record inside it."""


def parameter_names(system: System) -> dict[tuple[str, str], tuple[str, ...]]:
    """The names of each message's arguments, by the receiver's role and the message's name.  They are empty
    if the nodes of a role disagree."""
    found: dict[tuple[str, str], tuple[str, ...]] = {}
    for role in system.roles.values():
        for node in role.nodes:
            for name, method in schema_of(type(node)).methods.items():
                names = tuple(parameter.name for parameter in method.parameters)
                found[role.name, name] = names if found.get((role.name, name), names) == names else ()
    return found


def arguments_in_words(values: Sequence[Any], names: Sequence[str] = ()) -> str:
    """``term: 2, leader: server-4, entries: 3 items``.  A single record stands for its fields."""
    if len(names) < len(values) or values == ("…",):  # a live process may not have told them
        names = [""] * len(values)
    if len(values) == 1 and (isinstance(values[0], msgspec.Struct) or not names[0]):
        return value_in_words(values[0])
    return redacted(_fitted(zip(names, values), _WIDEST))


def value_in_words(value: Any) -> str:
    """The whole content of an answer."""
    if isinstance(value, Request):
        line = redacted(f"{value.method} {value.target}"[:1000])  # first, because a cut can disguise a secret
        return line if len(line) <= _WIDEST else line[: _WIDEST - 1] + "…"
    if isinstance(value, msgspec.Struct) and not isinstance(value, Response | Bulk):
        return redacted(_fitted(_fields(value), _WIDEST))
    return redacted(_nested(value, _WIDEST))


def _fields(record: msgspec.Struct) -> list[tuple[str, Any]]:
    return list(msgspec.structs.asdict(record).items())


def _fitted(fields: Iterable[tuple[str, Any]], room: int) -> str:
    """As many whole fields as fit."""
    texts = [_field(name, value) for name, value in fields]
    count = len(texts)
    while count > 1 and len(", ".join(texts[:count])) > room:
        count -= 1
    rest = f" and {len(texts) - count} more" if count < len(texts) else ""
    return ", ".join(texts[:count]) + rest


def _field(name: str, value: Any) -> str:
    text = _nested(value, _NESTED)
    return f"{name.strip('_').replace('_', ' ')}: {text}" if name else text


def _nested(value: Any, room: int) -> str:
    match value:
        case None:
            return "none"
        case bool():
            return "yes" if value else "no"
        case float():
            return f"{value:.4g}"
        case str():
            return _text(value, room) or "empty"
        case bytes() | Bulk():
            return f"{len(value) if isinstance(value, bytes) else value.size:,} bytes"
        case Response():
            return str(value.status)
        case msgspec.Struct():
            return _record(value, room)
        case Mapping():
            inner = ", ".join(_field(str(key), value[key]) for key in list(value)[:8])
            return f"({inner})" if 0 < len(value) <= 8 and len(inner) <= room else _items(len(value))
        case tuple() | list():
            inner = ", ".join(_nested(one, room) for one in value[:8])
            return f"[{inner}]" if 0 < len(value) <= 8 and len(inner) <= room else _items(len(value))
        case set() | frozenset():
            return _items(len(value))
    return _text(str(value), room)


def _record(record: msgspec.Struct, room: int) -> str:
    """A peer by its address; any other record by its fields, or by its kind if they are too long."""
    fields = _fields(record)
    if isinstance(address := getattr(record, "address", None), str) and len(fields) == 2:
        return _text(address, room)
    inner = ", ".join(_field(name, value) for name, value in fields)
    return f"({inner})" if len(inner) <= room else type(record).__name__


def _items(count: int) -> str:
    return {0: "none", 1: "1 item"}.get(count, f"{count:,} items")


def _text(text: str, room: int) -> str:
    return text if len(text) <= room else f"a text of {len(text):,} characters"
