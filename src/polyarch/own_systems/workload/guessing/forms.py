"""The links and the forms of a page."""

from __future__ import annotations

import contextlib
import re
from collections.abc import Mapping
from typing import Any
from urllib.parse import urljoin

from polyarch.own_systems.workload.guessing.bodies import FILE, PASSWORD, Body, value_for
from polyarch.own_systems.workload.guessing.writes import Write
from polyarch.own_systems.workload.markup import Tag, tags_of

_PATH = re.compile(r"/(?!/)[\w./%=&?-]*")
_BY_TYPE = {"password": PASSWORD, "file": FILE, "time": "12:00", "datetime-local": "2030-01-02T12:00"}


class Page:
    """What a page offers within its own site."""

    def __init__(self, path: str, body: bytes) -> None:
        self.path = path
        self.links: list[str] = []
        self.forms: list[Write] = []
        self._form: Write | None = None
        self._select, self._has_button = "", False
        for tag in tags_of(body):
            with contextlib.suppress(ValueError):  # a malformed URL
                self._read(tag)

    def _own(self, url: str) -> str:
        path = re.sub(r"^https?://(127\.0\.0\.1|localhost)(:\d+)?", "", urljoin(self.path, url)).partition(
            "#"
        )[0]
        return path if _PATH.fullmatch(path) else ""

    def _read(self, tag: Tag) -> None:
        if tag.name == "a" and (path := self._own(tag.get("href"))):
            self.links.append(path)
        elif tag.name == "form" and tag.get("method").lower() == "post":
            if path := self._own(tag.get("action")):
                body = Body({}, "multipart" if "multipart" in tag.get("enctype") else "form")
                self._form, self._has_button = Write("POST", path, body, page=self.path, hidden={}), False
                self.forms.append(self._form)
        elif tag.name == "/form":
            self._form = None
        elif self._form is not None and "disabled" not in tag.attributes:
            self._control(self._form, tag.name, tag.attributes)

    def _control(self, form: Write, tag: str, said: Mapping[str, str]) -> None:
        name, given = said.get("name", ""), said.get("value", "")
        kind = said.get("type", "submit" if tag == "button" else "text").lower()
        value: Any = None
        if tag == "select":
            self._select = name
        elif tag == "option":
            name, value = self._select, given or None
        elif tag not in ("input", "textarea", "button") or not name or kind in ("reset", "button"):
            return
        elif kind == "hidden" and len(given) > 15:  # such as a token against forgery
            form.hidden[variable := re.sub(r"\W", "_", f"form_{name}")] = f"field:{name}"
            value = f"{{{variable}}}"
        elif kind == "submit":
            value, self._has_button = None if self._has_button else given, True
        elif kind == "checkbox":
            value = given or "on" if "required" in said else None
        elif kind in ("hidden", "radio"):
            value = given
        else:
            value = (
                _BY_TYPE.get(kind)
                or said.get("min")
                or value_for(kind if kind in ("email", "url") else name, kind)
            )
        if name and value is not None:
            form.body.fields.setdefault(name, value)
