"""What a copy does only for an upgrade: it runs migrations, and carries tokens from version to version."""

import asyncio
import re
import tempfile
from collections.abc import Mapping, Sequence
from pathlib import Path

from polyarch.core import Response
from polyarch.core.redaction import redacted
from polyarch.diagnosis.copy import durations
from polyarch.diagnosis.copy.instances import instance_of
from polyarch.diagnosis.copy.journey import Shown
from polyarch.diagnosis.copy.observing.logs import gained, logs_of
from polyarch.diagnosis.copy.polling import attempts, pause
from polyarch.diagnosis.copy.restore import Restorer
from polyarch.diagnosis.copy.scenario import (
    Fault,
    Locate,
    Outcome,
    Ran,
    Relieve,
    RunTask,
    Scenario,
    Send,
    Unreadable,
)
from polyarch.diagnosis.copy.settle import Expected
from polyarch.diagnosis.copy.stacks import Asking
from polyarch.diagnosis.findings.lines import Lines
from polyarch.diagnosis.findings.lines_of_versions import Code
from polyarch.diagnosis.oracle.aims import RACE
from polyarch.diagnosis.oracle.usual.costs import service_of
from polyarch.own_systems.description.logs import LONGEST_CAUSE, cause_in
from polyarch.own_systems.instruments.feeds.feed import net
from polyarch.own_systems.journeys.recording.substitutes import substitutes
from polyarch.own_systems.requests.cookies import name_and_value
from polyarch.own_systems.requests.setup import STARTING
from polyarch.own_systems.sandbox.versions.merging import NEW, OLD
from polyarch.runtimes.component import ComponentError


class Versions:
    """A copy that is sent the journey of another, and that may run two versions."""

    def __init__(self, restorer: Restorer, varying: set[str]) -> None:
        """``varying``: the journey's values that are known to be tokens.  The first copy adds to them."""
        self.restorer = restorer
        self.sender = restorer.sender
        self.observer = restorer.observer
        self.subject = restorer.observer.subject
        self.varying = varying
        self.code: Mapping[int, Code] = {}
        self._logs: dict[str, str] = {}
        self.observer.reads_refusals = True
        self.sender.new_tokens = self._new_tokens

    def _new_tokens(self, shown: Response, response: Response) -> dict[str, str]:
        """The pages of two versions also differ in plain words, which must not replace each other."""
        found = substitutes(shown, response)
        if not self.subject.description.old_tree:
            self.varying.update(found)
            return found
        tokens = {old: new for old, new in found.items() if old in self.varying or _are_tokens(old, new)}
        return tokens | _renamed_cookie(shown, response)

    async def install(self, setup: Sequence[tuple[Shown, Shown]], installer: Sequence[Shown]) -> None:
        """``setup``: each request of the other copy's setup, with that of this one.  ``installer``: the first
        steps of the journey, if they install the application, with the page that follows."""
        sender = self.sender
        await sender.instances.client.until_ready()
        for theirs, ours in setup:
            sender.tokens |= self._new_tokens(theirs.response, ours.response)
        for step in installer:
            async for _ in attempts(STARTING if step.is_read else 0):
                response = await sender.answer(step)
                sender.tokens |= self._new_tokens(step.response, response)
                if response.status == step.response.status or (response.status and step is not installer[-1]):
                    break
            else:
                raise Unreadable(f"the old version's installer fails at {step.name}")

    async def relieve(self, order: Relieve) -> Outcome:
        """See ``Relieve``."""
        running = self.sender.instances.running
        await self.sender.instances.start([*order.processes])
        self.observer.active = self.observer.now
        seen = await self.sender.settler.settle(order.outcome.seen, Expected(is_new=True))
        await self.restorer.deploy(None, running, ())
        return order.outcome._replace(seen=seen)

    async def run_task(self, order: RunTask) -> Ran:
        """See ``RunTask``."""
        observer = self.observer
        await observer.changes.read()
        await observer.watch()
        try:
            status, cause = await asyncio.wait_for(self._run(order), durations.LONGEST_TASK)
        except TimeoutError:
            minutes = durations.LONGEST_TASK / 60
            raise Unreadable(f"{order.task} has not ended after {minutes:g} minutes") from None
        await observer.fetch()
        changes = net(await observer.changes.read())
        if not status:
            return Ran("", changes)
        if gap := await observer.stopped.gap(observer.services.values()):
            raise Unreadable(f"{order.task} fails, and {gap}")
        error = f"ends with status {status}: {cause.rstrip('.')}"
        own = [
            (point.callee, text) for point, text in observer.refusals if point.caller == order.task.service
        ]
        if own and own[-1][1] not in cause:
            error += f". The last error of {own[-1][0]} was: {own[-1][1].rstrip('.')}"
        return Ran(redacted(error), changes)

    async def _run(self, order: RunTask) -> tuple[int, str]:
        operations, process = self.subject.local, f"{order.task.service}-{order.instance}"
        if not order.task.words:
            end = await operations.run_task(process)
            return end.status, end.cause
        kept = Path(self.subject.sandbox.description.logs, f"{order.task.service}-migration.txt")
        with tempfile.NamedTemporaryFile() as log, kept.open("ab") as file:
            status = await operations.execute(process, order.task.words, log.name)
            file.write(output := log.read())
        return status, cause_in(output.decode(errors="replace"))[:LONGEST_CAUSE] or "it printed nothing"

    async def read_logs(self) -> dict[str, str]:
        """See ``ReadLogs``."""
        await pause(durations.QUIET)
        before = self._logs
        self._logs = await logs_of(self.subject)
        return gained(before, self._logs)

    async def locate(self, order: Locate) -> Lines:
        """See ``Locate``."""
        code = self.code[OLD if instance_of(order.process) == OLD else NEW]
        if (service := code.services.get(service_of(order.process))) is None:
            return ()
        lines = code.in_a_traceback(service, order.log)
        if lines or not (order.call and code.sources.has_hooked_code):
            return code.telling(lines)
        asking = Asking(self.observer)
        held = Send(order.outcome.step, order.instance, faults=(Fault(order.call, RACE),))
        self.sender.faults.onlooker = asking
        try:
            await self.sender.perform(Scenario(None, (held,)))
        except ComponentError, OSError, Unreadable:  # the finding stands without lines
            return ()
        finally:
            self.sender.faults.onlooker = None
        for process, stacks in asking.held.values():
            lines = code.sources.waiting(service, stacks, asking.idle[process])
        return code.telling(lines)


def _renamed_cookie(shown: Response, response: Response) -> dict[str, str]:
    """A browser sends back the cookie that it has got, whatever the other version calls it."""
    before, after = (dict(map(name_and_value, answer.cookies)) for answer in (shown, response))
    gone = [f"{name}={value}" for name, value in before.items() if name not in after]
    added = [f"{name}={value}" for name, value in after.items() if name not in before]
    return {gone[0]: added[0]} if len(gone) == len(added) == 1 else {}


def _are_tokens(old: str, new: str) -> bool:
    """Such as the id of a seeded row, which is the same in each run of one copy."""
    return len(old) == len(new) and all(re.search(r"\d", value) for value in (old, new))
