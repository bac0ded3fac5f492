"""Single requests that are sent at a chosen moment.  The earlier steps of their visits are made beforehand,
because a visit ends at its first failure, and its later steps would never meet a fault."""

from __future__ import annotations

from collections.abc import Collection, Iterable

from polyarch.core import Done, Operation, Task
from polyarch.core.control import Experimenter
from polyarch.diagnosis.outages.load.users import Scripted, Users
from polyarch.own_systems.requests.visits import label

_MOST = 24
"""Number of probes for one experiment."""


class Probe:
    """A request whose visit has come as far as this step."""

    def __init__(self, users: Scripted, operation: Operation) -> None:
        self.users, self.operation, self.kind = users, operation, operation.kind
        self.is_open = False
        """Whether it was sent and has not ended."""
        self.done: Done | None = None

    def send(self, x: Experimenter, patience: float = 0.0) -> Task:
        """Send it.  ``patience``: the seconds for which its user waits, if not as long as usual."""

        async def ask() -> None:
            self.done = next(iter(await self.users.follow(x, (self.operation,))), None)
            self.is_open = False

        self.is_open, self.operation.arguments[4]["patience"] = True, patience
        return x.spawn(ask())


async def prepared(x: Experimenter, users: Users, kinds: Iterable[str]) -> list[Probe]:
    """A probe for each of these kinds of request; none if the user's own tool sends the requests."""
    if not isinstance(users, Scripted):
        return []
    places = [(label(step.request), one, at) for one in users.scripts for at, step in enumerate(one.steps)]
    found = []
    for kind in list(kinds)[:_MOST]:
        for _, script, at in [place for place in places if place[0] == kind][:1]:
            visit = users.operations(script)
            if sum(done.outcome == "ok" for done in await users.follow(x, visit[:at])) == at:
                found.append(Probe(users, visit[at]))
    return found


def shielded(users: Users, kinds: Collection[str], wanted: Collection[str]) -> list[str]:
    """Those of the ``wanted`` kinds that follow one of these ``kinds`` in a visit."""
    scripts = users.scripts if isinstance(users, Scripted) else []
    visits = ([label(step.request) for step in one.steps] for one in scripts)
    later = (kind for visit in visits for at, kind in enumerate(visit) if {*visit[:at]} & {*kinds})
    return list(dict.fromkeys(kind for kind in later if kind in wanted))
