"""Finds the lines of confirmed findings: sends each request again, holds it at the calls of their stories,
and asks the caller for its stacks.  The verdicts are final before this begins."""

import contextlib
import time
from collections.abc import Collection, Sequence

from polyarch.core import Failure
from polyarch.diagnosis.copy.durations import FOR_LINES, GRACE
from polyarch.diagnosis.copy.health import Health
from polyarch.diagnosis.copy.journey import Request
from polyarch.diagnosis.copy.observing.sqlite_calls import Holding
from polyarch.diagnosis.copy.scenario import Scenario
from polyarch.diagnosis.copy.stacks import SILENT, Asking, Dumping
from polyarch.diagnosis.findings.lines import Lines, Sources, has_shifted
from polyarch.diagnosis.findings.located import Traced
from polyarch.diagnosis.findings.record import Finding
from polyarch.diagnosis.oracle.aims import KILLED, RACE, SQLITE, Aim, Call
from polyarch.diagnosis.oracle.usual.costs import service_of
from polyarch.own_systems.instruments.stacks.dumps import GO
from polyarch.runtimes.base import SessionError
from polyarch.runtimes.component import ComponentError

_SHARE = 0.2
"""A slow system gets this share of the time that its experiments took."""
_WITH_RESTARTS = 2.0
"""That time is so much longer if each look ends a program, which doubles the cost of an attempt."""
_ATTEMPTS = 3
"""Two must agree, which rules out a timer that happened to run.  The first may meet an empty pool."""
_CONTRASTS = 2
"""Further calls of a finding's request, and of other requests, whose stacks reveal the helpers."""


async def find_stacks(
    health: Health, findings: Sequence[Finding], requests: Sequence[Request], began: float, deadline: float
) -> Traced:
    """``requests``: those that can be sent again.  ``began``, ``deadline``: those of the experiments."""
    calls = [*dict.fromkeys(moment.call for finding in findings for moment in finding.story)]
    subject, now = health.observer.subject, time.monotonic()
    if not calls or not subject.description.stack_hooks:
        return Traced()
    locator = _Locator(health, requests, max(FOR_LINES, _SHARE * (now - began)), max(GRACE, deadline - now))
    if not (locator.sources.has_hooked_code or locator.sources.has_compiled_code):
        return Traced({}, "the project has no sources in Python, Node.js, Ruby, Java or Go")
    subject.phase("finding the lines")
    with contextlib.suppress(ComponentError, Failure, OSError, SessionError):  # findings stand without lines
        await locator.run(calls, {finding.call for finding in findings})
    return Traced(locator.stacks, locator.obstacle)


class _Locator:
    def __init__(self, health: Health, requests: Sequence[Request], seconds: float, most: float) -> None:
        self.health, self.observer, self.subject = health, health.observer, health.observer.subject
        self.sources = Sources(self.subject.description.root, self.subject.services.values())
        self.requests: dict[Call, Request] = {}
        for request in (one for one in requests if one.works):
            for call, timed in request.calls.items():
                if timed.answered:  # nothing waits for a one-way message
                    self.requests.setdefault(call, request)
        self.stacks: dict[Call, Lines] = {}
        self._wanted: Sequence[Call] = ()
        self._silent: set[str] = set()
        """The services in which no hook answers."""
        self._dumping = Dumping(self.observer, [*self.sources.modules.values()])
        self._runtimes = {
            service: program[1]
            for process, service in self.observer.services.items()
            if self.sources.has_compiled_code and (program := self._dumping.program_of(process))
        }
        seconds *= _WITH_RESTARTS if GO in self._runtimes.values() else 1.0
        self._until = time.monotonic() + min(seconds, most)

    @property
    def obstacle(self) -> str:
        """Why a call may have got no line."""
        if self._silent:
            return f"{' and '.join(sorted(self._silent))} could not be asked for stacks"
        if time.monotonic() > self._until:
            return "the time for that search ran out"
        return "their calls could not be traced to one line in the project's files"

    async def run(self, calls: Sequence[Call], struck: Collection[str]) -> None:
        self._wanted = calls
        # A slow request must not use up the time of the others, nor a restart that of a finding's own call.
        batches = sorted(self._batches(calls), key=lambda batch: self.requests[batch[0]].usual.seconds)
        batches.sort(key=lambda batch: self._ends(batch[0].caller) and str(batch[0]) not in struck)
        for batch in batches:
            await self._confirm(batch, RACE)
            if batch[0].callee == SQLITE and batch[0] not in self.stacks:
                await self._confirm(batch, KILLED)  # it does not wait for its lock, so hold its commit
        for call in (one for one in calls if self.stacks.get(one, ())[1:] and not self._ends(one.caller)):
            alike = self._contrasts(call)
            own = [one for one in alike if one.request == call.request]
            others = [one for one in alike if one not in own]
            contrasts = [*own[:_CONTRASTS], *others[:_CONTRASTS]]
            for batch in self._batches([one for one in contrasts if one not in (*self.stacks, *calls)]):
                self.stacks |= dict.fromkeys(batch, ()) | await self._held(batch, RACE)

    def _batches(self, calls: Sequence[Call]) -> list[list[Call]]:
        """Calls that follow each other in one request are held in the same attempt."""
        batches: dict[object, list[Call]] = {}
        for call in calls:
            if request := self.requests.get(call):
                is_apart = call.callee == SQLITE or _is_pipelined(request, call) or self._ends(call.caller)
                batches.setdefault(call if is_apart else (request, call.caller), []).append(call)
        return [*batches.values()]

    def _ends(self, service: str) -> bool:
        """Whether a look at its stacks ends it, and with it the request."""
        return self._runtimes.get(service) is GO

    def _contrasts(self, call: Call) -> list[Call]:
        """The other statements on its link, beginning with those whose stacks cost nothing more."""
        alike = [one for one in self.requests if (one.caller, one.callee) == (call.caller, call.callee)]
        alike = [one for one in alike if one.name != call.name]
        alike.sort(key=lambda one: self.requests[one].usual.seconds)
        alike.sort(key=lambda one: (" " not in one.name, one not in self._wanted and one not in self.stacks))
        return alike

    async def _confirm(self, calls: Sequence[Call], way: str) -> None:
        """Keep the lines on which two attempts agree.  The second attempt also takes the contrasts."""
        seen: dict[Call, list[Lines]] = {call: [] for call in calls}
        contrasts: list[Call] = []
        for attempt in range(_ATTEMPTS):
            held = await self._held([*seen, *contrasts], way)
            self.stacks |= {one: held[one] for one in contrasts if one in held}
            for call, earlier in [*seen.items()]:
                lines = held.get(call, ())
                if call not in held and calls[1:]:  # it may overlap another, or the holds add up to a timeout
                    del seen[call]
                    await self._confirm([call], way)
                elif lines in earlier:
                    del seen[call]
                    if lines:
                        self.stacks[call] = lines
                earlier.append(lines)
            if not seen:
                return
            deep = [call for call in seen if held.get(call, ())[1:]]
            contrasts = self._held_along(deep[0]) if deep and not attempt else []

    def _held_along(self, call: Call) -> list[Call]:
        own = self._batches([call, *self._contrasts(call)])[0][1:]
        return [one for one in own[:_CONTRASTS] if one not in self._wanted]

    async def _held(self, calls: Sequence[Call], way: str) -> dict[Call, Lines]:
        """One attempt.  It leaves out the calls that could not be held."""
        request, observer, caller = self.requests[calls[0]], self.observer, calls[0].caller
        if not request.works or caller in self._silent or time.monotonic() > self._until:
            return {}
        sender = self.health.sender
        asking = self._dumping if caller in self._runtimes else Asking(observer)
        asking.held = {}
        scenario = Scenario.of(request, [Aim(one, way) for one in calls])
        sender.faults.onlooker, observer.sqlite.holding = asking, Holding()
        try:
            seen = (await self.health.run(scenario)).seen
        finally:
            sender.faults.onlooker = None
        if seen.gap == SILENT:
            self._silent.add(caller)
        if not (seen.hit and seen.answers[0].accepted) and not self._ends(caller):
            return {}
        if calls[0].callee == SQLITE and not observer.sqlite.holding.resumed:
            return {}
        found, made = dict[Call, Lines](), [one.call for one in seen.calls]
        for point, (process, stacks) in asking.held.items():
            call = next(one for one in calls if one.point(reply=point.reply) == point)
            goes_by_number = call.callee != SQLITE and not sender.statement(scenario, call)
            if call not in request.calls or (goes_by_number and has_shifted(call, [*request.calls], made)):
                found[call] = ()
                continue
            has_own_write = call.callee != SQLITE and not _is_pipelined(request, call)
            held = [one for one in stacks if has_own_write or not one.is_write]
            service = self.subject.services[service_of(process)]
            found[call] = self.sources.waiting(service, held, asking.idle[process])
        return found


def _is_pipelined(request: Request, call: Call) -> bool:
    """Whether the latest write to its socket may be that of another call."""
    own = request.calls[call]
    return any(
        (other.caller, other.callee) == (call.caller, call.callee)
        and one.begin < own.end
        and own.begin < one.end
        for other, one in request.calls.items()
        if other != call
    )
