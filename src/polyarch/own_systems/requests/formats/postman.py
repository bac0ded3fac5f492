"""Requests from a Postman collection of version 2.  Its scripts are read for captures, and never run."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any
from urllib.parse import quote, quote_plus

from polyarch.core.redaction import is_secret, remember
from polyarch.own_systems.description.model import Note
from polyarch.own_systems.requests.formats.curl import FORM, HEADER_NAME, Field, basic, sample_file, upload
from polyarch.own_systems.requests.formats.documents import LeftOut
from polyarch.own_systems.requests.formats.postman_variables import DYNAMIC, environment_in
from polyarch.own_systems.requests.templates import KINDS, Template

_VARIABLE = re.compile(r"\{\{([^{}]+)\}\}")
_COMMENT = re.compile(r"""("(?:[^"\\\n]|\\.)*+"?|'(?:[^'\\\n]|\\.)*+'?)|//[^\n]*|/\*(?s:.*?)(?:\*/|\Z)""")
"""A comment, or else a string, in which none begins."""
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
    document: dict[str, Any], notes: list[Note], folder: Path, environments: Sequence[Path] = ()
) -> list[tuple[Template, dict[str, str]]]:
    """The requests in their order, each with the values that it captures for later ones.  Without
    ``environments``, the only one in the folder is used.  The collection's keys are masked from now on."""
    if not environments and len(beside := sorted(folder.glob("*postman_environment.json"))) == 1:
        environments = beside
        notes.append(Note(0, f"its variables are taken from {beside[0].name}"))
    reader = _Reader(folder)
    try:
        for file in environments:
            reader.overrides |= reader.defined(environment_in(file))
        found = list(reader.requests(document.get("collection", document), {}))
    except AttributeError, LookupError, TypeError:
        raise ValueError("this is not a valid Postman collection of version 2") from None
    spelt = [text for secret in reader.secrets for text in (secret, quote_plus(secret), _in_target(secret))]
    remember([str(request) for request, _ in found], named=[("secret", text) for text in spelt])
    notes += [Note(0, text) for text in reader.left_out[:_MOST_NOTES]]
    if more := len(reader.left_out[_MOST_NOTES:]):
        notes.append(Note(0, f"{more} more requests are left out or changed"))
    used = {*re.findall(r"\{(\w+)\}", " ".join(str(request) for request, _ in found))}
    return [(request, {n: at for n, at in capture.items() if n in used}) for request, capture in found]


def _enabled(entries: Any) -> list[dict[str, Any]]:
    return [one for one in entries or () if not one.get("disabled") and one.get("key")]


def _text(value: Any) -> str:
    return value if isinstance(value, str) else "" if value is None else json.dumps(value)


def _without_comments(code: str) -> str:
    return _COMMENT.sub(lambda found: found[1] or "", code)


def _in_target(text: str) -> str:
    return quote(text, safe="/%:@!$&'()*+,;=?{}[]")


class _Reader:
    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.variables = dict(DYNAMIC)
        self.overrides: dict[str, str] = {}
        """The values from environments and scripts, which outrank the collection's."""
        self.secrets: list[str] = []
        self.left_out: list[str] = []

    def defined(self, entries: Any) -> dict[str, str]:
        found = {}
        for one in _enabled(entries):
            found[one["key"]] = value = _text(one.get("value"))
            if one.get("type") == "secret" or is_secret(one["key"].replace(" ", "_"), value):
                self.secrets.append(value)
        return found

    def requests(
        self, item: dict[str, Any], auth: dict[str, Any]
    ) -> Iterator[tuple[Template, dict[str, str]]]:
        self.variables |= self.defined(item.get("variable"))
        auth = _own_auth(item) or auth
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
        code = _without_comments(code)
        paths, found = {"pm.response.json()": "", "JSON.parse(responseBody)": ""}, {}
        for name, source, path in _NAMED.findall(code):
            if source in paths:
                paths[name] = paths[source] + path
        for variable, source, path in _SET.findall(code):
            if source in paths:
                name = re.sub(r"\W", "_", variable) + "_" * (variable in KINDS)
                found[name] = "json:" + ".".join(re.findall(r"\w+", paths[source] + path))
                self.overrides[variable] = f"{{{name}}}"
        return found

    def filled(self, given: Any, depth: int = 0) -> str:
        size = 0

        def value(found: re.Match[str]) -> str:
            nonlocal size
            name = found[1].strip()
            if (text := self.overrides.get(name, self.variables.get(name))) is None:
                lacks = "Polyarch cannot make a" if name.startswith("$") else "the collection has no"
                raise LeftOut(f"{lacks} value for {found[0]}")
            size += len(text)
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
        try:
            login, query = self.credentials(_own_auth(request) or auth)
        except LeftOut as reason:
            if _own_auth(request):
                raise
            # A login inherits the token that it has yet to get, and Postman sends it all the same.
            login, query = {}, ""
            self.left_out.append(f"{method} {target} is sent without the inherited login: {reason}")
        headers |= login
        if query:
            target += f"{'&' if '?' in target else '?'}{query}"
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

    def credentials(self, auth: dict[str, Any]) -> tuple[dict[str, str], str]:
        """The headers, and the part of a query, with which a request logs in."""
        if (kind := auth.get("type", "noauth")) == "noauth":
            return {}, ""
        given = auth.get(kind) or {}
        said = (
            {k: self.filled(v) for k, v in given.items()}
            if isinstance(given, dict)
            else dict(self.pairs(given))
        )
        self.secrets += [said.get(name, "") for name in ("value", "password", "token", "accessToken")]
        if kind == "apikey" and said.get("in") == "query":
            query = _form([(said["key"], said.get("value", ""))])
            self.secrets.append(query)  # a key that looks like a word is masked only with its name
            return {}, query
        if kind == "apikey":
            return {said.get("key", "x-api-key").lower(): said.get("value", "")}, ""
        if kind == "basic":
            return {"authorization": basic(f"{said.get('username', '')}:{said.get('password', '')}")}, ""
        if kind == "bearer" or "accessToken" in said:
            token = said.get("token") or said.get("accessToken")
            return {"authorization": f"Bearer {token}"} if token else {}, ""
        raise LeftOut(f"Polyarch cannot log in with {kind}")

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
        return scheme, host, _in_target("/" + target.lstrip("/"))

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
        if language == "json" or (not language and _text(content).lstrip().startswith(("{", "[", "//"))):
            content = _without_comments(_text(content))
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


def _own_auth(item: dict[str, Any]) -> dict[str, Any]:
    auth: dict[str, Any] = item.get("auth") or {}
    return {} if auth.get("type") == "inherit" else auth


def _form(pairs: list[tuple[str, str]]) -> str:
    return "&".join(f"{quote_plus(name)}={quote_plus(value, safe='{}')}" for name, value in pairs)
