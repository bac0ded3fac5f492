"""The users of one's own system: what they do, and checks of the answers."""

from __future__ import annotations

import asyncio
import bisect
import functools
import itertools
import os
import re
from collections.abc import Awaitable, Callable, Iterator, Sequence
from pathlib import Path
from typing import Any, cast

import msgspec

from polyarch.core import Job, Operation, Request, Verdict, parameter
from polyarch.core.job import Visit
from polyarch.core.outcomes import Done
from polyarch.core.randomness import Random
from polyarch.core.records import Record
from polyarch.jobs.pay_per_use import MEASURES
from polyarch.own_systems.description.located_yaml import Map
from polyarch.own_systems.description.model import Description
from polyarch.own_systems.description.outside import attempts_in
from polyarch.own_systems.description.settings import read_settings
from polyarch.own_systems.readers.detect import described
from polyarch.own_systems.requests.formats.har_and_logs import arrivals
from polyarch.own_systems.requests.formats.postman_variables import environment_in
from polyarch.own_systems.requests.hindered import refuse_a_hindered_load
from polyarch.own_systems.requests.read_back import key_of
from polyarch.own_systems.requests.secrets import secrets_for
from polyarch.own_systems.requests.setup import perform
from polyarch.own_systems.requests.statuses import NO_VERDICT, words_of
from polyarch.own_systems.requests.templates import Template
from polyarch.own_systems.requests.user import Asking, UsualAnswers, confirms
from polyarch.own_systems.requests.visits import (
    Manner,
    Script,
    journey_in,
    label,
    operation_of,
    scripts_in,
    scripts_of,
    step_of,
)

ACCEPTED = "requests are accepted"
CONFIRMED, ONCE = "what was confirmed is there", "nothing is done twice"
"""Verdicts of an audit."""
FIRST_PAGE = "GET /"
"""What a load asks for if it knows nothing else."""
_PAUSE = 0.25
"""Seconds between two looks for missing work."""
_UNIQUE = re.compile(r"(?<!\d)[1-9]\d{15}(?!\d)")
_IN_VAIN = 12
"""Number of read-backs without progress, after which missing work is not expected to appear."""


def asked(text: str, file: str, engine: bool = False) -> list[Template]:
    """The kinds of the users' requests: the given ones, or those in the system's settings, or else
    the first page."""
    return Requests(ask=text, file=file, engine=engine).templates


def operation(request: Request, kind: str) -> Operation:
    """A single request as an operation of its kind."""
    return operation_of(request, Manner(kind=kind, user="0"))


def names_of(done: Done) -> list[str]:
    """The value of ``{unique}`` in a request, if it has one."""
    return [_manner(done).unique] if _manner(done).unique else []


def _manner(done: Done) -> Manner:
    return msgspec.convert(_how(done), Manner)


def _how(done: Done) -> dict[str, Any]:
    """A request that was sent without a ``Manner`` has its unique value only in its text."""
    _, target, _, body, *given = done.arguments
    if given and given[0] is not None:
        return dict(given[0])
    found = _UNIQUE.search(f"{target} {body}")
    return {"unique": found[0], "listed": True} if found else {}


def write_of(done: Done) -> str:
    """What identifies a request whose work can be looked for; empty for any other."""
    how = _how(done)
    return key_of(_manner(done)) if how.get("listed") or how.get("read_back") else ""


def is_confirmed(done: Done) -> bool:
    """Whether the user was told that the work is done."""
    return (
        done.outcome == "ok" and confirms(_manner(done), done.value["status"]) and not done.value.get("error")
    )


def is_expected(done: Done) -> bool:
    """Whether the user got a success, a usual redirection, or a status that the visit names."""
    if done.outcome != "ok" or done.value.get("error"):
        return False
    return bool(done.value["status"] < 400 or _manner(done).status)


class Audit(Record, frozen=True, kw_only=True):
    """The work that the system has."""

    listing: str | None = None
    """The answer to the request that lists all of it."""
    read: dict[str, int] = {}
    """How often each write was found by its read-back."""

    def times(self, done: Done) -> int | None:
        """How often the work of a request is there; None if that is unknown."""
        how = _how(done)
        read = self.read.get(write_of(done)) if how.get("read_back") else None
        if self.listing is None or not how.get("listed"):
            return read
        listed = self.listing.count(how["unique"])
        return listed if read is None else read and max(read, listed)


class Requests(Job):
    """Requests of the users of your own system."""

    name = "requests"
    port = Asking
    runtime = "local"
    rate = 20.0
    counts = False
    expected_refusals = frozenset(NO_VERDICT)
    measures = MEASURES
    file: str = parameter("", "the file of the system, which may say what users ask for")
    engine: bool = parameter(False, "whether the system runs on a container engine; --on sets it")
    ask: str = parameter("", "requests, one a line: GET /order/{1-100}; or a file that has them")
    final: str = parameter("", "a request whose answer names all that has been done")

    for_a_load: Script | None = None
    """A journey whose steps a load repeats, if nobody has written any visits."""
    follows_the_journey = False
    """Whether the scripts are made of those steps by now."""
    usual_answers: UsualAnswers | None = None
    """Those of the unchanged system, by which another setup is judged."""

    @property
    def _description(self) -> Description | None:
        return described(self.file, self.engine, "") if self.file else None

    @functools.cached_property
    def _written(self) -> tuple[Script, list[Script]]:
        """The setup and the visits in the system's settings."""
        if not self.file or self.file.startswith("$ "):
            return Script(steps=()), []
        return self.read(read_settings(Path(self.file), os.environ))

    def read(self, settings: Map) -> tuple[Script, list[Script]]:
        """The setup and the visits in these settings."""
        setup, visits = scripts_in(settings)
        services = self._description.services if setup.commands and self._description else ()
        running = [service.name for service in services if not service.completes]
        for command in (one for one in setup.commands if one.service not in running):
            raise ValueError(
                f"{command.place}: no service {command.service!r} keeps running; "
                f"choose from {', '.join(running)}"
            )
        return self._placed([setup])[0], self._placed(visits)

    @functools.cached_property
    def secrets(self) -> dict[str, str]:
        """The values of ``{env:NAME}`` in the requests."""
        description = self._description
        texts = (
            self.ask,
            self.final,
            repr((self._written, self.journey)),
            repr(description and (description.ask, description.audit)),
        )
        return secrets_for(texts, Path(description.root if description else "."))

    @functools.cached_property
    def setup(self) -> Script:
        """What is done once, before all visits."""
        return self._written[0]

    @functools.cached_property
    def journey(self) -> Script | None:
        """That of the system's settings."""
        if not self.file or self.file.startswith("$ "):
            return None
        found = journey_in(read_settings(Path(self.file), os.environ), self.setup.for_a_journey())
        return found and self._placed([found])[0]

    def journey_of(self, steps: Map | Sequence[str | dict[str, Any]], folder: Path) -> Script:
        """A journey from elsewhere, which may upload only the files in its folder.  A ``Map`` is a file that
        has one."""
        captured = {name for step in self.setup.steps for name in step.capture}
        if isinstance(steps, Map):
            read = [*cast("Script", journey_in(steps, self.setup)).steps]
        else:
            read = [
                step_of(one if isinstance(one, dict) else {"ask": one}, captured, folder) for one in steps
            ]
        for file in (Path(field.file) for step in read for field in step.request.form if field.file):
            if not file.resolve().is_relative_to(folder.resolve()):
                raise ValueError(f"the journey uploads {file}, which is not in {folder}")
        return self._placed([Script(steps=tuple(read), new_user=True)])[0]

    def adopt(self, scripts: list[Script]) -> None:
        """Take the visits that were made of a journey."""
        self.scripts, self.follows_the_journey = scripts, True
        self.is_audited = self.is_audited or any(step.read_back for one in scripts for step in one.steps)

    def scripts_for(self, lines: Sequence[str], folder: str = ".") -> list[Script]:
        """The scripts of lines such as those of ``ask``."""
        captured = [name for step in self._written[0].steps for name in step.capture]
        given = [line.strip() for line in lines if line.strip()]
        others = [line for line in given if environment_in(Path(folder, line)) is None]
        environments = [Path(folder, line) for line in given if line not in others]
        return self._placed(
            [one for line in others or given for one in scripts_of(line, folder, captured, environments)]
        )

    def _placed(self, scripts: Sequence[Script]) -> list[Script]:
        services = [service.name for service in self._description.services] if self._description else []
        return [script.among(services) for script in scripts]

    @property
    def is_guessed(self) -> bool:
        """Whether nobody has said what users do."""
        is_written = self.ask or self._written[1] or (self._description and self._description.ask)
        return not (is_written or self.follows_the_journey)

    def repeat_under_load(self, journey: Script | None) -> None:
        """Let a load take its requests from a journey, if nobody has written any."""
        if journey and self.is_guessed:
            self.for_a_load = journey
            self.secrets |= secrets_for(
                [repr(journey)], Path(self._description.root if self._description else ".")
            )

    @functools.cached_property
    def scripts(self) -> list[Script]:
        """What users do: given, from the system's settings, or else reading the first page."""
        description = self._description
        if self.ask or description is None:
            return self.scripts_for(self.ask.splitlines())
        lines = [FIRST_PAGE] if self.is_guessed else description.ask
        return [*self.scripts_for(lines, description.root), *self._written[1]]

    @property
    def templates(self) -> list[Template]:
        """Each kind of request once, with its frequency."""
        found: dict[str, Template] = {}
        for script in self.scripts:
            for request in (step.request for step in script.steps):
                before = found[label(request)].weight if label(request) in found else 0.0
                found[label(request)] = msgspec.structs.replace(request, weight=before + script.weight)
        return list(found.values())

    @property
    def kinds(self) -> list[str]:
        """The kinds of requests, by their names in histories."""
        return [label(template) for template in self.templates]

    @property
    def mean_visit(self) -> float:  # type: ignore[override]
        """Mean number of requests in a visit."""
        return sum(s.weight * len(s.steps) for s in self.scripts) / sum(s.weight for s in self.scripts)

    async def prepare(self, client: Any) -> None:
        """Perform the setup, unless it has commands."""
        await self.prepare_live(client, None, lambda _: None)

    async def prepare_live(self, client: Any, sandbox: Any, phase: Callable[[str], object]) -> None:
        """Perform the setup, and report each step."""
        if self.secrets:
            await client.know(self.secrets)
        await perform(self.setup, client, sandbox, phase)
        if self.usual_answers is not None:
            await client.judge_by(self.usual_answers)

    async def load_live(self, load: Callable[[], Awaitable[Any]], sandbox: Any) -> Any:
        """Run a load without faults, which must not need real data."""
        before = attempts_in(await asyncio.ensure_future(sandbox.outside_hosts()))
        result = await load()
        await asyncio.ensure_future(refuse_a_hindered_load(sandbox, before))
        return result

    def visits(self, random: Random) -> Iterator[Visit]:
        wanted = self.scripts
        weights = list(itertools.accumulate(script.weight for script in wanted))
        while True:
            yield wanted[bisect.bisect_right(weights, random.random() * weights[-1])].visit(random, "load")

    def trace(self, path: Path) -> Iterator[tuple[float, Visit]]:
        for at, request in arrivals(path):
            yield at, (operation(request, f"{request.method} {request.target}"),)

    @functools.cached_property
    def listing(self) -> Template | None:
        """The request whose answer lists all completed work."""
        line = self.final or (self._description.audit if self._description else "")
        return self.scripts_for([line])[0].steps[0].request if line else None

    @functools.cached_property
    def is_audited(self) -> bool:
        """Whether there is a way to look for completed work."""
        return bool(self.listing or any(step.read_back for script in self.scripts for step in script.steps))

    async def look(self, client: Any, *, everything: bool) -> Audit:
        """The work that the system has now.  ``everything``: also read back what was found before."""
        listing = None
        if self.listing is not None:
            made = self.listing.concrete(Random(0), "audit")
            sent = made.method, made.target, made.headers, made.body.decode(), self.listing.host
            listing = await client.whole(*sent)
        return Audit(listing=listing, read=await client.read_back(everything))

    async def audit(self, client: Any) -> Any:
        """The work that the system has when its queues are done; None if there is no way to look for it."""
        if not self.is_audited:
            return None
        found, in_vain = await self.look(client, everything=True), 0
        while 0 in found.read.values() and in_vain < _IN_VAIN:
            await asyncio.sleep(_PAUSE)
            before, found = found, await self.look(client, everything=False)
            in_vain = in_vain + 1 if found.read == before.read else 0
        return found

    def check(self, history: Sequence[Done], audit: Any) -> list[Verdict]:
        """Checks that not all requests of a kind are refused, and that all confirmed work with a unique name
        exists exactly once."""
        refused = [
            f"{kind} always gets {reason}"
            for kind in self.kinds
            if (reason := refusal([done for done in history if done.name == kind], redirects=False))
        ]
        # A few wrongly guessed requests do no harm.
        learnt = len(refused) < len(self.kinds) if self.is_guessed else not refused
        accepted = Verdict(ACCEPTED, learnt or None, "; ".join(refused))
        if why := next((NO_VERDICT[done.code] for done in history if done.code in NO_VERDICT), ""):
            accepted = Verdict(ACCEPTED, None, why, undecided=True)
        if audit is None:
            return [accepted]
        known = [(done, times) for done in history if (times := audit.times(done)) is not None]
        confirmed = [(done, times) for done, times in known if is_confirmed(done)]
        lost = [name for done, times in confirmed if not times for name in names_of(done)]
        twice = [name for done, times in known if times > 1 for name in names_of(done)]
        checked = f"{len(confirmed)} confirmed writes were checked"
        return [
            accepted,
            Verdict(CONFIRMED, not lost if known else None, _some(lost, "is missing") or checked),
            Verdict(ONCE, not twice if known else None, _some(twice, "is there twice")),
        ]


def refusal(history: Sequence[Done], *, redirects: bool = True) -> str:
    """The common answer, if all requests were refused (``404: Not Found``) or redirected to one place,
    without that being expected."""
    answered = [done for done in history if done.outcome == "ok"]
    if answered and all(done.value.get("error") for done in answered):
        return f"an error: {answered[-1].value['error'][:100]}"
    if not answered or any(is_confirmed(done) or _manner(done).status for done in answered):
        return ""
    last = answered[-1].value
    places = {done.value.get("place") for done in answered if done.value["status"] < 400}
    if not places:
        return f"{last['status']}: {words_of(last['body'])[:100]}".removesuffix(": ")
    if redirects and len(places) == 1 and (place := places.pop()):
        return f"{last['status']}: redirected to {place}"
    return ""


def _some(names: Sequence[str], what: str) -> str:
    return f"{len(names)} in all; {names[0]} {what}" if names else ""
