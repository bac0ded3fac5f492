"""Goes on with the journey after a wrong result, to learn what its users would see."""

from __future__ import annotations

import itertools
from collections.abc import Sequence
from typing import NamedTuple

from msgspec.structs import replace

from polyarch.diagnosis.copy.journey import Shown
from polyarch.diagnosis.copy.scenario import ComparePages, Run, Scenario, Send, Steps
from polyarch.diagnosis.engine.scope import Scope
from polyarch.diagnosis.engine.sequels import nearby_pages, rest_of_the_journey
from polyarch.diagnosis.findings.record import Finding, Severity
from polyarch.diagnosis.oracle.call_records import without_ignoring
from polyarch.diagnosis.oracle.checkers.differences import Item
from polyarch.diagnosis.oracle.checkers.pages import PageDifference, consequence, page_differences
from polyarch.diagnosis.oracle.checkers.sequences import shows
from polyarch.diagnosis.oracle.checkers.wording import shown
from polyarch.diagnosis.oracle.observation import Observation
from polyarch.diagnosis.oracle.usual.facts import place_of

_CALLS = 300
"""About a second of an application's work.  Beyond it, a quick run seeks no consequence of an error."""
_QUOTED = 12
"""Words of a page that fit a line."""
_MESSAGE = 3
"""Fewer new words may be a confirmation with an empty value in it."""


class Aftermath(NamedTuple):
    """Without evidence, a finding is an error."""

    severity: Severity = "error"
    sentence: str = ""
    missing: tuple[str, ...] = ()
    surplus: tuple[str, ...] = ()

    def applied(self, finding: Finding) -> Finding:
        """The finding with its severity and its consequence."""
        sentence = self.sentence or finding.afterwards
        return replace(
            finding,
            severity="error" if sentence else self.severity,
            afterwards=sentence,
            missing_words=self.missing,
            surplus_words=self.surplus,
            advice=without_ignoring(finding.advice) if sentence else finding.advice,
        )


def steps_after(
    scope: Scope, scenario: Scenario, wrong: Sequence[Item], *, may_be_harmless: bool
) -> list[Shown]:
    """The journey takes long.  A quick run goes on only if that decides the severity, or if there is a
    duplicate, over which code that expects one row may fail much later."""
    has_duplicate = any(item.kind.verb == "insert" and item.state in ("repeated", "left") for item in wrong)
    if may_be_harmless or scope.is_thorough:
        return rest_of_the_journey(scenario)
    if not has_duplicate:
        return nearby_pages(scenario.first)
    rest = rest_of_the_journey(scenario)
    spent = itertools.accumulate((len(step.seen.calls) for step in rest), initial=0)
    return [step for step, calls in zip(rest, spent) if calls < _CALLS]


def aftermath(
    scope: Scope,
    scenario: Scenario,
    references: Sequence[Scenario],
    later: Sequence[Shown],
    seen: Observation,
    wrong: Sequence[Item],
    *,
    may_be_harmless: bool,
) -> Steps[Aftermath]:
    """``seen``: the scenario's observation, which has gone on with ``later``."""
    steps = enumerate(zip(later, seen.pages), 1)
    compared = next((n for n, (step, page) in steps if page.status >= 500 > step.response.status), 0)
    if may_be_harmless or scope.is_thorough:
        compared = max(compared, _with_the_same_ids(later, wrong))
    later = later[:compared]
    if not later or len(seen.pages) < len(later):
        return Aftermath()
    differences = yield from ComparePages(references, later, seen)
    if differences and may_be_harmless:
        differences = yield from _lasting(scenario, references, later, seen, differences)
    if differences is None:
        return Aftermath()
    if not differences:
        has_gone_on = any(page.is_accepted and page.status for page in seen.pages[:compared])
        return Aftermath("warning" if may_be_harmless and has_gone_on else "error")
    if may_be_harmless:  # its work is done, so an earlier error explains no difference
        seen = replace(seen, answers=())
    sentence = consequence(differences, seen)
    for difference in differences:
        if difference.sentence == sentence:
            return Aftermath("error", sentence, _quoted(difference.missing), _quoted(difference.surplus))
    return Aftermath()


def _with_the_same_ids(later: Sequence[Shown], wrong: Sequence[Item]) -> int:
    """The number of steps before one that hands out a serial id of a damaged table.  A further row shifts
    that id, which harms nobody, and the journey's requests would then mean other rows."""
    places = {item.kind.place for item in wrong if item.kind.verb == "insert"}
    for at, step in enumerate(later):
        new = (row.key for row in step.seen.changes if row.before is None and place_of(row) in places)
        address = step.response.headers.get("location", "").split("/")
        if any(key.isdecimal() and (key in address or shows(step.response.body, key)) for key in new):
            return at
    return len(later)


def _lasting(
    scenario: Scenario,
    references: Sequence[Scenario],
    later: Sequence[Shown],
    seen: Observation,
    differences: Sequence[PageDifference],
) -> Steps[list[PageDifference] | None]:
    """Those that a repetition has too.  "A minute ago" must not turn a warning into an error."""
    last = next(at for at, page in enumerate(seen.pages) if page is differences[-1].page)
    again = yield from Run(scenario.going_on(later[: last + 1]))
    repeated = yield from ComparePages(references, later[: last + 1], again)
    if repeated is None or len(again.changes) < len(seen.changes):  # the damage itself did not repeat
        return [*differences]
    pages = {difference.page.request for difference in repeated}
    return [difference for difference in differences if difference.page.request in pages]


def _quoted(words: Sequence[str]) -> tuple[str, ...]:
    """Records are shared, so only plain words and small numbers are kept."""
    kept = []
    for word in words:
        field, _, value = word.rpartition("=")
        value = value.strip(".,:;!?()")
        is_small = value.isdecimal() and len(value) <= 3
        is_plain = shown(field, float(value) if is_small else value)
        has_plain_name = not field or shown("", field.replace("_", " "))
        kept.append(word if is_plain and has_plain_name else "…")
    return tuple(dict.fromkeys(kept))[:_QUOTED]


def message_after_a_redirect(scenario: Scenario) -> Steps[tuple[str, ...]]:
    """The words with which the next page tells of a fault.  It has them neither after a success nor without
    the request, and it lacks some that it has after a success."""
    request = scenario.first
    if not isinstance(request, Shown) or (page := request.redirected_to) is None:
        return ()
    seen = yield from Run(scenario.going_on([page]))
    differences = yield from ComparePages([scenario.undisturbed], [page], seen)
    if not differences or not differences[0].missing or len(differences[0].surplus) < _MESSAGE:
        return ()
    untouched = yield from Run(Scenario(request, (Send(page),), later=(page,)))
    news = {word for difference in page_differences([untouched], seen) or () for word in difference.surplus}
    again = yield from Run(scenario.going_on([page]))
    news &= {word for repeated in again.pages for word in repeated.words}
    words = [word for word in differences[0].surplus if word in news and not any(map(str.isdigit, word))]
    return _quoted(words) if len(words) >= _MESSAGE else ()
