"""YAML whose values know their position, so that each error names a line.

Scalars remain text as written: ``1.10`` is a version, ``22:22`` a pair of ports, ``no`` a word."""

from __future__ import annotations

import functools
from collections.abc import Callable, Iterable, Mapping
from pathlib import Path
from typing import Any, NamedTuple

import yaml

from polyarch.core.limits import COMPOSE, Limit
from polyarch.core.listing import listed
from polyarch.own_systems.description.model import Note

_Loader = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
_NOTHING = ("", "~", "null", "Null", "NULL")
_REPLACED = ("command", "entrypoint", "test")
"""Lists that an override file replaces; it extends all others."""
_BY_NAME = ("environment", "args", "labels")
"""Mappings in which a name without a value replaces an earlier entry."""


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


class Plain(Text):
    """A scalar without quotes, a tag or variables, which YAML may take for a number."""

    __slots__ = ()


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

    def add(self, place: Place | None, text: str, *, omission: bool = False) -> None:
        """Line numbers refer to the main file; the text names any other file."""
        if place is not None and place.file != self.file:
            place, text = None, f"{place}: {text}"
        self._found.setdefault(text, Note(place.line if place else 0, text, omission))

    def omit(self, place: Place | None, text: str) -> None:
        """Note that something is left out which a start or a verdict may depend on."""
        self.add(place, text, omission=True)

    def all(self) -> tuple[Note, ...]:
        """All remarks in the order of their lines."""
        return tuple(sorted(self._found.values(), key=lambda note: note.line))


def place_of(value: Any, otherwise: Place) -> Place:
    """The position of a value."""
    return value.place if isinstance(value, (Map, Text)) else otherwise


def load(path: Path, change: Callable[[str], str] = str, scripts: Callable[[str], str] = str) -> Map:
    """The mapping in a file.  ``change`` is applied to each scalar (to replace its variables); the message of
    its ``ValueError`` is prefixed with the line.  ``scripts`` takes its place for the invariants and setup
    commands of ``polyarch.yaml``."""
    return functools.reduce(merge, documents(path, change, scripts=scripts))


def documents(
    path: Path,
    change: Callable[[str], str] = str,
    *,
    limit: Limit = COMPOSE,
    holding: str = "services",
    scripts: Callable[[str], str] = str,
    prepare: Callable[[str], str] = str,
) -> list[Map]:
    """The mappings in a file, which ``---`` separates.  ``holding``: what they should contain."""
    try:
        text = prepare(limit.text(path))
    except FileNotFoundError:
        raise ValueError(f"no such file: {path}") from None
    except OSError as error:
        raise ValueError(f"{path}: {error.strerror}") from None
    limit.check_yaml(text, path)
    reader = _Reader(str(path), change)
    try:
        roots = list(yaml.compose_all(text, Loader=_Loader))
    except yaml.MarkedYAMLError as error:
        mark = error.problem_mark or error.context_mark
        line = mark.line + 1 if mark else 1
        raise ValueError(f"{path}:{line}: this is not YAML: {error.problem or error.context}") from None
    except yaml.YAMLError as error:
        raise ValueError(f"{path}: this is not YAML: {' '.join(str(error).split())}") from None
    verbatim = _Reader(str(path), scripts)
    for node in (node for root in roots for node in _scripts(root)):
        verbatim.value(node)
    reader.made, reader.wrong = verbatim.made, verbatim.wrong
    made = [one for one in map(reader.value, roots) if one is not None]
    if reader.wrong:
        raise ValueError(listed(f"{path} cannot be read", reader.wrong))
    if not made and path.name == "polyarch.yaml":  # all of its settings are optional
        return [Map(Place(str(path), 1))]
    if not made or not all(isinstance(one, Map) for one in made):
        raise ValueError(f"{path}:1: the file must hold a mapping with {holding}")
    return made


def _scripts(root: yaml.Node) -> list[yaml.Node]:
    """The nodes whose text goes to a shell or a database."""
    steps = [step for setup in _fields(root, "setup") for step in _items(setup)]
    return [*_fields(root, "invariants"), *(node for step in steps for node in _fields(step, "command"))]


def _items(node: yaml.Node) -> list[yaml.Node]:
    return node.value if isinstance(node, yaml.SequenceNode) else [node]


def _fields(node: yaml.Node, name: str) -> list[yaml.Node]:
    """The values of a key, also in the mappings that are merged into this one."""
    pairs = node.value if isinstance(node, yaml.MappingNode) else []
    bases = [base for key, value in pairs if key.value == "<<" for base in _items(value)]
    own = [value for key, value in pairs if key.value == name]
    return [*own, *(value for base in bases for value in _fields(base, name))]


class _Reader:
    """Converts YAML nodes to values; each node only once, even if it has many aliases."""

    def __init__(self, file: str, change: Callable[[str], str]) -> None:
        self.file = file
        self.change = change
        self.made: dict[int, Any] = {}
        self.wrong: list[str] = []
        self.size = 0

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
        is_plain = not node.style and node.end_mark.index - node.start_mark.index == len(node.value)
        if is_plain or (not node.style and node.tag != "tag:yaml.org,2002:str"):
            if node.value in _NOTHING:
                return None
            if node.value in ("true", "True", "TRUE", "false", "False", "FALSE"):
                return node.value.lower() == "true"
        try:
            text = self.change(node.value)
            if "\0" in text:
                raise ValueError("a value cannot contain a null character")
        except ValueError as error:
            self.wrong.append(f"{place}: {error}")
            return None
        self.size += len(text)
        COMPOSE.check_size(self.size, place)
        is_number = not node.style and node.tag.endswith((":int", ":float"))
        return (Plain if (is_plain or is_number) and text == node.value else Text)(text, place)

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
                    for name in [name for name in base if name not in inherited]:
                        inherited[name], inherited.places[name] = base[name], base.at(name)
                continue
            if key.value in own:
                raise ValueError(
                    f"{place}: {key.value} is a duplicate key (first in line {own.at(key.value).line})"
                )
            own[key.value], own.places[key.value] = made, place
        # In the order of the file; inherited keys follow.
        for name in [name for name in inherited if name not in own]:
            own[name], own.places[name] = inherited[name], inherited.at(name)
        return own


def merge(base: Any, over: Any, key: str = "") -> Any:
    """``base`` updated and extended by ``over``, as Compose merges an override file."""
    if isinstance(over, Override):
        return merge(None, over.value)
    if isinstance(over, Map):
        merged = Map(base.place, base.items(), base.places) if isinstance(base, Map) else Map(over.place)
        for name, value in over.items():
            if isinstance(value, Override) and value.value is None:
                merged.pop(name, None)
            elif value is not None or name not in merged or name in _REPLACED or key in _BY_NAME:
                merged[name], merged.places[name] = merge(merged.get(name), value, name), over.at(name)
        return merged
    if isinstance(over, list):
        added = [merge(None, one) for one in over if not (isinstance(one, Override) and one.value is None)]
        if not isinstance(base, list) or key in _REPLACED:
            return added
        known = set(map(repr, base))
        return base + [one for one in added if repr(one) not in known]
    return over
