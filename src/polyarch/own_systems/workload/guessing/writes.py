"""A guessed write, and how it is changed when the system refuses it."""

from __future__ import annotations

import contextlib
import json
import re
from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple
from urllib.parse import parse_qsl, urlencode

from polyarch.own_systems.workload.formats.curl import FORM, Field, sample_file
from polyarch.own_systems.workload.guessing.bodies import FILE, PASSWORD, Body, value_for
from polyarch.own_systems.workload.templates import Template

ID = "{1-100}"
"""What stands for an id in a guessed path."""
_HARMFUL = re.compile(
    r"delete|remove|destroy|log_?out|sign_?out|reset(?<!preset)|clear|flush|purge|truncate|admin|crash|shutdown"
    r"|restart|migrate|password|refresh|revoke|cancel|update|setting|config|chaos"
    r"|(?<![a-z])(drop|stop|kill|exit|quit|edit|seed|init|fail|fault|del|exec)(?![a-z])",
    re.IGNORECASE,
)
"""In the path of a write that undoes other work, or that changes the system itself."""
_TEXTS = re.compile(r"name|title|text|content|description|message|body|mail", re.IGNORECASE)
_NAME = r"""\\?["'`]?([A-Za-z_]\w*)\\?["'`]?"""
_MISSING = re.compile(
    rf"""\b{_NAME}(?: field)? (?:is required|is missing"""
    r"""|(?:can ?not|must not|should not) be (?:null|empty|blank))"""
    rf"""|"(\w+)": ?\["[^"]*(?:required|blank)|(?:KeyError:|required property|null value in column) {_NAME}"""
    rf"""|[Mm]issing(?: required)?(?: field| parameter)?:? {_NAME}"""
)
_NO_FIELDS = {"field", "fields", "this", "data", "body", "required", "id", "_id", "__v"}


class Write(NamedTuple):
    """A request that probably adds something."""

    method: str
    target: str
    body: Body = Body()
    host: str = ""
    page: str = ""
    """The path of the page that has its form."""
    hidden: dict[str, str] = {}
    """The values to capture there."""
    headers: dict[str, str] = {}
    ids: tuple[str, ...] = ()
    """The names of the ids in its path, if they are known."""

    @property
    def path(self) -> str:
        """Its target without a query or a final slash."""
        return self.target.partition("?")[0].rstrip("/")

    @property
    def is_harmless(self) -> bool:
        """Whether it leaves other work alone, as far as its words tell."""
        adds = self.method == "POST" or (self.method == "PUT" and "{unique}" in self.path)
        fixed = (v for v in self.body.fields.values() if self.page and isinstance(v, str) and "{" not in v)
        return adds and not any(map(_HARMFUL.search, (self.target, *fixed)))

    def with_fields(self, fields: Mapping[str, Any]) -> Write:
        """The write with further fields, or with other values."""
        return self._replace(body=self.body._replace(fields={**self.body.fields, **fields}))

    def template(self, headers: Mapping[str, str] = {}) -> Template:
        """The write as a request with further headers."""
        fields, encoding = self.body
        sent, body, form = {**self.headers, **headers}, "", list[Field]()
        if encoding == "multipart":
            form = [sample_file(n) if v == FILE else Field(name=n, text=str(v)) for n, v in fields.items()]
        elif encoding == "form":
            body, sent["content-type"] = urlencode(fields, doseq=True, safe="{},"), FORM
        else:
            body, sent["content-type"] = json.dumps(fields), "application/json"
        target = self.target.replace(ID, "1")
        return Template(
            method=self.method, target=target, body=body, headers=sent, host=self.host, form=tuple(form)
        )

    def variants(self) -> Iterator[Write]:
        """Other guesses: the other encoding, short texts, and numbers."""
        fields, encoding = self.body
        if not self.page and encoding != "multipart":
            yield self._replace(body=Body(fields, "form" if encoding == "json" else "json"))
        if texts := [name for name, value in fields.items() if value == "{unique}"]:
            yield self.with_fields({name: 1 for name in texts if not _TEXTS.search(name)})
            yield self.with_fields(dict.fromkeys(texts, "{word}"))

    def repaired(self, complaint: str) -> Write:
        """The write with the fields whose absence an answer complains about."""
        names = ["".join(found) for found in _MISSING.findall(complaint[:5000])]
        with contextlib.suppress(ValueError, LookupError, TypeError, RecursionError):
            said = json.loads(complaint)
            names += [one["loc"][1] for one in said["detail"] if one["loc"][0] == "body"]
        known = _NO_FIELDS | {name.lower() for name in self.body.fields}
        new = (
            name[0].lower() + name[1:]
            for name in names
            if isinstance(name, str) and name.lower() not in known
        )
        return self.with_fields({name: value_for(name) for name in new})

    def like(self, example: Mapping[str, Any]) -> Write:
        """The write with the fields of something that the system already has."""
        given = {
            n: v for n, v in example.items() if n not in _NO_FIELDS and not re.match("created|updated", n)
        }
        return self.with_fields(_distinct(given))


def write_from(request: Template) -> Write:
    """An operation of an OpenAPI document as a write.  Numbers are the least ones, since ids begin there."""
    body, text = Body(), re.sub(r"\{(\d+)-\d+\}", r"\1", request.body)
    if request.form:
        body = Body({one.name: FILE if one.filename else one.text for one in request.form}, "multipart")
    elif FORM in request.headers.get("content-type", ""):
        body = Body(dict(parse_qsl(text)), "form")
    elif text.startswith('{"'):
        with contextlib.suppress(ValueError):
            body = Body(json.loads(text))
    target = re.sub(r"\{word\}(\{unique\})?", "{unique}", request.target)
    return Write(
        request.method, target, body._replace(fields=_distinct(body.fields)), headers=request.headers
    )


def _distinct(fields: Mapping[str, Any]) -> dict[str, Any]:
    """The fields with texts by which each write can be found again."""

    def distinct(name: str, value: Any) -> Any:
        if not isinstance(value, str) or value == FILE:
            return value
        is_free = re.fullmatch(r"\{word\}(\{unique\})?x{0,12}", value) or (
            _TEXTS.search(name) and "{" not in value
        )
        if is_free or value_for(name) == PASSWORD:
            return value_for(name, "str")
        return value.replace("{word}{unique}", "u{unique}").replace("/{word}", "/{unique}")

    return {name: distinct(name, value) for name, value in fields.items()}
