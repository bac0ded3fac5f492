"""Shortens a story: replaces the messages that ``folding.py`` can spare with lines that count them."""

from __future__ import annotations

import dataclasses
import itertools
from collections import Counter
from collections.abc import Hashable, Iterator, Sequence

from polyarch.report.counterexample import folding
from polyarch.report.counterexample.story_lines import Event

_SHORT = 30
"""A story of at most this many events is shown whole."""
_LONGEST = 300
"""Beyond this many events, even messages that are not repeats are folded."""


def folded(events: Sequence[Event]) -> Iterator[Event]:
    """Between two operations or faults, the messages that are folded for the same reason share one line.  It
    takes the place of the last of them, so it is below everything that they repeat."""
    moments = [e.moment or folding.Moment(e.time, "" if e.kind == "operation" else e.source) for e in events]
    hidden = _hidden(events, moments) if len(events) > _SHORT else set()
    hidden.update(place for place, event in enumerate(events) if event.spare)
    shown: dict[Hashable, set[str]] = {}
    for _, stretch in itertools.groupby(range(len(events)), lambda place: bool(moments[place].name)):
        rows: dict[int, Event] = {}
        folds: dict[str, list[int]] = {}
        for place in stretch:
            event, m = events[place], moments[place]
            originals = shown.setdefault((m.source, m.target, m.name, m.content), set())
            text = event.text.partition("  (")[0]
            if place not in hidden:
                rows[place] = event
                originals.add(text)
            elif event.futile:
                folds.setdefault("failed attempts of the audit", []).append(place)
            elif event.spare:
                folds.setdefault("other calls during the audit", []).append(place)
            elif originals:
                folds.setdefault("repeats" + " with higher numbers" * (text not in originals), []).append(
                    place
                )
            else:
                folds.setdefault("other messages (--report shows them)", []).append(place)
        for why, places in folds.items():
            lost = {moments[p].exchange for p in places if events[p].arrival is None and moments[p].asks}
            calls = {moments[p].exchange: moments[p].method for p in places}
            names = Counter("lost " * (call in lost) + method for call, method in calls.items())
            counts = ", ".join(f"{count:,} {name}" for name, count in names.most_common())
            text = f"… {why} since {events[places[0]].time:.4f}: {counts}"
            rows[places[-1]] = Event(events[places[-1]].time, "several", text, count=len(places))
        yield from (rows[place] for place in sorted(rows))


def _hidden(events: Sequence[Event], moments: Sequence[folding.Moment]) -> set[int]:
    raised = {(event.source, event.time) for event in events if event.kind == "exception"}
    moments = [dataclasses.replace(m, pinned=True) if (m.target, m.at) in raised else m for m in moments]
    hidden = {place for place, event in enumerate(events) if event.futile or event.spare}
    if opening := folding.prelude(moments, folding.repeats(moments), _SHORT):
        hidden.update(range(max(opening) + 1))
    rest = [place for place in range(len(events)) if place not in hidden]
    hidden.update(rest[place] for place in folding.repeats([moments[place] for place in rest]))
    hidden = folding.whole(moments, hidden)
    return folding.whole(moments, hidden | folding.chatter(moments, hidden, _LONGEST))
