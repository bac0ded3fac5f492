"""Writes recorded requests as steps of the settings: with captures, and without secrets."""

from __future__ import annotations

import base64
import re
import shlex
from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any

from polyarch.core.random_text import random_parts
from polyarch.own_systems.journeys.recording.exchanges import Exchange
from polyarch.own_systems.journeys.recording.links import Link, Links
from polyarch.own_systems.journeys.recording.slots import (
    Part,
    Rewritten,
    Slot,
    Upload,
    is_opaque,
    placeholder,
    rewritten,
    verbatim,
)
from polyarch.own_systems.journeys.recording.variables import Variables
from polyarch.own_systems.requests.formats.curl import FORM, Field
from polyarch.own_systems.requests.templates import Template

_ONCE = re.compile(r"idempoten|(request|correlation|transaction)[-_]?id", re.IGNORECASE)
_UNCHECKED = re.compile(r"_|(x-)?(b3|amzn|sentry|datadog)-.*|baggage|tracestate|x-trace-id")
"""The names of values that only get past a cache, or trace a request."""
_COMPUTED = re.compile(r"(?i)hash|checksum|digest|sha\d|version")
"""The names of values that the application can check."""


class Steps:
    """Knows how each value of a recording is written."""

    def __init__(self, links: Links, variables: Mapping[str, str], uploads: Path) -> None:
        """``variables``: those that the project has.  ``uploads``: a new folder for uploaded files."""
        self.links, self.variables, self.uploads = links, variables, uploads
        slots = [slot for those in links.slots.values() for slot in those]
        self.passwords = list(dict.fromkeys(slot.value for slot in slots if links.is_password(slot)))
        links.privacy.remember()
        self.made_up: dict[str, str] = {}
        """What replaces the passwords of the accounts that the recording has created."""
        self.secrets = Variables(variables)
        """The values of ``{env:NAME}``, by name."""
        self.private_uploads: list[str] = []
        """The uploaded files that may hold secrets, and that Git therefore ignores."""
        self._stored = set(variables.values())
        self._parts: dict[Exchange, dict[str, set[Part]]] = {}
        self._files: dict[bytes, str] = {}

    def step(self, one: Exchange, known: Collection[Exchange], readers: Iterable[Exchange]) -> dict[str, Any]:
        """``known``: the steps whose captures it can use.  ``readers``: those for which it captures."""
        step: dict[str, Any] = {"ask": self._line(one, self._rewritten(one, known))}
        if one.response.status >= 400:
            step["status"] = one.response.status
        wanted = (link for reader in readers for link in self.links.of[reader].values())
        if capture := {link.name: link.where for link in wanted if link.source is one}:
            step["capture"] = capture
        return step

    def _rewritten(self, one: Exchange, known: Collection[Exchange]) -> Rewritten:
        def change(slot: Slot) -> str | None:
            link, value = self.links.of[one].get(slot), slot.value
            if link and link.source in known:
                return placeholder(link.name)
            public = self._public(slot)
            return None if public == value and value not in self.made_up else public

        return rewritten(one, change)

    def _public(self, slot: Slot) -> str:
        """A value without its secrets."""

        def substitute(secret: str) -> str:
            if secret in self.made_up:
                return self.made_up[secret]
            field = privacy.mask(slot.name) if secret == slot.value else "secret"
            name = self.secrets.name_for(secret, field, may_be_made_up=self._is_of_the_client(slot, secret))
            return placeholder(f"env:{name}")

        privacy = self.links.privacy
        if slot.value in self._stored and random_parts(slot.value):  # with its prefix, as the project has it
            return substitute(slot.value)
        return privacy.replace(slot, substitute)

    def _is_of_the_client(self, slot: Slot, value: str) -> bool:
        """Whether a random value seems to be an id that the client has made, so that another would do.  If
        that is wrong, the write that has first sent it fails, and a run reports this."""
        first = self.links.first_sent.get(value)
        if first is None or self.links.privacy.is_named(value) or self.links.privacy.is_named(slot.value):
            return False
        if _ONCE.search(slot.name) or _UNCHECKED.fullmatch(slot.name):
            return True
        if not first.writes or first.response.status >= 400 or _COMPUTED.search(slot.name):
            return False
        parts = self._parts_in(first)[value]
        return "field" in parts or ("path" in parts and first.method == "PUT")

    def _parts_in(self, asked: Exchange) -> dict[str, set[Part]]:
        """For each value of a request, the parts that send it."""
        if asked not in self._parts:
            self._parts[asked] = defaultdict(set)
            for slot in self.links.privacy.slots[asked]:
                self._parts[asked][slot.value].add(slot.part)
        return self._parts[asked]

    def _line(self, one: Exchange, request: Rewritten) -> str:
        body, headers = request.body, dict(request.headers)
        words = [one.method, f"http://{one.service}{request.target}" if one.service else request.target]
        kind = headers.get("content-type", "").partition(";")[0]
        is_json = body.startswith(('{"', "[", "{}")) and kind == "application/json"
        is_form = kind == FORM and re.fullmatch(r"\w[\w.%-]*=[^&\s]*(&[\w.%-]+=[^&\s]*)*", body)
        if is_json or is_form:
            del headers["content-type"]
            words.append(body)
        elif body:
            words += ["--data-raw", shlex.quote(body)]
        words += map(self._upload, request.form)
        for name, value in headers.items():
            if name == "authorization" and re.fullmatch(r"Basic (?:[A-Za-z0-9+/=]{4})+", value):
                words += ["-u", shlex.quote(base64.b64decode(value[6:]).decode(errors="replace"))]
            else:
                words += ["-H", shlex.quote(f"{name.title()}: {value}")]
        return " ".join(words)

    def _upload(self, part: Upload) -> str:
        if isinstance(part.content, str):
            option = "--form-string" if re.search(r'^[@<"]|;', part.content) else "-F"
            return f"{option} {shlex.quote(f'{part.name}={part.content}')}"
        if part.content not in self._files:
            name = f"{len(self._files) + 1}-{re.sub(r'{.*?}|[^A-Za-z0-9.-]', '_', part.filename)[-80:]}"
            self.uploads.mkdir(exist_ok=True)
            (self.uploads / name).write_bytes(part.content)
            if _is_unsearchable(part) or self.links.privacy.is_in_file(part.content):
                self.private_uploads.append(name)
                (self.uploads / name).chmod(0o600)
                with (self.uploads / ".gitignore").open("a") as ignored:  # earlier recordings have some too
                    ignored.write(f"/{name}\n")
            self._files[part.content] = f"{self.uploads.name}/{name}"
        file = self._files[part.content]
        if not part.name:
            return f"--data-binary {shlex.quote(f'@{file}')}"
        return f"-F {shlex.quote(f'{part.name}=@{file};filename={part.filename};type={part.type}')}"


def _is_unsearchable(part: Upload) -> bool:
    """Whether a program may have packed typed values into it.  A file that the user chose has a name."""
    is_chosen = bool(part.name) and part.filename not in ("", "blob")
    if is_chosen or part.type.startswith(("image/", "audio/", "video/")):
        return False
    return isinstance(part.content, bytes) and is_opaque(part.content, part.type)


def with_captures(exchanges: Sequence[Exchange]) -> list[tuple[Template, dict[str, str]]]:
    """For each exchange, its request with the values from earlier answers, and what it captures."""
    links = Links([one for one in exchanges if not one.is_asset])
    links.privacy.remember()
    captures: dict[Exchange, dict[str, str]] = {one: {} for one in exchanges}
    for link in (link for those in links.of.values() for link in those.values()):
        captures[link.source][link.name] = link.where

    def request(one: Exchange, own: dict[Slot, Link]) -> Template:
        new = Rewritten(one.target, one.headers, verbatim(one.body.decode()))
        if own:
            new = rewritten(one, {slot: placeholder(link.name) for slot, link in own.items()}.get)
        form = tuple(
            Field(name=name, text=text if isinstance(text, str) else text.decode(), filename=file, type=kind)
            for name, text, file, kind in new.form
        )
        return Template(
            method=one.method,
            target=new.target,
            headers=new.headers,
            body=new.body,
            form=form,
            is_literal=True,
        )

    return [(request(one, links.of.get(one, {})), captures[one]) for one in exchanges]
