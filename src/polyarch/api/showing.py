"""Lets people or their tests use a private copy of a system, and keeps what they have shown."""

from __future__ import annotations

import asyncio
import contextlib
import functools
import itertools
import os
import select
import shlex
import sys
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, cast

from polyarch.core.limits import COMPOSE
from polyarch.core.printable import printable
from polyarch.core.redaction import redacted, redacted_data
from polyarch.diagnosis.copy.journey import Shown, is_lasting_write, work_of
from polyarch.diagnosis.copy.observing.logs import error_since, logs_of
from polyarch.diagnosis.copy.recording.published import published_ports
from polyarch.diagnosis.copy.recording.recorder import Recorder
from polyarch.diagnosis.copy.recording.safety import SEND_AGAIN, why_kept_back
from polyarch.diagnosis.copy.system import Subject
from polyarch.experiment.errors import BadUse
from polyarch.experiment.interrupts import Interrupted
from polyarch.experiment.results import outputs
from polyarch.experiment.results.files import write_file
from polyarch.experiment.trial.spec import Question
from polyarch.own_systems.description.invariants import port_variable
from polyarch.own_systems.description.logs import cause_in
from polyarch.own_systems.description.outside import about_the_seal
from polyarch.own_systems.description.settings import FILE
from polyarch.own_systems.journeys.recording.exchanges import Exchange
from polyarch.own_systems.journeys.recording.journey import WrittenJourney
from polyarch.own_systems.journeys.recording.ports import Port, Ports
from polyarch.own_systems.journeys.recording.privacy import Privacy
from polyarch.own_systems.journeys.recording.relay import MOST, Relay
from polyarch.own_systems.journeys.recording.text import merged
from polyarch.own_systems.requests.job import Requests
from polyarch.own_systems.requests.secrets import SECRET, private_folder, store, stored_in
from polyarch.own_systems.requests.sending.connections import Doors
from polyarch.own_systems.system import OwnSystem
from polyarch.runtimes.hints import say

Browse = Callable[[Mapping[str, str]], Awaitable[None]]
"""Gets the address of each service, the front's first, and returns when the user has finished."""
UPLOADS = "polyarch-journey"
"""The folder of the files that a journey uploads."""


async def until_enter(addresses: Mapping[str, str]) -> None:
    """Browse from a terminal."""
    sys.stdout.writelines(f"{name} is at {address}\n" for name, address in addresses.items())
    sys.stdout.write(
        "This is a private copy. Sign up, then create, change and delete something.\n"
        "For a second person, open a private window. Press Enter when you have finished.\n"
    )
    sys.stdout.flush()
    while not select.select([sys.stdin], [], [], 0)[0]:
        await asyncio.sleep(0.1)
    sys.stdin.readline()


async def _list_writes(recorder: Recorder) -> None:
    """Print each write when it has its answer.  Whether a read has written shows when the next one begins."""
    steps = recorder.journey.shown
    for at in itertools.count(len(steps)):
        while at >= len(steps) or (
            steps[at] is steps[-1] and (steps[at].is_read or not steps[at].response.status)
        ):
            await asyncio.sleep(0.1)
        if not steps[at].is_read or is_lasting_write(steps[at]):
            sys.stdout.write(
                f"  {steps[at].response.status or '...'}  {printable(redacted(steps[at].name))}\n"
            )
            sys.stdout.flush()


def _with_effects(
    relayed: Sequence[Exchange], watched: Mapping[Exchange, Shown], *, keeps_images: bool = False
) -> list[Exchange]:
    """The requests in the order of their turns, with the beacons and images that have written.

    A file that also changes while pages are read, such as a queue or an index, proves no write."""
    of_reads = (change for shown in watched.values() if shown.is_read for change in shown.seen.changes)
    restless = {change.table for change in of_reads if change.unit == "file"}
    for asked, shown in watched.items():
        effect = work_of(shown) if shown.is_read else shown.seen.changes or shown.usual.writes
        asked.has_effect = shown.seen.answers[0].accepted and bool(effect)
        asked.has_effect |= keeps_images and asked.response.content_type.startswith("image/")
        is_own = any(change.table not in restless for change in shown.seen.changes)
        asked.changes_data = is_own and is_lasting_write(shown)
    kept = {*relayed}
    found = [one for one in watched if one in kept or one.has_effect]
    for at, one in enumerate(relayed):
        if one not in watched:
            found.insert(found.index(relayed[at - 1]) + 1 if at else 0, one)
    return found


async def _open_ports(recorder: Recorder, ports: Ports) -> dict[str, str]:
    """The variables by which tests find the published ports."""
    subject, variables = recorder.subject, {}
    for name in subject.parts:
        service = "" if name == recorder.client.front else name
        for at, number in enumerate(published_ports(subject, name)):
            door = functools.partial(subject.sandbox.door, name, number)
            is_relayed = service in ports.relay.doors and str(ports.relay.doors[service].place).endswith(
                f".{number}"
            )
            relayed = int(ports.relay.addresses[service].rpartition(":")[2]) if is_relayed else 0
            joins = functools.partial(recorder.observer.changes.leave_out_group, name)
            advertises = subject.services[name].what == "Kafka"
            opened = str(
                await ports.open(Port(service, number if at else 0, door, relayed, joins, advertises))
            )
            variables[f"{port_variable(name)}_{number}"] = opened
            variables.setdefault(port_variable(name), opened)
    return variables


class Showing:
    """One use of a system."""

    def __init__(self, question: Question, shown: str | Browse, option: str) -> None:
        """``shown``: by a command, or in a browser.  ``option``: the one that has named the command."""
        self.question, self.shown, self.option = question, shown, option
        self.project = Path(cast("OwnSystem", question.architecture).description.root)
        self.exchanges: list[Exchange] = []
        self.notes: list[str] = []
        self.dropped: dict[str, str] = {}
        """By service or call whose messages became no steps: the reason."""
        self.error = ""
        """What services have logged, if requests failed."""
        self.has_failed = False
        """Whether the command has ended with an error."""
        self.recorder: Recorder | None = None
        self.steps: list[dict[str, Any]] = []
        """Those that ``keep`` has saved."""
        self.file = FILE
        """Their file in the project's private folder."""

    @property
    def doubts(self) -> list[str]:
        """The reasons for which the shown requests cannot justify an all-clear."""
        return ["your tests failed, so they may not have shown every write"] if self.has_failed else []

    @property
    def untested(self) -> list[str]:
        """The writes that are known to exist, and that the journey lacks."""
        return []

    async def __call__(self, recorder: Recorder) -> None:
        subject, front, self.recorder = recorder.subject, recorder.client.front, recorder
        places = {name: subject.programs[f"{name}-0"].port for name in (front, *subject.open_to_users)}
        doors = {
            "" if name == front else name: Doors(place, subject.services[name].host_ports).main
            for name, place in places.items()
            if place
        }
        if why := why_kept_back(subject.sandbox):
            say(f"no request will be sent again, because {why}. {SEND_AGAIN}")
        await recorder.finish()
        await recorder.client.until_ready()
        relay, before = Relay(doors, recorder.relayed), await logs_of(subject)
        self.exchanges, relay.wants = relay.exchanges, recorder.wants
        ports = Ports(relay, recorder.between_steps)
        try:
            await relay.open()
            if isinstance(self.shown, str):
                self.question.progress(f"{self.question.called}: recording", 0.0, None)
                await self._run(subject, self.shown, relay.addresses, await _open_ports(recorder, ports))
                await ports.close()
            else:
                self.question.progress("", 0.0, None)
                listing = asyncio.create_task(_list_writes(recorder)) if self.shown is until_enter else None
                try:
                    await self.shown({name or front: address for name, address in relay.addresses.items()})
                finally:
                    if listing:
                        listing.cancel()
        finally:
            await ports.close(at_once=True)
            await relay.close()
            self._remember_secrets()
        self.notes += [f"At the port of {name or front}, {what}" for name, what in ports.obstacles]
        self.dropped = {name or front: what for name, what in ports.obstacles}
        self.dropped |= dict.fromkeys(ports.unanswered, "it got a stream or no answer")
        if not relay.exchanges:
            for end in await subject.sandbox.ended():
                if end.status:
                    self.notes.insert(0, f"{end.process} has ended with status {end.status} ({end.cause})")
            where = "$POLYARCH_URL" if isinstance(self.shown, str) else relay.addresses.get("", front)
            stopped = about_the_seal(await subject.sandbox.outside_hosts())
            said = [f"no request came to {where}, so nothing was written", *self.notes, stopped]
            raise BadUse("; ".join(dict.fromkeys(filter(None, said))))
        if relay.is_full:
            self.notes.append(f"Only the first {MOST:,} requests were saved")
        if names := sorted(name or front for name in ports.unrecorded):
            self.notes.append(
                f"What your tests wrote straight to {' and '.join(names)} is in no saved journey"
            )
        if ports.unanswered:
            self.notes.append(
                f"These got a stream or no answer, and are not tested: {', '.join(ports.unanswered)}"
            )
        if any(one.response.status >= 500 for one in relay.exchanges):
            self.error = await error_since(subject, before)

    def _remember_secrets(self) -> None:
        watched = self.recorder.recorded if self.recorder else ()
        Privacy(dict.fromkeys([*watched, *self.exchanges])).remember()

    async def _run(
        self, subject: Subject, command: str, addresses: Mapping[str, str], ports: Mapping[str, str]
    ) -> None:
        """Run the user's command once.  ``ports``: further variables."""
        log = Path(subject.sandbox.description.logs, "traffic.txt")
        variables = {
            f"POLYARCH_URL_{name}".upper().replace("-", "_").rstrip("_"): url
            for name, url in addresses.items()
        } | dict(ports)
        janitor = subject.janitor
        process = await janitor.spawn(("/bin/sh", "-c", command), log=log, env=variables, cwd=Path.cwd())
        if status := await process.wait():
            self.has_failed = True
            self._remember_secrets()
            output = await asyncio.to_thread(log.read_text, errors="replace")
            cause = redacted_data(cause_in(output))[:200] or "it printed nothing"
            self.notes.append(f"{self.option} ended with status {status} ({cause}); its output is in {log}")

    def recorded(self) -> list[Exchange]:
        """The requests of the journey, in their order."""
        if self.recorder is None:
            return self.exchanges
        return _with_effects(
            self.exchanges, self.recorder.recorded, keeps_images=self.recorder.watches_images
        )

    def journey(self, uploads: Path) -> WrittenJourney:
        """What was shown, as steps.  From now on, its secrets are masked."""
        setup = cast("Requests", self.question.job).setup
        captured = [name for step in setup.steps for name in step.capture]
        return WrittenJourney(self.recorded(), captured, self._variables(), uploads)

    def _variables(self) -> dict[str, str]:
        """The variables in the project's files, and those that its settings take from the environment."""
        settings = self.project / FILE
        named = SECRET.findall(COMPOSE.text(settings)) if settings.is_file() else []
        return stored_in(self.project) | {name: os.environ[name] for name in named if name in os.environ}

    def keep(self) -> list[dict[str, Any]]:
        """Save the settings with this journey where only the user can read them, and Git ignores them."""
        folder, old = private_folder(self.project), self.project / FILE
        journey = self.journey(folder / UPLOADS)
        steps, writer = journey.steps, journey.writer
        if not steps:
            return []
        wanted = {*SECRET.findall(repr(steps))} - {*writer.variables}
        if secrets := {name: value for name, value in writer.secrets.items() if name in wanted}:
            store(secrets, self.project)
        text = merged(
            COMPOSE.text(old) if old.is_file() else "", {"journey": steps, "untested": self.untested}
        )
        write_file(folder / self.file, text, outputs.INTERNAL, private=True)
        self.steps = steps
        return steps

    def offer(self) -> str:
        """The sentence that says how to use what ``keep`` has saved; empty if it had nothing to save."""
        if not self.steps:
            return ""
        project = Path(os.path.relpath(self.project))
        saved, uploads = (project / ".polyarch" / name for name in (self.file, UPLOADS))
        command = shlex.join(["cp", str(saved), str(project / FILE)])
        if uploads.exists():
            command += " && " + shlex.join(["cp", "-r", str(uploads), str(project)])
        return f"The journey was saved. To test it again, and in CI, run: {command}"

    @contextlib.contextmanager
    def kept_if_interrupted(self) -> Iterator[None]:
        """Ctrl-C does not throw a recording away."""
        try:
            yield
        except KeyboardInterrupt as interrupt:
            if self.exchanges and not isinstance(interrupt, Interrupted) and self.keep():
                say(self.offer())
            raise
