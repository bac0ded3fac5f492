"""Makes a load of the steps of a journey, if nobody has written any visits.

The journey is played once, in the session of the setup.  Then each kind of step becomes a visit, if several
users can repeat it at once."""

from __future__ import annotations

import re
from collections.abc import Sequence

from msgspec.structs import replace

from polyarch.core.control import Experimenter
from polyarch.core.redaction import redacted
from polyarch.diagnosis.lab.load.users import Scripted
from polyarch.diagnosis.lab.subject import Subject
from polyarch.own_systems.workload.job import is_confirmed
from polyarch.own_systems.workload.recording.rehearsal import LOGOUT, REMOVAL
from polyarch.own_systems.workload.sending.logins import LOGIN
from polyarch.own_systems.workload.visits import SETUP, Script, Step
from polyarch.runtimes.links.call_names import without_values

_MOST_STEPS, _MOST_VISITS = 300, 12
"""With more visits, a short outage would not meet each of them."""
_EARLIER = 3
"""Steps that a visit may take from before its last, such as a form and a basket."""
_TOGETHER = 3
"""Users who try a visit at once."""
_NAMED = 4
"""Steps that a remark lists."""


async def adopt_the_journey(x: Experimenter, subject: Subject, users: Scripted, journey: Script) -> list[str]:
    """Give the users its visits, if it has any.  Returns what they leave out."""
    job, kept = subject.job, len(users.history)
    steps = [_for_a_load(step) for step in journey.steps[:_MOST_STEPS] if _may_be_sent(step)]
    await x.client.know(job.secrets)
    await x.client.learn(True)
    for step in steps:
        await users.visit(x, Script(steps=(step,)), SETUP)
    logins = [at for at, step in enumerate(steps) if _logs_in(step)]
    first = {_kind_of(step): at for at, step in reversed([*enumerate(steps)]) if at not in logins}
    visits: dict[str, Script] = {}
    for kind, at in sorted(first.items(), key=lambda pair: pair[1]):
        if len(visits) < _MOST_VISITS and (visit := await _repeatable(x, users, steps[: at + 1])):
            visits[kind] = visit
    del users.history[kept:]
    if not visits:
        return ["no step of the journey can be repeated by a load, so the outages use guessed requests"]
    if logins:  # a restart may end its session
        login = steps[max(0, logins[-1] - 1) : logins[-1] + 1]
        job.setup = replace(job.setup, steps=(*job.setup.steps, *login))
    job.adopt([*visits.values()], has_writes=False)
    job.follows_the_journey, users.scripts = True, [*visits.values()]
    left = [*dict.fromkeys(_kind_of(step) for step in journey.steps if _is_a_candidate(step))]
    left = [redacted(kind) for kind in left if kind not in visits]
    more = f" and {len(left) - _NAMED} more" if left[_NAMED:] else ""
    return [f"the load of the outages does not repeat {', '.join(left[:_NAMED])}{more}"] if left else []


async def _repeatable(x: Experimenter, users: Scripted, steps: Sequence[Step]) -> Script | None:
    """The shortest visit that ends with the last of these steps."""
    for length in range(1, min(len(steps), _EARLIER + 1) + 1):
        if _logs_in(steps[-length]):
            break
        visit = Script(steps=tuple(steps[-length:]), new_user=True)
        tasks = [x.spawn(users.visit(x, visit)) for _ in range(_TOGETHER)]
        if all(map(is_confirmed, [done for task in tasks for done in await task])):
            return visit
    return None


def _may_be_sent(step: Step) -> bool:
    """A load deletes nothing, and stays logged in."""
    request = step.request
    ends_something = (
        request.method == "DELETE" or REMOVAL.search(request.target) or LOGOUT.search(request.target)
    )
    return not ends_something and all(status < 400 for status in step.status)


def _is_a_candidate(step: Step) -> bool:
    return (
        all(status < 400 for status in step.status)
        and not _logs_in(step)
        and not LOGOUT.search(step.request.target)
    )


def _logs_in(step: Step) -> bool:
    request = step.request
    return request.method != "GET" and bool(
        LOGIN.search(request.target.partition("?")[0].rstrip("/").rpartition("/")[2])
    )


def _for_a_load(step: Step) -> Step:
    request = replace(step.request, name=step.request.name or f"{step.request.method} {step.request.target}")
    return replace(step, request=request, user="", expected=None)


def _kind_of(step: Step) -> str:
    path = re.sub(r"\{.*?\}", "*", step.request.target.partition("?")[0])
    return f"{step.request.method} {'/'.join(map(without_values, path.split('/')))}"
