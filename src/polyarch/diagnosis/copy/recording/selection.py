"""Chooses one write of each kind.  Rows decide what a write is, not methods or names."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Collection, Sequence
from urllib.parse import unquote

from msgspec.structs import replace

from polyarch.diagnosis.copy.journey import Journey, Shown, work_of
from polyarch.diagnosis.copy.recording.operations import label_of, operation_of
from polyarch.diagnosis.findings.request_names import is_called, is_listed, route_of
from polyarch.diagnosis.oracle.checkers.sequences import stored_values
from polyarch.own_systems.requests.messages.redis import only_stores

MOST_KINDS = 200
"""At a few seconds for each, more would not fit the time limit."""


def writes_of(journey: Journey, apart: Collection[str] = ()) -> list[Shown]:
    """The first request of each kind of write.  Each gets a name of its own.  ``apart``: see ``Source``."""
    kinds: dict[object, Shown] = {}
    names: set[str] = set()
    known: set[object] = set()
    for one in journey.shown:
        is_apart = is_listed(one.name, apart) or any(is_called(one.name, name) for name in apart)
        if is_apart and not _is_an_expected_refusal(one):
            kinds[one] = one
            if not _is_write(one):
                one.untested = "it changes no data"
                one.cure = "If it is meant to be refused, give its step that status."
            continue
        if not _is_write(one):
            continue
        if one.script:
            effects = _effects_of(one)
            is_new = not effects <= known
            known |= effects
            if one.is_a_draw and not is_new:
                continue
            if not one.is_a_draw and any(_differ_in_late_work(one, other) for other in kinds.values()):
                continue
        kinds.setdefault((_kind_of(one, names), operation_of(one)), one)
        names |= _names_given_by(one)
    _find_forerunners(journey.shown)
    _name_apart([*kinds.values()])
    for number, one in enumerate(kinds.values()):
        if number >= MOST_KINDS:
            one.untested = f"only {MOST_KINDS} kinds of write are tested in one run"
            one.cure = "Show the others in another run."
        one.untested = one.untested or one.seen.gap
    return [*kinds.values()]


def _find_forerunners(steps: Sequence[Shown]) -> None:
    """A form may refuse the last seat with a page or a redirect, so only the rows tell of the refusal."""
    latest: dict[object, Shown] = {}
    for step in steps:
        if step.is_read:
            continue
        kind = route_of(step.name), label_of(step)
        if work_of(step):
            latest[kind] = step
        else:
            step.forerunner = latest.get(kind)


def _differ_in_late_work(step: Shown, earlier: Shown) -> bool:
    """Whether two people have made the same step of a visit with the same writes before its answer, and a
    worker has written too.  It is chance to which of them a poller's work has fallen."""
    if (step.script, step.name) != (earlier.script, earlier.name):
        return False
    own, others = (
        [call for call in one.usual.writes if one.usual.is_awaited(call)] for one in (step, earlier)
    )
    has_late_work = own != [*step.usual.writes] or others != [*earlier.usual.writes]
    return bool(own) and own == others and has_late_work


def _effects_of(step: Shown) -> set[object]:
    """What tells one branch of a visit from another.  Late work may be that of the step before, so only the
    writes that its user waits for count as its own."""
    usual = step.usual
    effects: set[object] = {step.name, *usual.effect.places}
    for call in usual.writes:
        effects.add((step.name if usual.is_awaited(call) else "", call.caller, call.callee, call.name))
    return effects


def _name_apart(writes: Sequence[Shown]) -> None:
    """Those that change other data are numbered first, as they are in stored baselines.  A further operation
    on the same data gets its own name, if it has one."""
    first = {_kind_of(write): write for write in reversed(writes)}.values()
    numbers, taken = Counter[str](), set[str]()
    for write in sorted(writes, key=lambda write: write not in first):
        route, label = write.name, label_of(write)
        if route in taken and label and write not in first and f"{route} ({label})" not in taken:
            write.name = f"{route} ({label})"
        elif route in taken:
            numbers[route] += 1
            write.name = f"{route} ({numbers[route] + 1})"
        taken.add(write.name)
        if write.name != route:
            write.note(write.seen)


def _is_write(shown: Shown) -> bool:
    usual = shown.usual
    if shown.name in usual.context.ignored or not shown.seen.answers[0].accepted or only_stores(shown.sent):
        return False
    if shown.is_read:
        return bool(work_of(shown))
    is_hidden = usual.context.hidden or usual.effect.drowned or shown.seen.gap
    return bool(work_of(shown) or usual.writes or is_hidden or shown.audit)


def _is_an_expected_refusal(shown: Shown) -> bool:
    return shown.response.status >= 400 and shown.response.status in shown.expected


def _names_given_by(write: Shown) -> set[str]:
    """The texts that its user has chosen for a new row, as they may stand in a path."""
    new = replace(write.seen, changes=tuple(change for change in write.seen.changes if change.before is None))
    stored = {_slug(value) for value in stored_values(new)}
    return {_slug(text) for text in write.entered} & stored - {""}


def _slug(text: str) -> str:
    return "-".join(re.findall(r"[^\W_]+", text.lower()))


def _kind_of(shown: Shown, names: Collection[str] = ()) -> tuple[object, ...]:
    """Pages that all do the same, such as counting a view, are of one kind.  So are requests whose paths
    differ only in the ``names`` of things that the journey has made."""
    work = frozenset(one.kind for one in work_of(shown))
    if shown.is_read:
        return (work,)
    method, _, target = route_of(shown.name).partition(" ")
    path, _, query = target.partition("?")
    parts = tuple("*" if _slug(unquote(part)) in names else part for part in path.split("/"))
    return shown.service, method, parts, query, work
