"""JSON and YAML 1.2 documents, and the references (``$ref``) within and between them."""

from __future__ import annotations

import json
import os
import re
from pathlib import Path
from typing import Any, ClassVar
from urllib.parse import unquote

import msgspec
import yaml

from polyarch.core.limits import OPENAPI, Limit

_TAG = "tag:yaml.org,2002:"
_SCALARS = {
    "null": r"~|null|Null|NULL|",
    "bool": r"true|True|TRUE|false|False|FALSE",
    "int": r"[-+]?[0-9]{1,100}|0o[0-7]{1,100}|0x[0-9a-fA-F]{1,100}",
    "float": r"[-+]?(?:\.[0-9]+|[0-9]+(?:\.[0-9]*)?)(?:[eE][-+]?[0-9]+)?",
    "merge": "<<",
}
"""YAML 1.2's core schema, in which ``NO`` and ``2025-03-04`` are texts."""


class _SpeltInteger(int):
    written: str


class _SpeltFloat(float):
    written: str


def as_written(number: float) -> str:
    """A number of a document as a text: ``01234`` and ``1.10`` keep their zeros."""
    return getattr(number, "written", None) or json.dumps(number)


class _Loader(getattr(yaml, "CSafeLoader", yaml.SafeLoader)):  # type: ignore[misc]
    yaml_implicit_resolvers: ClassVar[dict[None, list[tuple[str, re.Pattern[str]]]]] = {
        None: [(_TAG + name, re.compile(rf"(?:{pattern})\Z")) for name, pattern in _SCALARS.items()]
    }

    def number(self, node: yaml.ScalarNode) -> float:
        text, is_whole = node.value, node.tag.endswith("int")
        value = int(text, 0 if text[:2] in ("0o", "0x") else 10) if is_whole else float(text)
        if str(value) == text:
            return value
        spelt = _SpeltInteger(value) if is_whole else _SpeltFloat(value)
        spelt.written = text
        return spelt

    def mapping(self, node: yaml.MappingNode) -> dict[str, Any]:
        """Keys are texts, as in JSON."""
        self.flatten_mapping(node)
        return {str(key.value): self.construct_object(value, deep=True) for key, value in node.value}


_Loader.add_constructor(f"{_TAG}int", _Loader.number)
_Loader.add_constructor(f"{_TAG}float", _Loader.number)
_Loader.add_constructor(f"{_TAG}map", _Loader.mapping)


class LeftOut(Exception):
    """No request can be made for an operation; the message says why."""


def parsed(path: Path, limit: Limit) -> Any:
    """The value in a YAML file, or else in a JSON file.  ``ValueError`` names the line of a mistake."""
    if {".yaml", ".yml"} & set(map(str.lower, path.suffixes[-2:])):
        text = limit.text(path)
        limit.check_yaml(text, path)
        try:
            return yaml.load(text, Loader=_Loader)
        except (yaml.YAMLError, AttributeError, KeyError, TypeError, ValueError) as error:
            mark = getattr(error, "problem_mark", None)
            problem = getattr(error, "problem", None) or " ".join(str(error).split())
            raise ValueError(
                f"{path}{f':{mark.line + 1}' if mark else ''}: this is not YAML: {problem}"
            ) from None
    data = limit.json(path)
    try:
        return msgspec.json.decode(data)
    except ValueError:
        try:  # it knows lines, and accepts damaged texts
            return json.loads(data.decode(errors="replace"))
        except json.JSONDecodeError as error:
            raise ValueError(f"{path}:{error.lineno}: this is not JSON: {error.msg}") from None


class Documents:
    """A document, and the files that it refers to."""

    def __init__(self, document: Any, path: Path | None) -> None:
        self.main = path or Path()
        self.files = {self.main: document}
        self.size = 0

    def target(self, reference: str) -> Any:
        """What a reference refers to."""
        name, _, pointer = str(reference).partition("#")
        if "://" in name:
            raise LeftOut(f"{name} is not fetched")
        file = Path(os.path.normpath(self.main.parent / unquote(name))) if name else self.main
        if file not in self.files:
            if not os.path.isfile(file):
                raise ValueError(f"{reference} refers to {file}, which does not exist")
            self.size += file.stat().st_size
            OPENAPI.check_size(self.size, file)
            self.files[file] = self._anchored(parsed(file, OPENAPI), os.path.relpath(file, self.main.parent))
        found = self.files[file]
        for part in (part.replace("~1", "/").replace("~0", "~") for part in unquote(pointer).split("/")[1:]):
            if isinstance(found, list):
                found = {str(index): item for index, item in enumerate(found)}
            if not isinstance(found, dict) or part not in found:
                raise ValueError(f"{reference} is not in the document")
            found = found[part]
        if pointer and not pointer.startswith("/"):
            raise LeftOut(f"{reference} is an anchor, not a path")
        return found

    def resolved(self, node: Any) -> dict[str, Any]:
        """A mapping, after following its references."""
        for _ in range(20):
            if not isinstance(node, dict):
                return {}
            if "$ref" not in node:
                return node
            node = self.target(node["$ref"])
        raise ValueError("a $ref refers to itself")

    def _anchored(self, node: Any, file: str) -> Any:
        """The content of another file, with references that start from the main one."""
        if isinstance(node, list):
            return [self._anchored(item, file) for item in node]
        if not isinstance(node, dict):
            return node
        made = {key: self._anchored(value, file) for key, value in node.items()}
        if isinstance(reference := node.get("$ref"), str) and "://" not in reference:
            made["$ref"] = (
                file + reference if reference[:1] == "#" else os.path.join(os.path.dirname(file), reference)
            )
        return made
