"""Values that satisfy the JSON schemas of an OpenAPI document, with placeholders where they may vary."""

from __future__ import annotations

import contextlib
import math
import re
from collections.abc import Iterator
from fractions import Fraction
from typing import Any

from polyarch.own_systems.requests.formats.documents import Documents, LeftOut, as_written
from polyarch.own_systems.requests.formats.patterns import matching

Schema = dict[str, Any]

_DEEPEST = 12
_STEPS = 5000
"""Schemas that may be visited for one value, because schemas may be recursive."""
_LARGEST = 10_000
"""Characters of a text."""
_OFTEN_UNIQUE = re.compile(r"user_?name|login|slug|sku|code", re.IGNORECASE)
_PLAIN = re.compile(r"[A-Za-z0-9_.@-]+")
_FORMATS = {
    "email": "{word}{unique}@example.com", "uuid": "{uuid}", "date": "{date}",
    "date-time": "{date}T12:00:00Z",
    "uri": "https://example.com/{word}", "url": "https://example.com/{word}", "time": "12:00:00Z",
    "hostname": "{word}.example.com", "ipv4": "192.0.2.{1-100}", "ipv6": "2001:db8::{1-100}", "byte": "YWJj",
    "duration": "P1D", "int32": "{1-100}", "int64": "{1-100}", "decimal": "{1-100}",
}  # fmt: skip
_LENGTHS = {"{word}": (4, 6), "{unique}": (16, 16), "{uuid}": (36, 36), "{date}": (10, 10), "{1-100}": (1, 3)}
_HINTS = {
    "object": ("properties", "required", "additionalProperties", "minProperties"),
    "array": ("items", "prefixItems", "minItems"),
    "number": ("minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum", "multipleOf"),
}
"""The keywords that show the type of a schema which names none."""
_UNCHECKED = ("not", "if", "contains", "patternProperties", "propertyNames", "dependentSchemas")


class Varying(str):
    """A text with placeholders."""

    __slots__ = ()


class Number(Varying):
    """A placeholder for a number."""

    __slots__ = ()


class Values:
    """Makes values for schemas."""

    def __init__(self, documents: Documents) -> None:
        self.documents = documents
        self.unchecked: set[str] = set()
        """The keywords that were met, and not taken into account."""
        self.steps = self.total = 0

    def of(self, schema: Any, name: str) -> Any:
        """A value for a parameter or a body.  ``LeftOut`` if none is found."""
        self.steps = 0
        return self._value(schema, name, 0, None)

    def typed(self, example: Any, schema: Any) -> Any:
        """An example in which numbers are texts, as they were written, wherever the schema wants a text."""
        if not isinstance(example, dict | list | int | float):
            return example
        steps, flat = self.steps, next(self._alternatives([schema], {}, frozenset()), {})
        self.steps = steps
        if isinstance(example, dict):
            known, others = flat.get("properties", {}), flat.get("additionalProperties")
            return {key: self.typed(one, known.get(key, others)) for key, one in example.items()}
        if isinstance(example, list):
            return [self.typed(one, flat.get("items")) for one in example]
        if {*flat.get("type", ())} - {"null"} == {"string"}:
            return as_written(example)
        return example if isinstance(example, bool) else example + 0

    def _step(self, count: int = 1) -> None:
        self.steps, self.total = self.steps + count, self.total + min(count, _STEPS)
        if self.steps > _STEPS or self.total > 100 * _STEPS:
            raise LeftOut("its schema is too large, or requires itself")

    def _value(self, schema: Any, name: str, depth: int, nth: int | None) -> Any:
        """``nth``: its place among values that must differ."""
        problem = LeftOut("its schema allows no value")
        for flat in self._alternatives([schema], {}, frozenset()):
            try:
                return self._plain(flat, name, depth, nth)
            except LeftOut as error:
                problem = error
        raise problem

    def _alternatives(self, parts: list[Any], flat: Schema, seen: frozenset[int]) -> Iterator[Schema]:
        """The ways to satisfy ``flat`` and all parts, as schemas without references and combinations."""
        for at, part in enumerate(parts):  # grows while it is walked
            self._step()
            if part is False:
                return
            if not isinstance(part, dict) or id(part) in seen:
                continue
            seen |= {id(part)}
            parts += [self.documents.target(part["$ref"])] if "$ref" in part else []
            parts += part.get("allOf") or ()
            flat = _merged(flat, part)
            if options := part.get("oneOf") or part.get("anyOf"):
                if len(seen) > 200:
                    raise LeftOut("its schema is nested too deeply")
                rest = parts[at + 1 :] + (
                    [{"anyOf": part["anyOf"]}] if {"oneOf", "anyOf"} <= part.keys() else []
                )
                for option in sorted(
                    options, key=lambda one: isinstance(one, dict) and one.get("type") == "null"
                ):
                    yield from self._alternatives([option, _tag(part, option), *rest], flat, seen)
                return
        yield flat

    def _plain(self, schema: Schema, name: str, depth: int, nth: int | None) -> Any:
        self.unchecked.update(key for key in _UNCHECKED if key in schema)
        examples = schema.get("examples") if isinstance(schema.get("examples"), list) else None
        types = {key: schema[key] for key in ("type", "properties", "items") if key in schema}
        if "enum" in schema:
            schema = schema | {"enum": [self.typed(one, types) for one in schema["enum"][:1000]]}
        for given in (schema.get("example"), schema.get("default"), *(examples or ())) if not nth else ():
            given = self.typed(given, types)
            if given is not None and given in schema.get("enum", [given]) and _is_of(given, schema):
                return given
        if "enum" in schema:
            choices = sorted(
                (one for one in schema["enum"] if _is_of(one, schema)), key=lambda one: one is None
            )
            if len(choices) <= (nth or 0):
                raise LeftOut(f"{name or 'its body'} has too few values to choose from")
            words = [one for one in choices if isinstance(one, str) and _PLAIN.fullmatch(one)][:50]
            return (
                Varying("{" + ",".join(words) + "}") if len(words) > 1 and nth is None else choices[nth or 0]
            )
        usual = next((kind for kind, keys in _HINTS.items() if schema.keys() & keys), "string")
        kinds, problem = schema.get("type", [usual]), LeftOut(f"{name or 'its body'} has no possible type")
        for kind in (kind for kind in kinds if kind != "null"):
            try:
                return self._of_kind(kind, schema, name, depth, nth)
            except LeftOut as error:
                problem = error
        if nth or not ("null" in kinds or schema.get("nullable")):
            raise problem
        return None

    def _of_kind(self, kind: str, schema: Schema, name: str, depth: int, nth: int | None) -> Any:
        if kind in ("object", "array") and depth >= _DEEPEST:
            raise LeftOut("its schema is nested too deeply, or requires itself")
        if kind == "object":
            return self._object(schema, depth, nth)
        if kind == "array":
            return self._array(schema, name, depth, nth)
        if kind in ("integer", "number"):
            return _number(schema, kind == "integer", name, nth)
        if kind == "boolean" and (nth or 0) > 1:
            raise LeftOut(f"{name} has too few values to choose from")
        return not nth if kind == "boolean" else _string(schema, name, nth)

    def _object(self, schema: Schema, depth: int, nth: int | None) -> dict[str, Any]:
        known, others = schema.get("properties", {}), schema.get("additionalProperties", True)
        required, least = schema.get("required", []), max(schema.get("minProperties", 0), nth is not None)
        self._step(least)
        made: dict[str, Any] = {}
        wanted = [*required]
        for key in wanted:  # grows while it is walked
            wanted += [one for one in schema.get("dependentRequired", {}).get(key, ()) if one not in wanted]
            if not self._is_read_only(known.get(key)):
                made[key] = self._value(known.get(key, others), key, depth + 1, None if made else nth)
        # A body that requires nothing gets all its properties.
        enough = min(
            least if depth or required else max(least, len(known)), schema.get("maxProperties", _STEPS)
        )
        for key in (*known, *(f"key{number}" for number in range(least))):
            if len(made) < (enough if key in known else least) and key not in made:
                with contextlib.suppress(LeftOut):
                    if not self._is_read_only(known.get(key)) and key not in schema.get(
                        "dependentRequired", {}
                    ):
                        made[key] = self._value(known.get(key, others), key, depth + 1, None if made else nth)
        if len(made) < schema.get("minProperties", 0) or (nth and not made):
            raise LeftOut("its schema allows too few properties")
        return made

    def _is_read_only(self, schema: Any) -> bool:
        return bool(next(self._alternatives([schema], {}, frozenset()), {}).get("readOnly"))

    def _array(self, schema: Schema, name: str, depth: int, nth: int | None) -> list[Any]:
        least, first = schema.get("minItems", 0), schema.get("prefixItems", [])
        wanted: int = max(least, len(first), depth < 3 or nth is not None)
        made: list[Any] = []
        try:
            for at in range(min(wanted, schema.get("maxItems", wanted))):
                place = (
                    at + (nth or 0) if nth is not None or (schema.get("uniqueItems") and wanted > 1) else None
                )
                made.append(
                    self._value(first[at] if at < len(first) else schema.get("items"), name, depth + 1, place)
                )
        except LeftOut:
            if len(made) < least:
                raise
        if len(made) < least or (nth and not made):
            raise LeftOut(f"{name or 'its body'} allows too few items")
        return made


def _tag(schema: Schema, option: Any) -> Schema:
    """The value of the property by which the receiver recognises one of several schemas."""
    told, reference = schema.get("discriminator"), option.get("$ref") if isinstance(option, dict) else None
    if not isinstance(told, dict) or not reference:
        return {}
    short = reference.rpartition("/")[2]
    names = [name for name, to in (told.get("mapping") or {}).items() if to.rpartition("/")[2] == short]
    return {
        "required": [told["propertyName"]],
        "properties": {told["propertyName"]: {"example": [*names, short][0]}},
    }


def _merged(flat: Schema, part: Schema) -> Schema:
    """A schema that requires what both do."""
    new = {key: value for key, value in part.items() if value is not None or key == "const"}
    if "const" in new:
        new["enum"] = [new.pop("const")]
    if isinstance(new.get("type"), str):
        new["type"] = [new["type"]]
    if not isinstance(new.get("required", []), list):  # that of a parameter
        del new["required"]
    for bound in "Minimum", "Maximum":  # before OpenAPI 3.1, these were switches
        if (
            isinstance(new.get(f"exclusive{bound}"), bool)
            and new.pop(f"exclusive{bound}")
            and bound.lower() in new
        ):
            new[f"exclusive{bound}"] = new[bound.lower()]
    if flat.keys() & {"properties", "required"}:
        new.pop("example", None)  # it shows only a part
    if new.keys() & {"properties", "required"} and "example" in flat and "properties" in flat:
        flat = {key: value for key, value in flat.items() if key != "example"}
    for key in new.keys() & flat.keys():
        ours, theirs = flat[key], new[key]
        if key.startswith(("min", "exclusiveMin", "max", "exclusiveMax")):
            new[key] = (max if "min" in key.lower() else min)(ours, theirs)
        elif key == "type":
            both = [kind for kind in ours if kind in theirs]
            new[key] = both or ["integer"] * ({*ours, *theirs} >= {"integer", "number"})
        elif key == "enum":
            new[key] = [one for one in ours[:1000] if one in theirs]
        elif key == "required":
            new[key] = list(dict.fromkeys([*ours, *theirs]))
        elif key == "properties":
            new[key] = ours | {n: {"allOf": [ours[n], s]} if n in ours else s for n, s in theirs.items()}
        elif key in ("items", "additionalProperties"):
            new[key] = {"allOf": [ours, theirs]}
        elif key == "multipleOf":
            ratio = _exact(ours) / _exact(theirs)
            new[key] = _exact(ours) * ratio.denominator
        else:
            new[key] = ours or theirs if key in ("uniqueItems", "readOnly") else ours
    return flat | new


def _is_of(value: Any, schema: Schema) -> bool:
    """Whether a value has the type of a schema, and is within its bounds."""
    names = {
        bool: "boolean",
        int: "integer number",
        float: "number",
        str: "string",
        list: "array",
        dict: "object",
    }
    if "type" in schema and not set(names.get(type(value), "null").split()) & set(schema["type"]):
        return False
    if isinstance(value, str):
        return bool(schema.get("minLength", 0) <= len(value) <= schema.get("maxLength", math.inf))
    if type(value) in (int, float):
        within = schema.get("exclusiveMinimum", -math.inf) < value < schema.get("exclusiveMaximum", math.inf)
        return bool(within and schema.get("minimum", value) <= value <= schema.get("maximum", value))
    return not isinstance(value, list) or len(value) >= schema.get("minItems", 0)


def _exact(number: Any) -> Fraction:
    try:
        return Fraction(str(number))
    except ValueError:
        raise LeftOut(f"its schema has {str(number)[:40]!r} in place of a number") from None


def _number(schema: Schema, is_whole: bool, name: str, nth: int | None) -> Any:
    given = _exact(schema.get("multipleOf", 1))
    steps = [Fraction(given.numerator)]  # its smallest whole multiple
    if not is_whole:
        steps += [given] if "multipleOf" in schema else [Fraction(1, 2**bits) for bits in (1, 4, 10, 30)]
    for step in steps:
        bounds = {key: _exact(schema[key]) / step for key in _HINTS["number"] if key in schema}
        low = max(
            math.ceil(bounds.get("minimum", -(2**63))),
            math.floor(bounds.get("exclusiveMinimum", -(2**63))) + 1,
        )
        high = min(
            math.floor(bounds.get("maximum", 2**63)), math.ceil(bounds.get("exclusiveMaximum", 2**63)) - 1
        )
        first = max(low, min(1, high if nth is None else high - 100))
        last = min(high, max(100, first))
        if step == 1 and nth is None and 0 <= first < last:
            return Number(f"{{{first}-{last}}}")
        if first + (nth or 0) <= high:
            value = (first + (nth or 0)) * step
            return int(value) if value.denominator == 1 else float(value)
    raise LeftOut(f"no number is within the bounds of {name or 'its body'}")


def _string(schema: Schema, name: str, nth: int | None) -> str:
    shortest, longest = int(schema.get("minLength", 0)), schema.get("maxLength", math.inf)
    known = _FORMATS.get(schema.get("format", ""))
    if shortest > min(longest, _LARGEST):
        raise LeftOut(f"no text has the length of {name or 'its body'}")
    if "pattern" in schema and not (known and "{word}" not in known):
        if nth or (text := matching(schema["pattern"], shortest, longest)) is None:
            raise LeftOut(f"no text was found for the pattern of {name or 'its body'}: give it an example")
        return text
    usual = (
        "{word}{unique}"
        if _OFTEN_UNIQUE.search(name)
        else "{1-100}"
        if name.lower().endswith("id")
        else "{word}"
    )
    usual = _FORMATS["email"] if re.search("e-?mail", name, re.IGNORECASE) else usual
    smaller = ["{word}@example.com", "a@b.io"] if "@" in (known or usual) else []
    for text in [known or usual, *smaller] if nth is None or known else ():
        least, most = (len(re.sub(r"\{.*?\}", lambda m: "x" * _LENGTHS[m[0]][end], text)) for end in (0, 1))  # noqa: B023
        padding = "x" * max(0, shortest - least)
        if most + len(padding) <= longest and not (padding and known and "@" not in known):
            return Varying(padding + text if "@" in text else text + padding)
    text = f"{nth or 0:x}".rjust(max(shortest, min(longest, 4)), "x")
    if known or (len(text) > longest and (nth or longest)):
        raise LeftOut(f"no text has the format and the length of {name or 'its body'}")
    return text if longest else ""
