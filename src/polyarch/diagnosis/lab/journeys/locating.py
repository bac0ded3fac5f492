"""Finds the lines of confirmed findings: sends each request again, holds it at the calls of their stories,
and asks the caller for its stacks.  The verdicts are final before this begins."""

from __future__ import annotations

import contextlib
import copy
import dataclasses
import os
import signal
import tempfile
import time
from collections.abc import Collection, Mapping, Sequence
from pathlib import Path
from typing import NamedTuple, cast

from msgspec.structs import replace

from polyarch.core import Failure
from polyarch.core.control import Experimenter
from polyarch.diagnosis.findings.lines import Lines, Sources, has_shifted, telling
from polyarch.diagnosis.findings.record import Diagnosis, Finding
from polyarch.diagnosis.lab.journeys.rewinding import Rewound
from polyarch.diagnosis.lab.runner.changes import Unreadable
from polyarch.diagnosis.lab.runner.learning import Request
from polyarch.diagnosis.lab.runner.perform import VisitRunner
from polyarch.diagnosis.lab.runner.plans import Plan, plan_of
from polyarch.diagnosis.lab.runner.sqlite_calls import Holding
from polyarch.diagnosis.lab.runner.visits import Visitor
from polyarch.diagnosis.lab.subject import awaited
from polyarch.diagnosis.lab.time_limit import GRACE
from polyarch.diagnosis.oracle.aims import KILLED, RACE, SQLITE, Aim, Call
from polyarch.diagnosis.oracle.usual.costs import service_of
from polyarch.experiment.trial.spec import Question
from polyarch.own_systems.instruments.stacks.asking import (
    ASK,
    PREPARE,
    WAKE_CONTAINER,
    Stack,
    ask_in,
    stacks_in,
)
from polyarch.own_systems.instruments.stacks.dumps import GO, Runtime, dump, runtime_of
from polyarch.own_systems.instruments.stacks.hooks import FOLDER, folder_of, has_hooks
from polyarch.own_systems.system import OwnSystem
from polyarch.runtimes.base import SessionError
from polyarch.runtimes.component import ComponentError
from polyarch.runtimes.links.call_faults import Hit, Point

_SECONDS, _SHARE = 30.0, 0.2
"""After this time no further call is held, since the user is waiting for an answer that is known.  A slow
system gets this share of the time that its experiments took."""
_WITH_RESTARTS = 2.0
"""That time is so much longer if each look ends a program, which doubles the cost of an attempt."""
_ATTEMPTS = 3
"""Two must agree, which rules out a timer that happened to run.  The first may meet an empty pool."""
_CONTRASTS = 2
"""Further calls of a finding's request, and of other requests, whose stacks reveal the helpers."""
_WAKING = 0.4
"""Seconds for a process to handle the signal.  With libuv, gevent looks for signals every 0.3 s."""
_SILENT = "no hook answers"


def with_hooks(question: Question) -> Question:
    """The question for a copy whose programs can be asked for their stacks."""
    system = copy.copy(cast("OwnSystem", question.architecture))
    system.stack_hooks = question.runtime != "cluster" and os.environ.get(FOLDER) != "off"
    return dataclasses.replace(question, architecture=system)


class Traced(NamedTuple):
    """The stacks of calls, as one copy has found them."""

    stacks: Mapping[Call, Lines] = {}
    obstacle: str = ""
    """Why a call may have got no line; empty if none was sought."""


def trace(
    findings: Sequence[Finding], known: Mapping[VisitRunner, Sequence[Request]], began: float, deadline: float
) -> Traced:
    """``known``: the requests that can be sent again.  ``began``, ``deadline``: those of the experiments."""
    calls = [*dict.fromkeys(moment.call for finding in findings for moment in finding.story)]
    runner, now = next(iter(known)), time.monotonic()
    subject = runner.visitor.subject
    if not calls or subject.operations is None or not subject.description.stack_hooks:
        return Traced()
    origins = {request: other.origin for other, requests in known.items() for request in requests}
    locator = _Locator(
        runner.visitor, origins, max(_SECONDS, _SHARE * (now - began)), max(GRACE, deadline - now)
    )
    if not (locator.sources.has_hooked_code or locator.sources.has_compiled_code):
        return Traced({}, "the project has no sources in Python, Node.js, Ruby, Java or Go")
    runner.trial.phase("finding the lines")
    with contextlib.suppress(ComponentError, Failure, OSError, SessionError):  # findings stand without lines
        runner.trial.perform(lambda x: locator.run(x, calls, {finding.call for finding in findings}))
    return Traced(locator.stacks, locator.obstacle)


def with_lines(found: Diagnosis, *traces: Traced) -> Diagnosis:
    """The record with every location that can be shown.  Each stack helps to read the others."""
    stacks = {call: lines for traced in traces for call, lines in traced.stacks.items() if lines}
    if not (why := next((traced.obstacle for traced in traces if traced.obstacle), "")):
        return found
    found = replace(found, findings=tuple(_located(finding, stacks) for finding in found.findings or ()))
    return _without_lines(found, why)


def _without_lines(found: Diagnosis, why: str) -> Diagnosis:
    """The record with a remark about the findings that lack them."""
    told = [finding for finding in found.findings or () if finding.story]
    bare = [finding for finding in told if not finding.locations]
    if not bare:
        return found
    which = "the findings" if bare == told else "some findings"
    return replace(found, remarks=(*found.remarks, f"{which} name no line of code, because {why}"))


def _located(finding: Finding, stacks: dict[Call, Lines]) -> Finding:
    story = tuple(replace(one, locations=telling(one.call, stacks)) for one in finding.story)
    ordered = sorted(story, key=lambda one: str(one.call) != finding.call)
    lines = dict.fromkeys(one.locations[0] for one in ordered if one.locations)
    return replace(finding, story=story, locations=tuple(lines))


class Asking:
    """Asks for stacks where a race would send the second request, or a fault would kill the caller."""

    def __init__(self, visitor: Visitor) -> None:
        self.visitor, self.subject = visitor, visitor.subject
        self.idle: dict[str, list[Stack]] = {}
        """By process, for those that have answered."""
        self.held: dict[Point, tuple[str, list[Stack]]] = {}
        """For each call that was held alone: its process, and the stacks."""
        self._handled = 0

    async def before(self, x: Experimenter, plan: Plan) -> None:
        self.held, self._handled = {}, 0
        for process, service in self.visitor.services.items():
            is_the_caller = service == plan.aims[0].call.caller
            if is_the_caller and (stacks := await self.awake_stacks(x, process)) is not None:
                self.idle[process] = stacks
        if not self.idle:
            raise Unreadable(_SILENT)

    async def awake_stacks(self, x: Experimenter, process: str) -> list[Stack] | None:
        """Wakes its hook if necessary.  None if that does not answer, as in a spare that is not running."""
        if not self.subject.programs[process].running:
            return None
        stacks = await self.stacks(process)
        if stacks is None and await self._wake(x, process):
            stacks = await self.stacks(process)
        return stacks

    async def during(self, x: Experimenter, hit: Hit) -> None:
        stacks = await self.stacks(hit.process) if hit.process in self.idle else None
        await self.visitor.look(x)
        hits = self.visitor.hits
        self._handled += 1
        is_alone = len(hits) == self._handled
        if stacks and is_alone and (hit.point.callee == SQLITE or hits[-1].waiting):
            self.held[hit.point] = hit.process, stacks
        await self.visitor.look(x, "release")

    async def _wake(self, x: Experimenter, process: str) -> bool:
        is_local = self.subject.description.project is None
        if await self._output(process, PREPARE if is_local else WAKE_CONTAINER) is None:
            return False
        for pid in self.subject.programs[process].pids if is_local else ():
            with contextlib.suppress(OSError):
                os.kill(pid, signal.SIGURG)
        await x.sleep(_WAKING)
        return True

    async def stacks(self, process: str) -> list[Stack] | None:
        """A local program's folder can be reached without starting a shell in its namespaces."""
        is_local = self.subject.description.project is None
        for pid in self.subject.programs[process].pids if is_local else ():
            folder = f"/proc/{pid}/root{folder_of(process)}"
            if os.access(folder, os.W_OK):
                return stacks_in(await awaited(ask_in(Path(folder))))
        return stacks_in(await self._output(process, ASK) or b"")

    async def _output(self, process: str, script: str) -> bytes | None:
        """None if the script fails, or the service has no shell."""
        operations, service = self.subject.operations, self.subject.services[service_of(process)]
        if operations and has_hooks(self.subject.description, service):
            with contextlib.suppress(ComponentError, OSError), tempfile.NamedTemporaryFile() as log:
                if await awaited(operations.execute(process, ["/bin/sh", "-c", script], log.name)) == 0:
                    return log.read()
        return None


class _Dumping:
    """Like ``Asking``, for the local programs that print their stacks instead."""

    def __init__(self, visitor: Visitor, modules: Collection[str]) -> None:
        self.visitor, self.subject, self.modules = visitor, visitor.subject, modules
        self.idle: dict[str, list[Stack]] = {}
        self.held: dict[Point, tuple[str, list[Stack]]] = {}
        self._handled = 0

    def program_of(self, process: str) -> tuple[int, Runtime] | None:
        """A build tool that runs the program is its ancestor, so the youngest counts."""
        description, service = self.subject.description, self.subject.services[service_of(process)]
        if description.project is not None or not has_hooks(description, service):
            return None
        pids = reversed(self.subject.programs[process].pids)
        return next(((pid, found) for pid in pids if (found := runtime_of(pid, self.modules))), None)

    async def before(self, x: Experimenter, plan: Plan) -> None:
        self.held, self._handled = {}, 0
        own = [name for name, service in self.visitor.services.items() if service == plan.aims[0].call.caller]
        for process in (name for name in own if name not in self.idle):
            if stacks := await self._stacks(x, process):
                self.idle[process] = stacks
        if not any(name in self.idle for name in own):
            raise Unreadable(_SILENT)

    async def during(self, x: Experimenter, hit: Hit) -> None:
        await self.visitor.look(x)
        self._handled += 1
        is_alone = len(self.visitor.hits) == self._handled and self.visitor.hits[-1].waiting
        if is_alone and hit.process in self.idle and (stacks := await self._stacks(x, hit.process)):
            self.held[hit.point] = hit.process, stacks
        await self.visitor.look(x, "release")

    async def _stacks(self, x: Experimenter, process: str) -> list[Stack] | None:
        if (program := self.program_of(process)) is None:
            return None
        await awaited(self.subject.programs[process].memberships.note(self.subject.sandbox, process))
        stacks = await awaited(dump(*program))
        if program[1] is GO:
            await x.control.crash(process)
            await self.visitor.look(x, "release")
            await x.control.restart(process)
        return stacks


class _Locator:
    def __init__(
        self, visitor: Visitor, origins: Mapping[Request, Rewound], seconds: float, most: float
    ) -> None:
        self.visitor, self.subject, self.origins = visitor, visitor.subject, origins
        self.sources = Sources(self.subject.description.root, self.subject.services.values())
        self.requests: dict[Call, Request] = {}
        for request in (one for one in self.origins if one.works):
            for call, timed in request.calls.items():
                if timed.answered:  # nothing waits for a one-way message
                    self.requests.setdefault(call, request)
        self.stacks: dict[Call, Lines] = {}
        self._wanted: Sequence[Call] = ()
        self._silent: set[str] = set()
        """The services in which no hook answers."""
        self._dumping = _Dumping(self.visitor, [*self.sources.modules.values()])
        self._runtimes = {
            service: program[1]
            for process, service in self.visitor.services.items()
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

    async def run(self, x: Experimenter, calls: Sequence[Call], struck: Collection[str]) -> None:
        self._wanted = calls
        # A slow request must not use up the time of the others, nor a restart that of a finding's own call.
        batches = sorted(self._batches(calls), key=lambda batch: self.requests[batch[0]].usual.seconds)
        batches.sort(key=lambda batch: self._ends(batch[0].caller) and str(batch[0]) not in struck)
        for batch in batches:
            await self._confirm(x, batch, RACE)
            if batch[0].callee == SQLITE and batch[0] not in self.stacks:
                await self._confirm(x, batch, KILLED)  # it does not wait for its lock, so hold its commit
        for call in (one for one in calls if self.stacks.get(one, ())[1:] and not self._ends(one.caller)):
            alike = self._contrasts(call)
            own = [one for one in alike if one.request == call.request]
            others = [one for one in alike if one not in own]
            contrasts = [*own[:_CONTRASTS], *others[:_CONTRASTS]]
            for batch in self._batches([one for one in contrasts if one not in (*self.stacks, *calls)]):
                self.stacks |= dict.fromkeys(batch, ()) | await self._held(x, batch, RACE)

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

    async def _confirm(self, x: Experimenter, calls: Sequence[Call], way: str) -> None:
        """Keep the lines on which two attempts agree.  The second attempt also takes the contrasts."""
        seen: dict[Call, list[Lines]] = {call: [] for call in calls}
        contrasts: list[Call] = []
        for attempt in range(_ATTEMPTS):
            held = await self._held(x, [*seen, *contrasts], way)
            self.stacks |= {one: held[one] for one in contrasts if one in held}
            for call, earlier in [*seen.items()]:
                lines = held.get(call, ())
                if call not in held and calls[1:]:  # it may overlap another, or the holds add up to a timeout
                    del seen[call]
                    await self._confirm(x, [call], way)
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

    async def _held(self, x: Experimenter, calls: Sequence[Call], way: str) -> dict[Call, Lines]:
        """One attempt.  It leaves out the calls that could not be held."""
        request, visitor, caller = self.requests[calls[0]], self.visitor, calls[0].caller
        if not request.works or caller in self._silent or time.monotonic() > self._until:
            return {}
        origin = self.origins[request]
        asking = self._dumping if caller in self._runtimes else Asking(visitor)
        asking.held = {}
        plan = plan_of(request, [Aim(one, way) for one in calls])
        origin.stage.onlooker, visitor.sqlite.holding = asking, Holding()
        try:
            seen = await origin.observe(x, plan)
        finally:
            origin.stage.onlooker = None
        if seen.gap == _SILENT:
            self._silent.add(caller)
        if not (seen.hit and seen.answers[0].accepted) and not self._ends(caller):
            return {}
        if calls[0].callee == SQLITE and not visitor.sqlite.holding.resumed:
            return {}
        found, made = dict[Call, Lines](), [one.call for one in seen.calls]
        for point, (process, stacks) in asking.held.items():
            call = next(one for one in calls if one.point(reply=point.reply) == point)
            goes_by_number = call.callee != SQLITE and not origin.stage.statement(plan, call)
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
