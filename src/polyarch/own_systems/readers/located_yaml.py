"""YAML whose values know their position, so that each error names a line.

Scalars remain text as written: ``1.10`` is a version, ``22:22`` a pair of ports, ``no`` a word."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from pathlib import Path
from typing import Any, NamedTuple

import yaml

from polyarch.core.listing import listed
from polyarch.own_systems.description import Note

__all__ = ["Map", "Notes", "Override", "Place", "Text", "load", "merge", "place_of"]

_Loader = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
_NOTHING = ("", "~", "null", "Null", "NULL")
_REPLACED = ("command", "entrypoint", "test")
"""Lists that an override file replaces; it extends all others."""


class Place(NamedTuple):
    """A line of a file."""

    file: str
    line: int
    """From 1."""

    def __str__(self) -> str:
        return f"{self.file}:{self.line}"


class Text(str):
    """A scalar and its position."""

    place: Place
    __slots__ = ("place",)

    def __new__(cls, text: str, place: Place) -> Text:
        self = super().__new__(cls, text)
        self.place = place
        return self


class Map(dict[str, Any]):
    """A mapping that knows the positions of its keys."""

    def __init__(
        self, place: Place, items: Iterable[tuple[str, Any]] = (), places: Mapping[str, Place] | None = None
    ):
        super().__init__(items)
        self.place = place
        self.places = dict(places or {})

    def at(self, key: str) -> Place:
        """The position of a key, or of the mapping if it has no such key."""
        return self.places.get(key, self.place)

    def map(self, key: str) -> Map:
        """The mapping at a key, empty if it is missing.  ``ValueError`` if the value is not a mapping."""
        value = self.get(key)
        if value is None:
            return Map(self.at(key))
        if not isinstance(value, Map):
            raise ValueError(f"{self.at(key)}: {key} must be a mapping (name: value)")
        return value


class Override:
    """A value tagged ``!override`` (it replaces the value instead of being merged) or ``!reset`` (it removes
    it)."""

    def __init__(self, value: Any) -> None:
        self.value = value


class Notes:
    """Collects remarks about differences from Docker, without duplicates."""

    def __init__(self, file: str) -> None:
        self.file = file
        self._found: dict[str, Note] = {}

    def add(self, place: Place | None, text: str) -> None:
        """Line numbers refer to the main file; the text names any other file."""
        if place is not None and place.file != self.file:
            place, text = None, f"{place}: {text}"
        self._found.setdefault(text, Note(place.line if place else 0, text))

    def all(self) -> tuple[Note, ...]:
        """All remarks in the order of their lines."""
        return tuple(sorted(self._found.values(), key=lambda note: note.line))


def place_of(value: Any, otherwise: Place) -> Place:
    """The position of a value."""
    return value.place if isinstance(value, (Map, Text)) else otherwise


def load(path: Path, change: Callable[[str], str] = str) -> Map:
    """The mapping in a file.  ``change`` is applied to each scalar (to replace its variables); the message of
    its ``ValueError`` is prefixed with the line."""
    try:
        text = path.read_text(encoding="utf-8-sig")
    except FileNotFoundError:
        raise ValueError(f"no such file: {path}") from None
    except (OSError, UnicodeDecodeError) as error:
        raise ValueError(f"{path}: {error}") from None
    reader = _Reader(str(path), change)
    try:
        root = yaml.compose(text, Loader=_Loader)
        made = reader.value(root) if root is not None else None
    except yaml.MarkedYAMLError as error:
        mark = error.problem_mark or error.context_mark
        line = mark.line + 1 if mark else 1
        raise ValueError(f"{path}:{line}: this is not YAML: {error.problem or error.context}") from None
    except yaml.YAMLError as error:
        raise ValueError(f"{path}: this is not YAML: {' '.join(str(error).split())}") from None
    except RecursionError:
        raise ValueError(f"{path}: an alias contains itself, or it is nested too deeply") from None
    if reader.wrong:
        raise ValueError(listed(f"{path} cannot be read", reader.wrong))
    if not isinstance(made, Map):
        raise ValueError(f"{path}:1: the file must hold a mapping with services")
    return made


class _Reader:
    """Converts YAML nodes to values; each node only once, even if it has many aliases."""

    def __init__(self, file: str, change: Callable[[str], str]) -> None:
        self.file = file
        self.change = change
        self.made: dict[int, Any] = {}
        self.wrong: list[str] = []

    def value(self, node: yaml.Node) -> Any:
        if id(node) not in self.made:
            self.made[id(node)] = self._make(node)
        return self.made[id(node)]

    def _make(self, node: yaml.Node) -> Any:
        made: Any
        if isinstance(node, yaml.ScalarNode):
            made = self._scalar(node)
        elif isinstance(node, yaml.SequenceNode):
            made = [self.value(item) for item in node.value]
        else:
            made = self._map(node)
        return (
            Override(None if node.tag == "!reset" else made) if node.tag in ("!reset", "!override") else made
        )

    def _place(self, node: yaml.Node) -> Place:
        return Place(self.file, node.start_mark.line + 1)

    def _scalar(self, node: yaml.ScalarNode) -> Any:
        place = self._place(node)
        if not node.style:  # a plain scalar: neither quoted nor a block
            if node.value in _NOTHING:
                return None
            if node.value.lower() in ("true", "false"):
                return node.value.lower() == "true"
        try:
            return Text(self.change(node.value), place)
        except ValueError as error:
            self.wrong.append(f"{place}: {error}")
            return None

    def _map(self, node: yaml.MappingNode) -> Map:
        own, inherited = Map(self._place(node)), Map(self._place(node))
        for key, value in node.value:
            place = self._place(key)
            if not isinstance(key, yaml.ScalarNode):
                raise ValueError(f"{place}: a key must be a word")
            made = self.value(value)
            if key.value == "<<" and not key.style:
                for base in made if isinstance(made, list) else [made]:
                    if not isinstance(base, Map):
                        raise ValueError(f"{place}: << must name a mapping (*anchor)")
                    for name in base.keys() - inherited.keys():
                        inherited[name], inherited.places[name] = base[name], base.at(name)
                continue
            if key.value in own:
                raise ValueError(
                    f"{place}: {key.value} is there twice (first in line {own.at(key.value).line})"
                )
            own[key.value], own.places[key.value] = made, place
        # In the order of the file; inherited keys follow.
        for name in sorted(inherited.keys() - own.keys(), key=list(inherited).index):
            own[name], own.places[name] = inherited[name], inherited.at(name)
        return own


def merge(base: Any, over: Any, key: str = "") -> Any:
    """``base`` updated and extended by ``over``, as Compose merges an override file."""
    if isinstance(over, Override):
        return over.value
    if isinstance(base, Map) and isinstance(over, Map):
        merged = Map(base.place, base.items(), base.places)
        for name, value in over.items():
            merged[name] = merge(base.get(name), value, name)
            merged.places[name] = over.at(name)
        return merged
    if isinstance(base, list) and isinstance(over, list) and key not in _REPLACED:
        return base + [value for value in over if value not in base]
    return merge(Map(over.place), over) if isinstance(over, Map) else over
