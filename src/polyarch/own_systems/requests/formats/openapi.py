"""Requests from an OpenAPI 3 or Swagger 2 document."""

from __future__ import annotations

import json
import re
from collections import defaultdict
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any, NamedTuple
from urllib.parse import parse_qsl, quote, urlsplit

from polyarch.own_systems.description.model import Note
from polyarch.own_systems.requests.formats.curl import HEADER_NAME, Field, sample_file
from polyarch.own_systems.requests.formats.documents import Documents, LeftOut
from polyarch.own_systems.requests.formats.schemas import Number, Values, Varying
from polyarch.own_systems.requests.templates import Template

_METHODS = ("get", "post", "put", "patch")
_OTHERS = {"delete": "Polyarch sends no delete unless you name it"} | dict.fromkeys(
    ("head", "options", "trace"), "HEAD, OPTIONS and TRACE are not sent"
)
_FORM = "application/x-www-form-urlencoded"
_MULTIPART = "multipart/form-data"
_SEPARATORS = {"spaceDelimited": "%20", "ssv": "%20", "pipeDelimited": "%7C", "pipes": "%7C", "tsv": "%09"}
_MOST_NOTES = 10
_INVALID = ArithmeticError, AttributeError, LookupError, TypeError


def from_openapi(document: dict[str, Any], notes: list[Note], path: Path | None = None) -> list[Template]:
    """A template for each operation, except those that delete.  ``path``: the document's file, beside which
    are those that it refers to."""
    reader = _Reader(document, path)
    made = list(reader.templates())
    reasons = list(reader.left_out.items())
    for reason, names in reasons[:_MOST_NOTES]:
        which = f"{names[0]} is" if len(names) == 1 else f"{len(names)} operations, such as {names[0]}, are"
        notes.append(Note(0, f"{which} left out: {reason}"))
    if more := sum(len(names) for _, names in reasons[_MOST_NOTES:]):
        notes.append(Note(0, f"{more} more operations are left out"))
    if reader.values.unchecked:
        notes.append(Note(0, f"requests may not satisfy: {', '.join(sorted(reader.values.unchecked))}"))
    if reader.needs_credentials:
        notes.append(Note(0, "it asks for credentials: add them with -H 'Authorization: …'"))
    return made


class Operation(NamedTuple):
    """An operation of a document.  Its route keeps the names of its parameters: ``/orders/{id}``."""

    method: str
    route: str
    template: Template | None
    problem: str = ""
    """Why it has no template."""

    @property
    def name(self) -> str:
        """Its method and its route."""
        return f"{self.method} {self.route}"


def operations_in(document: dict[str, Any]) -> list[Operation]:
    """All that read, write or delete."""
    reader, found = _Reader(document, None), []
    for method, path, item in reader.operations((*_METHODS, "delete")):
        route, template, problem = path, None, ""
        try:
            operation = reader.resolved(item[method])
            route = reader.base(operation, item) + path
            template = reader.template(method, path, item, operation)
        except LeftOut as reason:
            problem = f"no request could be made for it: {reason}"
        except _INVALID:
            problem = "its description is not valid OpenAPI"
        found.append(Operation(method.upper(), route, template, problem))
    return found


class _Reader:
    def __init__(self, document: dict[str, Any], path: Path | None) -> None:
        self.document = document
        self.documents = Documents(document, path)
        self.resolved, self.values = self.documents.resolved, Values(self.documents)
        self.left_out: defaultdict[str, list[str]] = defaultdict(list)
        """Operations by reason."""
        self.needs_credentials = False

    def operations(self, methods: Sequence[str]) -> Iterator[tuple[str, str, dict[str, Any]]]:
        """The method, the path and the path's item of each."""
        for path, given in self.resolved(self.document["paths"]).items():
            try:
                item = self.resolved(given) if path.startswith("/") else {}
            except LeftOut as reason:
                self.left_out[str(reason)].append(path)
                continue
            yield from ((method, path, item) for method in methods if method in item)

    def templates(self) -> Iterator[Template]:
        for method, path, item in self.operations((*_METHODS, *_OTHERS)):
            name = f"{method.upper()} {path}"
            try:
                if method in _OTHERS:
                    raise LeftOut(_OTHERS[method])
                yield self.template(method, path, item, self.resolved(item[method]))
            except LeftOut as reason:
                self.left_out[str(reason)].append(name)
            except _INVALID:
                self.left_out["its description is not valid OpenAPI"].append(name)

    def base(self, *holders: dict[str, Any]) -> str:
        """The prefix of a path."""
        servers = next((one["servers"] for one in (*holders, self.document) if one.get("servers")), None)
        if servers is None:
            return str(self.document.get("basePath") or "").rstrip("/")
        url = str(servers[0].get("url", ""))
        for name, variable in (servers[0].get("variables") or {}).items():
            url = url.replace(f"{{{name}}}", str(variable.get("default", "")))
        return f"/{urlsplit(url).path.lstrip('./')}".rstrip("/")

    def template(self, method: str, path: str, item: dict[str, Any], operation: dict[str, Any]) -> Template:
        if operation.get("deprecated"):
            raise LeftOut("deprecated")
        given = map(self.resolved, (*(item.get("parameters") or ()), *(operation.get("parameters") or ())))
        fields: dict[str, list[str]] = {"query": [], "formData": [], "cookie": []}
        body, headers, in_path, form = "", {}, {}, list[Field]()
        for (name, place), parameter in {(str(one["name"]), one["in"]): one for one in given}.items():
            if place == "body":  # Swagger 2
                body, headers["content-type"] = _json(self.value(parameter, name)), "application/json"
            elif place == "path":
                in_path[name] = _in_path(name, self.value(parameter, name), parameter)
            elif parameter.get("required") and parameter.get("type") == "file":
                form.append(sample_file(name))
            elif parameter.get("required") and place == "header":
                headers[name.lower()] = ",".join(_texts(self.value(parameter, name), quoted=False))
            elif parameter.get("required"):
                fields[place] += _pairs(name, self.value(parameter, name), parameter)
        if form:
            form += [Field(name=name, text=text) for name, text in parse_qsl("&".join(fields["formData"]))]
        elif fields["formData"]:
            body, headers["content-type"] = "&".join(fields["formData"]), _FORM
        if fields["cookie"]:
            headers["cookie"] = "; ".join(fields["cookie"])
        content = self.resolved(operation.get("requestBody")).get("content")
        if content and [*content] == [_MULTIPART]:
            form = self.form(self.resolved(content[_MULTIPART]))
        elif content:
            body, headers["content-type"] = self.body(content)
        if not all(f"{name}{value}".isprintable() for name, value in headers.items()):
            raise LeftOut("a header would hold a control character")
        if not all(map(HEADER_NAME.fullmatch, headers)):
            raise LeftOut("HTTP does not allow the name of one of its headers")
        # The document may not declare all parameters.
        parts = re.split(r"\{([^{}]*)\}", self.base(operation, item) + path)
        parts[1::2] = [in_path.get(name, "{1-100}") for name in parts[1::2]]
        parts[::2] = [quote(part, safe="/%:@!$&'()*+,;=?") for part in parts[::2]]
        query = ("&" if "?" in path else "?") + "&".join(fields["query"]) if fields["query"] else ""
        self.needs_credentials |= bool(operation.get("security", self.document.get("security")))
        return Template(
            method=method.upper(), target="".join(parts) + query, body=body, headers=headers, form=tuple(form)
        )

    def form(self, media: dict[str, Any]) -> list[Field]:
        """The fields of a multipart body."""
        values, known = self.value(media, ""), self.resolved(media.get("schema")).get("properties", {})
        if not isinstance(values, dict) or not values:
            raise LeftOut(f"it takes {_MULTIPART}")
        return [
            sample_file(name)
            if re.search("'binary'|contentMediaType", str(self.resolved(known.get(name))))
            else Field(
                name=name,
                text=_json(value) if isinstance(value, dict) else ",".join(_texts(value, quoted=False)),
            )
            for name, value in values.items()
        ]

    def body(self, content: dict[str, Any]) -> tuple[str, str]:
        """A body, and its type."""
        for wanted in ("json", _FORM, "*/*", "text/plain"):
            if kind := next((kind for kind in content if wanted in kind), ""):
                value = self.value(self.resolved(content[kind]), "")
                if wanted == _FORM:
                    pairs = value.items() if isinstance(value, dict) else ()
                    return "&".join(pair for name, one in pairs for pair in _pairs(name, one, {})), kind
                if wanted == "text/plain":
                    return ",".join(_texts(value, quoted=False)), kind
                return _json(value), "application/json" if "*" in kind else kind
        raise LeftOut(f"it takes {', '.join(content)}")

    def value(self, holder: dict[str, Any], name: str) -> Any:
        """The example next to a schema, or else a generated value."""
        for media in self.resolved(holder.get("content")).values():  # a parameter that holds JSON
            return Varying(
                _json(self.value({"schema": {}} | {k: v for k, v in media.items() if k != "content"}, name))
            )
        if holder.get("example") is not None:
            return self.values.typed(holder["example"], holder.get("schema", holder))
        for example in map(self.resolved, self.resolved(holder.get("examples")).values()):
            if "value" in example:
                return self.values.typed(example["value"], holder.get("schema"))
        return self.values.of(holder.get("schema", holder), name)


_PLACEHOLDER = re.compile(r"(\{[\w.@,-]+\})")


def _texts(value: Any, *, quoted: bool = True) -> list[str]:
    """The items of a value, as they stand in a target or a header."""
    if isinstance(value, list | dict):
        items = [one for pair in value.items() for one in pair] if isinstance(value, dict) else value
        return [text for item in items for text in _texts(item, quoted=quoted)]
    text = value if isinstance(value, str) else "" if value is None else json.dumps(value, default=str)
    if not quoted:
        return [text]
    parts = _PLACEHOLDER.split(text) if isinstance(value, Varying) else [text]
    return ["".join(part if at % 2 else quote(part, safe="@") for at, part in enumerate(parts))]


def _pairs(name: str, value: Any, parameter: dict[str, Any]) -> list[str]:
    """A parameter of a query, a form or a cookie, in its style."""
    style = (
        parameter.get("style")
        or parameter.get("collectionFormat")
        or ("csv" if "type" in parameter else "form")
    )
    name, is_exploded = quote(name), parameter.get("explode", style in ("form", "multi", "deepObject"))
    if isinstance(value, dict) and is_exploded:
        keys = (f"{name}%5B{quote(key)}%5D" if style == "deepObject" else quote(key) for key in value)
        return [f"{key}={','.join(_texts(one))}" for key, one in zip(keys, value.values(), strict=True)]
    texts = _texts(value)
    return [
        f"{name}={text}" for text in (texts if is_exploded else [_SEPARATORS.get(style, ",").join(texts)])
    ]


def _in_path(name: str, value: Any, parameter: dict[str, Any]) -> str:
    prefix = {"label": ".", "matrix": f";{quote(name)}="}.get(parameter.get("style", ""), "")
    return prefix + ((parameter.get("explode") and prefix) or ",").join(_texts(value))


def _json(value: Any) -> str:
    """JSON in which placeholders for numbers are not quoted, and no other text is taken for a placeholder."""
    if isinstance(value, dict):
        return "{" + ",".join(f"{_json(str(key))}:{_json(one)}" for key, one in value.items()) + "}"
    if isinstance(value, list):
        return "[" + ",".join(map(_json, value)) + "]"
    text = json.dumps(value, default=str)
    return (
        value
        if isinstance(value, Number)
        else text
        if isinstance(value, Varying)
        else text.replace("{", "\\u007b")
    )
