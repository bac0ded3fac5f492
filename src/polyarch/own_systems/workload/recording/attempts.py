"""Sends drafted steps to a running system, and compares their answers with the recorded ones."""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping, Sequence
from pathlib import Path
from typing import Any

from polyarch.core import Operation, Random, Response
from polyarch.core.control import Experimenter
from polyarch.own_systems.workload.recording.exchanges import Exchange
from polyarch.own_systems.workload.sending.logins import LOGIN
from polyarch.own_systems.workload.setup import FOR_A_REQUEST
from polyarch.own_systems.workload.shapes import shape_of
from polyarch.own_systems.workload.statuses import place_of, words_of
from polyarch.own_systems.workload.templates import TIMEOUT
from polyarch.own_systems.workload.visits import SETUP, Script, step_of

_FOR_A_VISIT = 30.0
"""Seconds for each request of a visit."""


class Unlike(Exception):
    """An answer is not like the recorded one."""


class Attempts:
    """The users of a rehearsal.  Each has a number, which decides its ``{unique}``."""

    def __init__(
        self, x: Experimenter, services: Collection[str], folder: Path, secrets: Mapping[str, str]
    ) -> None:
        self.x, self.services, self.folder, self.secrets = x, services, folder, secrets
        self.users = 0

    def new_user(self) -> int:
        """A user who begins with the setup's cookies and values.  The setup is user 0."""
        self.users += 1
        return self.users

    async def send(self, user: int, steps: Sequence[tuple[Exchange, dict[str, Any]]]) -> tuple[Response, str]:
        """The answer to the last step, and the user's ``{unique}``.  ``Unlike`` if a step fails, or
        lacks one of the captures that it lists as ``vital``."""
        client, name = self.x.client, f"user {user}" if user else SETUP
        await client.know({f"env:{key}": value for key, value in self.secrets.items()})
        response, unique = Response(0), ""
        for (recorded, step), operation in zip(steps, self._operations(user, name, steps)):
            method, target, headers, body, how = operation.arguments
            headers = {**headers, TIMEOUT: str(_FOR_A_VISIT if user else FOR_A_REQUEST)}
            response, unique = await client.probe(method, target, headers, body, how), how["unique"]
            if problem := difference(recorded, response):
                raise Unlike(f"{recorded} {problem}")
            known = await client.known_to(name)
            for where in (where for key, where in step.get("vital", {}).items() if key not in known):
                raise Unlike(f"the answer to {recorded} has no {where}")
        return response, unique

    def _operations(
        self, user: int, name: str, steps: Sequence[tuple[Exchange, dict[str, Any]]]
    ) -> Sequence[Operation]:
        try:
            read = [step_of(one, {*re.findall(r"\{(\w+)\}", one["ask"])}, self.folder) for _, one in steps]
        except ValueError as error:
            raise Unlike(f"it cannot be written as a step: {str(error)[-100:]}") from None
        script = Script(steps=tuple(read), new_user=True).among(self.services)
        return script.visit(Random(user).fork("" if user else str(self.new_user())), "rehearsal", name)


def difference(recorded: Exchange, response: Response) -> str:
    """How an answer, with the headers from before its redirects, differs from the recorded one."""
    status, words = response.status, words_of(response.body[:20_000].decode(errors="replace"))[:120]
    if not status:
        return "gets no answer"
    if status >= 400:
        return "" if status == recorded.response.status else f"gets {status}: {words}"
    if (shape := shape_of(response)).is_error and not shape_of(recorded.page).is_error:
        return f"gets an error: {words_of(shape.trouble)}"
    was, now = (place_of(one.headers.get("location", "")) for one in (recorded.response, response))
    if now and LOGIN.search(now) and not LOGIN.search(was):
        return f"is redirected to {now}"
    if not recorded.writes or recorded.response.status in (307, 308):
        return ""
    if was and not now:
        return f"is not redirected to {was}, but gets {status}: {words}"
    before, after = was.split("/"), now.split("/")
    is_elsewhere = len(before) != len(after) or any(
        a != b and "N" not in (a, b) for a, b in zip(before, after[:-1])
    )
    is_back = now != was and now.rstrip("/") == place_of(recorded.path).rstrip("/")
    return f"is redirected to {now}" if is_elsewhere or is_back else ""
