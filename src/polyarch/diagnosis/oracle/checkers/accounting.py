"""Accounts for every write: it is compared, ignored by the user, or a gap in the verdict."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Literal, NamedTuple

from polyarch.diagnosis.oracle.aims import RACE, SQLITE, Call
from polyarch.diagnosis.oracle.call_records import PROMISED
from polyarch.diagnosis.oracle.checkers.sagas import passes_jobs_on
from polyarch.diagnosis.oracle.checkers.wording import ignore_entry, name_of
from polyarch.diagnosis.oracle.usual.facts import Place, place_of
from polyarch.diagnosis.oracle.usual.requests import Usual
from polyarch.diagnosis.oracle.usual.sent import PUBLISHES, is_write, verb_of
from polyarch.runtimes.links.protocols.names import MAIL, may_write

_ANY = (*PROMISED, RACE)
_CHANGES_NOTHING = ("DELETE", "DEL", "UNLINK", "HDEL", "SREM", "ZREM", "EXPIRE", "PEXPIRE", "XACK", "delete")
"""Commands of stores that often have nothing to do."""


class Write(NamedTuple):
    """A write of a request."""

    state: Literal["compared", "ignored", "hidden"]
    service: str
    why: str = ""
    ignore: str = ""
    unknown: tuple[str, ...] = _ANY
    """If it is hidden: the kinds of finding that could not be noticed."""


def account(usual: Usual) -> list[Write]:
    """The writes on the wires and to files, or else the request itself."""
    context = usual.context
    if usual.name in context.ignored:
        return [Write("ignored", "")]
    # A query without a table may call a function that writes.  If its store stays the same, it has not.
    quiet = {*context.feeds} - {change.store for one in usual.samples for change in one.changes}
    writes = (call for call in usual.writes if verb_of(call) != "SELECT" or call.callee not in quiet)
    found = [*(_of_call(usual, call) for call in writes), *_without_a_call(usual)]
    rare = [[t.call for t in one.calls if is_write(t) and t.call not in usual.calls] for one in usual.samples]
    if all(rare) and not usual.is_ignored(call := rare[0][0]):
        why = f"its calls differ from visit to visit, such as {call.name}"
        found.append(Write("hidden", call.callee, why, call.name.split()[-1]))
    for worker in sorted(name for name in usual.workers if not usual.shows_work(name)):
        if not usual.is_read_back and not passes_jobs_on(usual, worker):
            why = f"{worker} gets a job, and leaves no result that can be read"
            found.append(Write("ignored" if worker in context.ignored else "hidden", worker, why, worker))
    if found or usual.is_read:
        return found
    why = "it changes nothing that can be read"
    return [Write("hidden", usual.name, why, usual.name, ("partial", RACE) if usual.is_read_back else _ANY)]


def _of_call(usual: Usual, call: Call) -> Write:
    context, store, table = usual.context, call.callee, call.name.split()[-1]
    if usual.is_ignored(call):
        return Write("ignored", store)
    if usual.blind[store, call.name]:
        if (
            usual.calls[call].http
            or verb_of(call) in PUBLISHES
            or call.name == MAIL
            or store in usual.brokers
        ):
            return Write("compared", store)
        return Write("hidden", store, context.hidden.get(store, f"the data of {store} cannot be read"), store)
    if store not in (SQLITE, *context.feeds):
        return Write("compared", store)  # by the writes that it leads to
    for name, why in context.hidden.items():
        if usual.may_touch(call, place := Place(*name.partition(" ")[::2])):
            return Write("hidden", store, f"{place} cannot be read, because {why}", place.table)
    effect = usual.effect
    for kind in sorted(effect.drowned | effect.irregular):
        is_learned = kind not in effect.drowned and kind.place in effect.places
        if usual.may_touch(call, kind.place) and not is_learned and kind.place not in usual.refilled:
            why = (
                "also changes without any request" if kind in effect.noisy else "changes only in some visits"
            )
            return Write("hidden", store, f"{name_of(kind)} in {kind.place.store} {why}", ignore_entry(kind))
    changed = {place_of(change) for one in usual.samples for change in one.changes}
    is_passing = len({one.name for one in usual.calls if one.name.split()[-1] == table and _changes(one)}) > 1
    is_idle = (
        " " not in call.name
        or call.name.endswith("()")
        or verb_of(call) in (*_CHANGES_NOTHING, *PUBLISHES)
        or store in usual.brokers
    )
    if is_passing or any(usual.may_touch(call, place) for place in changed) or (is_idle and effect.patterns):
        return Write("compared", store)
    if any(entry.rpartition(".")[0] in (table, f"{store}.{table}") for entry in context.ignored):
        return Write("ignored", store)
    if usual.is_rewound:  # it changed nothing when it was shown either
        return Write("compared", store)
    why = f"{call.name} changes nothing when the visit is repeated"
    entry = table if " " in call.name else call.name
    return Write("hidden", store, why, entry, ("partial",) if effect.patterns else _ANY)


def _changes(call: Call) -> bool:
    return may_write(call.name) and " of " not in call.name


def _without_a_call(usual: Usual) -> Iterator[Write]:
    """Writes to files and SQLite, and those whose calls look like a timer's."""
    context, callers = usual.context, {call.caller for call in usual.calls}
    timers = [
        Call("", *call) for call in context.idle if may_write(call[2]) and (call[0] in callers or not callers)
    ]
    kinds = (*(one.kind for one in usual.stored.patterns), *sorted(usual.stored.drowned))
    for place, kind in {kind.place: kind for kind in kinds}.items():
        if any(usual.may_touch(call, place) for call in usual.writes):
            continue
        is_masked = any(map(place.is_named_by, timers))
        if is_masked or (kind in usual.stored.drowned and place.store not in context.feeds):
            yield Write(
                "hidden", place.store, f"{place} is also written without any request", ignore_entry(kind)
            )
        elif place.store not in context.feeds:
            yield Write("compared", place.store)
        elif kind not in usual.stored.drowned and not any(
            call.callee == place.store for call in usual.writes
        ):
            yield Write("hidden", place.store, f"no call explains the change of {place}", ignore_entry(kind))
    for name, why in context.hidden.items():
        if name.startswith(" ") and not usual.is_read and name.strip() not in context.ignored:
            yield Write("hidden", "files", f"{name.strip()} cannot be read, because {why}", name.strip())
