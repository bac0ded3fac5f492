"""Requests from a Postman collection of version 2.  Its scripts are read for captures, and never run."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from urllib.parse import quote, quote_plus

from polyarch.own_systems.description import Note
from polyarch.own_systems.workload.curl import FORM, HEADER_NAME, Field, basic, sample_file, upload
from polyarch.own_systems.workload.documents import LeftOut
from polyarch.own_systems.workload.templates import KINDS, Template

_VARIABLE = re.compile(r"\{\{([^{}]+)\}\}")
_DYNAMIC = {
    "$guid": "{uuid}", "$randomUUID": "{uuid}", "$randomInt": "{0-1000}", "$timestamp": "{unique}",
    "$isoTimestamp": "{date}T12:00:00Z", "$randomEmail": "{email}", "$randomExampleEmail": "{email}",
    "$randomUserName": "{word}{unique}", "$randomPrice": "{1-100}", "$randomBoolean": "{true,false}",
}  # fmt: skip
_ANSWER = r"pm\.response\.json\(\)|JSON\.parse\(responseBody\)"
_PATH = r"""((?:\.\w+|\[\d+\]|\[["']\w+["']\])*)"""
_NAMED = re.compile(rf"\b(\w+)\s*=\s*({_ANSWER}|\w+){_PATH}")
_SET = re.compile(rf"""\.set(?:\w+Variable)?\(\s*["']([^"']+)["']\s*,\s*({_ANSWER}|\w+){_PATH}\s*\)""")
_URL = re.compile(r"(?:(\w+)://)?([^/?#]*)([^#]*)")
_TYPES = {"json": "application/json", "xml": "application/xml", "text": "text/plain"}
_LONGEST, _MOST_NOTES = 1 << 20, 10


def is_collection(document: Any) -> bool:
    """Whether a document is a collection, as exported or as Postman's API returns it."""
    inner = document.get("collection", document) if isinstance(document, dict) else None
    return isinstance(inner, dict) and isinstance(inner.get("item"), list)


def from_postman(
    document: dict[str, Any], notes: list[Note], folder: Path
) -> list[tuple[Template, dict[str, str]]]:
    """The requests in their order, each with the values that it captures for later ones."""
    reader = _Reader(folder)
    try:
        found = list(reader.requests(document.get("collection", document), {}))
    except (AttributeError, LookupError, TypeError):
        raise ValueError("this is not a valid Postman collection of version 2") from None
    notes += [Note(0, text) for text in reader.left_out[:_MOST_NOTES]]
    if more := len(reader.left_out[_MOST_NOTES:]):
        notes.append(Note(0, f"{more} more requests are left out"))
    used = {*re.findall(r"\{(\w+)\}", " ".join(str(request) for request, _ in found))}
    return [(request, {n: at for n, at in capture.items() if n in used}) for request, capture in found]


def _enabled(entries: Any) -> list[dict[str, Any]]:
    return [one for one in entries or () if not one.get("disabled") and one.get("key")]


def _text(value: Any) -> str:
    return value if isinstance(value, str) else "" if value is None else json.dumps(value)


class _Reader:
    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.variables = dict(_DYNAMIC)
        self.left_out: list[str] = []

    def requests(
        self, item: dict[str, Any], auth: dict[str, Any]
    ) -> Iterator[tuple[Template, dict[str, str]]]:
        self.variables |= {one["key"]: _text(one.get("value")) for one in _enabled(item.get("variable"))}
        auth = item.get("auth") or auth
        for inner in item.get("item") or ():
            yield from self.requests(inner, auth)
        if request := item.get("request"):
            try:
                yield (
                    self.template({"url": request} if isinstance(request, str) else request, auth),
                    self.captures(item),
                )
            except LeftOut as reason:
                self.left_out.append(f"{item.get('name') or 'a request'} is left out: {reason}")

    def captures(self, item: dict[str, Any]) -> dict[str, str]:
        """The variables that a test script sets to a part of the answer."""
        scripts = [
            one["script"].get("exec") or "" for one in item.get("event") or () if one.get("listen") == "test"
        ]
        code = "\n".join(one if isinstance(one, str) else "\n".join(one) for one in scripts)
        paths, found = {"pm.response.json()": "", "JSON.parse(responseBody)": ""}, {}
        for name, source, path in _NAMED.findall(code):
            if source in paths:
                paths[name] = paths[source] + path
        for variable, source, path in _SET.findall(code):
            if source in paths:
                name = re.sub(r"\W", "_", variable) + "_" * (variable in KINDS)
                found[name] = "json:" + ".".join(re.findall(r"\w+", paths[source] + path))
                self.variables[variable] = f"{{{name}}}"
        return found

    def filled(self, given: Any, depth: int = 0) -> str:
        size = 0

        def value(found: re.Match[str]) -> str:
            nonlocal size
            name = found[1].strip()
            if name not in self.variables and not name.startswith("$random"):
                raise LeftOut(f"the collection has no value for {found[0]}")
            size += len(text := self.variables.get(name, "{word}"))
            if size > _LONGEST or depth > 5:
                raise LeftOut("its variables are too long, or refer to themselves")
            return text

        text, count = _VARIABLE.subn(value, _text(given))
        return self.filled(text, depth + 1) if count else text

    def pairs(self, entries: Any) -> list[tuple[str, str]]:
        return [(self.filled(one["key"]), self.filled(one.get("value"))) for one in _enabled(entries)]

    def template(self, request: dict[str, Any], auth: dict[str, Any]) -> Template:
        method = (request.get("method") or "GET").upper()
        if method == "DELETE":
            raise LeftOut("Polyarch sends no delete unless you name it")
        scheme, host, target = self.url(request.get("url") or "")
        headers = {name.lower(): value for name, value in self.pairs(request.get("header"))}
        auth = request.get("auth") or auth
        if (kind := auth.get("type", "noauth")) != "noauth":
            given = auth.get(kind) or {}
            said = (
                {k: self.filled(v) for k, v in given.items()}
                if isinstance(given, dict)
                else dict(self.pairs(given))
            )
            if kind == "apikey" and said.get("in") == "query":
                target += f"{'&' if '?' in target else '?'}{_form([(said['key'], said.get('value', ''))])}"
            elif kind == "apikey":
                headers[said.get("key", "x-api-key").lower()] = said.get("value", "")
            elif kind == "basic":
                headers["authorization"] = basic(f"{said.get('username', '')}:{said.get('password', '')}")
            elif kind == "bearer" or "accessToken" in said:
                headers["authorization"] = f"Bearer {said.get('token') or said.get('accessToken', '')}"
            else:
                raise LeftOut(f"Polyarch cannot log in with {kind}")
        body, content_type, form = self.body(request.get("body") or {})
        if body and content_type:
            headers.setdefault("content-type", content_type)
        if (
            not all(map(HEADER_NAME.fullmatch, (method, *headers)))
            or not "".join(headers.values()).isprintable()
        ):
            raise LeftOut("HTTP does not allow its method, or one of its headers")
        return Template(
            method=method,
            target=target,
            body=body,
            headers=headers,
            host=host,
            is_secure=scheme == "https",
            form=form,
        )

    def url(self, given: Any) -> tuple[str, str, str]:
        """The scheme, the host and the target."""
        url = {"raw": given} if isinstance(given, str) else given
        if not (raw := url.get("raw")):
            host, path = url.get("host") or "", url.get("path") or ""
            if not host and not path:
                raise LeftOut("it has no URL")
            raw = host if isinstance(host, str) else ".".join(host)
            raw += "/" + (path.lstrip("/") if isinstance(path, str) else "/".join(path))
            raw += "?" + query if (query := "&".join(map("=".join, self.pairs(url.get("query"))))) else ""
        # The server's address is often in an environment, and is not needed.
        head, rest = re.findall(r"(?s)^((?:[^/]*://)?[^/?]*)(.*)", raw.strip())[0]
        try:
            head = self.filled(head)
        except LeftOut:
            head = ""
        scheme, host, target = _URL.findall(head + self.filled(rest))[0]
        values = dict(self.pairs(url.get("variable")))
        target = re.sub(r"(?<=/):(\w+)", lambda name: values.get(name[1]) or "{1-100}", target)
        return scheme, host, quote("/" + target.lstrip("/"), safe="/%:@!$&'()*+,;=?{}[]")

    def body(self, given: dict[str, Any]) -> tuple[str, str, tuple[Field, ...]]:
        """A text with its type, or fields."""
        mode = given.get("mode")
        if given.get("disabled") or not (content := given.get(mode or "")):
            return "", "", ()
        if mode == "urlencoded":
            return _form(self.pairs(content)), FORM, ()
        if mode == "graphql":
            query, variables = (
                json.dumps(self.filled(content["query"])),
                self.filled(content.get("variables")),
            )
            return (
                f'{{"query": {query.replace(",", ", ")}, "variables": {variables or "{}"}}}',
                _TYPES["json"],
                (),
            )
        if mode == "formdata":
            return "", "", tuple(map(self.field, _enabled(content)))
        if mode == "file":
            return "", "", (self.field({"key": "", "type": "file", **content}),)
        language = ((given.get("options") or {}).get("raw") or {}).get("language", "")
        return self.filled(content).strip(), _TYPES.get(language, ""), ()

    def field(self, given: dict[str, Any]) -> Field:
        """A collection may come from anybody, so only files in its own folder are read."""
        if given.get("type") != "file":
            return Field(name=given["key"], text=self.filled(given.get("value")))
        source = given.get("src") or ""
        path = (self.folder / (source if isinstance(source, str) else source[0])).resolve()
        if path.is_relative_to(self.folder.resolve()) and path.is_file():
            return upload(given["key"], path)
        self.left_out.append(
            f"{source or 'a file'} is not in the collection's folder, so a small text is uploaded"
        )
        return sample_file(given["key"])


def _form(pairs: list[tuple[str, str]]) -> str:
    return "&".join(f"{quote_plus(name)}={quote_plus(value, safe='{}')}" for name, value in pairs)
