"""Finds the requests that write where no feed looks, as in a program's memory.

Such a request changes no store, so it gets no experiment.  It shows itself by changing a later page."""

from collections.abc import Sequence
from functools import partial

from msgspec.structs import replace

from polyarch.diagnosis.copy.copy import Copy
from polyarch.diagnosis.copy.journey import Shown
from polyarch.diagnosis.copy.scenario import Restart, Restore, Send, Steps
from polyarch.diagnosis.engine.experiment import Conclusion, Experiment, Finished
from polyarch.diagnosis.engine.queue import Engine
from polyarch.diagnosis.engine.scope import Scope
from polyarch.diagnosis.findings.record import Diagnosis
from polyarch.diagnosis.findings.request_names import route_of
from polyarch.diagnosis.oracle.checkers.pages import page_difference
from polyarch.diagnosis.oracle.observation import Page

_PAGES = 5
"""The different pages after a request that are read around it."""


def with_unseen_writes(found: Diagnosis, copy: Copy, scope: Scope, deadline: float) -> Diagnosis:
    """The record, in which each such write is an open question."""
    suspects = [step for step in _without_changes(copy) if scope.takes(step) and _pages_after(step)]
    if not suspects or scope.call or scope.pair:
        return found
    changed: dict[str, str] = {}
    engine = Engine()
    engine.deadline = deadline
    run = partial(_try_each, suspects, changed)
    engine.plan([Experiment(key="unseen writes", run=run, label="reading the later pages")])
    engine.run(copy)
    reason = "it changes {}, but no store that can be read and rewound"
    return replace(found, dropped=found.dropped | {name: reason.format(changed[name]) for name in changed})


def _without_changes(copy: Copy) -> list[Shown]:
    """The first of each kind of request that may write by its method, and is no known write."""
    routes, first = {route_of(write.name) for write in copy.writes}, dict[str, Shown]()
    for step in copy.journey.shown:
        is_idle = not step.is_read and step.seen.answers[0].accepted and not step.seen.changes
        is_wanted = not step.is_unsafe and step.name not in copy.observer.context.ignored
        if is_idle and is_wanted and route_of(step.name) not in routes:
            first.setdefault(route_of(step.name), step)
    return [*first.values()]


def _pages_after(step: Shown) -> list[Shown]:
    pages: dict[tuple[str, str], Shown] = {}
    for page in step.journey.shown[step.at + 1 :]:
        if page.is_a_page and not page.is_unsafe and page.name not in page.usual.context.ignored:
            pages.setdefault((page.person, page.sent.target), page)
        if len(pages) == _PAGES:
            break
    return [*pages.values()]


def _try_each(suspects: Sequence[Shown], changed: dict[str, str]) -> Steps[Conclusion]:
    """A request that sets the same value again shows nothing until a restart.  That would end the sessions
    in memory, so it comes last.  A login is spared it, since its cookie explains the later pages."""
    for step in suspects:
        yield Restore(step.before)
        if page := (yield from _page_changed_by(step)):
            changed[step.name] = page
    left = [step for step in suspects if step.name not in changed]
    if left := [step for step in left if not step.is_login and not step.response.cookies]:
        yield Restart(left[0].before, keeps_files=True)
    for step in left:
        yield Restore(step.before)
        if page := (yield from _page_changed_by(step)):
            changed[step.name] = page
    return Finished()


def _page_changed_by(step: Shown) -> Steps[str]:
    """Each page is read twice on either side, so that whatever varies by itself does not count."""
    pages = _pages_after(step)
    before = [(yield from _read(pages)), (yield from _read(pages))]
    outcome = yield from Send(step, is_aside=True)
    if not outcome.page.is_accepted or outcome.seen.changes:
        return ""
    after = [(yield from _read(pages)), (yield from _read(pages))]
    for at, page in enumerate(pages):
        earlier, later = [run[at] for run in before], [run[at] for run in after]
        if all(page_difference(earlier, reading) for reading in later):
            return page.name
    return ""


def _read(pages: Sequence[Shown]) -> Steps[list[Page]]:
    readings = []
    for page in pages:
        readings.append((yield from Send(page, is_aside=True)).page)
    return readings
