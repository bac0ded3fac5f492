"""Finds the data that the pages of a journey show.  The answer never offers to ignore it."""

from __future__ import annotations

import functools
import itertools
from collections.abc import Sequence

from polyarch.diagnosis.copy.journey import Shown
from polyarch.diagnosis.oracle.call_records import Calls
from polyarch.diagnosis.oracle.checkers.sequences import edits_of, shows, stored_values
from polyarch.diagnosis.oracle.usual.facts import Place, place_of

_WRITES = 5
"""The writes to one place whose values are sought.  Each search reads all later pages."""


def is_on_a_page(steps: Sequence[Shown], place: Place) -> bool:
    """Whether a page reads this data, or shows a value that a request has put there.  Only the second can be
    seen of SQLite and of files."""
    pages = [step for step in steps if step.is_a_page]
    if any(
        place.is_named_by(call) and call not in page.usual.writes for page in pages for call in page.calls
    ):
        return True
    writes = (step for step in steps if place in map(place_of, step.seen.changes))
    for write in itertools.islice(writes, _WRITES):
        edited = {str(edit.new) for edit in edits_of(write.usual, write.seen) if edit.kind.place == place}
        values = (write.entered | edited) & stored_values(write.seen, place) - {""}
        later = {page.response.body for page in pages if page.at >= write.at}
        if any(shows(body, value) for body in later for value in values):
            return True
    return False


def without_offers_for_pages(calls: Calls, steps: Sequence[Shown]) -> Calls:
    """The record, in which no gap is to be closed by ignoring what a page shows."""
    if not any(gap.ignore for gap in calls.gaps):
        return calls
    places = {place_of(change) for step in steps for change in step.seen.changes}
    reads = (call for step in steps if step.is_a_page for call in step.calls if " " in call.name)
    places |= {Place(call.callee, call.name.split()[-1]) for call in reads}
    is_visible = functools.cache(functools.partial(is_on_a_page, steps))

    def hides_a_page(entry: str) -> bool:
        """An entry may end in a column and its value."""
        names = [*itertools.accumulate(entry.partition("=")[0].split("."), "{}.{}".format)]
        return any(is_visible(place) for place in places if any(map(place.matches, names)))

    return calls.without_offers([gap for gap in calls.gaps if any(map(hides_a_page, gap.ignore))])
