"""Asks a job's final questions (``Job.finally_ask``) until their answers are right, or the time is up."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from polyarch.core import Done, Failure, Job, Verdict
from polyarch.core.control import Experimenter
from polyarch.core.retry import backoff

UNANSWERED = "can be looked at when all is healed"
"""The property that a system violates if the audit, or these questions, keep failing."""


async def final_verdicts(
    x: Experimenter, job: Job, history: Sequence[Done], seconds: float, promises: Callable[[str], bool]
) -> Sequence[Verdict]:
    """Those of the last attempt.  Nothing that is waived is waited for."""
    until, pauses = x.now + seconds, backoff(0.25, seconds / 4)
    while True:
        last = x.now >= until
        try:
            verdicts = await job.finally_ask(x.client, history)
        except Failure as failure:
            verdicts = [Verdict(UNANSWERED, False, f"the job's final questions keep failing: {failure}")]
        if last or not any(one.holds is False and promises(one.name) for one in verdicts):
            return verdicts
        await x.sleep(max(0.0, min(next(pauses), until - x.now + 1e-6)))
