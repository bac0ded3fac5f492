"""Rules that decide from a comparison's figures whether a claim holds.

A rule examines each *case*: each value of the varied parameter, or each killed part.  If a claim is true in
all cases, it holds; if in some, it holds under these conditions; if in none, it does not hold.  A case that
the rounds cannot decide counts neither as true nor as false.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from itertools import groupby
from typing import Any, NamedTuple

from polyarch.choosing.studies.sweep import Sweep
from polyarch.experiment.results.run import Comparison, Spread
from polyarch.report.complexity import complexity
from polyarch.report.effects import case_of, distinct, effects, failures, weighed, written
from polyarch.report.figures import PER_CORE, number, several
from polyarch.report.names import plain

_CLEAR = 1.1
"""Figures that differ by less than this factor count as equal."""


class Case(NamedTuple):
    """One case in which a claim is true or not."""

    name: str
    true: bool | None
    """None: undecided."""


Rule = Callable[[Sweep | Comparison], list[Case]]


class Ruling(NamedTuple):
    """The result for a claim."""

    result: str
    """``holds``, ``holds when``, ``does not hold`` or ``not decided``."""
    when: str = ""
    """The cases in which it holds."""


def ruled(rule: Rule, found: Sweep | Comparison, words: str = "") -> Ruling:
    """The result of all cases together.  ``words``: the phrase for a varied value, ``{} peers``."""
    cases, ordered = rule(found), False
    if isinstance(found, Comparison):
        words = "{} fails"
    else:
        words = f"run with {words or case_of(found.axis.parameter)}"
        ordered = all(case.name[:1].isdigit() for case in cases)
    decided = [case for case in cases if case.true is not None]
    true = [case for case in decided if case.true]
    if not true:
        return Ruling("does not hold" if cases and decided == cases else "not decided")
    if true == cases:
        return Ruling("holds")
    if isinstance(found, Comparison) and len(true) > len(decided) / 2:
        others = several((case.name for case in decided if not case.true), "or")
        return Ruling("holds when", f"any part but {others} fails")
    ranges = []
    for holds, row in groupby(cases, lambda case: case.true):
        names = [case.name for case in row]
        if holds:
            joined = ordered and len(names) > 1
            ranges += [f"{names[0]} to {names[-1]}"] if joined else names
    return Ruling("holds when", words.format(several(ranges, "or")))


# -- figures ------------------------------------------------------------------------------------------------


def _table(found: Sweep | Comparison, figure: str) -> list[tuple[str, list[Spread | None]]]:
    """For each value, the figure of each architecture."""
    if isinstance(found, Comparison):
        known = next((f for f in (*weighed(found), PER_CORE, *complexity(found)) if f.name == figure), None)
        values = [known.value(run) if known else None for run in found.runs]
        return [("", [None if value is None else Spread.of([value] * 2) for value in values])]
    rows = [found.of(name) for name in found.architectures]
    names = distinct(found.axis.values)
    return [(name, [row[at].figures.get(figure) for row in rows]) for at, name in enumerate(names)]


def _beyond(one: Spread | None, other: Spread | None) -> bool | None:
    """Whether the first is clearly greater than the other; None if undecided."""
    if one is None or other is None:
        return None
    if one.median <= _CLEAR * other.median:
        return False
    if min(len(one.runs), len(other.runs)) >= 3 and min(one.runs) > _CLEAR * max(other.runs):
        return True  # however much the rounds scatter
    return one.runs != other.runs and one.differs(other)


def more(figure: str) -> Rule:
    """The figure of the first architecture is clearly greater than that of the second."""
    return lambda found: [Case(name, _beyond(row[0], row[1])) for name, row in _table(found, figure)]


def less(figure: str) -> Rule:
    """The figure of the first architecture is clearly smaller than that of the second."""
    return lambda found: [Case(name, _beyond(row[1], row[0])) for name, row in _table(found, figure)]


def exceeds(figure: str, other: str) -> Rule:
    """One figure of an architecture is clearly greater than another."""

    def rule(found: Sweep | Comparison) -> list[Case]:
        pairs = zip(_table(found, figure), _table(found, other))
        return [Case(name, _beyond(row[0], others[0])) for (name, row), (_, others) in pairs]

    return rule


def grows(figure: str) -> Rule:
    """The figure is clearly greater than at the first value."""

    def rule(found: Sweep | Comparison) -> list[Case]:
        (_, first), *others = _table(found, figure)
        return [Case(name, _beyond(row[0], first[0])) for name, row in others]

    return rule


def stays(figure: str) -> Rule:
    """The figure is about the same as at the first value."""

    def rule(found: Sweep | Comparison) -> list[Case]:
        (_, first), *others = _table(found, figure)
        return [
            Case(name, None if None in apart else not any(apart))
            for name, row in others
            for apart in [(_beyond(row[0], first[0]), _beyond(first[0], row[0]))]
        ]

    return rule


def in_step(figure: str, share: float) -> Rule:
    """The figure grows with the parameter, by at least this share of proportional growth."""

    def rule(found: Sweep | Comparison) -> list[Case]:
        assert isinstance(found, Sweep)
        places = found.axis.places
        (_, (first, *_)), *others = _table(found, figure)
        return [
            Case(
                name,
                None
                if one is None or first is None
                else one.median >= share * first.median * place / places[0],
            )
            for place, (name, (one, *_)) in zip(places[1:], others)
        ]

    return rule


def slower(figure: str) -> Rule:
    """The figure grows less than half as fast as the parameter."""

    def rule(found: Sweep | Comparison) -> list[Case]:
        return [
            Case(case.name, None if case.true is None else not case.true)
            for case in in_step(figure, 0.5)(found)
        ]

    return rule


def at_most(figure: str, limit: float) -> Rule:
    """The figure of the first architecture does not exceed this limit in any round."""
    return lambda found: [
        Case(name, None if row[0] is None else max(row[0].runs) <= limit)
        for name, row in _table(found, figure)
    ]


def never(*figures: str) -> Rule:
    """All these figures of the first architecture are zero in every round."""

    def rule(found: Sweep | Comparison) -> list[Case]:
        return [
            Case(cases[0].name, False if False in truths else None if None in truths else True)
            for cases in zip(*(at_most(figure, 0)(found) for figure in figures))
            for truths in [[case.true for case in cases]]
        ]

    return rule


def at_least(figure: str, limit: float) -> Rule:
    """The figure of the first architecture does not fall below this limit in any round."""
    return lambda found: [
        Case(name, None if row[0] is None else min(row[0].runs) >= limit)
        for name, row in _table(found, figure)
    ]


# -- failures -----------------------------------------------------------------------------------------------


def _parts(found: Sweep | Comparison, at: int) -> Mapping[str, tuple[tuple[str, ...], bool, float | None]]:
    """For each part of an architecture: the operations that worked without it, whether any stopped, and the
    recovery time."""
    assert isinstance(found, Comparison)
    name = found.runs[at].architecture
    return {
        card.role: (card.working, card.single_point_of_failure, card.recovery_s)
        for card in found.blast_radius
        if card.architecture == name and card.way == "crash"
    }


def survives(*, partly: bool = False) -> Rule:
    """All operations work without the killed part; ``partly``: some do."""
    return lambda found: [
        Case(role, bool(working) if partly else not stops)
        for role, (working, stops, _) in _parts(found, 0).items()
    ]


def stops_without() -> Rule:
    """All operations stop without the killed part."""
    return lambda found: [
        Case(role, stops and not working) for role, (working, stops, _) in _parts(found, 0).items()
    ]


def recovers(within: float) -> Rule:
    """Everything works as before within this number of seconds."""
    return lambda found: [
        Case(role, seconds is not None and seconds <= within)
        for role, (_, _, seconds) in _parts(found, 0).items()
    ]


def exceptions(found: Sweep | Comparison, names: Sequence[str], case: str = "") -> tuple[str, ...]:
    """Single rounds that differ from a median of zero: sentences give medians, but one round can refute a
    claim."""
    if isinstance(found, Comparison):
        return ()
    return tuple(
        f"With {(case or case_of(found.axis.parameter)).format(value)}, {plain(name)} reached "
        f"{number(max(spread.runs))} in one round."
        for name in names
        for value, (spread, *_) in _table(found, name)
        if spread and spread.median == 0 < max(spread.runs)
    )


def evidence(found: Sweep | Comparison, names: Sequence[str], case: str = "") -> tuple[str, ...]:
    """The figures behind a ruling, in sentences; without names, the operations that work without each
    part."""
    if isinstance(found, Sweep):
        return (*effects(found, names, case), *exceptions(found, names, case))
    if "recovery" in names:
        return tuple(
            f"After one {role} was killed, {run.architecture} {how}."
            for at, run in enumerate(found.runs)
            for role, (_, _, seconds) in _parts(found, at).items()
            for how in ["did not recover" if seconds is None else f"recovered in {number(seconds)} s"]
        )
    if not names:
        pros, cons = failures(found)
        return tuple(f"{line[0].upper()}{line[1:]}." for line in (*pros, *cons))
    return tuple(
        f"{plain(figure.name).capitalize()}: {several(values)}."
        for figure in weighed(found)
        if figure.name in names
        for values in [[f"{written(figure, run)} with {run.architecture}" for run in found.runs]]
    )


# -- on this machine ----------------------------------------------------------------------------------------


def containers_against_machines(found: Sequence[Any]) -> tuple[Ruling, tuple[str, ...], tuple[str, ...]]:
    """From what the topic ``isolation`` has ``Found``: the ruling, its figures, and its timings."""
    costs, *_, escapes = found
    notes = costs.sentences[len(costs.rows) - 1 :]
    if len(costs.rows) < 2:
        raise ValueError(" ".join(notes).rstrip("."))
    rows: Sequence[Mapping[str, Any]] = costs.rows
    start, memory = ([row[name] for row in rows] for name in ("start (ms)", "memory (MB)"))
    reached = [sum(value is True for value in row.values()) for row in escapes.rows]
    parts = {"isolation": reached[::-1], "start-up time": start, "density": memory}
    if None in start:  # the virtual machines were emulated
        del parts["start-up time"]
    true = [name for name, (low, high) in parts.items() if high > _CLEAR * low]
    if 0 < len(true) < len(parts):
        ruling = Ruling("holds when", f"judged by {several(true, 'or')}")
    else:
        ruling = Ruling("holds" if true else "does not hold")
    figures = (
        f"A server takes {number(memory[0])} MB in a container and {number(memory[1])} MB in a virtual "
        "machine.",
        f"Of {len(escapes.rows[0]) - 1} attempts to reach a neighbour, {reached[0]} succeeded from the "
        f"container and {reached[1]} from the virtual machine; none of them attacks the kernel.",
        *notes,
    )
    if None in start:
        return ruling, figures, ()
    times = f"A container started in {number(start[0])} ms, a virtual machine in {number(start[1])} ms."
    return ruling, figures, (times,)
