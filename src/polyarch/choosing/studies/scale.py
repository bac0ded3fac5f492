"""Measures scalability: the maximum throughput for each of several sizes, and the law that fits.

For each size ``saturation.py`` determines the number of clients, which is then used in every round, each with
its own seed and deployment.  On ``sim`` the virtual duration is chosen for the same number of operations,
however fast the system is; on ``local`` all sizes share the processors of one machine.

A curve that becomes flat has a ceiling: the part of the system that is saturated.

Results are not checked here (checking about 100,000 operations takes longer than performing them): use
``run`` and ``compare`` for that.  Failed operations are counted, and do not contribute to the throughput.
"""

from __future__ import annotations

import contextlib
import dataclasses
import functools
import math
from collections.abc import Callable, Iterable, Sequence
from typing import Any

import msgspec

from polyarch.core import Architecture, Record
from polyarch.core.control import Caused
from polyarch.experiment.errors import BadUse
from polyarch.experiment.interrupts import Interrupted
from polyarch.experiment.load.generator import LoadResult
from polyarch.experiment.measure.scalability import Usl, bottleneck, fit
from polyarch.experiment.probes.saturation import Effort, Saturated, at_saturation, saturated, throughput
from polyarch.experiment.results.backlog import Backlog
from polyarch.experiment.results.base import ResultRecord
from polyarch.experiment.results.environment import Environment, environment
from polyarch.experiment.results.latency import Latency
from polyarch.experiment.results.limits import Capacity, Limit
from polyarch.experiment.results.profile import source_of_costs
from polyarch.experiment.results.run import Cost, Operations, Prediction, Spread, placement
from polyarch.experiment.results.targets import Judged, decided
from polyarch.experiment.results.utilisation import FULL, Utilisation, averaged, fullest
from polyarch.experiment.trial.aggregate import backlog_in, cost_of, latency_of, outcomes_of
from polyarch.experiment.trial.prediction import prediction_of
from polyarch.experiment.trial.spec import Question
from polyarch.experiment.trial.trial import Trial
from polyarch.experiment.workers.pool import spread_out
from polyarch.runtimes.base import SessionError
from polyarch.runtimes.sim.agenda import no_collector

_MAIN = ("nodes", "servers", "shards", "cores")
_LEVEL = 1.1
"""The curve is flat if the largest size achieves less than this multiple of the previous one's throughput."""
_LIKELIER = 3.0
"""A bottleneck explains the measurements better if it makes them e^3, or 20, times as likely."""
_AS_GOOD = 1.5
"""For a curve with a flat end, the error of a bottleneck may be this multiple of the law's."""
_EXACT = 1e-3
"""A law with a smaller error explains the measurements."""


class Coefficient(Record, frozen=True, kw_only=True, omit_defaults=True):
    """A coefficient of the fit, with its 95 % interval."""

    value: float
    low: float | None = None
    """Absent if there are no more measurements than coefficients."""
    high: float | None = None
    """Also absent if the interval is unbounded."""


class ScaleLaw(Record, frozen=True, kw_only=True, omit_defaults=True):
    """The Universal Scalability Law X(N) = N X1 / (1 + a (N - 1) + b N (N - 1))."""

    one_per_s: Coefficient
    """X1: the throughput of one, according to the law."""
    contention: Coefficient
    """a"""
    coherence: Coefficient
    """b"""
    peak: Coefficient | None = None
    """The size with the highest throughput; absent if it never decreases."""
    peak_at_least: float | None = None
    """If it never decreases: the smallest size (2.5 %) at which it might still have a peak."""
    linear_to: float | None = None
    """The largest size with 90 % of linear scaling; absent if this holds for every size."""
    error: float
    """Root mean square of the relative residuals."""


class ScaleBottleneck(Record, frozen=True, kw_only=True):
    """Linear until a shared resource is saturated, and constant from there on."""

    one_per_s: float
    cap_per_s: float
    error: float
    """Root mean square of the relative residuals."""


class Ceiling(Record, frozen=True, kw_only=True):
    """A saturated part of the system, for which further requests would have to wait."""

    role: str
    part: str
    """``cores``, ``thread``, ``threads``, ``writer``."""
    busy: float
    """Its utilisation."""
    grows: bool = False
    """Whether larger sizes have more of it, so that it does not explain a loss."""


class ScalePoint(Record, frozen=True, kw_only=True, omit_defaults=True):
    """One size."""

    size: int
    nodes: dict[str, int]
    """Number of nodes of each role."""
    clients: int
    """Number of closed-loop clients that saturated it."""
    saturated: bool = True
    """False: more clients than allowed might increase the throughput."""
    clients_needed: int | None = None
    """In that case, the approximate number that would be needed."""
    backlog: Backlog | None = None
    """The work that was left to do after the answers: if it grows, the throughput cannot be sustained."""
    utilisation: Utilisation = {}
    """Utilisation of each role, as in the record of a run."""
    throughput_per_s: Spread
    """Successful operations per second, by round."""
    latency_ms: Latency | None = None
    """Latency at saturation, which grows with the number of clients."""
    cost_per_operation: Cost | None = None
    unsuccessful: float
    """The share of operations that did not succeed."""
    operations: Operations | None = None
    """Their outcomes, in all rounds together."""
    targets: tuple[Judged, ...] = ()
    """The targets for this size."""
    refused: str = ""
    """A request that the user's own system always refuses, with its answer."""
    predicted: Prediction | None = None
    """As in a ``RunRecord``."""


class Scale(ResultRecord, frozen=True, kw_only=True, omit_defaults=True):
    """An architecture at several sizes."""

    architecture: str
    job: str
    runtime: str
    parameter: str
    """The parameter that determines the size."""
    seed: int
    rounds: int
    parameters: dict[str, Any]
    """The other parameters, including the job's."""
    points: tuple[ScalePoint, ...]
    law: ScaleLaw | None = None
    """Absent if some size was not saturated, because its capacity was not measured."""
    bottleneck: ScaleBottleneck | None = None
    """A bottleneck, if it explains the measurements far better than the law, or if the curve has a flat
    end."""
    ceiling: Ceiling | None = None
    """The saturated part at the largest size."""
    placement: str = ""
    """As in a ``Comparison``."""
    predicted: tuple[Prediction, ...] = ()
    """The known errors of simulations with measured costs, by size."""
    costs: str = ""
    """As in a ``RunRecord``."""
    sentence: str = ""
    tradeoff: str = ""
    """What the architecture declares to be about."""
    tradeoff_command: str = ""
    """The comparison that measures that at the same sizes, if the table does not show it."""
    environment: Environment
    interrupted: bool = False
    """Whether Ctrl-C ended it before all sizes were measured in all rounds."""
    service: str = ""
    """Of a user's own system that ran live: the service that was scaled."""
    limit: Limit | None = None
    """What limits its smallest size; with a profile, the size that was measured."""
    capacity: Capacity | None = None
    """The measurements that show this."""
    breakages: dict[str, str] = {}
    """How ``replicas of web`` or ``workers of web`` break the application's journey."""
    unchecked: tuple[str, ...] = ()
    """Sentences on the changes for which that is not known."""
    unjudged: tuple[str, ...] = ()
    """Those of these changes for which a journey was played, and left a ``?``."""

    @property
    def exit_code(self) -> int:
        """0 if some size meets all targets, or if there are none; 130 if it was interrupted.  A change that
        breaks the user's application gives 1, and one that is ``unjudged`` gives 3."""
        if self.interrupted:
            return 130
        if self.breakages:
            return 1
        of_targets = min((decided(point.targets) for point in self.points), default=0)
        return of_targets or (3 if self.unjudged else 0)

    def _rows(self) -> Iterable[dict[str, Any]]:
        about = {"architecture": self.architecture, "job": self.job, "runtime": self.runtime}
        points = map(msgspec.structs.asdict, self.points)
        return [{**about, self.parameter: point.pop("size"), **point} for point in points]


def size_parameter(kind: type[Architecture]) -> str | None:
    """The parameter that determines an architecture's size; None if there is none."""
    names = (kind.scales,) if kind.scales else _MAIN
    return next((name for name in names if name in kind.parameters), None)


Measure = Callable[[Trial, Saturated | None, Effort], tuple[Saturated, LoadResult]]
"""One round of one size.  It finds the clients that saturate the system, unless an earlier round has."""


def _measured(trial: Trial, known: Saturated | None, effort: Effort) -> tuple[Saturated, LoadResult]:
    known = known or saturated(trial, effort)
    return known, at_saturation(trial, known, effort, account=1)


def scale(
    ask: Callable[[int], Question],
    sizes: Sequence[int],
    effort: Effort,
    *,
    parameter: str,
    measure: Measure = _measured,
    after_first: Callable[[], None] = lambda: None,
) -> Scale:
    """Measure and fit.  ``ask``: returns the question for a size.  ``after_first``: called when the first
    live deployment has ended."""
    question = ask(sizes[0])
    predicted = {
        n: prediction_of(ask(n), "capacity", "scale") for n in sizes if question.options.get("profile")
    }
    if refused := next((one for one in predicted.values() if one.refused), None):
        raise BadUse(f"there is no prediction: {refused.doubt}; measure it with {refused.live}")
    if question.runtime == "sim":  # they do not disturb each other, so use all cores

        def in_silence(size: int) -> ScalePoint:
            """In a separate process, which must not write to the terminal."""
            return _in_turn(lambda n: dataclasses.replace(ask(n), progress=lambda *_: None), [size], effort)[
                0
            ]

        question.progress("measuring sizes", 0, len(sizes))
        points: dict[int, ScalePoint] = {}
        try:
            for at, point in spread_out(in_silence, sizes):
                points[at] = point
                question.progress("measuring sizes", len(points), len(sizes))
        except KeyboardInterrupt:
            if not points:
                raise
        found = [points[at] for at in sorted(points)]
    else:
        found = _in_turn(ask, sizes, effort, measure, after_first)
    values = {**question.architecture.values, **question.job.values}
    about: dict[str, Any] = {}
    if predicted:
        about["placement"] = placement("sim", question.placement.together).partition(";")[0]
        about["limit"] = (measured := question.options["profile"].capacity) and measured.limit
        about["predicted"] = tuple(predicted.values())
        found = [msgspec.structs.replace(point, predicted=predicted[point.size]) for point in found]
    elif costs := source_of_costs(question.options, question.job):
        about["placement"] = placement("sim", question.placement.together).partition(";")[0]
        about["costs"] = costs
    result = fitted(
        found,
        **about,
        interrupted=len(found) < len(sizes)
        or any(len(p.throughput_per_s.runs) < effort.rounds for p in found),
        architecture=question.architecture.name,
        job=type(question.job).name,
        runtime=question.runtime,
        parameter=parameter,
        seed=question.seed,
        rounds=effort.rounds,
        parameters={name: value for name, value in values.items() if name != parameter},
    )
    if result.interrupted:
        raise Interrupted(result)
    return result


def _in_turn(
    ask: Callable[[int], Question],
    sizes: Sequence[int],
    effort: Effort,
    measure: Measure = _measured,
    after_first: Callable[[], None] = lambda: None,
) -> list[ScalePoint]:
    """Measure round by round, with ascending and descending sizes in turn, so that a temporarily slow machine
    affects all sizes."""
    found: dict[int, Saturated] = {}
    results: dict[int, list[LoadResult]] = {size: [] for size in sizes}
    caused: dict[int, list[Caused]] = {size: [] for size in sizes}
    nodes: dict[int, dict[str, int]] = {}
    try:
        for round_ in range(effort.rounds):
            for size in sizes if round_ % 2 == 0 else reversed(sizes):
                question = ask(size)
                step = (
                    f"size {size}, run {1 + sum(map(len, results.values()))} of {effort.rounds * len(sizes)}"
                )
                tell = functools.partial(_with_step, question.progress, step)
                question = dataclasses.replace(question, seed=question.seed + round_, progress=tell)
                with no_collector() if question.runtime == "sim" else contextlib.nullcontext():
                    trial = Trial(question)
                    try:
                        nodes[size] = trial.nodes()
                        found[size], result = measure(trial, found.get(size), effort)
                        results[size] += trial.with_backlog([result])
                        caused[size].append(trial.caused())
                    finally:
                        trial.close()
                if (round_, size) == (0, sizes[0]):
                    after_first()
    except KeyboardInterrupt:  # report the measurements so far; on sim by size
        if ask(sizes[0]).runtime == "sim" or not any(results.values()):
            raise
    return [
        ScalePoint(
            size=size,
            nodes=nodes[size],
            clients=found[size].clients,
            saturated=found[size].reached,
            clients_needed=found[size].needed,
            utilisation=averaged(r.utilisation for r in results[size]),
            backlog=backlog_in(results[size]),
            throughput_per_s=Spread.of(round(throughput(r), 3) for r in results[size]),
            latency_ms=latency_of(results[size])[0],
            cost_per_operation=cost_of(results[size], caused[size]),
            unsuccessful=round(
                sum(r.failed + r.unknown for r in results[size])
                / max(1, sum(r.attempted for r in results[size])),
                6,
            ),
            operations=outcomes_of(results[size], ask(size).job.expected_refusals),
        )
        for size in sizes
        if results[size]
    ]


def _with_step(tell: Callable[..., None], step: str, phase: str, *figures: float | None) -> None:
    tell(f"{phase} ({step})", *figures)


def fitted(points: Sequence[ScalePoint], *, parameter: str, **about: Any) -> Scale:
    """The measurements with the fitted law; ``about``: the other fields of a ``Scale``."""
    runs = [(p.size, x) for p in points for x in p.throughput_per_s.runs]
    if idle := [size for size, x in runs if not x]:
        raise SessionError(
            f"at {parameter} {idle[0]} a round had no successful operation, so no law can be fitted"
        )
    about = {"placement": placement(about["runtime"]).partition(";")[0], **about}
    if len(points) < 3 or not all(point.saturated for point in points):
        return Scale(parameter=parameter, points=tuple(points), environment=environment(), **about)
    law = fit([size for size, _ in runs], [x for _, x in runs])
    return Scale(
        parameter=parameter,
        points=tuple(points),
        law=_law(law),
        bottleneck=_bottleneck(runs, law, _flat(points)),
        ceiling=_ceiling(points, parameter),
        environment=environment(),
        **about,
    )


def _law(law: Usl) -> ScaleLaw:
    def figure(interval: Any) -> Coefficient:
        value, low, high = (_finite(v) for v in (interval.value, interval.low, interval.high))
        assert value is not None
        return Coefficient(value=value, low=low, high=high)

    return ScaleLaw(
        one_per_s=figure(law.one),
        contention=figure(law.contention),
        coherence=figure(law.coherence),
        peak=None if law.peak is None else figure(law.peak),
        peak_at_least=_finite(law.peak_at_least) if law.peak is None else None,
        linear_to=_finite(law.linear_to()),
        error=float(f"{law.error:.4g}"),
    )


def _ceiling(points: Sequence[ScalePoint], parameter: str) -> Ceiling | None:
    least, most = points[0], points[-1]
    busiest = fullest(most.utilisation)
    if busiest is None or busiest.share < FULL or not most.saturated:
        return None
    role, part, share = busiest
    grows = part == parameter or most.nodes.get(role, 1) > least.nodes.get(role, 1)
    return Ceiling(role=role, part=part, busy=share, grows=grows)


def _flat(points: Sequence[ScalePoint]) -> bool:
    """Whether the largest size has about the same throughput as the one before."""
    before, last = (point.throughput_per_s.median for point in points[-2:])
    return 1 / _LEVEL < last / before < _LEVEL


def _bottleneck(runs: Sequence[tuple[int, float]], law: Usl, flat: bool) -> ScaleBottleneck | None:
    """Only if the curve has a flat end, or if a bottleneck is far more likely than the law, which has one
    more coefficient."""
    sizes, throughputs = [size for size, _ in runs], [x for _, x in runs]
    found = bottleneck(sizes, throughputs)
    if found.cap > 0.95 * max(sizes) * found.one:
        return None
    # The logarithm of the likelihood ratio, for normally distributed errors.
    likelier = law.error >= _EXACT and math.log(law.error / max(found.error, _EXACT)) * len(runs) >= _LIKELIER
    if not likelier and not (flat and found.error < _AS_GOOD * max(law.error, 0.01)):
        return None
    one, cap, error = (float(f"{value:.6g}") for value in (found.one, found.cap, found.error))
    return ScaleBottleneck(one_per_s=one, cap_per_s=cap, error=error)


def _finite(value: float | None) -> float | None:
    return None if value is None or not math.isfinite(value) else float(f"{value:.6g}")
