"""Requests from an OpenAPI 3 or Swagger 2 document."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from typing import Any
from urllib.parse import quote, urlencode, urlsplit

from polyarch.own_systems.description import Note
from polyarch.own_systems.workload.templates import Template

__all__ = ["from_openapi"]

_METHODS = ("get", "post", "put", "patch")
_FORM = "application/x-www-form-urlencoded"
_DEEPEST = 6
"""Maximum nesting depth, because schemas may be recursive."""
_OFTEN_UNIQUE = re.compile(r"user_?name|login|slug|sku|code|e-?mail", re.IGNORECASE)
_PLAIN = re.compile(r"[\w.@+-]+")
_RAW = re.compile(r'"\\u0000([^"]*)\\u0000"')


def from_openapi(document: dict[str, Any], notes: list[Note]) -> list[Template]:
    """A template for each operation, except those that delete."""
    return list(_Reader(document, notes).templates())


class _Reader:
    def __init__(self, document: dict[str, Any], notes: list[Note]) -> None:
        self.document = document
        self.notes = notes

    def templates(self) -> Iterator[Template]:
        deletes = 0
        base = self.base()
        for path, item in self.document["paths"].items():
            item = self.resolved(item)
            deletes += "delete" in item
            for method in _METHODS:
                operation = item.get(method)
                if operation and not operation.get("deprecated"):
                    shared = [self.resolved(p) for p in item.get("parameters") or ()]
                    own = [self.resolved(p) for p in operation.get("parameters") or ()]
                    parameters = {(p["name"], p["in"]): p for p in (*shared, *own)}
                    made = self.template(method.upper(), base + path, operation, list(parameters.values()))
                    if made:
                        yield made
        if deletes:
            self.notes.append(
                Note(0, f"{deletes} operations that delete are left out: name them if you want them")
            )
        if self.document.get("security"):
            self.notes.append(Note(0, "it asks for credentials: add them with -H 'Authorization: …'"))

    def base(self) -> str:
        """The prefix of all paths."""
        if "servers" not in self.document:
            return str(self.document.get("basePath") or "").rstrip("/")
        server = (self.document["servers"] or [{}])[0]
        url = str(server.get("url", ""))
        for name, variable in (server.get("variables") or {}).items():
            url = url.replace(f"{{{name}}}", str(variable.get("default", "")))
        return urlsplit(url).path.rstrip("/")

    def template(
        self, method: str, path: str, operation: dict[str, Any], parameters: list[dict[str, Any]]
    ) -> Template | None:
        query, headers, form = [], {}, {}
        body = ""
        for parameter in parameters:
            name, place = parameter["name"], parameter["in"]
            if place == "body":  # Swagger 2
                body = _written(self.value(parameter.get("schema") or {}, name))
                headers["content-type"] = "application/json"
                continue
            value = self.text(parameter, name)
            if place == "path":
                path = path.replace(f"{{{name}}}", value)
            elif parameter.get("required"):
                if place == "query":
                    query.append(f"{quote(name)}={value}")
                elif place == "header":
                    headers[name.lower()] = value
                elif place == "formData":
                    form[name] = value
        content = self.resolved(operation.get("requestBody") or {}).get("content") or {}
        kind = next((kind for kind in content if "json" in kind), _FORM if _FORM in content else "")
        if kind:
            media = content[kind]
            value = self.example(media, media.get("schema") or {}, "")
            if kind == _FORM:
                form = value if isinstance(value, dict) else {}
            else:
                body, headers["content-type"] = _written(value), kind
        elif content:
            self.notes.append(Note(0, f"{method} {path} is left out: it takes {', '.join(content)}"))
            return None
        if form:
            values = {name: str(value).replace("\0", "") for name, value in form.items()}
            body, headers["content-type"] = urlencode(values, safe="{},-"), _FORM
        if left := re.findall(r"\{([a-zA-Z_]\w*)\}", re.sub(r"\{(unique|word|email|uuid|date)\}", "", path)):
            for name in left:  # parameters that the document does not declare
                path = path.replace(f"{{{name}}}", "{1-100}")
        target = path + ("?" + "&".join(query) if query else "")
        return Template(method=method, target=target, body=body, headers=headers)

    def text(self, parameter: dict[str, Any], name: str) -> str:
        """The value of a parameter in a target or a header."""
        value = self.example(parameter, parameter.get("schema") or parameter, name)
        if isinstance(value, (list, dict)):
            value = next(iter(value), "")
        text = str(value).lower() if isinstance(value, bool) else str(value)
        return text.strip("\0") if text.startswith("\0") else quote(text, safe="{},@")

    def example(self, holder: dict[str, Any], schema: dict[str, Any], name: str) -> Any:
        """The example next to a schema, or else a generated value."""
        if "example" in holder and holder is not schema:
            return holder["example"]
        for example in (
            (holder.get("examples") or {}).values() if isinstance(holder.get("examples"), dict) else ()
        ):
            return self.resolved(example).get("value")
        return self.value(schema, name)

    def resolved(self, node: dict[str, Any]) -> dict[str, Any]:
        """The target of a reference."""
        for _ in range(20):
            if "$ref" not in node:
                return node
            reference = str(node["$ref"])
            if not reference.startswith("#/"):
                self.notes.append(Note(0, f"{reference} is another document: it is not read"))
                return {}
            found: Any = self.document
            for part in reference[2:].split("/"):
                found = (
                    found.get(part.replace("~1", "/").replace("~0", "~")) if isinstance(found, dict) else None
                )
            if not isinstance(found, dict):
                raise ValueError(f"{reference} is not in the document")
            node = found
        raise ValueError(f"{node['$ref']} refers to itself")

    def value(self, schema: dict[str, Any], name: str, depth: int = 0) -> Any:
        """A value that matches a schema; placeholders are enclosed in NUL characters."""
        schema = self.resolved(schema)
        for key in "example", "const", "default":
            if schema.get(key) is not None:
                return schema[key]
        if schema.get("examples"):
            return schema["examples"][0]
        if choices := [choice for choice in schema.get("enum") or () if choice is not None]:
            plain = len(choices) > 1 and all(isinstance(c, str) and _PLAIN.fullmatch(c) for c in choices)
            return "{" + ",".join(choices) + "}" if plain else choices[0]
        if "allOf" in schema:
            parts = [self.value(part, name, depth) for part in schema["allOf"]]
            merged = {key: value for part in parts if isinstance(part, dict) for key, value in part.items()}
            return merged or parts[0]
        for key in "oneOf", "anyOf":
            if options := [option for option in schema.get(key) or () if option.get("type") != "null"]:
                return self.value(options[0], name, depth)
        kind = schema.get("type")
        kind = next((k for k in kind if k != "null"), "null") if isinstance(kind, list) else kind
        if kind == "object" or "properties" in schema:
            properties = schema.get("properties") or {}
            wanted = schema.get("required") or ([] if depth else properties)
            if depth >= _DEEPEST:
                return {}
            return {key: self.value(properties.get(key) or {}, key, depth + 1) for key in wanted}
        if kind == "array":
            count = 1 if depth < _DEEPEST else 0
            return [self.value(schema.get("items") or {}, name, depth + 1)] * count
        if kind in ("integer", "number"):
            return f"\0{_range(schema)}\0"
        return True if kind == "boolean" else _string(schema, name)


def _range(schema: dict[str, Any]) -> str:
    low = max(0, int(schema.get("minimum", 1)))
    high = int(schema.get("maximum", max(low, 100)))
    return f"{{{low}-{max(low, high)}}}"


def _string(schema: dict[str, Any], name: str) -> str:
    kind = schema.get("format")
    if kind == "email" or re.search("e-?mail", name, re.IGNORECASE):
        return "{word}{unique}@example.com"
    if kind in ("uuid", "date"):
        return f"{{{kind}}}"
    if kind == "date-time":
        return "{date}T12:00:00Z"
    if kind in ("uri", "url"):
        return "https://example.com/{word}"
    if _OFTEN_UNIQUE.search(name):
        return "{word}{unique}"
    if name.lower().endswith("id"):
        return "{1-100}"
    length = int(schema.get("minLength") or 0)
    return "{word}" + "x" * max(0, length - 4) if length <= 1000 else "x" * length


def _written(value: Any) -> str:
    """JSON in which placeholders for numbers are not quoted."""
    return _RAW.sub(r"\1", json.dumps(value, separators=(",", ":"), default=str))
