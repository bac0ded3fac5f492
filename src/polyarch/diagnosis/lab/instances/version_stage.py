"""Performs the steps of an upgrade on one copy of the system."""

from __future__ import annotations

import asyncio
import re
import tempfile
from collections import Counter
from collections.abc import Mapping
from pathlib import Path

from polyarch.core import Response, Task
from polyarch.core.control import Experimenter
from polyarch.core.redaction import redacted, redacted_data
from polyarch.diagnosis.findings.lines import Lines
from polyarch.diagnosis.findings.lines_of_versions import Code
from polyarch.diagnosis.lab.instances import version_steps as steps
from polyarch.diagnosis.lab.instances.stage import MoveStage
from polyarch.diagnosis.lab.instances.steps import NoStart, Outcome, Send
from polyarch.diagnosis.lab.instances.versions import NOBODY, VersionInstances
from polyarch.diagnosis.lab.journeys.locating import Asking
from polyarch.diagnosis.lab.journeys.rewinding import Rewound
from polyarch.diagnosis.lab.load.first_aid import logs_of, since
from polyarch.diagnosis.lab.runner.changes import Unreadable
from polyarch.diagnosis.lab.runner.visits import LOOK, QUIET
from polyarch.diagnosis.lab.subject import awaited
from polyarch.diagnosis.oracle.usual.costs import service_of
from polyarch.own_systems.description.logs import cause_in, complains
from polyarch.own_systems.description.outside import is_about_the_seal
from polyarch.own_systems.instruments.feeds.feed import net
from polyarch.own_systems.instruments.stacks.asking import Stack
from polyarch.own_systems.journeys.recording.substitutes import substitutes
from polyarch.own_systems.requests.cookies import name_and_value
from polyarch.own_systems.sandbox.versions.merging import NEW, OLD
from polyarch.runtimes.component import ComponentError

_LONGEST_TASK = 600.0
"""Seconds.  The data is tiny, so a slower migration is waiting for a lock."""
_LOGGED = 0.1
"""Seconds in which a program logs an error after its answer."""
_LONGEST_CAUSE = 300
"""Characters, as for any other start."""
_CRASHES = 2
"""Ends after which a program that has listened counts as not started."""


class VersionStage(MoveStage):
    """The people of a journey that was shown to another copy, and the instances of two versions."""

    instances: VersionInstances

    def __init__(self, origin: Rewound, tokens: set[str]) -> None:
        """``tokens``: the values of the journey that are known to vary.  The first copy adds to them."""
        super().__init__(origin)
        self.subject, self.instances = origin.subject, VersionInstances(origin.subject)
        self.tokens, self.visitor.reads_refusals = tokens, True
        self.code: Mapping[int, Code] = {}
        self._logs: dict[str, str] = {}
        self._asked, self._stacks = "", list[Stack]()

    def substitutes(self, shown: Response, response: Response) -> dict[str, str]:
        """The pages of two versions also differ in plain words, which must not replace each other."""
        found = substitutes(shown, response)
        if not self.subject.description.old_tree:
            self.tokens.update(found)
            return found
        tokens = {old: new for old, new in found.items() if old in self.tokens or _are_tokens(old, new)}
        return tokens | _renamed_cookie(shown, response)

    async def deploy(self, x: Experimenter, order: steps.Deploy) -> None:
        instances = self.instances
        await awaited(instances.keep_only([name for name in order.processes if name not in order.anew]))
        if order.state:
            await self.restore(x, order.state)
        if missing := [name for name in order.processes if name not in instances.running()]:
            await awaited(self.visitor.rest())
            await awaited(self._start(missing))
            await awaited(self.visitor.changes.read())

    async def _start(self, processes: list[str]) -> None:
        """``NoStart`` leaves none of them running.  Its cause is from this start, not from earlier errors."""
        others, before = self.instances.running(), await logs_of(self.subject)
        try:
            await self.instances.steer(NOBODY)  # a program may call another while it starts
            await self.instances.start_processes(processes)
            for instance in sorted({int(name.rpartition("-")[2]) for name in processes}):
                await self.instances.steer(instance)
                if not await self._until_ready(processes):
                    # Its master may keep the port open, and start a failing worker again and again.
                    causes = await self._causes(processes, before)
                    for service in (name for name, cause in causes.items() if complains(cause)):
                        raise NoStart(service, causes[service])
        except NoStart as error:
            causes = await self._causes(processes, before)
            await self.instances.keep_only(others)
            if is_about_the_seal(error.cause):
                raise Unreadable(error.cause) from None
            raise NoStart(error.service, causes.get(error.service) or "it prints nothing") from None

    async def _causes(self, processes: list[str], before: Mapping[str, str]) -> dict[str, str]:
        """By service, the most telling line that these processes have logged since."""
        logs = await logs_of(self.subject)
        new = {name: since(before.get(name, ""), logs.get(name, "")) for name in processes}
        return {service_of(name): redacted_data(cause_in(log))[:_LONGEST_CAUSE] for name, log in new.items()}

    async def _until_ready(self, processes: list[str]) -> bool:
        """A server may open its port, and fail only while it loads the application."""
        ready, ends = asyncio.ensure_future(self.watcher.until_ready()), Counter[str]()
        try:
            while not ready.done():
                await asyncio.wait([ready], timeout=0.2)
                for end in await self.subject.sandbox.ended():
                    ends[end.process] += 1
                    returns = self.subject.services[service_of(end.process)].returns_after(end.status)
                    if end.process in processes and (not returns or ends[end.process] >= _CRASHES):
                        raise NoStart(service_of(end.process), end.cause)
            return ready.result()
        finally:
            ready.cancel()

    async def relieve(self, x: Experimenter, order: steps.Relieve) -> Outcome:
        others = self.instances.running()
        await awaited(self.instances.start_processes([*order.processes]))
        self.visitor.active = self.visitor.now(x)
        seen = await self.visitor.settled(x, order.outcome.seen, QUIET, order.patience)
        await awaited(self.instances.keep_only(others))
        return order.outcome._replace(seen=seen)

    async def run_task(self, x: Experimenter, order: steps.RunTask) -> steps.Ran:
        visitor = self.visitor
        await awaited(visitor.changes.read())
        await visitor.watch(x)
        try:
            status, cause = await awaited(asyncio.wait_for(self._run(order), _LONGEST_TASK))
        except TimeoutError:
            raise Unreadable(f"{order.task} has not ended after {_LONGEST_TASK / 60:g} minutes") from None
        await visitor.fetch()
        changes = net(await awaited(visitor.changes.read()))
        if not status:
            return steps.Ran("", changes)
        if gap := await awaited(visitor.stopped.gap(visitor.services.values())):
            raise Unreadable(f"{order.task} fails, and {gap}")
        error = f"ends with status {status}: {cause.rstrip('.')}"
        own = [(point.callee, text) for point, text in visitor.refusals if point.caller == order.task.service]
        if own and own[-1][1] not in cause:
            error += f". The last error of {own[-1][0]} was: {own[-1][1].rstrip('.')}"
        return steps.Ran(redacted(error), changes)

    async def _run(self, order: steps.RunTask) -> tuple[int, str]:
        operations, process = self.instances.operations, f"{order.task.service}-{order.instance}"
        if not order.task.words:
            end = await operations.run_task(process)
            return end.status, end.cause
        kept = Path(self.subject.sandbox.description.logs, f"{order.task.service}-migration.txt")
        with tempfile.NamedTemporaryFile() as log, kept.open("ab") as file:
            status = await operations.execute(process, order.task.words, log.name)
            file.write(output := log.read())
        return status, cause_in(output.decode(errors="replace"))[:_LONGEST_CAUSE] or "it printed nothing"

    async def read_logs(self) -> dict[str, str]:
        await asyncio.sleep(_LOGGED)
        before, self._logs = self._logs, await logs_of(self.subject)
        return {process: since(before.get(process, ""), log) for process, log in self._logs.items()}

    # -- lines --------------------------------------------------------------------------------------------

    async def locate(self, x: Experimenter, order: steps.Locate) -> Lines:
        code = self.code[OLD if order.process.endswith(f"-{OLD}") else NEW]
        if (service := code.services.get(service_of(order.process))) is None:
            return ()
        lines = code.in_a_traceback(service, order.log)
        if not lines and order.call and code.sources.has_hooked_code:
            idle = await Asking(self.visitor).awake_stacks(x, order.process)
            if idle is not None:
                self._asked, self._stacks = order.process, []
                try:
                    await self.send(x, Send(order.outcome.step, order.instance, held=order.call))
                except ComponentError, OSError:  # the finding stands without lines
                    return ()
                lines = code.sources.waiting(service, self._stacks, idle)
        return code.telling(lines)

    async def hold(self, x: Experimenter, order: Send, exchange: Task) -> bool:
        """Here a call is held only in order to ask for the stacks."""
        while not self.visitor.hits and not exchange.done:
            await x.sleep(LOOK)
            await self.visitor.look(x)
        if self.visitor.hits:
            self._stacks = await Asking(self.visitor).stacks(self._asked) or []
        await self.visitor.look(x, "release")
        return False


def _renamed_cookie(shown: Response, response: Response) -> dict[str, str]:
    """A browser sends back the cookie that it has got, whatever the other version calls it."""
    before, after = (dict(map(name_and_value, answer.cookies)) for answer in (shown, response))
    gone = [f"{name}={value}" for name, value in before.items() if name not in after]
    added = [f"{name}={value}" for name, value in after.items() if name not in before]
    return {gone[0]: added[0]} if len(gone) == len(added) == 1 else {}


def _are_tokens(old: str, new: str) -> bool:
    """Such as the id of a seeded row, which is the same in each run of one copy."""
    return len(old) == len(new) and all(re.search(r"\d", value) for value in (old, new))
