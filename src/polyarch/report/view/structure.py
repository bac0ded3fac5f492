"""Chooses the changes of roles and links that a page lists among its events."""

from __future__ import annotations

import bisect
from collections import Counter
from collections.abc import Iterator

from polyarch.experiment.recording.format import Change, Run
from polyarch.experiment.recording.pictures import added, words

OFFICES = ("head", "tail", "primary", "superpeer")
"""Roles in pictures that say more than ``leader``."""
_FEW = 60
"""The most changes that are all listed."""
_MOST = 200
_ROUTINE = 3
"""A kind of change that happens so often before any fault is routine."""
_TOGETHER = 5000
"""Microseconds within which equal changes of several nodes share a line."""
_IN_A_ROW = 1_000_000
"""Microseconds within which equal changes share a line in the short list of a run that goes on."""
_ALIKE = 3
"""While the run goes on, the most lines of one kind after each fault."""


def with_article(office: str) -> str:
    """``the tail``, but ``a superpeer``, because there are several."""
    return f"a {office}" if office == "superpeer" else f"the {office}"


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
    """Omit the changes of links before the first fault.  Omit changes and news of the kinds that were usual
    until then, unless they name a node that a fault has struck."""
    first = _first_fault(run)
    usual = Counter(_kind(change) for change in events if change.at < first)
    usual_news = Counter(_verb(change) for change in events if change.at < first and _is_news(change))
    repairing = set(map(id, repairs(run)))

    def is_routine(change: Change) -> bool:
        if " becomes " in change.says or id(change) in repairing:
            return False
        if _is_news(change):
            return usual_news[_verb(change)] >= _ROUTINE
        return change.at < first or usual[_kind(change)] >= _ROUTINE

    return [change for change in events if not is_routine(change)]


def routine_lines(run: Run) -> Iterator[tuple[int, str]]:
    """For each kind of routine news, one line with a count and the latest example."""
    events, first = _events(run), _first_fault(run)
    unusual = set(map(id, _without_routine(run, events)))
    kinds: dict[tuple[str, ...], list[Change]] = {}
    for change in events:
        if _is_news(change) and id(change) not in unusual:
            kinds.setdefault(_verb(change), []).append(change)
    for changes in kinds.values():
        count = f"{len(changes):,} times so far"
        if run.disturbances:
            before = sum(change.at < first for change in changes)
            count = f"{before:,} times before the first fault and {len(changes) - before:,} since"
        yield changes[-1].at, f"routine, seen {count}; the latest case: {changes[-1].says}"


def _first_fault(run: Run) -> int:
    return min((fault.start for fault in run.disturbances), default=run.duration + 1)


def _kind(change: Change) -> str:
    """The name of the link that has changed."""
    names = (name for name in change.picture.links if f" {name}" in change.says)
    return next(names, "")


def _verb(change: Change) -> tuple[str, ...]:
    """The first two words of a node's news, which tell its kind."""
    return tuple(change.picture.news.split()[:2])


def _is_news(change: Change) -> bool:
    return bool(change.picture.news) and change.picture.news in change.says


def lines_of(run: Run, changes: list[Change], *, latest: bool) -> Iterator[tuple[int, str]]:
    """The time and the text of each line.  Nodes that do the same, one right after another, share one.
    ``latest``: lines of a kind that has been shown are only counted, so that they do not bury the fault."""
    unaware, repairing = _links_to_the_dead(run), set(map(id, repairs(run)))
    moments = sorted(at for fault in run.disturbances for at in (fault.start, fault.end) if at is not None)
    shown: Counter[tuple[object, ...]] = Counter()
    omitted: list[tuple[list[Change], str]] = []
    for group in _groups(changes, _IN_A_ROW if latest else _TOGETHER):
        first, *others = group
        dead = unaware.get(id(first), [])
        text = first.says
        if dead:
            text += f"; it does not know that {_listed(dead)} {'are' if dead[1:] else 'is'} dead"
        if others:
            by = f"by {others[-1].at / 1e6:.2f} s, " if others[-1].at - first.at > 10 * _TOGETHER else ""
            text += f"; {by}the same goes for {_listed([_subject(other) for other in others])}"
        if latest and (period := bisect.bisect_right(moments, first.at)) and " becomes " not in first.says:
            verb = "" if dead else _predicate(first).partition(" ")[0]
            kind = period, verb, _kind(first), id(first) in repairing
            shown[kind] += 1
            if shown[kind] > (1 if dead else _ALIKE):
                omitted.append((group, text))
                continue
        yield first.at, text
    if omitted:
        group, text = omitted[-1]
        if omitted[1:]:  # a single line takes no more room than its count
            count = sum(len(those) for those, _ in omitted)
            text = f"up to here, {count:,} similar events are not listed; select a node to see its own"
        yield group[-1 if omitted[1:] else 0].at, text


def _groups(changes: list[Change], within: int) -> list[list[Change]]:
    """Changes in which different nodes do the same.  Only news may have other changes in between."""
    groups: list[list[Change]] = []
    latest: dict[str, list[Change]] = {}
    for change in changes:
        group = latest.get(_predicate(change))
        if (
            group is not None
            and (group is groups[-1] or _predicate(change) == change.picture.news)
            and change.at - group[-1].at <= within
            and all(other.node != change.node for other in group)
        ):
            group.append(change)
        else:
            groups.append([change])
            latest[_predicate(change)] = groups[-1]
    return groups


def _subject(change: Change) -> str:
    return change.says.partition(" ")[0]


def _predicate(change: Change) -> str:
    return change.says.partition(" ")[2]


def _listed(names: list[str]) -> str:
    return f"{', '.join(names[:-1])} and {names[-1]}" if names[1:] else names[0]


def _links_to_the_dead(run: Run) -> dict[int, list[str]]:
    """By the identity of a change: the dead nodes to which it adds a link, unless its news names them."""
    pictures = run.pictures
    homes = {part.name: i for i, part in enumerate(run.parts)} | dict(zip(pictures.nodes, pictures.parts))
    crashes = [fault for fault in run.disturbances if fault.kind == "crash"]
    found: dict[int, list[str]] = {}
    latest: dict[int, Change] = {}
    for change in sorted(pictures.changes, key=lambda change: change.at) if crashes else ():
        before, latest[change.node] = latest.get(change.node), change
        if before is None or not change.says:
            continue
        lasting = (one for one in crashes if one.start < change.at < (one.end or change.at + 1))
        dead = {part for fault in lasting for part in fault.who}
        named = set(words(change.says)).difference(words(change.picture.news) if _is_news(change) else ())
        new = dict.fromkeys(added(before.picture, change.picture)) if dead else {}
        if names := [other for other in new if other in named and homes.get(other) in dead]:
            found[id(change)] = names
    return found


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
        if any(struck[word] <= change.at for word in words(change.says) if word in struck)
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
