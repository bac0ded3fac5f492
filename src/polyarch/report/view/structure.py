"""Chooses the changes of roles and links that a page lists among its events."""

from __future__ import annotations

import itertools
import re
from collections import Counter
from collections.abc import Iterator

from polyarch.experiment.recording.format import Change, Run

OFFICES = ("head", "tail", "primary", "superpeer")
"""Roles in pictures that say more than ``leader``."""
_FEW = 60
"""The most changes that are all listed."""
_MOST = 200
_ROUTINE = 3
"""A kind of change that happens so often before any fault is routine."""
_TOGETHER = 5000
"""Microseconds within which equal changes of several nodes share a line."""


def chosen_changes(run: Run, *, latest: bool) -> tuple[list[Change], int]:
    """The changes to list, and the number of the others.  Some overlays change all the time: then those are
    listed that concern a dead, paused or isolated node, and rare new roles, or else the first few.
    ``latest``: the last few, and none that is routine."""
    events = _events(run)
    unrecorded = max(0, run.pictures.events - sum(bool(change.says) for change in run.pictures.changes))
    chosen = unusual = _without_routine(run, events) if latest else events
    if len(unusual) > _FEW:
        chosen = repairs(run)
        most = _MOST if chosen else _FEW // 4
        roles = [change for change in unusual if " becomes " in change.says or _is_news(change)]
        if 0 < len(roles) <= _MOST:
            both = {id(change): change for change in (*chosen, *roles)}
            chosen, most = sorted(both.values(), key=lambda change: change.at), _MOST
        routine = [] if run.disturbances else unusual  # they would bury the effects of a fault
        chosen = (chosen or routine)[slice(-most, None) if latest else slice(most)]
    return chosen, len(events) - len(chosen) + unrecorded


def _without_routine(run: Run, events: list[Change]) -> list[Change]:
    """Omit the changes of links before the first fault, and later ones of the same kinds, unless they name a
    node that a fault has struck."""
    first = min((fault.start for fault in run.disturbances), default=run.duration + 1)
    usual = Counter(_kind(change) for change in events if change.at < first)
    repairing = set(map(id, repairs(run)))

    def is_routine(change: Change) -> bool:
        if " becomes " in change.says or _is_news(change) or id(change) in repairing:
            return False
        return change.at < first or usual[_kind(change)] >= _ROUTINE

    return [change for change in events if not is_routine(change)]


def _kind(change: Change) -> str:
    """The name of the link that has changed."""
    names = (name for name in change.picture.links if f" {name}" in change.says)
    return next(names, "")


def _is_news(change: Change) -> bool:
    return bool(change.picture.news) and change.picture.news in change.says


def lines_of(changes: list[Change]) -> Iterator[tuple[int, str]]:
    """The time and the text of each line.  Nodes that do the same, one right after another, share one."""
    names: list[str] = []
    for change, following in itertools.zip_longest(changes, changes[1:]):
        name, _, predicate = change.says.partition(" ")
        names.append(name)
        soon = following is not None and following.at - change.at <= _TOGETHER
        if soon and following.says.partition(" ")[2] == predicate:
            continue
        subject = f"each of {', '.join(names[:-1])} and {name}" if names[1:] else name
        yield change.at, f"{subject} {predicate}"
        names = []


def repairs(run: Run) -> list[Change]:
    """The changes whose sentence names a node that a fault has struck before, in the order of time."""
    first_fault: dict[int, int] = {}
    for fault in sorted(run.disturbances, key=lambda fault: fault.start):
        if fault.kind in ("crash", "pause", "partition"):
            for part in min(fault.who, fault.to or fault.who, key=len):
                first_fault.setdefault(part, fault.start)
    pictures = run.pictures
    struck = {
        node: first_fault[part] for node, part in zip(pictures.nodes, pictures.parts) if part in first_fault
    }
    struck |= {run.parts[part].name: at for part, at in first_fault.items()}  # also those without a picture
    return [
        change
        for change in _events(run)
        if any(struck[word] <= change.at for word in re.findall(r"[^\s,;]+", change.says) if word in struck)
    ]


def _events(run: Run) -> list[Change]:
    """The changes of structure until the end of the load, or until a violation."""
    until = run.duration if run.violated is None else run.violated.at
    events = (change for change in run.pictures.changes if change.says and change.at <= until)
    return sorted(events, key=lambda change: change.at)


def role_at(run: Run, part: int, at: int) -> str:
    """The role that the picture of a process shows at a time; empty if it shows none."""
    pictures = run.pictures
    own = (one for one in pictures.changes if pictures.parts[one.node] == part and one.at <= at)
    last = max(own, key=lambda change: change.at, default=None)
    return last.picture.role if last else ""
