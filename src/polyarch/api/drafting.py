"""What ``init`` does.  It takes private copies one after another: to record or to explore, to replay the
journey, and to find out what a load can repeat."""

from __future__ import annotations

import contextlib
import dataclasses
import os
import shlex
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any, NamedTuple, cast

from polyarch.api.examining import files_of_a_draft
from polyarch.api.exploring import Exploring
from polyarch.api.own_system import in_a_sandbox
from polyarch.api.showing import UPLOADS, Browse, Showing
from polyarch.core import Failure
from polyarch.core.control import Experimenter
from polyarch.core.limits import COMPOSE
from polyarch.core.redaction import is_secret
from polyarch.diagnosis.copy.copy import Source, fresh_copy
from polyarch.diagnosis.copy.recording.safety import SEND_AGAIN, why_kept_back
from polyarch.diagnosis.outages.load.first_aid import MIGRATE
from polyarch.diagnosis.outages.load.from_a_journey import Rehearsed, rehearse, with_unique
from polyarch.diagnosis.outages.load.users import Scripted
from polyarch.experiment.results import outputs
from polyarch.experiment.results.files import refuse_foreign, write_file
from polyarch.experiment.settings import resolve
from polyarch.experiment.settings.checks import one_line
from polyarch.experiment.settings.options import Conditions
from polyarch.experiment.trial.trial import Trial
from polyarch.own_systems.description.outside import about_the_seal, is_about_the_seal
from polyarch.own_systems.description.settings import FILE, read_settings
from polyarch.own_systems.journeys.recording.journey import WrittenJourney
from polyarch.own_systems.journeys.recording.links import unused
from polyarch.own_systems.journeys.recording.steps import Steps
from polyarch.own_systems.journeys.recording.text import dumped, merged, visits_in
from polyarch.own_systems.requests.job import Requests
from polyarch.own_systems.requests.secrets import SECRET, SECRETS, made_up_value, store
from polyarch.own_systems.requests.visits import exchanges_in
from polyarch.own_systems.system import OwnSystem
from polyarch.runtimes.base import SessionError
from polyarch.runtimes.supervise.scratch import scratch_folder

_EXAMPLE = """
# Polyarch found no write by itself.  Give it an account, or adapt these requests:
#
# login: {user: ada, password: "{env:PASSWORD}"}
# journey:
#   - ask: 'POST /orders {"product": "kettle"}'
#     capture: {id: "json:id"}
#   - GET /orders/{id}
"""


class Replayed(NamedTuple):
    """What became of the journey on a fresh copy."""

    steps: list[str]
    failed: dict[int, str]
    """How each of those steps fails that does."""
    writes: bool


@dataclasses.dataclass
class Drafted:
    """A new settings file, and what its replay has shown."""

    system: Path
    file: Path
    replayed: Replayed | None = None
    visits: list[str] = dataclasses.field(default_factory=list)
    notes: list[str] = dataclasses.field(default_factory=list)
    error: str = ""
    """What services have logged, if recorded requests failed."""
    is_written: bool = False
    is_explored: bool = False
    is_unchecked: bool = False
    """Whether its requests could not safely be sent again."""

    @property
    def writes(self) -> bool:
        """Whether any write of the draft works."""
        return self.replayed is not None and self.replayed.writes

    @property
    def settings(self) -> Path:
        """The file that a run reads."""
        return self.system.with_name(FILE)

    @property
    def remedies(self) -> list[str]:
        """What has gone wrong, and what to do about it."""
        is_explained = self.writes or self.is_unchecked or (self.is_explored and self.replayed is None)
        advice = f"No write works. Show the system again, and create something in it; {MIGRATE}."
        return [*filter(None, (self.error, "" if is_explained else advice))]


def draft_from_use(
    system: Path,
    output: Path | None,
    shown: str | Path | Browse | None,
    *,
    on: str | None,
    parameters: Mapping[str, Any],
    progress: Callable[[str, float, float | None], None],
) -> Drafted:
    """Write settings that repeat what is ``shown``: by a command, in a HAR file, or in a browser.  With
    None, the application is explored."""
    system, file = files_of_a_draft(system, output)

    def work(chosen: dict[str, str]) -> Drafted:
        with one_line():
            conditions = Conditions(on=cast("Any", chosen.get("on") or on or "local"))
            question = resolve.question(str(system), None, conditions, parameters)
            _ = cast("Requests", question.job).secrets
            recorded = exchanges_in(shown) if isinstance(shown, Path) else []
        question.progress = progress
        if shown is None:
            showing: Showing = Exploring(question)
        else:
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
        if isinstance(showing, Exploring):
            showing.explore(after_the_settings=False)
            drafted.notes += filter(None, [showing.advice[:1].upper() + showing.advice[1:]])
            drafted.error = showing.error
            drafted.is_explored = True
            if not showing.is_worth_keeping:
                self._write({}, showing.journey(self.scratch).writer, _EXAMPLE)
                return
        elif showing.shown:
            self._record()
        journey = showing.journey(self.scratch / self._new_folder(UPLOADS))
        replayed = None if self.unsafe else self._replay_with_made_up_passwords(journey)
        if replayed is not None:
            self._try_made_up_ids(journey, replayed)
        settings, drafted.replayed = dict[str, Any](journey=journey.steps), replayed
        if replayed is None:
            drafted.notes.append(f"The journey was not replayed, and has no visits: {self.unsafe}")
            drafted.is_unchecked = True
        elif replayed.writes:
            try:
                settings |= self._visits(settings["journey"], journey.writer)
            except (SessionError, Failure, ValueError) as error:
                drafted.notes.append(journey.writer.links.privacy.mask(f"There are no visits: {error}"))
        if replayed is None or len(replayed.failed) < len(replayed.steps):
            self._write(settings | {"untested": showing.untested}, journey.writer)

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
        if isinstance(self.showing, Exploring):  # its own is made up already
            return self._replay_journey(journey)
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
                places, ignored = copy.subject.wait(sandbox.outside_hosts), copy.observer.stores.ignored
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
        return Replayed([one.shown.name for one in told], failed, writes)

    def _visits(self, steps: Sequence[dict[str, Any]], writer: Steps) -> dict[str, Any]:
        """The visits for a load, and their setup."""
        script = self.job.journey_of(steps, self.scratch)
        with contextlib.closing(Trial(dataclasses.replace(self.question))) as trial:

            async def find(x: Experimenter) -> Rehearsed:
                await x.client.know({f"env:{name}": value for name, value in writer.secrets.items()})
                return await rehearse(x, Scripted(trial), script, at_once=False)

            trial.phase("finding what a load can repeat")
            worked, visits, left_out = trial.perform(find)
        if left_out:
            self.drafted.notes.append(f"No visit repeats {left_out}")
        chains = []
        for visit in visits:
            *earlier, last = (dict(steps[at]) for at in visit.steps)
            for step in (*earlier, last) if visit.is_unique else ():
                method, target, *rest = step["ask"].split(maxsplit=2)
                step["ask"] = " ".join([method, target, *map(with_unique, rest)])
            if visit.overwrites:
                name = writer.links.privacy.mask(" ".join(last["ask"].split()[:2]))
                advice = "To create new ones, add {unique} to the field that identifies it"
                self.drafted.notes.append(f"Each visit of {name} changes the same record. {advice}")
            if visit.read_back is not None:
                last["read_back"] = steps[visit.read_back]["ask"]
            if visit.own_page:
                request, (target, place) = script.steps[visit.steps[-1]].request, visit.own_page
                address = f"http://{request.host}{target}" if request.host else target
                login = request.headers.get("authorization")
                header = f" -H {shlex.quote(f'Authorization: {login}')}" if login else ""
                last |= {
                    "capture": last.get("capture", {}) | {"own": place},
                    "read_back": f"GET {address}{header}",
                }
            chains.append([*earlier, last])
        repeated = {at for visit in visits for at in visit.steps}
        writes = [at for at in worked if script.steps[at].request.method != "GET"]
        needed = [at for at in writes if at not in repeated and at < max(repeated, default=0)]
        once = [steps[at] for at in writes if at <= max(needed, default=-1)]
        named = read_settings(self.drafted.system, os.environ).get("visits")
        taken = set(named) if isinstance(named, dict) else set()
        settings = visits_in(chains, once, [steps[at] for at in worked], taken) if chains else {}
        self.drafted.visits = [*settings.get("visits", ())]
        return settings

    def _write(self, settings: dict[str, Any], steps: Steps, comment: str = "") -> None:
        drafted, old = self.drafted, self.project / FILE
        text = merged(COMPOSE.text(old) if old.is_file() else "", settings)
        front = self.question.architecture.values["front"]
        if front and "front" not in read_settings(drafted.system, os.environ):
            text += f"\n{dumped({'front': front})}"
        refuse_foreign(drafted.file, outputs.NEW)  # it may have been created meanwhile
        wanted = [
            name for name in SECRET.findall(text) if name in steps.secrets and name not in steps.variables
        ]
        if secrets := {name: steps.secrets[name] for name in wanted}:
            store(secrets, self.project)
            note = f"Secrets are in {self.project / SECRETS}, which Git ignores"
            if needed := [name for name in secrets if not made_up_value(name)]:
                note += f". On other machines, set {', '.join(needed)}"
            drafted.notes.append(note)
        write_file(drafted.file, text + comment, outputs.NEW)
        drafted.is_written = True
        if f"@{steps.uploads.name}/" in text:
            folder = drafted.file.with_name(steps.uploads.name)
            for upload in steps.uploads.iterdir():
                private = upload.name in steps.private_uploads
                write_file(folder / upload.name, upload.read_bytes(), outputs.NEW, private=private)
            drafted.notes.append(f"The uploaded files are in {folder}")
            if steps.private_uploads:
                drafted.notes.append(f"Git ignores those with secrets: {', '.join(steps.private_uploads)}")
