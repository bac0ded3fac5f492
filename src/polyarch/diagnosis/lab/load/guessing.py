"""Gives the users of a diagnosis their requests, if nobody has said what they do."""

from __future__ import annotations

import contextlib

from polyarch.core import Failure, Operation, Response
from polyarch.core.control import Experimenter
from polyarch.diagnosis.lab.load.first_aid import error_since, logs_of
from polyarch.diagnosis.lab.load.users import Scripted
from polyarch.diagnosis.lab.subject import Subject, awaited
from polyarch.diagnosis.oracle.usual.costs import service_of
from polyarch.own_systems.sandbox.interface import Sandbox
from polyarch.own_systems.sandbox.sealing import way_past_the_wires
from polyarch.own_systems.workload.guessing.discovery import Discovery
from polyarch.own_systems.workload.job import is_confirmed
from polyarch.own_systems.workload.visits import Script, label
from polyarch.runtimes.component import ComponentError

_REHEARSAL = 4
"""Number of visits at a time that a guessed write must bear."""


def way_out(sandbox: Sandbox) -> str:
    """How a write might reach anything but the run's own copy of the data; empty if it cannot."""
    description = sandbox.description
    if description.outside and description.resend:
        return f"the system can reach {description.outside[0]}"
    mode = getattr(sandbox, "mode", "")
    if description.project is None and not mode:
        return "the services run on other machines"
    return way_past_the_wires(description, has_namespaces=mode == "namespaces")


class Guesser:
    """Runs a discovery, and repairs what its guesses break."""

    def __init__(self, subject: Subject, users: Scripted, x: Experimenter) -> None:
        self.subject, self.users, self.x = subject, users, x
        self.remarks: list[str] = []
        self.error = ""
        """What services have logged, if no guessed write works."""
        self._deadly: set[tuple[str, str]] = set()
        """The method and target of each request after which a service has ended."""

    async def run(self, front: str, *, may_write: bool) -> list[str]:
        """Replace the users' scripts if better ones are found.  Returns what the user should know."""
        job, x, danger = self.subject.job, self.x, way_out(self.subject.sandbox)
        found = Discovery(self.subject.description, self._send, x.sleep)
        before = await awaited(logs_of(self.subject))
        await found.run(
            front,
            writes=may_write and not danger,
            logs_in=not job.setup.steps,
            others=self.subject.open_to_users,
        )
        if not found.writes and any(why.startswith("5") for why in found.refused.values()):
            self.error = await awaited(error_since(self.subject, before))
        reads = await found.reads()
        if found.setup:
            job.setup = Script(steps=tuple(found.setup), commands=job.setup.commands)
            await self.subject.set_up_again(x)
        writes = [script for script in found.writes if await self._is_steady(script)]
        given = {label(script.steps[0].request).replace("{1-100}", "1") for script in job.scripts}
        if writes or (reads and found.setup):
            job.adopt([*reads, *writes], has_writes=bool(writes))
        elif new := [
            one for one in reads if label(one.steps[0].request).replace("{1-100}", "1") not in given
        ]:
            job.adopt([*job.scripts, *new], has_writes=False)
        self.users.scripts = list(job.scripts)
        if writes:
            self.remarks.append(
                "the writes are guessed, and go only to this run's copy of the data; what they show does not "
                "change the exit code until you name them in polyarch.yaml"
            )
        elif may_write and danger and any(one.is_harmless for one in found.candidates):
            self.remarks.append(f"no guessed write was sent, because {danger}; polyarch init drafts them")
        self.remarks += [
            f"the guess {what} is left out: it gets {why}" for what, why in [*found.refused.items()][:3]
        ]
        if not found.is_complete:
            self.remarks.append("the system is too slow for all guessed requests to be tried")
        return self.remarks

    async def _send(self, operation: Operation) -> Response:
        method, target, *_ = operation.arguments
        response = Response(0)
        if (method, target) not in self._deadly:
            with contextlib.suppress(Failure):
                response = await self.x.client.probe(*operation.arguments)
            if response.status in (0, 502) and await self._has_ended(f"{method} {target}"):
                self._deadly.add((method, target))
        return response

    async def _is_steady(self, script: Script) -> bool:
        """Whether several users can make a visit at once."""
        users, kept, request = self.users, len(self.users.history), script.steps[-1].request
        for task in [self.x.spawn(users.visit(self.x, script)) for _ in range(_REHEARSAL)]:
            await task
        made, users.history[kept:] = users.history[kept:], []
        name = f"{request.method} {request.target}"
        if await self._has_ended(name):
            return False
        if not all(map(is_confirmed, made)):
            self.remarks.append(f"the guess {name} is left out: it fails when several users send it at once")
        return all(map(is_confirmed, made))

    async def _has_ended(self, request: str) -> bool:
        """Whether a service has ended.  It is started again."""
        await self.x.sleep(0.3)
        ended = {one.process: one.cause for one in await awaited(self.subject.sandbox.ended())}
        for process, cause in ended.items():
            self.remarks.append(f"{service_of(process)} ended after the guess {request}: {cause}")
            with contextlib.suppress(ComponentError):
                await awaited(self.subject.programs[process].revive())
        return bool(ended)
