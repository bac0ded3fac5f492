"""Measures a running system: its capacity, its requests and its limits."""

from __future__ import annotations

import contextlib
import dataclasses
from collections import defaultdict
from collections.abc import Collection, Mapping, Sequence
from typing import NamedTuple, cast

from msgspec.structs import replace

from polyarch.choosing.measured_users import name_of
from polyarch.choosing.studies.scale import Scale
from polyarch.diagnosis.capacity.limits import loading
from polyarch.diagnosis.capacity.limits.counting import counted
from polyarch.diagnosis.capacity.limits.naming import capacity_of, spans_of
from polyarch.diagnosis.capacity.limits.slots import limits_in
from polyarch.diagnosis.capacity.limits.workers import throughput_with_workers
from polyarch.diagnosis.oracle.observation import Observation
from polyarch.diagnosis.oracle.usual.spans import learned, spans_in
from polyarch.diagnosis.outages.load.users import Scripted
from polyarch.diagnosis.outages.runner.undisturbed import Observer
from polyarch.experiment.interrupts import Interrupted
from polyarch.experiment.results.limits import Capacity
from polyarch.experiment.results.profile import PAUSE, Learned, Span
from polyarch.experiment.trial.spec import Question
from polyarch.experiment.trial.trial import Trial
from polyarch.own_systems.instruments.messages import CLIENT
from polyarch.own_systems.requests.visits import label
from polyarch.own_systems.system import OwnSystem
from polyarch.runtimes.base import SessionError
from polyarch.runtimes.component import ComponentError
from polyarch.runtimes.hints import say

SECONDS, _VISITS = 5.0, range(5, 40)
"""For how long single requests are timed, and the visits of each kind."""
STORES = ("PostgreSQL", "MySQL", "MongoDB", "Redis", "memcached", "Elasticsearch")
_NOTHING = 2e-5
"""Less processor time per request is not worth a span."""


class Survey(NamedTuple):
    """All that is measured of one setup."""

    capacity: Capacity
    requests: list[Learned]
    loaded: loading.Loaded


def survey(trial: Trial, most_clients: int | None = None) -> Survey:
    """Measure the system of a trial."""
    idle = Observer(trial).idle()
    loaded = loading.saturate(trial, most_clients or loading.MOST_CLIENTS)
    client = loaded.processor.get(CLIENT, 0.0) + loaded.forwarding
    requests = with_work(sampled(trial, idle, loaded.connections), {**loaded.processor, CLIENT: client})
    limits = limits_in(counted(trial, requests), trial.nodes())
    return Survey(capacity_of(loaded, requests, limits, trial.nodes()), requests, loaded)


def sampled(trial: Trial, idle: Observation, opened: Collection[int] = ()) -> list[Learned]:
    """Each kind of request with its spans; ``SessionError`` if one never succeeds."""
    observer, found = Observer(trial), []
    subject = observer.subject
    opened = {*opened, *(one.connection for one in subject.wait(observer.exchanges))}
    stores = [name for name, service in subject.services.items() if service.what in STORES]
    spans = spans_in(idle, observer.apart(Scripted(trial), SECONDS, _VISITS, PAUSE), opened, stores)
    for template in subject.job.templates:
        if not (some := spans.get(label(template))):
            raise SessionError(f"{label(template)} always fails: specify the users' requests with --ask")
        found.append(learned(name_of(template), template.weight, some[1:] or some))
    return found


def with_work(requests: Sequence[Learned], processor: Mapping[str, float]) -> list[Learned]:
    """Spread each service's processor time over its own time.  What does not fit there follows the answer."""
    own: dict[str, float] = defaultdict(float)
    for _, often, span in spans_of(requests):
        own[span.service] += often * span.wait

    def split(span: Span) -> Span:
        work = (
            span.wait * min(1.0, processor.get(span.service, 0.0) / own[span.service]) if span.wait else 0.0
        )
        calls = tuple(tuple(map(split, group)) for group in span.calls)
        return replace(span, work=round(work, 7), wait=round(span.wait - work, 7), calls=calls)

    rest = {name: round(more, 7) for name, s in processor.items() if (more := s - own[name]) > _NOTHING}
    return [
        replace(learned(one.request, one.weight, list(map(split, one.samples))), later=rest)
        for one in requests
    ]


def doubled(question: Question, service: str, more: int = 0) -> Question | None:
    """The question with twice the processes of a service, and ``more``; None unless that is a program of
    the user's."""
    own = cast("OwnSystem", question.architecture)
    before = {one.name: one.replicas for one in own.description.services}
    if not any(
        one.name == service and not one.what and one.replicas < 32 for one in own.description.services
    ):
        return None
    changed = type(own)(**{**own.values, "replicated": service, "replicas": 2 * before[service] + more})
    if any(one.replicas != before[one.name] for one in changed.description.services if one.name != service):
        return None  # only one service can differ from the file
    return dataclasses.replace(question, architecture=changed, options=dict(question.options))


def with_remedies(scale: Scale, question: Question, processes: int, most: int) -> Scale:
    """The result with what more workers or replicas do to its limit, whose service has so many
    ``processes``.  ``most``: the most clients."""
    if (capacity := scale.capacity) is None:
        return scale
    limit, may_fail = capacity.limit, bool(scale.points[0].unsuccessful)
    try:
        if limit and limit.kind in ("workers", "thread", "dependency"):
            per_s = throughput_with_workers(question, limit.service, processes, 2 * most, may_fail=may_fail)
            scale = replace(scale, capacity=(capacity := replace(capacity, more_workers_per_s=per_s)))
        is_untried = limit and limit.service != scale.service and limit.kind != "cores"
        if limit and is_untried and (remedy := doubled(question, limit.service)):
            with contextlib.closing(Trial(remedy)) as trial:
                more = loading.saturate(trial, 2 * most)
                if more.lost and not may_fail:
                    say(f"with twice the replicas of {limit.service}, {more.lost:,} of the requests failed")
                elif not more.unsaturated:
                    scale = replace(scale, capacity=replace(capacity, doubled_per_s=round(more.per_s, 1)))
    except (SessionError, ComponentError) as error:
        say(f"the search for the limit ended early: {error}")
    except KeyboardInterrupt:
        raise Interrupted(replace(scale, interrupted=True)) from None
    return scale
