"""What an experiment under a load is to do."""

from collections.abc import Collection, Sequence
from typing import NamedTuple

from polyarch.core.records import Record
from polyarch.runtimes.faults import spec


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
