"""Finds out why another instance answers differently, by changing one thing at a time.

If a new instance answers as usual, the other had an old copy in its memory.  If the first instance still
does after a restart, it has the state in a file.  Otherwise only the first one's memory had it."""

from __future__ import annotations

import enum
import posixpath
from collections.abc import Callable, Collection, Sequence
from typing import NamedTuple

from polyarch.core.redaction import redacted
from polyarch.diagnosis.checks.architectures.findings import finding, skipped_call, some
from polyarch.diagnosis.checks.architectures.plays import distinct, probe, rule_out_chance
from polyarch.diagnosis.checks.architectures.unchanged import Difference, Unchanged
from polyarch.diagnosis.copy.journey import Shown
from polyarch.diagnosis.copy.scenario import (
    FIRST,
    SECOND,
    Outcome,
    Outcomes,
    OwnFiles,
    Restart,
    Restore,
    Send,
    Steps,
)
from polyarch.diagnosis.engine.steps import Report, Require, Withhold

CREDENTIALS = ("cookie", "authorization")
SHARED_SQLITE = "shared-sqlite"
_TRIES = 3
"""The steps of one cause that are tried for its confirmation.  Each costs a run of the journey."""
_SHARE_FILES = (
    "Keep these files in an object store, in the database, or in a volume that all instances share."
)


class Cause(enum.StrEnum):
    """Where the state is that another instance lacks."""

    STALE = "stale-copy"
    FILES = "own-files"
    LOGINS = "logins-in-memory"
    MEMORY = "state-in-memory"


class Suspect(NamedTuple):
    """A step on the first instance, and how it differs on the second in the same state."""

    usual: Outcome
    difference: Difference


_WORDS = {
    Cause.STALE: (
        "An instance keeps an outdated copy",
        "A new instance answers as usual, so the other one remembers what it read before a write.",
        "Move this cache to a shared store such as Redis, or tell all instances when an entry changes.",
    ),
    Cause.FILES: (
        "Files lie {where}",
        "The first instance answers as usual even after a restart, so it needs its own files {where}"
        "{such_as}. They are in no volume.",
        _SHARE_FILES,
    ),
    Cause.LOGINS: (
        "Logins live in one process",
        "A stranger gets the same, and a restart ends the login too. So the session, or the key that signs "
        "it, is in the memory of one process.",
        "Keep sessions in the database or in Redis, and give all instances the same fixed secret key.",
    ),
    Cause.MEMORY: (
        "State lives in one process",
        "After a restart the first instance differs too, so only its memory had what this step needs.",
        "Keep what earlier requests leave for this one in the database or in Redis.",
    ),
}


def explain(
    known: Unchanged,
    suspects: Sequence[Suspect],
    repeat: Callable[[Shown], Steps[Suspect | None]],
    place: str,
) -> Steps[set[Shown]]:
    """Report each cause, and return the affected steps.  The first instance must still have its files.

    Suspects may come from rewinding, which also confuses sound programs.  So ``repeat`` must show each cause
    again in an order of events that the architecture can really have.  ``place``: ``On a new instance``."""
    found: dict[Cause, list[Difference]] = {}
    files: list[str] = []
    for group in (yield from _by_cause(known, suspects)).values():
        for at, suspect in enumerate(group[:_TRIES]):
            yield from rule_out_chance(known, [suspect.difference.outcome])
            if not _stands(known, suspect):
                continue
            again = yield from repeat(suspect.usual.step)
            if again and (
                again.difference.page or again.difference.rows.keys() & suspect.difference.rows.keys()
            ):
                files += yield from OwnFiles()
                (cause,) = yield from _by_cause(known, [again])
                others = (other.difference for other in group[at + 1 :] if _stands(known, other))
                found.setdefault(cause, []).extend([again.difference, *others])
                break
            if again:
                yield Withhold(f"{again.usual.step.name} changes other rows each time")
        else:
            if group[_TRIES:]:
                yield Withhold(f"{group[_TRIES].usual.step.name} differed once, and was not repeated")
    where = f"in {some(sorted(map(posixpath.dirname, files)))}" if files else "on one disk"
    such_as = f", such as {redacted(posixpath.basename(min(files)))}" if files else ""
    for cause, differences in found.items():
        title, reason, advice = (text.format(where=where, such_as=such_as) for text in _WORDS[cause])
        evidence = f"{place}, {differences[0].clause}. {reason}"
        call = skipped_call(differences[0]) if cause is Cause.STALE else None
        yield Report(
            finding(differences, cause=cause.value, title=title, evidence=evidence, advice=advice, call=call)
        )
    affected = [difference.step for differences in found.values() for difference in differences]
    if spoiled := [difference.step.name for difference in found.get(Cause.LOGINS, ())]:
        yield Withhold(f"the lost login hides any further cause in {some(spoiled)}")
    return {*affected}


def _stands(known: Unchanged, suspect: Suspect) -> bool:
    return bool(suspect.difference.page or known.difference(suspect.difference.outcome))


def _by_cause(known: Unchanged, suspects: Sequence[Suspect]) -> Steps[dict[Cause, list[Suspect]]]:
    """The latest step comes first, so that no probe leaves an instance what a later one needs."""
    causes: dict[Shown, Cause] = {}
    ordered = sorted(suspects, key=lambda suspect: suspect.usual.step.at)
    for instance, cause in (SECOND, Cause.STALE), (FIRST, Cause.FILES):
        if left := [usual for usual, _ in reversed(ordered) if usual.step not in causes]:
            yield Restart(left[0].before, (instance,), keeps_files=True)
        for usual in left:
            if not (difference := (yield from probe(known, usual, instance))):
                causes[usual.step] = cause
            elif instance == FIRST:
                is_logged_out = yield from _is_like_a_stranger(difference)
                causes[usual.step] = Cause.LOGINS if is_logged_out else Cause.MEMORY
    groups: dict[Cause, list[Suspect]] = {}
    for suspect in sorted(ordered, key=lambda suspect: not suspect.difference.page):  # pages tell more
        groups.setdefault(causes[suspect.usual.step], []).append(suspect)
    if Cause.LOGINS in groups and not any(_is_turned_away(found) for _, found in groups[Cause.LOGINS]):
        groups.setdefault(Cause.MEMORY, []).extend(groups.pop(Cause.LOGINS))  # the pages may be public
    groups.get(Cause.LOGINS, []).sort(key=lambda suspect: not _is_turned_away(suspect.difference))
    return groups


def _is_turned_away(difference: Difference) -> bool:
    page = difference.outcome.page
    return not page.is_accepted and (page.status in (401, 403) or 300 <= page.status < 400)


def _is_like_a_stranger(difference: Difference) -> Steps[bool]:
    outcome = difference.outcome
    headers = {name: value for name, value in outcome.sent.headers.items() if name not in CREDENTIALS}
    if headers == outcome.sent.headers or not difference.page:
        return False
    yield Restore(outcome.before)
    stranger = (yield from Send(outcome.step, headers=headers)).page
    return stranger.status == outcome.page.status and {*stranger.words}.isdisjoint(
        {*difference.page.missing} - {*outcome.page.words}
    )


# -- mounted folders --------------------------------------------------------------------------------------


def try_without_files(
    known: Unchanged, run: Outcomes, affected: Collection[Shown], place: str
) -> Steps[None]:
    """Hide from the second instance what the first has written to each mount.  A volume may be shared, so it
    is a condition.  The folder with the code stands for the image, which is not shared."""
    for (folder, is_code), writer in _written_folders(known, run).items():
        later = [step for step in distinct(known) if step.at > writer.at and step not in affected]
        if not (differences := (yield from _needing(known, run, later, folder, is_code))):
            continue
        if is_code:
            evidence = (
                f"{place} without the files that the first has written to {folder}, {differences[0].clause}. "
                "They lie beside the code, of which each machine has its own copy."
            )
            title, cause = f"Files lie in {folder}", f"files-beside-the-code {posixpath.basename(folder)}"
            yield Report(
                finding(differences, cause=cause, title=title, evidence=evidence, advice=_SHARE_FILES)
            )
        else:
            page = differences[0].step.name
            yield Require(f"all instances share the volume {folder}, which {page} needs", [folder])
    if known.databases:
        yield from _judge_sqlite(known, run)


def _judge_sqlite(known: Unchanged, run: Outcomes) -> Steps[None]:
    """Rows in the files of a program, and not in a store's service, are those of SQLite."""
    names = some(known.databases)
    for step, outcome in run.items():
        stores = (change.store for change in outcome.seen.changes if change.unit == "row")
        if writers := [name for store in stores for name in store.split("+") if name in known.programs]:
            yield Report(
                finding(
                    (),
                    cause=SHARED_SQLITE,
                    service=writers[0],
                    title=f"The data lies in SQLite ({names})",
                    evidence=f"{step.name} writes to SQLite, which several machines cannot share.",
                    advice="Move this data to a database server, such as PostgreSQL.",
                )
            )
            return
    yield Require(f"no instance writes to SQLite ({names})")


def _needing(
    known: Unchanged, run: Outcomes, steps: Sequence[Shown], folder: str, is_code: bool
) -> Steps[list[Difference]]:
    """For a volume, one step is enough."""

    def without_files(usual: Outcome) -> Steps[Difference | None]:
        yield Restore(usual.before)
        yield Restore(run[known.steps[0]].before, folder)
        return known.difference((yield from Send(usual.step, SECOND)), usual)

    found: list[Difference] = []
    if steps:
        yield Restart(run[known.steps[0]].before, (SECOND,))
    for usual in (run[step] for step in reversed(steps)):
        if not (difference := (yield from without_files(usual))):
            continue
        if (yield from probe(known, usual, SECOND)):  # it may have read the files at its start
            yield Restart(usual.before, (SECOND,))
            if (yield from probe(known, usual, SECOND)):
                continue
        if not is_code:
            return [difference]
        if not found:
            yield Restart(run[known.steps[0]].before, (SECOND,))
        if found or (yield from without_files(usual)):
            found.insert(0, difference)
    return found


def _written_folders(known: Unchanged, run: Outcomes) -> dict[tuple[str, bool], Shown]:
    """With whether each lies beside the code, and with the first step that writes there."""
    found: dict[tuple[str, bool], Shown] = {}
    for step, outcome in run.items():
        for path in (change.table for change in outcome.seen.changes if change.unit in ("file", "line")):
            if mount := known.mount_of(path):
                top, is_nested, _ = path.removeprefix(f"{mount}/").partition("/")
                folder = f"{mount}/{top}" if known.mounts[mount] and is_nested else mount
                found.setdefault((folder, known.mounts[mount]), step)
    return found
