"""Builds the model of a user's own system, and checks it against changed setups that run live."""

from __future__ import annotations

import contextlib
import dataclasses
import datetime
import statistics
from collections import Counter
from collections.abc import Iterator, Sequence
from functools import partial
from typing import cast

from msgspec.structs import replace

from polyarch.core.placement import Placement
from polyarch.diagnosis.capacity.limits import loading
from polyarch.diagnosis.capacity.limits.figures import capacity_in, delay_of, median_in, throughput_in
from polyarch.diagnosis.capacity.limits.loading import warm_up
from polyarch.diagnosis.capacity.limits.naming import spans_of
from polyarch.diagnosis.capacity.limits.survey import Survey, doubled, survey
from polyarch.diagnosis.outages.subject import Subject
from polyarch.experiment.load.generator import Load
from polyarch.experiment.probes.saturation import throughput
from polyarch.experiment.results.environment import environment
from polyarch.experiment.results.profile import Checked, Learned, Profile
from polyarch.experiment.trial.prediction import keep_delays
from polyarch.experiment.trial.spec import Question
from polyarch.experiment.trial.trial import Trial
from polyarch.own_systems.description.fingerprints import fingerprints
from polyarch.own_systems.instruments.messages import CLIENT
from polyarch.own_systems.system import OwnSystem
from polyarch.runtimes.base import SessionError
from polyarch.runtimes.component import ComponentError
from polyarch.runtimes.hints import say
from polyarch.runtimes.sim.calibrated import Costs, Machine

_DELAY = 0.005
"""The seconds that one changed setup adds to each round trip."""
_RATE = 0.4
"""The part of its capacity at which the latency of a setup is checked."""
_SPARSE = 5.0
"""At this rate most requests are as far apart as those that were timed."""
_STALLED = 2.0
"""Requests stall each other if they take so many times as long as the samples under every closed loop."""
_SIMULATED = 300
"""Requests."""
_DOUBTFUL = 0.2
"""One short load cannot tell such an error from chance, so there is a second.  Both count."""
_CLOSE = 0.04
_PACES, _WARM_PACES = (0.1, 2.0), (0.0, 1.3)


def learned_from(trial: Trial) -> tuple[Learned, ...]:
    """The work that each kind of request causes in the services; ``SessionError`` if one never succeeds."""
    return tuple(survey(trial).requests)


def calibrate_own(question: Question) -> Profile:
    """Measure a system, and predict setups of it that the model has not seen."""
    with contextlib.closing(Trial(question)) as trial:
        found = survey(trial)
        profile = _paced(question, _profile(trial, found), found)
        profile = _at_light_load(trial, profile, found)
        checked = list(_with_delay(trial, profile, found))
    for service, changed in _replications(question, found).items():
        count = cast("OwnSystem", changed.architecture).replicas
        setup = f"{count} x {service}"
        try:
            with contextlib.closing(Trial(changed)) as trial:
                warm_up(trial, loading.SECONDS / 6)
                checks = _checks(trial, profile, found, setup)
                checked += (replace(one, replicated=service, processes=count) for one in checks)
        except (SessionError, ComponentError) as error:
            say(f"{setup} did not run, so it will not be predicted: {error}")
    return replace(profile, checked=tuple(checked))


def _profile(trial: Trial, found: Survey) -> Profile:
    question = trial.question
    roles = {
        name: Costs(parallel=name in (*found.loaded.parallel, CLIENT)) for name in (*trial.nodes(), CLIENT)
    }
    return Profile(
        architecture=question.called,
        job=type(question.job).name,
        parameters={**question.architecture.values, **question.job.values},
        nodes=trial.nodes(),
        machine=Machine(cores=found.loaded.cores, latency=1e-6, flush=0.0, roles=roles),  # spans include both
        requests=tuple(found.requests),
        checked=(),
        other_programs_percent=trial.elsewhere.percent,
        date=datetime.date.today().isoformat(),
        environment=environment(),
        capacity=found.capacity,
        fingerprints=fingerprints(Subject(trial).description),
    )


def _paced(question: Question, profile: Profile, found: Survey) -> Profile:
    """The profile with the pace at which its model has the measured capacity, if there is such a pace."""
    (low, high), paced, capacity = _PACES, profile, found.capacity
    for _ in range(7 if capacity.limit else 0):
        error = _throughput(question, paced, capacity.clients, capacity.per_s) / capacity.per_s - 1
        if abs(error) < _CLOSE:
            return paced
        low, high = (paced.pace, high) if error > 0 else (low, paced.pace)
        paced = replace(profile, pace=round((low + high) / 2, 3))
    return profile


def _at_light_load(trial: Trial, profile: Profile, found: Survey) -> Profile:
    """The profile with the warm pace at which its model comes closest to the median under an open loop.

    Requests may instead be much slower if they follow each other closely, as with TCP's delayed
    acknowledgements.  The model is then checked, and predicts, only where they do not."""
    rate, (low, high) = _RATE * found.capacity.per_s, _WARM_PACES
    alone = sum(often * span.elapsed for _, often, span in spans_of(found.requests) if span.service == CLIENT)
    if rate > _SPARSE and all(point.mean_ms / 1e3 > _STALLED * alone for point in found.capacity.curve):
        return replace(profile, highest_rate=_SPARSE)
    live = median_in(trial, rate, 1.5 * loading.SECONDS)
    for _ in range(4 if live else 0):
        ratio = _median(trial.question, profile, rate) / live
        if abs(ratio - 1) < 2 * _CLOSE:
            break
        low, high = (low, profile.warm_pace) if ratio > 1 else (profile.warm_pace, high)
        profile = replace(profile, warm_pace=round((low + high) / 2, 3))
    return profile


def _replications(question: Question, found: Survey) -> dict[str, Question]:
    """More processes of the first of the user's programs, and of the one that limits the system."""
    own, limit = cast("OwnSystem", question.architecture), found.capacity.limit
    possible = {name: changed for _, name in found.capacity.calls if (changed := doubled(question, name, 1))}
    wanted = own.replicated or next(iter(possible), ""), limit.service if limit else ""
    return {name: changed for name, changed in possible.items() if name in wanted}


def _with_delay(trial: Trial, profile: Profile, found: Survey) -> Iterator[Checked]:
    """Delay the service that is called most often, which usually is the database."""
    spans = [span for one in found.requests for span in one.span.walk() if span.service in profile.nodes]
    ((service, _),) = Counter(span.service for span in reversed(spans)).most_common(1)
    delays = [delay_of(service, found.capacity, _DELAY)]
    keep_delays(trial, delays)
    return _checks(trial, profile, found, f"{service} {1e3 * _DELAY:g} ms away", delays)


def _checks(
    trial: Trial, profile: Profile, found: Survey, setup: str, delays: Sequence[str] = ()
) -> Iterator[Checked]:
    """The capacity and the median latency of a setup, live and simulated; nothing if its requests fail."""
    clients, per_s = capacity_in(trial, found.capacity, loading.SECONDS)
    rate = min(float(f"{_RATE * per_s:.2g}"), profile.highest_rate or per_s)
    if not per_s or not (median := median_in(trial, rate, loading.SECONDS)):
        return
    question = dataclasses.replace(trial.question, faults=delays)
    most, usual = _throughput(question, profile, clients, per_s), _median(question, profile, rate)
    for figure, load, simulated, live, again in (
        ("p50", f"{rate:g} requests/s", usual, median, partial(median_in, trial, rate, name="again")),
        ("capacity", f"{clients} clients", most, per_s, partial(throughput_in, trial, clients, per_s)),
    ):
        rounds = [live]
        if abs(simulated / live - 1) > _DOUBTFUL and (second := again(loading.SECONDS)):
            rounds.append(second)
        mean = statistics.fmean(rounds)
        spread = round((max(rounds) - min(rounds)) / mean, 3)
        yield Checked(figure=figure, load=load, simulated=simulated, live=mean, spread=spread, setup=setup)


def _throughput(question: Question, profile: Profile, clients: int, expected: float) -> float:
    settle, seconds = 2 * clients / expected, max(_SIMULATED, 8 * clients) / expected
    with _simulation(question, profile) as trial:
        return throughput(
            trial.load(Load(duration=settle + seconds, settle=settle, clients=clients, account=0))
        )


def _median(question: Question, profile: Profile, rate: float) -> float:
    with _simulation(question, profile) as trial:
        return median_in(trial, rate, _SIMULATED / rate)


@contextlib.contextmanager
def _simulation(question: Question, profile: Profile) -> Iterator[Trial]:
    options = {"profile": profile, "placement": Placement("one", together=True)}
    asked = dataclasses.replace(question, runtime="sim", options=options, progress=lambda *_: None)
    with contextlib.closing(Trial(asked)) as trial:
        keep_delays(trial, question.faults)
        yield trial
