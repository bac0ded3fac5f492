"""Builds the model of a user's own system, and checks it against changed setups that run live."""

from __future__ import annotations

import contextlib
import dataclasses
import datetime
from collections import Counter
from collections.abc import Iterator
from typing import cast

from msgspec.structs import replace

from polyarch.components.base import ComponentError
from polyarch.core.placement import Placement
from polyarch.diagnosis.limits import loading
from polyarch.diagnosis.limits.loading import threads_watched as threads_watched
from polyarch.diagnosis.limits.loading import warm_up as warm_up
from polyarch.diagnosis.limits.survey import Survey, doubled, survey
from polyarch.diagnosis.load.costs import service_of
from polyarch.diagnosis.subject import Subject
from polyarch.experiment.load.generator import Load
from polyarch.experiment.results.profile import Checked, Learned, Profile
from polyarch.experiment.results.run import environment
from polyarch.experiment.studies.saturation import throughput
from polyarch.experiment.trial.aggregate import latency_of
from polyarch.experiment.trial.spec import Question
from polyarch.experiment.trial.trial import Trial
from polyarch.own_systems.fingerprints import fingerprints
from polyarch.own_systems.sandbox.messages import CLIENT, Rule
from polyarch.own_systems.system import Modelled, OwnSystem
from polyarch.runtimes.base import SessionError
from polyarch.runtimes.hints import say
from polyarch.runtimes.sim.calibrated import Costs, Machine

_DELAY = 0.010
"""The seconds that one changed setup adds to each round trip."""
_RATE = 0.4
"""The part of its capacity at which the latency of a setup is checked."""
_FOR_A_MEDIAN, _SIMULATED = 40, 400
"""Numbers of requests."""
_CLOSE = 0.04
_PACES = 0.1, 2.0


def learned_from(trial: Trial) -> tuple[Learned, ...]:
    """The work that each kind of request causes in the services; ``SessionError`` if one never succeeds."""
    return tuple(survey(trial).requests)


def calibrate_own(question: Question) -> Profile:
    """Measure a system, and predict setups of it that the model has not seen."""
    with contextlib.closing(Trial(question)) as trial:
        found = survey(trial)
        profile = _paced(question, _profile(trial, found), found)
        checked = list(_with_delay(trial, profile, found))
    for service, changed in _replications(question, found).items():
        setup = f"{2 * profile.nodes[service]} x {service}"
        try:
            with contextlib.closing(Trial(changed)) as trial:
                warm_up(trial, loading.SECONDS / 6)
                checked += (
                    replace(one, replicated=service) for one in _checks(trial, profile, found, setup, {})
                )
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
        error = (
            _simulated(question, paced, _closed(capacity.clients, capacity.per_s), {}) / capacity.per_s - 1
        )
        if abs(error) < _CLOSE:
            return paced
        low, high = (paced.pace, high) if error > 0 else (low, paced.pace)
        paced = replace(profile, pace=round((low + high) / 2, 3))
    return profile


def _replications(question: Question, found: Survey) -> dict[str, Question]:
    """Twice the processes of the first of the user's programs, and of the one that limits the system."""
    own, limit = cast("OwnSystem", question.architecture), found.capacity.limit
    possible = {name: changed for _, name in found.capacity.calls if (changed := doubled(question, name))}
    wanted = own.replicated or next(iter(possible), ""), limit.service if limit else ""
    return {name: changed for name, changed in possible.items() if name in wanted}


def _with_delay(trial: Trial, profile: Profile, found: Survey) -> Iterator[Checked]:
    """Delay the service that is called most often, which usually is the database."""
    subject = Subject(trial)
    spans = [span for one in found.requests for span in one.span.walk() if span.service in profile.nodes]
    ((service, _),) = Counter(span.service for span in reversed(spans)).most_common(1)
    far = tuple(name for name in subject.programs if service_of(name) == service)
    rules = [Rule(targets=far, delay=_DELAY / 2), Rule(sources=far, delay=_DELAY / 2)]
    subject.wait(lambda: subject.sandbox.disturb(rules))
    return _checks(trial, profile, found, f"{service} {1e3 * _DELAY:g} ms away", {service: _DELAY})


def _checks(
    trial: Trial, profile: Profile, found: Survey, setup: str, delays: dict[str, float]
) -> Iterator[Checked]:
    """The capacity and the median latency of a setup, live and simulated; nothing if its requests fail."""
    clients = min(2 * found.capacity.clients, loading.MOST_CLIENTS)
    first = loading.closed(trial, clients, loading.SECONDS / 5, 2 * found.capacity.per_s)  # it warms up
    most = loading.closed(trial, clients, loading.SECONDS, throughput(first) or 1.0)
    if loading.fails(most):
        return
    per_s = throughput(most)
    rate = float(f"{_RATE * per_s:.2g}")
    seconds = min(max(loading.SECONDS, _FOR_A_MEDIAN / rate), 30.0)
    steady = trial.load(Load(duration=seconds, rate=rate, name=setup), phase=setup)
    latency = latency_of([steady])[0]
    if loading.fails(steady) or latency is None or not latency.p50:
        return
    for figure, words, load, live in (
        ("capacity", f"{clients} clients", _closed(clients, per_s), per_s),
        ("p50", f"{rate:g} requests/s", Load(duration=_SIMULATED / rate, rate=rate), latency.p50),
    ):
        simulated = _simulated(trial.question, profile, load, delays)
        yield Checked(figure=figure, load=words, simulated=simulated, live=live, setup=setup)


def _closed(clients: int, per_s: float) -> Load:
    settle = 2 * clients / per_s
    return Load(
        duration=settle + max(_SIMULATED, 8 * clients) / per_s, settle=settle, clients=clients, account=0
    )


def _simulated(question: Question, profile: Profile, load: Load, delays: dict[str, float]) -> float:
    """The model's throughput under a closed loop, or its median latency under an open one."""
    options = {"profile": profile, "placement": Placement("one", together=True)}
    asked = dataclasses.replace(question, runtime="sim", options=options, progress=lambda *_: None)
    cast("Modelled", asked.architecture).delays = delays
    with contextlib.closing(Trial(asked)) as trial:
        result = trial.load(load)
    if load.rate is None:
        return throughput(result)
    latency = latency_of([result])[0]
    return (latency.p50 or 0.0) if latency else 0.0
