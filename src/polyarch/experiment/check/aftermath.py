"""After the audit, an operation is tried until it works again.

An audit only reads, so it passes while every change waits for a lock that nobody holds.  But an operation may
rightly wait for another one, as a ``take`` does for a ``put``, so other clients go on working meanwhile.  No
rule of the job sees any of this: its history ends with the audit.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Collection, Iterable, Sequence
from typing import Any, NamedTuple

from msgspec.structs import replace

from polyarch.core import Done, Job, Visit
from polyarch.core.control import Experimenter
from polyarch.core.system import RECOVERY
from polyarch.experiment.check.moments import without_digits
from polyarch.experiment.check.result import Result, Violation
from polyarch.experiment.check.schedule import PlannedVisit
from polyarch.experiment.trial.judge import allowed

HANGS, REFUSED = "operations are answered when all is healed", "no operation is refused for ever"
"""The properties that an aftermath can violate."""
TRIES = 10
"""So many must fail."""
ANY_REFUSAL = "refused"
"""As an excuse, it stands for the reasons of all refusals."""
_HASTY = 3  # tries with less than the full patience
_HEAD_START = 0.01  # seconds of a try before the visits of the others
_OTHERS = 4  # clients


class Tries(NamedTuple):
    """As ``aftermath`` and ``excused`` in ``Schedule``."""

    visits: Iterable[PlannedVisit]
    excused: tuple[str, ...]


def reason(done: Done) -> str:
    """Why an operation has failed, in words that other such failures share."""
    return without_digits(f"{done.name}: {done.code}: {done.detail}")


def is_answer(done: Done, job: Job, excused: Collection[str]) -> bool:
    """Whether an outcome shows that the operation is not stuck."""
    if done.ok or (done.failed and (ANY_REFUSAL in excused or done.code in job.expected_refusals)):
        return True
    return bool(excused) and reason(done) in excused


class Aftermath:
    """That of one run."""

    def __init__(self, run: Any, tries: Tries) -> None:
        """``run``: a ``Performance`` that has been judged."""
        self.run, self.tries, self.history = run, tries, run.plan.history
        self.made: list[PlannedVisit] = []
        self.failures: list[Done] = []
        self.shown = 0
        """The length of the history after the first try."""

    def added_to(self, result: Result) -> Result:
        """The result stays as it is unless all tries fail.  Otherwise it ends with the first of them."""
        run, kernel = self.run, self.run.session.kernel
        kernel.between = None
        if not run.session.perform(self.all_fail):
            return result
        last = self.failures[-1]
        kind = REFUSED if last.failed else HANGS
        tolerated = last.failed and run.schedule.waivers and last.name not in run.job.must_succeed
        if tolerated or not run.would_promise(kind):
            return result if result.moot else dataclasses.replace(result, waived=result.waived | {kind: True})
        changes = {"aftermath": tuple(self.made), "excused": self.tries.excused}
        return dataclasses.replace(
            result, schedule=replace(result.schedule, **changes), given=replace(result.given, **changes),
            violations=[Violation(kind, self.evidence(), self.failures[0].end)],
            history=self.history[: self.shown], numbered=run.plan.numbered[: self.shown],
            events=kernel.events, trace_hash=result.trace_hash and kernel.trace_hash,
        )  # fmt: skip

    def evidence(self) -> str:
        first, last = self.failures[0], self.failures[-1]
        asked = f"{first.name}({', '.join(map(repr, first.arguments))})"
        more = f"{len(self.failures) - 1} more tries in {last.end - first.end:,.0f} s"
        why = ": ".join(filter(None, (last.code, last.detail)))
        return f"{asked} failed after the audit, and so did {more}; the last: {why}"

    async def all_fail(self, x: Experimenter) -> bool:
        for one in self.tries.visits:
            self.made.append(one)
            if self.run.patience < 1 and len(self.made) > _HASTY:
                continue
            least = allowed(x, self.run.architecture, RECOVERY) * (len(self.made) == TRIES)
            await x.sleep(max(one.at, least))
            if is_answer(last := await self.attempt(x, one), self.run.job, self.tries.excused):
                return False
            self.failures.append(last)
            self.shown = self.shown or len(self.history)
        return len(self.made) >= TRIES

    async def attempt(self, x: Experimenter, one: PlannedVisit) -> Done:
        """Returns the last operation of a try."""
        self.let(one.client, [one.operations], one.server)
        others = [client for client in range(self.run.schedule.clients) if client != one.client][:_OTHERS]
        if one.surge and others:
            await x.sleep(_HEAD_START)
            for place, client in enumerate(others):
                self.let(client, one.surge[place :: len(others)])
        await self.run.scripts_end()
        last: Done = next(done for done in reversed(self.history) if done.client == one.client)
        if not others:
            self.let(one.client, one.surge)
            await self.run.scripts_end()
        return last

    def let(self, client: int, visits: Sequence[Visit], server: str = "") -> None:
        self.run.script(client, lambda script: script.afterwards(client, visits, server))
