"""A form may come from one version and go to the other.  The journey has only what the new form sends."""

from __future__ import annotations

import re
from collections.abc import Collection
from typing import NamedTuple
from urllib.parse import unquote_plus

from msgspec.structs import replace

from polyarch.core import Request, Response
from polyarch.diagnosis.checks.upgrades.references import Phase, Versions
from polyarch.diagnosis.copy.journey import Shown
from polyarch.own_systems.requests.markup import tags_of
from polyarch.own_systems.sandbox.versions.merging import OLD

_PART = re.compile(rb'(?i)content-disposition:[^\r\n]*?\bname="([^"]*)"')


class FormChange(NamedTuple):
    """The names of the fields that only one version's form has."""

    added: frozenset[str] = frozenset()
    removed: frozenset[str] = frozenset()


def form_change(known: Versions, step: Shown) -> FormChange:
    """How the form that a step sends differs on the old version's page."""
    sent = {name for name, _ in step.form.fields} if _is_a_form(step.sent) else set()
    for page in (page for page in step.earlier_pages if sent and page.person == step.person):
        forms, old = _forms_in(page.response), known.alone(OLD, Phase.JOURNEY, page)
        new = max(forms, key=lambda names: len(names & sent), default=frozenset())
        if new & sent and old and (old_forms := _forms_in(old[0].response)):
            at_its_place = old_forms[min(forms.index(new), len(old_forms) - 1)]
            before = max([at_its_place, *old_forms], key=lambda names: len(names & new))
            return FormChange(frozenset(sent & new - before), before - new - sent)
    return FormChange()


def _is_a_form(request: Request) -> bool:
    return "form" in request.headers.get("content-type", "")


def without_fields(names: Collection[str], request: Request) -> Request:
    """As a form that lacks these fields would send it."""
    if boundary := re.search(r'boundary="?([^";]+)', request.headers.get("content-type", "")):
        separator = f"--{boundary[1]}".encode()
        parts = request.body.split(separator)
        kept = [
            p for p in parts if not (name := _PART.search(p)) or name[1].decode(errors="replace") not in names
        ]
    else:
        separator, parts = b"&", request.body.split(b"&")
        kept = [p for p in parts if unquote_plus(p.partition(b"=")[0].decode(errors="replace")) not in names]
    headers = {name: value for name, value in request.headers.items() if name != "content-length"}
    return replace(request, body=separator.join(kept), headers=headers)


def _forms_in(response: Response) -> list[frozenset[str]]:
    forms: list[set[str]] = []
    for tag in tags_of(response.body) if "html" in response.content_type else ():
        if tag.name == "form":
            forms.append(set())
        elif tag.name in ("input", "select", "textarea", "button") and tag.get("name") and forms:
            forms[-1].add(tag.get("name"))
    return [frozenset(names) for names in forms]
