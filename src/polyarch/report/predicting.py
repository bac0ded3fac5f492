"""Reports on profiles, and on the predictions made with them."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence

from polyarch.experiment.results.profile import Profile
from polyarch.experiment.results.run import Prediction, RunRecord
from polyarch.experiment.results.traced import Traced
from polyarch.experiment.results.utilisation import FULL, fullest
from polyarch.report.document import Document, Grid
from polyarch.report.figures import counted, number, percent, several
from polyarch.report.limits import disturbances, limit_sentences, overhead_sentences
from polyarch.runtimes.sim.costs import default_costs

_FIGURES = {"capacity": "capacity", "p50": "median latency"}
_WORK = {
    "call": "a call between nodes",
    "request": "an HTTP request",
    "query": "a query, at its client",
    "statement": "a query's overhead at the server",
    "embedded": "an embedded query's overhead",
    "commit": "a commit to the disk",
    "wake": "waking a function",
}
UNKNOWN = "the possible error is unknown"
UNPREDICTED = "p99 is not predicted: it differs by 40 % between live runs."


def sources(runs: Sequence[RunRecord]) -> list[str]:
    """Where the costs of compared simulations come from; empty if that is what was varied."""
    found = {run.costs for run in runs} - {""}
    return list(found) if len(found) == 1 < len(runs) else []


def predictions(runs: Sequence[RunRecord]) -> list[str]:
    """The expected figures of live runs, with their errors; otherwise the ``sources``."""
    told, made = [], [run.predicted for run in runs if run.predicted is not None]
    for run in runs:
        if run.predicted is None or run.predicted.doubt:
            continue
        errors, figures = run.predicted.errors, []
        busiest = fullest(run.utilisation)
        full = busiest is not None and busiest.share >= FULL
        if "capacity" in errors and run.saturation_throughput_per_s is not None:
            most = number(run.saturation_throughput_per_s.median)
            figures.append(f"at most {most} operations/s ± {percent(errors['capacity'])}")
        elif "capacity" in errors and run.clients is not None and run.throughput_per_s is not None:
            figures.append(f"{number(run.throughput_per_s)} operations/s ± {percent(errors['capacity'])}")
        elif errors and full:
            figures.append("it is overloaded, so its latency is not predicted")
        if figures and run.saturation_throughput_per_s is None:
            pass  # under such a load latency says how many wait
        elif "p50" in errors and run.latency_ms is not None and run.latency_ms.p50 is not None:
            figures.append(f"a median of {number(run.latency_ms.p50)} ms ± {percent(errors['p50'])}")
        if figures or not errors:
            figures = figures or [UNKNOWN]
            told.append((f"{run.architecture}: " if len(runs) > 1 else "") + ", ".join(figures))
    targets = (one.target for run in runs for one in run.targets)
    said = (
        [f"Predicted: {'; '.join(told)} ({_basis(made)}).", _tail(targets, made)] if told else sources(runs)
    )
    return [*said, *_doubts(made, any(one.met is None for run in runs for one in run.targets))]


def _doubts(made: Sequence[Prediction], undecided: bool = False) -> list[str]:
    """Why figures of a user's own system are no predictions, and how to measure them."""
    doubted = [one for one in made if one.doubt]
    some = " for some of these" if len(doubted) < len(made) else ""
    said = [
        f"There is no prediction{some}{'' if one.refused else ', only a simulation'}: {one.doubt}."
        for one in doubted
    ]
    commands = [one.live for one in doubted or (made if undecided else ()) if one.live]
    return [*dict.fromkeys(said), *(f"To measure it, run: {command}" for command in commands[:1])]


def errors_of(made: Sequence[Prediction], targets: Iterable[str] = ()) -> list[str]:
    """The errors for many figures at once; empty if no costs were measured."""
    if not made:
        return []
    known = [one.errors for one in made if one.errors]
    if all(one.doubt for one in made):
        return _doubts(made)
    errors = [f"{words} ± {percent(known[0][n])}" for n, words in _FIGURES.items() if known and n in known[0]]
    return [
        f"Predicted: {', '.join(errors) or UNKNOWN} ({_basis(made)}).",
        _tail(targets, made),
        *_doubts(made),
    ]


def _tail(targets: Iterable[str], made: Sequence[Prediction]) -> str:
    """What the profile says about slow operations, and so about the targets for them."""
    slow = [
        target
        for target in dict.fromkeys(targets)
        if re.search(r"(?i)(^|\.)\s*(p[6-9]\d+|p100|max)\b", target)
    ]
    if not slow or made[0].live:
        return UNPREDICTED
    return (
        f"The simulation alone decided {several(slow)}: confirm a close result live, "
        "where p99 differs by 40 % between runs."
    )


def _basis(made: Sequence[Prediction]) -> str:
    notes = [f"with costs of {one.measured}, measured on {one.date}" for one in made]
    return "; ".join(dict.fromkeys([*notes, *(beyond for one in made for beyond in one.beyond)]))


def traced_document(found: Traced) -> Document:
    """The requests in traces, and what the draft cannot know."""
    used = found.traces - sum(found.left_out.values())
    rows = [(one.request, f"{one.count:,}", number(one.mean_ms)) for one in found.requests]
    return Document(
        title=f"{found.file}: drafted from traces",
        about=f"{counted(found.spans, 'span')}; {used:,} of {counted(found.traces, 'trace')} used",
        answer=[
            f"Put your rate and your targets into {found.file}, and give it to polyarch choose.",
            *found.notes,
        ],
        brief=[Grid("Requests", ["request", "traced", "mean (ms)"], rows)],
    )


def _work_document(made: Profile) -> Document:
    rows = [
        (words, *(number(1e6 * getattr(costs, kind)) for costs in (made.work, default_costs())))
        for kind, words in _WORK.items()
    ]
    busy = number(made.other_programs_percent or 0)
    return Document(
        title="What each kind of work costs on this machine",
        about=f"{made.date}; other programs used {busy} % of the processors",
        answer=["With --profile, simulations of every architecture use these costs instead of the defaults."],
        brief=[Grid("Processor time", ["work", "this machine (µs)", "default (µs)"], rows)],
        notes=[f"A flush takes {number(1e3 * made.machine.flush)} ms."],
    )


def profile_document(made: Profile) -> Document:
    """The costs of each role, and the errors of simulations based on them."""
    if made.work is not None:
        return _work_document(made)
    machine = made.machine
    errors = [f"{_FIGURES[figure]} within {percent(error)}" for figure, error in made.errors.items()]
    if made.requests:
        parts = [(one.request, *part) for one in made.requests for part in one.span.parts()]
        costs = Grid(
            "Time for each request", ["request", "service", "computes (ms)", "waits (ms)"],
            [
                (name, service, number(1e3 * work * machine.costs(service).work), number(1e3 * wait))
                for name, service, work, wait in parts
            ],
            note="Processor time is measured for each service, and shared among requests by their length.",
            folds=True,
        )  # fmt: skip
    else:
        costs = Grid(
            "Processor time of each role", ["role", "event (µs)", "wake-up (µs)"],
            [
                (role, *((number(1e6 * one.event), number(1e6 * one.wake)) if one.event else ("", "")))
                for role, one in machine.roles.items()
            ],
        )  # fmt: skip
    checked = [
        (
            _FIGURES[one.figure],
            one.setup or one.load,
            number(one.simulated),
            number(one.live),
            f"{100 * one.error:+.0f} %",
        )
        for one in made.checked
    ]
    busy, tried = made.other_programs_percent, "setup" if made.capacity else "load"
    others = "" if busy is None else f"; other programs used {number(busy)} % of the processors"
    answer = [limit_sentences(made.capacity, made.capacity.per_s)] if made.capacity else []
    answer += overhead_sentences(made.capacity, made.capacity.per_s) if made.capacity else []
    if errors:
        answer += [f"Simulations with this profile predict {' and '.join(errors)}.", UNPREDICTED]
    if made.highest_rate and "p50" in made.errors:
        answer.append(
            "Requests are much slower when they follow each other closely, so latency is predicted only up "
            f"to {made.highest_rate:g} requests/s."
        )
    if made.requests and (lacking := [words for name, words in _FIGURES.items() if name not in made.errors]):
        answer.append(f"Live runs did not confirm the model, so it predicts no {' and no '.join(lacking)}.")
    return Document(
        title=f"{made.architecture}: what it costs on this machine",
        about=f"{made.job}, {made.date}{others}",
        answer=answer,
        warnings=disturbances(made.capacity),
        brief=[
            costs,
            Grid(
                "Simulated and live",
                ["validated figure", tried, "simulated", "live", "error"],
                checked,
                note="Latencies are in ms, and capacities in requests/s.",
            ),
        ],
        notes=[]
        if made.capacity
        else [
            f"A message takes {number(1e6 * machine.latency)} µs, a flush {number(1e3 * machine.flush)} ms."
        ],
    )
