"""What users are told when none of their writes works: the service's own error, and the remedies."""

import functools
from collections.abc import Mapping

from polyarch.core.control import Experimenter
from polyarch.diagnosis.copy.observing.logs import error_since, logs_of
from polyarch.diagnosis.outages.load.users import Scripted
from polyarch.diagnosis.outages.subject import Subject, awaited
from polyarch.experiment.trial.trial import Trial
from polyarch.own_systems.requests.visits import Script, label

MIGRATE = "if it needs a migration, add it to polyarch.yaml as setup: [{service: NAME, command: …}]"
SHOW = "if the system needs an installer or an account, show it with polyarch init --browse or --tests"
_QUOTED = 3
"""Number of failing requests for which the logs are read."""


def logged_errors(trial: Trial, users: Scripted, never: Mapping[str, str]) -> dict[str, str]:
    """What services log for the kinds of request that always fail."""
    subject, kept, found = Subject(trial), len(users.history), {}

    async def logged(x: Experimenter, script: Script) -> str:
        before = await awaited(logs_of(subject))
        await users.visit(x, script)
        return await awaited(error_since(subject, before))

    for kind in [kind for kind, how in never.items() if how.startswith(("http-5", "broken"))][:_QUOTED]:
        script = next(s for s in users.scripts if kind in (label(step.request) for step in s.steps))
        if error := trial.perform(functools.partial(logged, script=script)):
            found[kind] = error
    del users.history[kept:]
    return found
