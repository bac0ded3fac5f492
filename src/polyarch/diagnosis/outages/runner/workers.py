"""Whether the read-backs say anything about workers.  Many only find the row that the request has written."""

from __future__ import annotations

from polyarch.core import Failure
from polyarch.core.control import Experimenter
from polyarch.diagnosis.oracle.usual.costs import service_of
from polyarch.diagnosis.outages.load.users import Scripted
from polyarch.diagnosis.outages.runner.steady import SteadyLoad
from polyarch.own_systems.requests.job import is_confirmed


async def needs_no_workers(x: Experimenter, load: SteadyLoad, users: Scripted) -> bool:
    """Whether new writes are all found while the workers are paused."""
    subject = load.subject
    workers = [name for name in subject.programs if service_of(name) in load.consumers]
    for name in workers:
        await x.control.pause(name)
    try:
        visits = [x.spawn(users.visit(x, script)) for script in users.scripts]
        made = [done for visit in visits for done in await visit if done.name in load.usual]
        audit = await subject.job.look(x.client, everything=False)
    except Failure:
        return False
    finally:
        for name in workers:
            await x.control.resume(name)
    found = [audit.times(done) for done in made if is_confirmed(done)]
    return all(done.outcome == "ok" for done in made) and 0 not in found
