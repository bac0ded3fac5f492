"""What an experiment is to do."""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from typing import NamedTuple

from polyarch.core.records import Record
from polyarch.diagnosis.lab.runner.learning import Request
from polyarch.diagnosis.oracle.aims import Aim
from polyarch.diagnosis.oracle.observation import Observation
from polyarch.runtimes.faults import spec

Patience = Callable[[Observation], float]
"""The seconds of silence that an observation so far deserves."""
Sequel = Callable[[Observation], Sequence[Request]]
"""The steps of the journey with which an experiment goes on, given what it has shown."""


def no_patience(seen: Observation) -> float:
    """End at the first silence."""
    return 0.0


def no_sequel(seen: Observation) -> Sequence[Request]:
    """End with the plan's own requests."""
    return ()


class Sent(NamedTuple):
    """A request of a plan."""

    request: Request


class Plan(NamedTuple):
    """Single requests.  The faults strike the first request; a race holds it while the second runs."""

    sent: tuple[Sent, ...]
    aims: tuple[Aim, ...] = ()
    before: tuple[Sent, ...] = ()
    """What is sent first, and not observed."""
    probes: tuple[Sent, ...] = ()
    start: Request | None = None
    """The request to whose state the stores are put back, if not the first that is sent."""
    head_start: float = 0.0
    """In a race whose first request cannot be held: the seconds by which the second follows it."""
    meets_the_lock: bool = False
    """In a race: whether the first request finds SQLite's write lock taken, although it cannot wait there."""
    hold: float = 0.0
    """In a race: the seconds for which the second request is awaited at least."""
    is_overtaken: bool = False
    """Whether the second request waits for the answer to the first, whose job is held meanwhile.  Any further
    requests follow when that job has been released."""

    @property
    def begins_as_shown(self) -> bool:
        """Whether its first request meets the state in which it was learned."""
        return self.start in (None, self.sent[0].request) and not self.before

    @property
    def is_a_control(self) -> bool:
        """Whether it is one request, just as it was learned."""
        return self.begins_as_shown and not (self.aims or self.probes or self.sent[1:])

    def was_turned_away(self, seen: Observation) -> bool:
        """Whether a request that should work was refused before any fault.  That tests nothing."""
        if not seen.answers or seen.answers[0].accepted or any(timed.struck for timed in seen.calls):
            return False
        is_undisturbed = not (self.aims and seen.hit)
        return is_undisturbed and self.begins_as_shown and self.sent[0].request.samples[0].answers[0].accepted

    def awaits_a_worker(self, seen: Observation) -> bool:
        """Whether the late work of a request has not begun yet."""
        return any(sent.request.usual.lacks_late_writes(seen) for sent in self.sent)


def plan_of(request: Request, aims: Sequence[Aim] = (), times: int = 1) -> Plan:
    """A request in the state in which it was shown."""
    return Plan((Sent(request),) * times, tuple(aims))


class Fault(Record, frozen=True, omit_defaults=True):
    """A fault of one process.  Times are seconds since the schedule's first fault."""

    process: str
    way: str
    start: float
    seconds: float
    given: spec.Fault | None = None
    """For a link fault from ``--fault``: its links and its amount.  ``process`` is at one of their ends."""
    call: str = ""
    """The only call that it strikes, in the form of ``--call``.  Its times then mean nothing."""

    @property
    def kind(self) -> str:
        return self.way


class LoadPlan(NamedTuple):
    """A steady load that meets a fault or an event of a whole part."""

    part: str
    way: str
    schedule: Sequence[Fault] = ()
    """Several faults instead, for which the part and the way stand."""
    longest_timeout: float = 0.0
    """The seconds for which the callers' timeouts are awaited."""
    chosen: Collection[str] = ()
    """The services that a deployment may replace; none: all."""
