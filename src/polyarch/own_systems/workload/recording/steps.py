"""Writes recorded requests as steps of the settings: with captures and ``{unique}``, and without secrets."""

from __future__ import annotations

import base64
import re
import shlex
from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any
from urllib.parse import quote, unquote

from polyarch.core.redaction import MASK, is_secret
from polyarch.own_systems.workload.formats.curl import FORM, Field
from polyarch.own_systems.workload.recording.exchanges import Exchange
from polyarch.own_systems.workload.recording.links import Link, Links, unused
from polyarch.own_systems.workload.recording.slots import (
    Rewritten,
    Slot,
    Upload,
    is_opaque,
    placeholder,
    rewritten,
    verbatim,
)
from polyarch.own_systems.workload.sending.sessions import URL_ENCODED
from polyarch.own_systems.workload.templates import Template

UUID = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}", re.IGNORECASE)
_ONCE = re.compile(r"idempoten|(request|correlation|transaction)[-_]?id", re.IGNORECASE)
_TRIVIAL = re.compile(r".{0,2}|off|yes|true|false|null", re.IGNORECASE)
_UNDECODED = re.compile(r"[\udc80-\udcff]")
"""The bytes of a form that are not UTF-8."""
_LONG = 70
"""Length of a request from which it gets a short name."""


def with_unique(text: str, unique: str) -> str:
    """A text that is new in each visit, and is still an address or markup if it was one."""
    found = re.search(r"(?<=\w)(@[\w.-]+$|\.[a-z]{2,4}$|[.!?]*</|[.!?\s]*$)", text)
    at = found.start() if found else len(text)
    return f"{text[:at]}{' ' if ' ' in text[:at] else ''}{unique}{text[at:]}"


class Steps:
    """Knows how each value of a recording is written."""

    def __init__(
        self, links: Links, variables: Mapping[str, str], uploads: Path, *, is_sent_once: bool = False
    ) -> None:
        """``variables``: those that the project has.  ``uploads``: a new folder for uploaded files."""
        self.links, self.variables, self.uploads = links, variables, uploads
        self.is_sent_once = is_sent_once
        """Whether an idempotency key may stay as it is."""
        slots = [slot for those in links.slots.values() for slot in those]
        self.passwords = list(dict.fromkeys(slot.value for slot in slots if links.is_password(slot)))
        links.privacy.remember()
        self.made_up: dict[str, str] = {}
        """What replaces the passwords of the accounts that the recording has created."""
        self.secrets: dict[str, str] = {}
        """The values of ``{env:NAME}``, by name."""
        self.private_uploads: list[str] = []
        """The uploaded files that may hold secrets, and that Git therefore ignores."""
        self._uses = Counter(slot.value for slot in slots)
        self._files: dict[bytes, str] = {}
        self._names: dict[str, str] = {}

    def step(
        self,
        one: Exchange,
        uniques: Collection[str],
        known: Collection[Exchange],
        readers: Iterable[Exchange],
        *,
        named: bool = False,
    ) -> dict[str, Any]:
        """``uniques``: the values that get ``{unique}``.  ``known``: the steps whose captures it can use.
        ``readers``: those for which it captures.  ``named``: whether a long request gets a name."""
        request = self._rewritten(one, uniques, known)
        line, step = self._line(one, request), dict[str, Any]()
        if named and (len(request.target + request.body) > _LONG or request.form):
            path = request.target.partition("?")[0]
            short = (
                unquote(request.target.partition("&")[0]) if re.search(r"\?\w+=/", request.target) else path
            )
            step["name"] = self._names.setdefault(
                line, unused(f"{one.method} {short}", self._names.values(), " no. ")
            )
        step["ask"] = line
        if one.response.status >= 400:
            step["status"] = one.response.status
        wanted = (link for reader in readers for link in self.links.of[reader].values())
        if capture := {link.name: link.where for link in wanted if link.source is one}:
            step["capture"] = capture
        return step

    def _rewritten(self, one: Exchange, uniques: Collection[str], known: Collection[Exchange]) -> Rewritten:
        def change(slot: Slot) -> str | None:
            link, value = self.links.of[one].get(slot), slot.value
            if link and link.source in known:
                return placeholder(link.name)
            if not link and value not in self.passwords:
                if value in uniques and UUID.fullmatch(value):
                    return placeholder("unique-uuid" if self._uses[value] > 1 else "uuid")
                if value in uniques and value.isdigit():
                    return placeholder("unique")
                if value in uniques:
                    return with_unique(self._public(slot), placeholder("unique"))
                if slot.part == "header" and _ONCE.search(slot.name) and not self.is_sent_once:
                    return placeholder("uuid")
            public = self._public(slot)
            return None if public == value else public

        return rewritten(one, change)

    def _public(self, slot: Slot) -> str:
        """A value without its secrets."""

        def substitute(secret: str) -> str:
            name = slot.name if secret == slot.value else "secret"
            return self.made_up.get(secret) or self._variable(name, secret)

        return self.links.privacy.replace(slot, substitute)

    def _variable(self, field: str, secret: str) -> str:
        """The placeholder of a secret.  A PIN that equals a port is not named after that port."""
        known = {**self.variables, **self.secrets}
        prefix = "POLYARCH_"
        if _UNDECODED.search(secret):
            prefix, secret = URL_ENCODED, quote(secret, safe="", errors="surrogateescape")
        name = unused(prefix + "_".join(re.findall("[A-Z]+", field.upper()) or ["SECRET"]), known)
        for other, value in known.items():
            if other.startswith(URL_ENCODED) != (prefix == URL_ENCODED):
                continue
            is_chance = value.isdigit() and not other.startswith("POLYARCH_") and not is_secret(other, value)
            if value == secret and other.isidentifier() and not is_chance:
                name = other
                break
        self.secrets[name] = secret
        return placeholder(f"env:{name}")

    def typed_values(self, written: Iterable[Exchange]) -> list[str]:
        """The values that remain in these requests, each as ``name=value``, for the user to check."""
        offered = {pair for one in self.links.slots for pair in one.fields.items()}
        found = []
        for one in written:
            for slot in self.links.slots[one]:
                if slot.part not in ("field", "query") or slot in self.links.of[one] or slot.is_address:
                    continue
                value = " ".join(self.links.privacy.replace(slot, lambda _: MASK).split())
                if value != MASK and (slot.name, slot.value) not in offered and not _TRIVIAL.fullmatch(value):
                    short = value if len(value) <= _LONG else value[:_LONG] + "…"
                    found.append(f"{slot.name}={short}" if slot.name else short)
        return list(dict.fromkeys(_UNDECODED.sub("?", pair) for pair in found))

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
            name = f"{len(self._files) + 1}-{re.sub(r'[^A-Za-z0-9.-]', '_', part.filename)[-80:]}"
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
