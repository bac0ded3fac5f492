"""Generates the answers of runs and comparisons from their figures.

An answer states only measured facts.  A system with wrong results is never the best; systems that the rounds
cannot distinguish are not ranked, and the answer says so.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence

import msgspec

from polyarch.core.job import Measure
from polyarch.core.system import NO_EXCEPTION
from polyarch.experiment.results.backlog import grows
from polyarch.experiment.results.run import (
    BlastRadius,
    Comparison,
    RunRecord,
    evidence_of,
    never,
    why_inconclusive,
)
from polyarch.experiment.results.targets import Judged, decided
from polyarch.experiment.results.utilisation import FULL, fullest, in_words
from polyarch.report import silence
from polyarch.report.figures import (
    CLIENTS,
    PER_CORE,
    PERCENTILES,
    PILING,
    PROCESSOR,
    SATURATION,
    Figure,
    best,
    counted,
    differ,
    latency_of_kind,
    main_kinds,
    measured,
    number,
    percent,
    plain_name,
    several,
    singular,
    stops,
    unsustained,
    write,
)
from polyarch.report.own_system.setups import WORKS, breakage
from polyarch.report.tradeoffs import Gap, contrast, gaps_of, price, widest

_SCATTERED = 0.1
"""Relative variation above which a figure is given with its range."""
_CLEAR = 1.15
"""Ratio from which two single measurements of the maximum throughput differ."""
_MOST = 2
"""Maximum number of kinds of failure in one line."""


def answer(comparison: Comparison) -> tuple[str, ...]:
    """The architecture that does the job best, and whether any survives the loss of a part."""
    runs = comparison.runs
    wrong = [
        f"{run.architecture} gives wrong results ({', '.join(broken) or 'it never did ' + several(lost)})."
        for run in runs
        if (broken := _broken(run)) or (lost := never(run.operations_by_kind))
        if broken or not breakage(run)
    ]
    wrong += [f"{run.architecture} breaks the application: {why}." for run in runs if (why := breakage(run))]
    right = [run for run in runs if run.correct]
    met = targets({run.architecture: run.targets for run in runs})
    if len(right) == 1 < len(runs):  # nothing to rank it with
        speed = f": {told}" if (told := "; ".join(_speed(right[0]))) else ""
        ranking = [f"Only {right[0].architecture} violates nothing{speed}."]
    else:
        ranking = _ranking(right, comparison.measures, gaps_of(comparison))
    costs = [*_cheapest(right), *unsustained(right), *_otherwise(comparison)]
    unsure = [said for run in runs for said in inconclusive(run.architecture, [run])]
    return (*wrong, *met, *ranking, *costs, *_survival(comparison), *_not_killed(comparison), *unsure)


def inconclusive(name: str, runs: Sequence[RunRecord]) -> list[str]:
    """The reason for exit code 3, if these rounds have it.  Targets state their own reasons."""
    is_open = any(run.exit_code == 3 and not decided(run.targets) for run in runs)
    why = why_inconclusive(*evidence_of(runs)) if is_open else ""
    return [f"The result of {name} is inconclusive: {why}."] if why else []


def _broken(run: RunRecord) -> list[str]:
    return [
        f"violated: {verdict.name}" for verdict in run.verdicts if verdict.broken and verdict.name != WORKS
    ]


def targets(judged: Mapping[str, Sequence[Judged]]) -> list[str]:
    """Whether the targets are met, by name of the tested system: ``p99<50ms is met (3.74 ms).``"""
    said = []
    for at, target in enumerate(next(iter(judged.values()), ())):
        found = {name: one[at] for name, one in judged.items()}
        if len(found) == 1:
            if target.met and any(
                one.target == f"findings.{target.target}" for one in next(iter(judged.values()))
            ):
                continue  # lost=0 is about requests and about data, and gets one verdict
            value = (
                f" ({number(target.measured)} {target.unit}".rstrip() + ")"
                if target.measured is not None
                else ""
            )
            reason = f": {target.reason}" if target.reason else ""
            words = {True: "is met", False: "is MISSED", None: f"was not measured{reason}"}
            said.append(f"{target.target} {words[target.met]}{value}.")
            continue
        groups = {
            words: [name for name, one in found.items() if one.met is met]
            for met, words in ((True, "met by"), (False, "missed by"), (None, "not measured for"))
        }
        told = [f"{words} {several(names)}" for words, names in groups.items() if names]
        reasons = "; ".join(dict.fromkeys(one.reason for one in found.values() if one.reason))
        said.append(f"{target.target} is {', '.join(told)}{': ' * bool(reasons)}{reasons}.")
    return said


# -- the best -------------------------------------------------------------------------------------------


def _ranking(runs: Sequence[RunRecord], measures: Sequence[Measure], gaps: Sequence[Gap]) -> list[str]:
    """Ranking by maximum load if that was measured, otherwise by the first of the job's own figures that
    differs; and the fastest one, if that is another.  The largest difference comes first, and the winner's
    price last."""
    if len(runs) < 2:
        return [f"{line[0].upper()}{line[1:]}." for run in runs if (line := "; ".join(_speed(run)))]
    load = next((f for f in (SATURATION, CLIENTS) if any(f.value(run) for run in runs)), None)
    own = next((f for f in map(measured, measures) if len(best(f, runs)) == 1), None)
    kinds = main_kinds(runs)
    # The median of several kinds of operation is that of the most frequent, or jumps between two.
    known = [
        f for f in PERCENTILES[: 2 if len(kinds) > 1 else 3] if all(f.value(run) is not None for run in runs)
    ]
    quick = next(
        (f for f in known if all(f.spread(run) is not None for run in runs)), next(iter(known), None)
    )
    first = load or own
    said = [_ahead(first, runs) if first is own else _best(first, runs)] if first else []
    ahead = best(first, runs) if first else frozenset()
    by_kind = {kind: best(latency_of_kind(kind), runs) for kind in kinds}
    if fastest := _fastest(by_kind if len(kinds) > 1 or quick is None else {}, runs):
        said += [] if set(by_kind.values()) == {ahead} else [fastest]
    elif quick and (not first or (len(fast := best(quick, runs)) == 1 and fast != ahead)):
        said.append(_best(quick, runs))
    elif not first and kinds:
        said.append(_best(latency_of_kind(kinds[-1]), runs))
    winners = ahead or (frozenset().union(*by_kind.values()) if fastest or not quick else best(quick, runs))
    gap = widest(gaps)
    if gap is not None and first is not None and gap.figure.name == first.name:
        gap = None  # the ranking has its values
    paid = price(runs[min(winners)].architecture, gaps, gap) if len(winners) == 1 else ""
    return [*([contrast(gap)] if gap else []), *said, *filter(None, [paid])]


def _fastest(by_kind: Mapping[str, frozenset[int]], runs: Sequence[RunRecord]) -> str:
    """The fastest for reads and for writes, from the best for each kind; empty if there is none."""

    def took(at: int, kind: str) -> str:
        return f"{number(latency_of_kind(kind).value(runs[at]) or 0.0)} ms"

    clear = {kind: min(those) for kind, those in by_kind.items() if len(those) == 1}
    if len(clear) == len(by_kind) and len(set(clear.values())) == 1:
        times = ", ".join(f"{kind} {took(at, kind)}" for kind, at in clear.items())
        return f"{runs[min(clear.values())].architecture} answers fastest ({times})."
    told = [
        f"{runs[at].architecture} answers {kind} fastest ({took(at, kind)})" for kind, at in clear.items()
    ]
    return f"{'; '.join(told)}." if told else ""


def _ahead(figure: Figure, runs: Sequence[RunRecord]) -> str:
    """The best by a job's own figure, and the next one: such figures have no range, so the lead must show."""
    known = [run for run in runs if figure.value(run) is not None]
    first, second, *_ = sorted(known, key=lambda run: figure.value(run) or 0, reverse=figure.better == "high")
    return (
        f"{first.architecture} is best by {plain_name(figure)} ({_amount(figure, first)}), "
        f"ahead of {second.architecture} ({_amount(figure, second)})."
    )


def _best(figure: Figure, runs: Sequence[RunRecord]) -> str:
    """``replicated handles the most load (3,950/s).``"""
    winners = sorted(best(figure, runs))
    known = [run for run in runs if figure.value(run) is not None]
    if figure in (SATURATION, CLIENTS):
        does, do, same = "handles the most load", "handle the most load", "handle the same load"
    else:
        does, do, same = "answers fastest", "answer fastest", "answer equally fast"
    if len(winners) == 1:
        winner = runs[winners[0]]
        on = (
            f" on {counted(winner.cores, 'core')}" if winner.cores and figure in (SATURATION, CLIENTS) else ""
        )
        return f"{winner.architecture} {does} ({_amount(figure, winner)}{on})."
    tied = [runs[at] for at in winners] or known
    names = several([run.architecture for run in tied])
    amounts = several([_amount(figure, run) for run in tied])
    if len(tied) > 2:  # the table has each
        values = sorted(figure.value(run) or 0.0 for run in tied)
        amounts = f"{number(values[0])} to {number(values[-1])}{_unit(figure)}"
    if figure in (SATURATION, CLIENTS) and (cores := sorted({run.cores for run in tied if run.cores})):
        amounts += f", on {f'{cores[0]} to ' * (len(cores) > 1)}{counted(cores[-1], 'core')}"
    if len(known) < 2:
        return f"{names} {does} that was measured ({amounts})."
    if all(differ(figure, tied[0], other) is False for other in tied[1:]):
        return f"{names} {do if winners else same} ({_amount(figure, tied[0])})."
    rounds = min(len(s.runs) if (s := figure.spread(run)) else 1 for run in tied)
    many = f"{rounds} rounds" if rounds > 1 else "one round"
    if winners:
        return f"{names} {do} ({amounts}); {many} cannot rank them."
    return f"{many[0].upper()}{many[1:]} cannot tell which of {names} {does} ({amounts})."


def _amount(figure: Figure, run: RunRecord) -> str:
    """``3,950/s``, ``p99 5.4 ms``; with the variation if that is large."""
    value, spread = figure.value(run), figure.spread(run)
    if value is None:
        return "not measured"
    name, unit = figure.name.rpartition(" ")[2] + " " if figure.sampled else "", _unit(figure)
    scatter = spread.plus_minus / value if spread is not None and value else 0.0
    return f"{name}{number(value)}{unit}" + (f" ± {percent(scatter)}" if scatter >= _SCATTERED else "")


def _unit(figure: Figure) -> str:
    return figure.unit if figure.unit.startswith("/") else f" {figure.unit}".rstrip()


# -- the price ------------------------------------------------------------------------------------------


def _cheapest(runs: Sequence[RunRecord]) -> list[str]:
    """The one that does most with a core; if that was not measured, the one with the fewest cores."""
    if winners := [runs[at] for at in sorted(best(PER_CORE, runs))]:
        values = sorted(PER_CORE.value(run) or 0.0 for run in winners)
        each = " to ".join(dict.fromkeys(map(number, (values[0], values[-1]))))
        names = several([run.architecture for run in winners])
        # A live system seldom keeps all of its cores busy, so only the time that it used is counted.
        unit = "/s per core" if winners[0].runtime == "sim" else " operations per second of processor time"
        return [f"{names} {'are' if len(winners) > 1 else 'is'} cheapest ({each}{unit})."]
    cores = sorted({run.cores for run in runs if run.cores})
    fewest = [run.architecture for run in runs if cores and run.cores == cores[0]]
    if len(cores) < 2 or len(fewest) > 2:
        return []
    others = f"{cores[1]}{' or more' * (len(cores) > 2)}"
    return [
        f"{several(fewest)} need{'s' * (len(fewest) == 1)} {counted(cores[0], 'core')} instead of {others}."
    ]


def _otherwise(comparison: Comparison) -> list[str]:
    """The conditions under which a rival catches up."""
    ahead = [comparison.runs[at].architecture for at in best(SATURATION, comparison.runs)]
    said = []
    for one in comparison.rematches:
        figures = f"({number(one.rival_per_s)}/s against {number(one.leader_per_s)}/s)"
        if one.unsustained:
            who = "neither can" if one.unsustained[1:] else f"{one.unsustained[0]} cannot"
            figures += f", but {who} sustain that: {PILING}"
        if one.rival_per_s > _CLEAR * one.leader_per_s:
            said.append(f"With {one.change}, {one.rival} handles more than {one.leader} {figures}.")
        elif _CLEAR * one.rival_per_s > one.leader_per_s and ahead and one.rival not in ahead:
            said.append(f"With {one.change}, {one.rival} catches up with {one.leader} {figures}.")
    return said


def _price_of(name: str, runs: Sequence[RunRecord]) -> str:
    """What an operation costs there, relative to the cheapest; empty if that is unknown or similar."""
    known = {run.architecture: value for run in runs if run.correct and (value := PER_CORE.value(run))}
    cheapest = max(known, key=known.__getitem__, default=name)
    if name not in known or known[cheapest] < _CLEAR * known[name]:
        return ""
    return (
        f", at {float(f'{known[cheapest] / known[name]:.2g}'):g} times the cores per operation of {cheapest}"
    )


# -- failures -----------------------------------------------------------------------------------------


def _unexercised(cards: Iterable[BlastRadius]) -> list[str]:
    """The systems that seem to survive every kill, although no operation was tried during one of them,
    or its verdict was withheld."""
    cards = [card for card in cards if card.way == "crash"]
    weak = {card.architecture for card in cards if card.single_point_of_failure}
    idle = (
        card.architecture
        for card in cards
        if card.withheld or (card.restart_s is not None and not card.working)
    )
    return [name for name in dict.fromkeys(idle) if name not in weak]


def _survival(comparison: Comparison) -> list[str]:
    """Whether they continue to work when any one process is killed."""
    if idle := _unexercised(comparison.blast_radius):
        rest = tuple(card for card in comparison.blast_radius if card.architecture not in idle)
        why = "no operation met an outage; raise --rate"
        if unsteady := {card.architecture for card in comparison.blast_radius if card.withheld} & {*idle}:
            idle, why = sorted(unsteady), "the measurements were inconclusive; repeat them on a quiet machine"
            rest = tuple(card for card in comparison.blast_radius if card.architecture not in idle)
        return [
            *_survival(msgspec.structs.replace(comparison, blast_radius=rest)),
            f"The survival of {several(idle)} was not tested: {why}.",
        ]
    weak: dict[str, dict[str, None]] = {}
    for card in comparison.blast_radius:
        roles = weak.setdefault(card.architecture, {})
        if card.single_point_of_failure and card.way == "crash":
            roles[card.role] = None
    if not weak:
        return []
    sturdy, many = [name for name, roles in weak.items() if not roles], len(weak)
    all_ = {1: next(iter(weak)), 2: "Both"}.get(many, f"All {_WORDS.get(many, many)}")
    lossy = list({c.architecture: None for c in comparison.blast_radius if c.partly and c.way == "crash"})
    lossy = [name for name in lossy if name in sturdy]
    partly = [f"But with {several(lossy)}, some operations fail or wait while it is down."] if lossy else []
    silent = silence.survival(comparison, sturdy)
    if len(sturdy) == many:
        return [f"{all_} survive{'s' if many == 1 else ''} the loss of any one process.", *partly, *silent]
    if sturdy:
        survive, cost = ("survive", "") if sturdy[1:] else ("survives", _price_of(sturdy[0], comparison.runs))
        return [f"Only {several(sturdy)} {survive} the loss of any one process{cost}.", *partly, *silent]
    first, *others = weak.values()
    if common := [role for role in first if all(role in roles for roles in others)]:
        none = {1: f"{all_} does not survive", 2: "Neither survives"}.get(
            many, f"None of the {_WORDS.get(many, many)} survives"
        )
        return [f"{none} losing its {several(common, 'or')}.", *silent]
    return [f"{all_} have a single point of failure.", *silent]


def _not_killed(comparison: Comparison) -> list[str]:
    """The systems whose turn had not come when Ctrl-C ended the kills."""
    killed = {card.architecture for card in comparison.blast_radius}
    left = [run.architecture for run in comparison.runs if run.interrupted and run.architecture not in killed]
    return [f"It was interrupted before the kills of {several(left)} were over."] if killed and left else []


_WORDS = {3: "three", 4: "four", 5: "five", 6: "six", 7: "seven", 8: "eight", 9: "nine"}


def stop(what: str) -> str:
    """``checkout stops``, ``browse and checkout stop``"""
    return f"{what} stop{'' if ' and ' in what else 's'}"


# -- a line for each architecture -----------------------------------------------------------------------


def sentences(comparison: Comparison) -> tuple[str, ...]:
    """One line for each run, in the order of the runs."""
    c = comparison
    return tuple(sentence(run, c.blast_radius, c.measures) for run in c.runs)


def sentence(run: RunRecord, cards: Sequence[BlastRadius] = (), measures: Sequence[Measure] = ()) -> str:
    """The maximum load and its limit, the latency, the memory, and critical parts."""
    own = [card for card in cards if card.architecture == run.architecture]
    parts = [
        *_wrong(run),
        *in_own_words(run, measures),
        *_speed(run),
        *_behind(run),
        *(
            [f"{_amount(PROCESSOR, run)} of processor time per operation"]
            if PROCESSOR.value(run) is not None
            else []
        ),
        *([f"{number(run.memory_mb)} MB"] if run.memory_mb is not None else []),
        *_unsuccessful(run),
        *_partition(run),
        *_weak(own),
    ]
    return f"{run.architecture}: {'; '.join(parts) or 'nothing was measured'}."


def _wrong(run: RunRecord) -> list[str]:
    lax = [verdict.name for verdict in run.verdicts if verdict.holds is False and not verdict.promised]
    lax = [name for name in lax if name != WORKS]
    return [
        *(["it BREAKS the application"] if breakage(run) else []),
        *(f"WRONG, {broken}" for broken in _broken(run)),
        *(f"WRONG, {kind} never succeeded" for kind in never(run.operations_by_kind)),
        *([f"violated, but not promised: {several(lax)}"] if lax else []),
    ]


def weaknesses(run: RunRecord, cards: Sequence[BlastRadius]) -> str:
    """What no column of figures shows: wrong results, the limit, and critical parts."""
    full = fullest(run.saturation_utilisation)
    limit = [f"limited by {in_words(full.role, full.part, run.nodes)}"] if full and full.share >= FULL else []
    own = [card for card in cards if card.architecture == run.architecture]
    said = "; ".join(
        [*_wrong(run), *limit, *_behind(run), *_unsuccessful(run), *_partition(run), *_weak(own)]
    )
    return f"{said[:1].upper()}{said[1:]}." if said else ""


def in_own_words(run: RunRecord, measures: Sequence[Measure]) -> list[str]:
    """The job's own figures, in its own words, if they are relevant."""
    figures = [(measure, measured(measure)) for measure in measures]
    return [
        singular(measure.words.format(f"{write(figure, run)}{' %' if measure.unit == '%' else ''}"))
        for measure, figure in figures
        if figure.value(run)
    ]


def _speed(run: RunRecord) -> list[str]:
    """The maximum load and the latency."""
    parts = []
    full = fullest(run.saturation_utilisation)
    if SATURATION.value(run) is not None:
        limit = (
            f", limited by {in_words(full.role, full.part, run.nodes)}" if full and full.share >= FULL else ""
        )
        parts.append(f"handles {_amount(SATURATION, run)}{limit}")
    elif CLIENTS.value(run) is not None:
        parts.append(f"handles {_amount(CLIENTS, run)} with {number(run.clients or 0)} clients")
    if run.latency_ms is not None:
        known = next((f for f in PERCENTILES if f.value(run) is not None), None)
        mean = f"mean {number(run.latency_ms.mean)} ms, of {counted(run.latency_ms.count, 'answer')}"
        parts.append(f"latency {_amount(known, run) if known else mean}")
    return parts


def _behind(run: RunRecord) -> list[str]:
    """The lowest load at which accepted work piles up."""
    loads = {"the stated load": run.backlog, "saturation": run.saturation_backlog}
    return [f"accepted work piles up at {load}" for load, backlog in loads.items() if grows(backlog)][:1]


def _unsuccessful(run: RunRecord) -> list[str]:
    """Operations that did not succeed."""
    done = run.operations
    words = [f"{number(done.failed)} of {number(done.attempted)} operations failed"] if done.failed else []
    if done.unknown:
        of = "" if done.failed else f" of {number(done.attempted)} operations"
        words.append(f"the outcome of {number(done.unknown)}{of} is unknown")
    return words


def _partition(run: RunRecord) -> list[str]:
    """What worked on each side of a partition, conflicting writes, and the latency without the partition."""
    metrics = run.metrics
    answered = [
        f"clients with {metrics[side]} got answers to {_each(metrics[f'{side}_answered'], 100, ' %')}"
        for side in ("side_1", "side_2")
        if metrics.get(f"{side}_answered")
    ]
    if not answered:
        return []
    both = metrics.get("keys_written_on_both_sides")
    parts = [f"during the partition {' and '.join(answered)}"]
    if both:
        again = metrics.get("agreed_again_after_s")
        healed = "did not agree again" if again is None else f"agreed again {number(again)} s after it"
        parts.append(f"{number(both)} keys were written on both sides, which {healed}")
    elif both is not None:
        parts.append("no key was written on both sides")
    before = metrics.get("side_2_p50_before_ms")
    if before:
        parts.append(f"without a partition the median was {_each(before, 1, ' ms')}")
    return parts


def _each(figures: Mapping[str, float], factor: float, unit: str) -> str:
    """``get 67 %, put 75 %``"""
    return ", ".join(f"{kind} {number(round(value * factor, 1))}{unit}" for kind, value in figures.items())


def _weak(cards: Sequence[BlastRadius]) -> list[str]:
    """``everything stops without front; checkout stops without orders or payments``"""
    stopped: dict[str, dict[str, None]] = {}
    for card in cards:
        if card.single_point_of_failure:
            stopped.setdefault(stops(card), {})[card.role] = None
    whole = stopped.pop("everything", {})
    lines = [f"everything stops without {several(whole, 'or')}"] if whole else []
    if len(stopped) > _MOST:  # the table of failures lists them all
        some = {role: None for roles in stopped.values() for role in roles}
        lines.append(f"some operations stop when one of {len(some)} {'other ' if whole else ''}parts fails")
    else:
        lines += [f"{stop(what)} without {several(roles, 'or')}" for what, roles in stopped.items()]
        if partly := {card.role: None for card in cards if card.partly and not card.single_point_of_failure}:
            lines.append(f"some operations fail or wait without {several(partly, 'or')}")
    unknown = {card.role: None for card in cards if card.withheld}
    if lines and unknown:  # without other lines, the answer says that survival was not tested
        lines.append(f"the full effect of losing {several(unknown, 'or')} is not known")
    return lines or (["keeps working without any one process"] if cards and not _unexercised(cards) else [])


def _far(run: RunRecord) -> list[str]:
    """Why nothing of a kind was answered in time, if its parts are in several regions."""
    places = {role: regions for role, regions in run.regions.items() if role != "client"}
    late = any(reason.endswith("not answered in time") for reason in run.never_done.values())
    if not late or len({region for regions in places.values() for region in regions}) < 2:
        return []
    where = several(f"{role} in {several(regions)}" for role, regions in places.items())
    return [f"Its parts are far apart ({where}): the round trips add up to more than the callers' timeout."]


# -- one run --------------------------------------------------------------------------------------------


def run_answer(run: RunRecord) -> tuple[str, ...]:
    """The outcome of the operations, and whether the promises were kept."""
    done, name = run.operations, run.architecture
    if not done.attempted:
        if run.interrupted:
            return (f"{name} had not answered anything yet: the first operation was still in progress.",)
        return (f"{name} got no operations, so there are no results.",)
    parts = targets({name: run.targets})
    # An exception comes first: it is the cause, and contains the line number.
    verdicts = sorted(run.verdicts, key=lambda verdict: verdict.name != NO_EXCEPTION)
    if broken := [verdict for verdict in verdicts if verdict.broken]:
        first, others = broken[0], [verdict.name for verdict in broken[1:]]
        parts.append(f"{name} broke a promise ({first.name}{': ' * bool(first.detail)}{first.detail}).")
        if others:  # often other symptoms of the same problem
            parts.append(f"Also violated: {several(others)}.")
    parts += [
        f"The machine {host.address} was lost, with {several(host.processes or ['nothing'])}."
        for host in run.machines
        if host.lost_s is not None
    ]
    reasons: dict[str, list[str]] = {}
    for kind in never(run.operations_by_kind):
        reason = run.never_done.get(kind, "").removeprefix("broken ")
        reasons.setdefault("" if reason in " ".join(parts) else reason, []).append(kind)
    for reason, kinds in reasons.items():
        attempts = counted(sum(run.operations_by_kind[kind].attempted for kind in kinds), "attempt")
        because = f": {reason}".rstrip(".") if reason else ""
        parts.append(f"{several(kinds)} never succeeded in {attempts}{because}.")
    parts += _far(run)
    if done.lost:
        during = " while faults were injected" if run.faults or run.churn else ""
        answered = number(done.attempted - done.lost)
        text = f"{name} answered {answered} of {number(done.attempted)} operations{during}"
        lost = [f"{number(done.failed)} failed"] if done.failed else []
        lost += [f"the outcome of {number(done.unknown)} is unknown"] if done.unknown else []
        parts.append(f"{text}; {', and '.join(lost)}.")
    else:
        shares = (("99 %", "p99"), ("90 %", "p90"), ("half", "p50"))
        share, at = next(
            ((s, v) for s, p in shares if (v := getattr(run.latency_ms, p, None)) is not None), ("", 0)
        )
        within = f", {share} of them within {number(at)} ms" if share else ""
        all_ = "its only operation" if done.attempted == 1 else f"all {number(done.attempted)} operations"
        parts.append(f"{name} answered {all_}{within}.")
    parts += unsustained([run])
    if (dropped := run.metrics.get("unsynced_bytes_dropped")) is not None:
        parts.append(f"Cutting the power dropped {counted(dropped, 'unsynced byte')}.")
    if told := "; ".join(in_own_words(run, run.measures)):
        parts.append(f"Measured: {told}.")
    if run.outage_s is not None and done.lost < done.attempted:
        when = "after the fault" if len(run.faults) == 1 else "while faults were injected"
        still = ", and the load ended before any did again" * run.outage_unended
        parts.append(f"No operation succeeded for {number(run.outage_s)} s {when}{still}.")
    promised = [verdict for verdict in run.verdicts if verdict.promised]
    last = {v.detail: v for v in promised if v.holds is None and v.detail}  # a shared reason is given once
    unknown = [
        f"{v.name} ({v.detail})" if v in last.values() else v.name for v in promised if v.holds is None
    ]
    if unknown and run.exit_code == 0 and not why_inconclusive(promised, run.operations_by_kind):
        parts += [f"This load did not test: {several(unknown)}.", "Every other promise is kept."]
    elif unknown:
        parts.append(f"Not decided: {several(unknown)}.")
    lax = [verdict.name for verdict in run.verdicts if verdict.holds is False and not verdict.promised]
    if promised and not unknown and all(verdict.holds for verdict in promised):
        parts.append("Every promise is kept." if lax else "Every check holds.")
    if lax:
        parts.append(f"Violated, but not promised: {several(lax)}.")
    return (*parts, *inconclusive(name, [run]))
