"""Describes a comparison in sentences: the rules behind ``polyarch answer`` and ``polyarch claims``.

For a sweep: whether a figure grows, falls or stays constant with the varied parameter, and which architecture
has the lowest value where.  For architectures without a varied parameter: the advantages and disadvantages of
the first one, from its figures and from the effects of killing its parts.  Differences that the rounds cannot
confirm are not mentioned.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from itertools import groupby
from typing import NamedTuple

from polyarch.choosing.studies.sweep import Sweep
from polyarch.experiment.results.run import Comparison, RunRecord, Spread
from polyarch.report.figures import Figure, differ, figures_of, number, several
from polyarch.report.names import plain, unit_of
from polyarch.report.sweep import figures_of_sweep, labels_of

_CASES = {"rate": "{} operations a second", "latency": "links of {}"}
"""Phrases for the values of varied parameters, unless they are counts."""
_WORTH = 1.1
"""Minimum factor for a difference that is mentioned."""
_MOST = 3
"""Maximum number of figures in one sentence."""


def _many(name: str) -> bool:
    """Whether the noun is a plural: ``hops``, ``messages per operation``, but not ``success``."""
    head = re.split(
        r" (?:per|of|that|until|written|without|reordered|declared|assigned|caught) ", plain(name)
    )[0]
    return head.endswith("s") and not head.endswith("ss")


def _times(factor: float) -> str:
    return f"{float(f'{factor:.2g}'):,g}"


def case_of(parameter: str) -> str:
    """``{} servers``, ``ttl = {}``"""
    counted = parameter.endswith("s") and not parameter.endswith("ss")
    return f"{{}} {parameter}" if counted else _CASES.get(parameter, f"{parameter} = {{}}")


def _amount(value: float, unit: str) -> str:
    return f"{number(value)}{'' if unit.startswith('/') else ' '}{unit}".rstrip()


# -- while something is varied ------------------------------------------------------------------------------


class _Column(NamedTuple):
    """The contestants at one value, or the values themselves if they are not numbers."""

    case: str
    spreads: Mapping[str, Spread]


def effects(sweep: Sweep, names: Sequence[str], case: str = "") -> tuple[str, ...]:
    """One or two sentences on these figures.  ``case``: the phrase for a value, ``{} peers``."""
    known = {figure.name: figure for figure in figures_of_sweep(sweep)}
    figures = [known[name] for name in names if name in known]
    case = case or case_of(sweep.axis.parameter)
    short = distinct(sweep.axis.values)
    ordered = bool(sweep.axis.places) or all(re.match(r"[\d.]", value) for value in short)
    if len(sweep.architectures) == 1 and ordered:
        return _changes(sweep, figures, short, case)
    said, open_, same, labels = list[str](), list[str](), list[str](), labels_of(sweep.architectures)
    for figure in figures:
        if len(sweep.architectures) == 1:
            alone = {v: p.figures.get(figure.name) for v, p in zip(short, sweep.points)}
            columns = [_Column("", {name: spread for name, spread in alone.items() if spread})]
        else:
            columns = [
                _Column(value, {
                    label: spread
                    for name, label in zip(sweep.architectures, labels)
                    if (spread := sweep.of(name)[at].figures.get(figure.name))
                })
                for at, value in enumerate(short)
            ]  # fmt: skip
        said += _leading(figure, columns, case)
        open_ += _undecided(figure, columns, case)
        value, *others = {spread.median for column in columns for spread in column.spreads.values()} or [0, 1]
        if not others:
            name, verb = plain(figure.name).capitalize(), "are" if _many(figure.name) else "is"
            same.append(f"{name} {verb} {_amount(value, unit_of(figure))} in each case.")
    return tuple(said[:2] or open_[:1] or same[:1]) or ("The rounds show no difference.",)


def distinct(values: Sequence[str]) -> list[str]:
    """The differing parts of the values: for ``crash:10%:peer@0.1`` and ``crash:50%:peer@0.1``, ``10%`` and
    ``50%``."""
    parts = [re.split(r"[:@-]", value) for value in values]
    if len({len(words) for words in parts}) > 1:
        return list(values)
    differing = [at for at, words in enumerate(zip(*parts)) if len(set(words)) > 1]
    return [":".join(words[at] for at in differing) for words in parts]


def _changes(sweep: Sweep, figures: Sequence[Figure], short: Sequence[str], case: str) -> tuple[str, ...]:
    """The figures that grow or fall, and those that do not change."""
    moved, same, open_ = [], [], []
    for figure in figures:
        row = [point.figures.get(figure.name) for point in sweep.points]
        first, last = row[0], row[-1]
        if first is None or last is None:
            continue
        name, unit = plain(figure.name), unit_of(figure)
        apart = first.differs(last)
        if extreme := _extreme(row, short):
            moved.append(f"{name} {'are' if _many(figure.name) else 'is'} {extreme} {unit}".rstrip(" ") + ")")
        elif first.runs == last.runs or apart is False or (apart is None and _near(first, last)):
            about = "about " if apart is None and first.runs != last.runs else ""
            stays = "stay" if _many(figure.name) else "stays"
            same.append(f"{name} {stays} at {about}{_amount(last.median, unit)}")
        elif apart:
            grows = last.median > first.median
            verb = ("grow" if grows else "fall") + "s" * (not _many(figure.name))
            times = last.median / first.median if first.median > 0 and unit != "%" else 0.0
            factor = f" {_times(times)} times," if times >= _WORTH else ""
            moved.append(f"{name} {verb}{factor} from {number(first.median)} to {_amount(last.median, unit)}")
        else:
            may = "grow" if last.median > first.median else "fall"
            open_.append(f"{name} may {may}, from {number(first.median)} to {_amount(last.median, unit)}")
    same += open_
    range_ = case.format(f"{short[0]} to {short[-1]}")
    said = [f"With {range_}, {several(moved[:_MOST])}."] if moved else []
    if same:
        text = several(same[:_MOST])
        said.append(f"{text[0].upper()}{text[1:]}." if moved else f"With {range_}, {text}.")
    return tuple(said) or (f"With {range_}, the rounds show no change.",)


def _near(one: Spread, other: Spread) -> bool:
    """Whether the difference between two figures is irrelevant."""
    least, most = sorted((one.median, other.median))
    return most < _WORTH * least or number(least) == number(most)


def _extreme(row: Sequence[Spread | None], short: Sequence[str]) -> str:
    """``highest at 64 (9 instead of 2 to 3``, if the extreme value is between the ends."""
    there = [(spread, value) for spread, value in zip(row, short) if spread is not None]
    ends = sorted((there[0][0], there[-1][0]), key=lambda spread: spread.median)
    for pick, end, word in (max, ends[1], "highest"), (min, ends[0], "lowest"):
        spread, value = pick(there, key=lambda pair: pair[0].median)
        high, low = max(spread.median, end.median), min(spread.median, end.median)
        if high > _WORTH * low and spread.differs(end):
            others = " to ".join(dict.fromkeys(number(one.median) for one in ends))
            return f"{word} at {value} ({number(spread.median)} instead of {others}"
    return ""


def _leading(figure: Figure, columns: Sequence[_Column], case: str) -> list[str]:
    """The architecture with the lowest figure (or highest, if that is better), and the range of values where
    this holds."""
    most = figure.better == "high"
    word = {
        (True, True): "most",
        (True, False): "fewest",
        (False, True): "highest",
        (False, False): "lowest",
    }[_many(figure.name), most]
    parts: list[str] = []
    runs = [(who, list(there)) for who, there in groupby(columns, lambda c: _ahead(c.spreads, most))]
    for who, there in runs:
        if not who:
            continue
        ahead = (max if most else min)(there[-1].spreads[name].median for name in who)
        behind = sorted(s.median for name, s in there[-1].spreads.items() if name not in who)
        others = " to ".join(dict.fromkeys(map(number, (behind[0], behind[-1]))))
        values = f"({number(ahead)} instead of {_amount_of(others, unit_of(figure))})"
        has = "have" if len(who) > 1 else "has"
        what = f" {has} the {word} {plain(figure.name)}" if not parts else ""
        ends = " to ".join(dict.fromkeys((there[0].case, there[-1].case)))
        where = f" with {in_case(case, ends)}" if there[0].case else ""
        parts.append(f"{several(who)}{what}{where} {values}")
    return [f"{'; '.join(parts)}."] if parts else []


def _undecided(figure: Figure, columns: Sequence[_Column], case: str) -> list[str]:
    """The largest difference that is uncertain because the rounds vary too much."""
    values = [[spread.median for spread in column.spreads.values()] or [0.0] for column in columns]
    column = columns[max(range(len(columns)), key=lambda at: max(values[at]) - min(values[at]))]
    medians = {name: number(spread.median) for name, spread in column.spreads.items()}
    if len(set(medians.values())) < 2:
        return []
    each = several(
        [f"{value} {unit_of(figure)}".rstrip() + f" for {name}" for name, value in medians.items()]
    )
    where = f" with {in_case(case, column.case)}" if column.case else ""
    return [f"The rounds scatter too much to be sure of {plain(figure.name)}{where}: {each}."]


def in_case(case: str, value: str) -> str:
    """``10 records``, ``1 record``"""
    text = re.sub(r"^(1 \w+)ies\b", r"\1y", case.format(value))
    return re.sub(r"^1 ((?:\w+ )??\w+?)(?:(?<=ss|sh|ch)e)?s\b", r"1 \1", text) if value == "1" else text


def _amount_of(text: str, unit: str) -> str:
    return f"{text}{'' if unit.startswith('/') else ' '}{unit}".rstrip()


def _ahead(spreads: Mapping[str, Spread], most: bool) -> tuple[str, ...]:
    """Those before the first that is clearly behind the best; empty if there is none."""
    if len(spreads) < 2:
        return ()
    ranked = sorted(spreads, key=lambda name: spreads[name].median, reverse=most)
    top = spreads[ranked[0]]
    apart = [
        at for at, name in enumerate(ranked) if spreads[name].runs != top.runs and spreads[name].differs(top)
    ]
    return tuple(name for name in spreads if name in ranked[: apart[0]]) if apart else ()


# -- without a varied parameter --------------------------------------------------------------------------


class Balance(NamedTuple):
    """The advantages and disadvantages of an architecture."""

    pros: list[str]
    cons: list[str]


_PARTS = Figure("processes", "", "low", lambda run: run.processes or sum(run.nodes.values()))
_WEIGHED = ("saturation throughput", "latency p50", "messages per operation")


def balance(comparison: Comparison) -> Balance:
    """Compare the first architecture with the second one, if there is one."""
    run, *others = comparison.runs
    pros, cons = failures(comparison)
    if run.operations.attempted and not run.correct:
        wrong = [verdict.name for verdict in run.verdicts if verdict.holds is False]
        cons.append(f"violated: {several(wrong)}" if wrong else "some operation never succeeds")
    for figure in weighed(comparison) if others else ():
        line, good = _weighed(figure, run, others[0])
        if line:
            (pros if good else cons).append(line)
    return Balance(pros, cons)


def written(figure: Figure, run: RunRecord) -> str:
    """``8,527/s``, ``3.08 ms``"""
    value = figure.value(run)
    return "unknown" if value is None else _amount(value, unit_of(figure))


def weighed(comparison: Comparison) -> list[Figure]:
    """The figures that count as advantages or disadvantages."""
    names = {*_WEIGHED, *(measure.name for measure in comparison.measures)}
    return [*(figure for figure in figures_of(comparison) if figure.name in names), _PARTS]


def _weighed(figure: Figure, run: RunRecord, other: RunRecord) -> tuple[str, bool]:
    """``3 times the median latency (7.2 instead of 2.4 ms)``, and whether that is an advantage."""
    one, two = figure.value(run), figure.value(other)
    spreads = figure.spread(run), figure.spread(other)
    if one is None or two is None or one == two or (all(spreads) and not differ(figure, run, other)):
        return "", False
    more, name, unit = one > two, plain(figure.name), unit_of(figure)
    good = more == (figure.better == "high")
    if min(one, two) <= 0 or unit == "%" or figure.name == "processes":
        name = name.removesuffix("es") if one == 1 and figure.name == "processes" else name
        return f"{number(one)} {unit + ' ' if unit == '%' else ''}{name} instead of {number(two)}", good
    times = one / two
    if 1 / _WORTH < times < _WORTH:
        return "", good
    adjective = ("more" if more else "fewer") if _many(figure.name) else ("higher" if more else "lower")
    how = f"{_times(times)} times the" if times >= 2 else f"{abs(100 * times - 100):.0f} % {adjective}"
    return f"{how} {name} ({number(one)} instead of {_amount(two, unit)})", good


def failures(comparison: Comparison) -> Balance:
    """The operations that work without each part of the first architecture, and the parts that everything
    depends on."""
    run, *others = comparison.runs[:2]
    own_cards = [card for card in comparison.blast_radius if card.architecture == run.architecture]
    kinds = {kind: None for card in own_cards for kind in (*card.working, *card.stopped, *card.withheld)}
    nodes = {one.architecture: one.nodes for one in (run, *others)}
    whole: list[str] = []
    partly: dict[str, list[str]] = {}
    vital: dict[str, list[str]] = {one.architecture: [] for one in (run, *others)}
    for card in comparison.blast_radius:
        if card.way != "crash" or card.architecture not in vital:
            continue
        role = f"one {card.role}" if nodes[card.architecture].get(card.role, 1) > 1 else card.role
        if card.stops_everything:
            vital[card.architecture].append(role)
        elif card.architecture == run.architecture and kinds.keys() <= set(card.working) - set(card.partly):
            whole.append(f"any {role}" if role.startswith("one ") else role)
        elif card.architecture == run.architecture:
            for kind in card.working:
                partly.setdefault(f"some {kind}" if kind in card.partly else kind, []).append(role)
    pros = [f"everything works without {several(whole, 'or')}"] if whole else []
    for roles, those in groupby(sorted(partly, key=partly.__getitem__), partly.__getitem__):
        alike = list(those)
        pros.append(f"{several(alike)} requests work without {several(roles, 'or')}")
    own, cons = vital.pop(run.architecture), []
    for name, roles in vital.items():
        if own and roles:
            cons = [f"everything stops without {several(own, 'or')} ({name}: without {several(roles, 'or')})"]
        elif roles and all(card.working for card in own_cards):
            pros.append(f"no part whose loss stops everything ({name}: {several(roles)})")
    if own and not cons:
        cons = [f"everything stops without {several(own, 'or')}"]
    return Balance(pros, cons)


def in_short(comparison: Comparison, found: Balance) -> tuple[str, ...]:
    """Advantages and disadvantages in two sentences: the first item of each, and the first one with a
    figure."""
    name = comparison.runs[0].architecture

    def most(lines: Sequence[str]) -> str:
        figures = [line for line in lines[1:] if line[0].isdigit()]
        joined = " and " if lines and lines[0][0].isdigit() else ", and it has "
        return joined.join([*lines[:1], *figures[:1]]) or "nothing that was measured"

    good, bad = most(found.pros), most(found.cons)
    return (f"For {name}: {good}. Against it: {bad}.",)
