"""What the steps of an experiment on whole parts return.

An action gets a ``Target`` and returns what it has ``Acted``.  The load around it adds the ``Situation``
before and the ``Aftermath``.  ``view_of`` puts these side by side, as they are judged and saved.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Collection, Mapping, Sequence

from polyarch.core import Done
from polyarch.core.records import Record
from polyarch.diagnosis.oracle.outages import LiveOutage, Loss, Observed, Wait, is_cache
from polyarch.experiment.probes.outage import Outage
from polyarch.own_systems.instruments.messages import PowerCut
from polyarch.own_systems.products.product import Contents
from polyarch.runtimes.faults import spec


class Target(Record, frozen=True):
    """A process, and the way in which it is to be broken."""

    part: str
    process: str
    way: str
    peers: Sequence[str] = ()
    balanced: Sequence[str] = ()
    given: spec.Fault | None = None


class Situation(Record, frozen=True, kw_only=True):
    """The system just before an action."""

    usual: dict[str, float]
    reached: bool
    consumers: Sequence[str]
    exercised: Collection[str]
    careless: str
    reaches: Mapping[str, Sequence[str]]


class Downtime(Record, frozen=True):
    """A fault that is over.  Its times are those of an ``Outage``."""

    target: Target
    kill: float
    struck: float
    restart: float
    back: float
    seconds: float = 0.0
    not_back: str = ""
    before: Contents | None = None
    cut: PowerCut | None = None
    compared: bool = False
    loss: Loss | None = None


class Waiting(Record, frozen=True, kw_only=True):
    """How callers have waited for a part that did not answer."""

    prolonged: bool = False
    waits: Sequence[Wait] = ()
    bystanders: Sequence[str] = ()
    piled_up: int = 0


class Event(Record, frozen=True, kw_only=True):
    """What the orderly stops and starts of an event have met."""

    began: float = 0.0
    """When processes began to be replaced under load; 0 if none was."""
    seconds: float = 0.0
    not_back: str = ""
    loss: Loss | None = None
    together: Sequence[str] = ()
    interrupted: bool = False
    dropped: Done | None = None
    killed: bool = False
    steady: bool = False


class Acted(Record, frozen=True):
    """The result of an action."""

    downtime: Downtime
    """From its first fault to its last repair."""
    waiting: Waiting = Waiting()
    event: Event = Event()
    scheduled: tuple[Downtime, ...] = ()

    @property
    def faults(self) -> tuple[Downtime, ...]:
        """Those of a schedule, or else the only one."""
        return self.scheduled or (self.downtime,)


class Aftermath(Record, frozen=True, kw_only=True):
    """What an action has done to the requests and to the other services."""

    recovered: bool
    end: float
    hit: Sequence[Done]
    retried: str
    ended: Mapping[str, str]
    stay_down: tuple[str, ...]
    idle: Sequence[str]
    queues: Mapping[str, int]
    erasure: tuple[str, str, str] | None


def view_of(situation: Situation, acted: Acted, after: Aftermath) -> Observed:
    """The whole experiment.  ``Observed`` explains the fields."""
    waiting, event = acted.waiting, acted.event
    outage = LiveOutage(
        frozenset(), situation.usual, end=after.end, hit=[*after.hit], **_times(acted.downtime)
    )
    outage.balanced = acted.downtime.target.balanced
    faults = [
        _of_fault(one, Outage(frozenset(), situation.usual, hit=[], **_times(one))) for one in acted.scheduled
    ]
    seen = dataclasses.replace(
        _of_fault(acted.downtime, outage), faults=faults or (),
        reached=situation.reached, consumers=situation.consumers, exercised=situation.exercised,
        careless=situation.careless, reaches=situation.reaches,
        prolonged=waiting.prolonged, waits=waiting.waits, bystanders=waiting.bystanders,
        piled_up=waiting.piled_up,
        together=event.together, interrupted=event.interrupted, dropped=event.dropped, killed=event.killed,
        steady=event.steady,
        recovered=after.recovered, retried=after.retried, ended={**after.ended}, stay_down=after.stay_down,
        idle=[*after.idle], waiting={**after.queues}, erasure=after.erasure,
    )  # fmt: skip
    for one in faults:
        if one.loss and not is_cache(one):  # speak of that store
            return dataclasses.replace(
                seen, part=one.part, process=one.process, way=one.way, before=one.before, loss=one.loss
            )
    return seen


def _times(down: Downtime) -> dict[str, float]:
    return {"kill": down.kill, "struck": down.struck, "restart": down.restart, "back": down.back}


def _of_fault(down: Downtime, outage: Outage) -> Observed:
    target = down.target
    return Observed(
        target.part, target.process, target.way, outage,
        peers=target.peers, balanced=target.balanced, given=target.given,
        seconds=down.seconds, not_back=down.not_back,
        before=down.before, cut=down.cut, compared=down.compared, loss=down.loss,
    )  # fmt: skip
