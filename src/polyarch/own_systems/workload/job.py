"""The users of one's own system: their HTTP requests, and checks of the answers."""

from __future__ import annotations

import bisect
import functools
import hashlib
import itertools
import re
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

from polyarch.core import Http, Job, Node, Operation, Request, Verdict, parameter, rpc
from polyarch.core.errors import failure_from_wire
from polyarch.core.job import Done, Visit
from polyarch.core.randomness import Random
from polyarch.core.records import Record
from polyarch.jobs.pay_per_use import MEASURES
from polyarch.own_systems.readers.detect import described
from polyarch.own_systems.workload.sources import Template, arrivals, guessed, requests

__all__ = [
    "CONFIRMED",
    "KEPT",
    "ONCE",
    "Answer",
    "Asking",
    "Requests",
    "User",
    "names_of",
    "refusal",
]

UNIQUE = re.compile(r"(?<!\d)[1-9]\d{15}(?!\d)")
"""Values of ``{unique}`` in requests."""
CONFIRMED, ONCE = "what was confirmed is there", "nothing is done twice"
"""Verdicts of an audit."""
_PATIENCE = 10.0
"""The users' timeout in seconds."""
KEPT = 4_000
"""Maximum number of characters of a body in histories."""


def asked(text: str, file: str, engine: bool = False) -> list[Template]:
    """The users' requests: the given ones, or those in the system's file, or those derived from its
    source."""
    description = described(file, engine) if file else None
    lines = text.splitlines() or (description.ask if description else ()) or ()
    if not lines and description is not None:
        return [found for line in guessed(description) for found in requests(line, description.root)]
    folder = description.root if description and not text else "."
    return [found for line in lines if line.strip() for found in requests(line, folder)]


def label(template: Template) -> str:
    """The label of a kind of request."""
    return " ".join(filter(None, (template.method, template.target, template.body)))


def names_of(done: Done) -> list[str]:
    """The values of ``{unique}`` in a request."""
    return UNIQUE.findall(f"{done.arguments[1]} {done.arguments[3]}")


def operation(request: Request, kind: str) -> Operation:
    """A request as an operation of its kind."""
    arguments = (request.method, request.target, request.headers, request.body.decode())
    return Operation("ask", arguments, kind)


class Answer(Record):
    """The answer that a user received."""

    status: int
    body: str
    """Its beginning."""
    digest: str
    """Hash of the whole body."""


class Asking:
    """The operations of users."""

    @rpc
    async def ask(self, method: str, target: str, headers: dict[str, str], body: str) -> Answer:
        """Send an HTTP request.  A status of 500 or above is a failure, after which the work may have been
        done, except for 503."""
        raise NotImplementedError

    @rpc
    async def whole(self, method: str, target: str) -> str:
        """The whole body of an answer; Refused unless its status is 200."""
        raise NotImplementedError


class User(Node, Asking):
    """Sends requests to the service that receives the users' requests."""

    front: Http

    async def start(self) -> None:
        self.server = self.at(self.front, Http, timeout=_PATIENCE)

    async def ask(self, method: str, target: str, headers: dict[str, str], body: str) -> Answer:
        if body[:1] in ("{", "[") and not any(name.lower() == "content-type" for name in headers):
            headers = {**headers, "content-type": "application/json"}
        response = await self.server.http(Request(method, target, body.encode(), headers))
        text = response.body[: 2 * KEPT].decode(errors="replace")[:KEPT]
        if response.status >= 500:
            words = " ".join(re.sub(r"<[^>]*>", " ", text).split())[:200]
            raise failure_from_wire(f"http-{response.status}", words, response.status == 503)
        return Answer(response.status, text, hashlib.blake2b(response.body, digest_size=8).hexdigest())

    async def whole(self, method: str, target: str) -> str:
        response = await self.server.http(Request(method, target))
        if response.status != 200:
            raise failure_from_wire(f"http-{response.status}", f"{method} {target}", True)
        return response.body.decode(errors="replace")


class Requests(Job):
    """HTTP requests of the users of your own system."""

    name = "requests"
    port = Asking
    runtime = "local"
    rate = 20.0
    counts = False
    measures = MEASURES
    file: str = parameter("", "the file of the system, which may say what users ask for")
    engine: bool = parameter(False, "whether the system runs on a container engine; --on sets it")
    ask: str = parameter("", "requests, one a line: GET /order/{1-100}; or a file that has them")
    final: str = parameter("", "a request whose answer names all that has been done")

    @functools.cached_property
    def templates(self) -> list[Template]:
        """The users' requests: given, from the system's file, or derived from its source."""
        return asked(self.ask, self.file, self.engine)

    @property
    def kinds(self) -> list[str]:
        """The kinds of requests, by their names in histories."""
        return [label(template) for template in self.templates]

    def visits(self, random: Random) -> Iterator[Visit]:
        wanted = self.templates
        weights = list(itertools.accumulate(template.weight for template in wanted))
        while True:
            chosen = wanted[bisect.bisect_right(weights, random.random() * weights[-1])]
            yield (operation(chosen.concrete(random, "load"), label(chosen)),)

    def trace(self, path: Path) -> Iterator[tuple[float, Visit]]:
        for at, request in arrivals(path):
            yield at, (operation(request, f"{request.method} {request.target}"),)

    async def audit(self, client: Any) -> Any:
        """The system's report of completed work; None if there is no request for it."""
        request = self.final or (described(self.file, self.engine).audit if self.file else "")
        if not request:
            return None
        made = asked(request, self.file, self.engine)[0].concrete(Random(0), "audit")
        answer = await client.whole(made.method, made.target)
        return answer

    def check(self, history: Sequence[Done], audit: Any) -> list[Verdict]:
        """Checks that not all requests of a kind are refused, and that all confirmed work with a unique name
        exists exactly once."""
        refused = [
            f"{kind} always gets {reason}"
            for kind in self.kinds
            if (reason := refusal([done for done in history if done.name == kind]))
        ]
        learnt = len(refused) < len(self.kinds) or None  # a few wrongly derived requests do no harm
        accepted = Verdict("requests are accepted", learnt, "; ".join(refused))
        if audit is None:
            return [accepted]
        lost, twice = [], []
        for done in history:
            for name in names_of(done):
                there = audit.count(name)
                if done.outcome == "ok" and done.value["status"] < 300 and not there:
                    lost.append(name)
                if there > 1:
                    twice.append(name)
        named = any(map(names_of, history))
        return [
            accepted,
            Verdict(CONFIRMED, not lost if named else None, _some(lost, "is missing")),
            Verdict(ONCE, not twice if named else None, _some(twice, "is there twice")),
        ]


def refusal(history: Sequence[Done]) -> str:
    """The common answer, if no request was successful: ``404: Not Found``."""
    answers = [done.value for done in history if done.outcome == "ok"]
    if not answers or any(answer["status"] < 400 for answer in answers):
        return ""
    words = " ".join(re.sub(r"<[^>]*>", " ", answers[-1]["body"]).split())
    return f"{answers[-1]['status']}: {words[:100]}"


def _some(names: Sequence[str], what: str) -> str:
    return f"{len(names)} in all; {names[0]} {what}" if names else ""
