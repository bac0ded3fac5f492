"""Notices when the seal or the fence stops a part of an experiment, whose result then proves nothing."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Mapping

from polyarch.own_systems.description.outside import CURES, OutsideHost, attempts_in, stopped_since
from polyarch.own_systems.instruments.interface import Sandbox
from polyarch.own_systems.system import RunningProgram

_MOST_NAMES = 3


def reason_and_cure(gap: str) -> tuple[str, str]:
    """A gap of this module as its reason and the advice for the user.  Other gaps have no advice."""
    reason, _, consent = gap.rpartition(" without ")
    return reason, CURES.get(consent, "")


def _kept_from(places: list[OutsideHost]) -> str:
    consent = places[0].consent
    names = sorted({place.name for place in places if place.consent == consent})
    return f"kept from reaching {' and '.join(names[:_MOST_NAMES])} without {consent}"


class StoppedCalls:
    """The attempts of a system to reach real hosts and files."""

    def __init__(
        self,
        sandbox: Sandbox,
        services: Mapping[str, str],
        programs: Mapping[str, RunningProgram],
        ignored: Collection[str] = (),
    ) -> None:
        """``services``: the name that stands for each process.  ``ignored``: the places without which the
        user says that the application works."""
        self._sandbox, self._services, self._programs = sandbox, services, programs
        self._before = Counter[tuple[str, str]]()
        self._ignored = ignored

    @property
    def stranded(self) -> str:
        """The gap of all further experiments, once a service has been kept from starting again."""
        for process, program in self._programs.items():
            if program.lacks:
                return f"{self._services[process]} did not start again, as it was {_kept_from(program.lacks)}"
        return ""

    async def begin(self) -> None:
        """Forget the attempts so far."""
        self._before = attempts_in(await self._sandbox.outside_hosts())

    async def gap(self, involved: Collection[str]) -> str:
        """A clause about the attempts of these services since ``begin``; empty if they made none.

        A stopped connection has no content, so their timers cannot be told from their requests."""
        if self.stranded:
            return self.stranded
        places = [
            place
            for place in stopped_since(self._before, await self._sandbox.outside_hosts())
            if self._services.get(place.process, place.service) in involved
            and place.name not in self._ignored
        ]
        return f"the application was {_kept_from(places)}" if places else ""
