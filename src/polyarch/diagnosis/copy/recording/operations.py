"""Tells apart the operations that share a route and change the same data, as in GraphQL or JSON-RPC."""

from __future__ import annotations

import re

from polyarch.diagnosis.copy.journey import Shown
from polyarch.diagnosis.oracle import hints
from polyarch.diagnosis.oracle.usual.sent import verb_of

_NAME = re.compile(r"[A-Za-z][A-Za-z_.,:/-]{1,79}")
_DOCUMENT = re.compile(r"(?:^|[\s}])mutation\b[^{]{0,2000}\{\s*(?:\w+\s*:\s*)?(\w+)")
"""A mutation of GraphQL, with its first field."""
_LITERAL = re.compile(r'"(?:[^"\\]|\\.)*+"|\b\d[\d.]*|\s+')


def operation_of(write: Shown) -> frozenset[object]:
    """What two requests have in common if they run the same code, whatever their values are."""
    if write.is_read:
        return frozenset()
    statements = _statements(write)
    # SQLite and files show no statements.  A word that is sent, and never stored, may then choose the code.
    choices = (
        (slot.name, slot.value)
        for slot in write.slots
        if slot.part in ("path", "query", "field")
        and not statements
        and not hints.PASSWORD.fullmatch(slot.name)
        if _NAME.fullmatch(slot.value) and slot.value not in write.journey.first_stored
    )
    documents = (_LITERAL.sub("", value) for _, value in write.form.fields if _DOCUMENT.search(value))
    headers = (write.headers.get(name) for name in hints.OPERATION_HEADERS)
    return frozenset([*statements, *choices, *documents, *headers, *_declared(write)])


def label_of(write: Shown) -> str:
    """What a request calls its operation; empty if it does not say."""
    mutations = (found[1] for _, value in write.form.fields if (found := _DOCUMENT.search(value)))
    return next(filter(_NAME.fullmatch, [*_declared(write), *mutations]), "")


def _declared(write: Shown) -> list[str]:
    return [value for name, value in write.form.fields if name.lower().lstrip("_") in hints.OPERATION]


def _statements(write: Shown) -> set[tuple[str, int]]:
    """Those about the data that it changes.  The form of an INSERT varies with its rows."""
    usual = write.usual
    places = {work.kind.place for work in usual.effect.patterns if not usual.is_doubtful(work)}
    return {
        (call.name, 0 if verb_of(call) == "INSERT" else timed.form)
        for call, timed in usual.calls.items()
        if usual.is_awaited(call) and any(place.is_named_by(call) for place in places)
    }
