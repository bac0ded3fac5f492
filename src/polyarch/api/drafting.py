"""What ``init`` does when the user shows the application once.  It takes private copies one after another: to
record, to replay the journey, to find out what a load can repeat, and to replay those visits."""

from __future__ import annotations

import contextlib
import dataclasses
import os
import shutil
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, cast

from polyarch.api.examining import files_of_a_draft
from polyarch.api.own_system import in_a_sandbox
from polyarch.api.showing import UPLOADS, Browse, Showing
from polyarch.core import Failure
from polyarch.core.control import Experimenter
from polyarch.core.limits import COMPOSE
from polyarch.core.redaction import is_secret
from polyarch.diagnosis.lab.journey_lab import Source, fresh_copy
from polyarch.diagnosis.lab.journeys.safety import SEND_AGAIN, why_kept_back
from polyarch.diagnosis.lab.load.first_aid import MIGRATE
from polyarch.diagnosis.lab.subject import Subject
from polyarch.experiment.errors import BadUse
from polyarch.experiment.results.files import write_file
from polyarch.experiment.settings import resolve
from polyarch.experiment.settings.options import Conditions
from polyarch.experiment.trial.trial import Trial
from polyarch.own_systems.settings import FILE, read_settings
from polyarch.own_systems.stand_ins.records import about_the_seal, is_about_the_seal
from polyarch.own_systems.system import OwnSystem
from polyarch.own_systems.workload.job import Requests
from polyarch.own_systems.workload.recording.attempts import Attempts
from polyarch.own_systems.workload.recording.exchanges import Exchange, meant
from polyarch.own_systems.workload.recording.journey import WrittenJourney
from polyarch.own_systems.workload.recording.links import Links, unused
from polyarch.own_systems.workload.recording.reading_back import likely_reads
from polyarch.own_systems.workload.recording.rehearsal import Rehearsal, displacing
from polyarch.own_systems.workload.recording.replay import Replayed, replay_setup, replay_visit
from polyarch.own_systems.workload.recording.steps import Steps
from polyarch.own_systems.workload.recording.text import dumped, merged, settings_of
from polyarch.own_systems.workload.secrets import SECRET, SECRETS, made_up_value, store
from polyarch.own_systems.workload.visits import exchanges_in
from polyarch.runtimes.base import SessionError
from polyarch.runtimes.supervise.scratch import scratch_folder


@dataclasses.dataclass
class Drafted:
    """A new settings file, and what its replay has shown."""

    system: Path
    file: Path
    replayed: list[Replayed] = dataclasses.field(default_factory=list)
    notes: list[str] = dataclasses.field(default_factory=list)
    error: str = ""
    """What services have logged, if recorded requests failed."""
    is_written: bool = False
    is_unchecked: bool = False
    """Whether its requests could not safely be sent again."""

    @property
    def writes(self) -> bool:
        """Whether any write of the draft works."""
        return any(one.writes and not one.problem for one in self.replayed)

    @property
    def settings(self) -> Path:
        """The file that a run reads."""
        return self.system.with_name(FILE)

    @property
    def remedies(self) -> list[str]:
        """What has gone wrong, and what to do about it."""
        advice = f"No write works. Show the system again, and create something in it; {MIGRATE}."
        return [*filter(None, (self.error, "" if self.writes or self.is_unchecked else advice))]


def draft_from_use(
    system: Path,
    output: Path | None,
    shown: str | Path | Browse,
    *,
    on: str | None,
    parameters: Mapping[str, Any],
    progress: Callable[[str, float, float | None], None],
) -> Drafted:
    """Write settings that repeat what is ``shown``: by a command, in a HAR file, or in a browser."""
    system, file = files_of_a_draft(system, output)

    def work(chosen: dict[str, str]) -> Drafted:
        with resolve.one_line():
            conditions = Conditions(on=cast("Any", chosen.get("on") or on or "local"))
            question = resolve.question(str(system), None, conditions, parameters)
            _ = cast("Requests", question.job).secrets
            recorded = exchanges_in(shown) if isinstance(shown, Path) else []
        question.progress = progress
        showing = Showing(question, "" if isinstance(shown, Path) else shown, "--tests")
        showing.exchanges = recorded
        with scratch_folder() as folder, showing.kept_if_interrupted():
            drafter = _Drafter(showing, Drafted(system, file), folder)
            drafter.run()
        return drafter.drafted

    return in_a_sandbox(str(system), {"on": on, **parameters}, work)


class _Drafter:
    def __init__(self, showing: Showing, drafted: Drafted, scratch: Path) -> None:
        self.showing, self.question, self.drafted, self.scratch = showing, showing.question, drafted, scratch
        self.project, self.job = drafted.system.parent, cast("Requests", showing.question.job)
        self.unsafe = ""
        """Why no request is sent again, and what to do about it."""

    def run(self) -> None:
        drafted, showing = self.drafted, self.showing
        if showing.shown:
            self._record()
        journey = showing.journey(self.scratch / self._new_folder(UPLOADS))
        replayed = None if self.unsafe else self._replay_with_made_up_passwords(journey)
        if replayed is not None:
            self._try_made_up_ids(journey, replayed)
        settings, writers = dict[str, Any](journey=journey.steps), [journey.writer]
        if replayed is None:
            drafted.notes.append(f"The journey was not replayed, and has no visits: {self.unsafe}")
            drafted.is_unchecked = True
        else:
            drafted.replayed.append(replayed)
        if replayed is not None and replayed.writes:
            try:
                rehearsal = self._rehearse(showing.exchanges, journey.writer)
                settings |= self._working_visits(rehearsal)
                writers.append(rehearsal.steps)
            except (SessionError, Failure, ValueError) as error:
                drafted.notes.append(journey.writer.links.privacy.mask(f"There are no visits: {error}"))
        if replayed is None or len(replayed.failed) < len(replayed.steps):
            self._write(settings, writers)

    def _new_folder(self, name: str) -> str:
        return unused(name, [one.name for one in self.drafted.file.parent.glob("*")], "-")

    def _record(self) -> None:
        showing = self.showing
        with fresh_copy(self.question, Source(people=showing, lifts_the_seal=True)) as copy:
            copy.show()
        self.unsafe = next(
            (f"for {one.name}, {one.untested}. {one.cure}" for one in copy.journey.shown if one.is_unsafe), ""
        )
        self.drafted.notes, self.drafted.error = showing.notes, showing.error

    def _replay_with_made_up_passwords(self, journey: WrittenJourney) -> Replayed | None:
        """With those, the file needs no secrets.  They remain only if every step works."""
        services = cast("OwnSystem", self.question.architecture).description.services
        variables = (pair for one in services for pair in one.environment.items())
        configured = [value for name, value in variables if is_secret(name, value)]
        configured += [word for command in self.job.setup.commands for word in command.words]
        journey.make_up_passwords(" ".join(configured))
        replayed, made_up = self._replay_journey(journey), journey.writer.made_up
        if not made_up:
            return replayed
        if replayed is not None and not replayed.failed:
            self.drafted.notes.append(f"Made-up passwords replace {len(made_up)} of those that you typed")
            return replayed
        made_up.clear()
        return None if replayed is None else self._replay_journey(journey)

    def _try_made_up_ids(self, journey: WrittenJourney, recorded: Replayed) -> None:
        """Variables stay optional only if the journey works as well without them."""
        if any(map(made_up_value, journey.writer.secrets)):
            replayed = self._replay_journey(journey, makes_up_ids=True)
            if replayed is None or replayed.failed.keys() - recorded.failed.keys():
                journey.writer.secrets.require_all()

    def _replay_journey(self, journey: WrittenJourney, *, makes_up_ids: bool = False) -> Replayed | None:
        """None if that is unsafe, or needs a host outside the run."""
        script = self.job.journey_of(journey.steps, self.scratch)
        secrets = {f"env:{name}": value for name, value in journey.writer.secrets.items()}
        if makes_up_ids:
            secrets |= {f"env:{name}": new for name in journey.writer.secrets if (new := made_up_value(name))}
        try:
            with fresh_copy(self.question, Source(journey=script)) as copy:
                sandbox = copy.subject.sandbox
                if why := why_kept_back(sandbox):
                    self.unsafe = f"{why}. {SEND_AGAIN}"
                    return None
                copy.playing.player.setup.values |= secrets
                copy.show()
                places, ignored = copy.subject.wait(sandbox.outside_hosts), copy.visitor.stores.ignored
                stopped = about_the_seal([place for place in places if place.name not in ignored])
        except SessionError as error:
            if not is_about_the_seal(str(error)):
                raise
            stopped = str(error)
        if stopped:
            self.unsafe = stopped
            return None
        mask = journey.writer.links.privacy.mask
        played = [
            one._replace(failure=one.failure or journey.refusal(recorded, one.shown.response))
            for recorded, one in zip(journey.exchanges, copy.playing.steps)
        ]
        told = [one for one in played if one.problem or one.has_written or not one.shown.is_read]
        told = told or played[:1]
        failed = {at: mask(one.problem) for at, one in enumerate(told) if one.problem}
        writes = any(
            one.has_written or (one.shown.seen.answers[0].accepted and not one.shown.is_read) for one in told
        )
        return Replayed("journey", [one.shown.name for one in told], len(told), writes=writes, failed=failed)

    @contextlib.contextmanager
    def _copy(self) -> Iterator[tuple[Trial, Subject]]:
        """A fresh copy of the system, after the setup that its settings have already."""
        with contextlib.closing(Trial(dataclasses.replace(self.question))) as trial:
            yield trial, Subject(trial)

    def _rehearse(self, recorded: list[Exchange], of_the_journey: Steps) -> Rehearsal:
        others = displacing(recorded)
        for person in sorted(others):
            self.drafted.notes.append(f"The requests of {person} are in no visit: visits share one account")
        exchanges = meant([one for one in recorded if one.sender not in others])
        links = Links(
            list(likely_reads(exchanges)), [name for one in self.job.setup.steps for name in one.capture]
        )
        steps = Steps(links, of_the_journey.variables, self.scratch / self._new_folder("polyarch-uploads"))
        steps.secrets, steps.made_up = of_the_journey.secrets, of_the_journey.made_up
        with self._copy() as (trial, subject):

            async def rehearse(x: Experimenter) -> Rehearsal:
                attempts = Attempts(x, subject.services, self.scratch, steps.secrets)
                rehearsal = Rehearsal(exchanges, steps, attempts, trial.phase)
                await rehearsal.run()
                return rehearsal

            return trial.perform(rehearse)

    def _working_visits(self, rehearsal: Rehearsal) -> dict[str, Any]:
        """The visits for a load, and their setup.  What fails in a replay is left out."""
        drafted, mask = self.drafted, rehearsal.steps.links.privacy.mask
        named = read_settings(drafted.system, os.environ).get("visits")
        settings = settings_of(rehearsal, set(named) if isinstance(named, dict) else set())
        drafted.notes += map(mask, dict.fromkeys(rehearsal.notes))
        for one in self._replay(settings, rehearsal):
            if not one.problem:
                drafted.replayed.append(one)
            elif one.name == "setup":
                drafted.notes.append(mask(f"There are no visits, because their setup fails: {one.problem}"))
                return {}
            else:
                drafted.notes.append(mask(f"The visit {one.name} is left out, because {one.problem}"))
                del settings["visits"][one.name]
        return settings if settings["visits"] else {}

    def _write(self, settings: dict[str, Any], writers: Sequence[Steps]) -> None:
        drafted, old, steps = self.drafted, self.project / FILE, writers[0]
        text = merged(COMPOSE.text(old) if old.is_file() else "", settings)
        front = self.question.architecture.values["front"]
        if front and "front" not in read_settings(drafted.system, os.environ):
            text += f"\n{dumped({'front': front})}"
        if drafted.file.exists():
            raise BadUse(f"{drafted.file} was created meanwhile, and is not replaced")
        wanted = [
            name for name in SECRET.findall(text) if name in steps.secrets and name not in steps.variables
        ]
        if secrets := {name: steps.secrets[name] for name in wanted}:
            store(secrets, self.project)
            note = f"Secrets are in {self.project / SECRETS}, which Git ignores"
            if needed := [name for name in secrets if not made_up_value(name)]:
                note += f". On other machines, set {', '.join(needed)}"
            drafted.notes.append(note)
        write_file(drafted.file, text)
        drafted.is_written = True
        for writer in (one for one in writers if f"@{one.uploads.name}/" in text):
            shutil.copytree(writer.uploads, folder := drafted.file.with_name(writer.uploads.name))
            drafted.notes.append(f"The uploaded files are in {folder}")
            if writer.private_uploads:
                drafted.notes.append(f"Git ignores those with secrets: {', '.join(writer.private_uploads)}")

    def _replay(self, settings: dict[str, Any], rehearsal: Rehearsal) -> list[Replayed]:
        if not settings["visits"]:
            return []
        (self.scratch / FILE).write_text(dumped(settings), encoding="utf-8")
        setup, visits = cast("Requests", self.question.job).read(read_settings(self.scratch / FILE, {}))
        with self._copy() as (trial, _):

            async def replay(x: Experimenter) -> list[Replayed]:
                await x.client.know({f"env:{name}": value for name, value in rehearsal.steps.secrets.items()})
                await x.client.learn(True)  # as at the beginning of a run
                found = [await replay_setup(x, setup, trial.phase)] if setup.steps else []
                if not any(one.problem for one in found):
                    for name, script, visit in zip(settings["visits"], visits, rehearsal.visits):
                        trial.phase(f"replaying {name}")
                        found.append(await replay_visit(x, name, script, visit.chain))
                return found

            return trial.perform(replay)
