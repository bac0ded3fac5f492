"""Judges the rules that ask the healed system, in a run and in a check."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from typing import Any

from msgspec.structs import replace

from polyarch.core import Architecture, Done, Failure, Job, Verdict
from polyarch.core.control import Experimenter
from polyarch.core.convergence import CONVERGE, auditing
from polyarch.core.expectations import Expect, verdict_of
from polyarch.core.history import history_of
from polyarch.core.retry import backoff
from polyarch.core.rules import ProgressRule, RuleMethod
from polyarch.core.unawaited import asking

UNANSWERED = "can be looked at when all is healed"
"""The property that a system violates if the audit, or the calls of a rule, keep failing."""
STILL = "it did not mend in the time that recovers_within allows"
MOST_TRIES = 20
"""Of an operation with a deadline."""


async def ask_rules(
    x: Experimenter,
    architecture: Architecture,
    job: Job,
    history: Sequence[Done],
    seconds: float,
    promises: Callable[[str], bool],
) -> list[Verdict]:
    """The verdicts of a job's ``async`` rules.  Each is repeated for so many seconds while a call fails, or
    while it is broken if it need only hold eventually.  Nothing that is waived is waited for."""
    verdicts: dict[str, Verdict] = {}
    rules = [one for one in job.declared_rules if isinstance(one, RuleMethod) and one.asks]
    for rule in sorted(rules, key=lambda one: one.eventually):  # waiting must not help the others
        until, pauses = x.now + seconds, backoff(0.25, seconds / 4)
        while True:
            last = x.now >= until
            with auditing(x, architecture) as converging:
                own = await _attempt(x, job, rule, history)
            wrong = [one for one in (*converging, own) if one.holds is False and promises(one.name)]
            may_mend = rule.eventually or own.name == UNANSWERED or any(v.name == CONVERGE for v in wrong)
            if last or not wrong or not may_mend:
                break
            await x.sleep(max(0.0, min(next(pauses), until - x.now + 1e-6)))
        if own in wrong and own.name == rule.name and rule.eventually:
            own = replace(own, detail=f"{own.detail}; {STILL}")
        for one in (*converging, own):
            if one.name not in verdicts or verdicts[one.name].holds:
                verdicts[one.name] = one
    idle = not any(done.ok for done in history)
    return [replace(one, holds=None) if idle and one.holds else one for one in verdicts.values()]


async def _attempt(x: Experimenter, job: Job, rule: RuleMethod, history: Sequence[Done]) -> Verdict:
    expect = Expect()
    call: Any = partial(rule.call, job, history_of(job.port, history), expect)
    try:
        return verdict_of(rule.name, expect, await asking(call, x.client))
    except Failure as failure:
        if (so_far := verdict_of(rule.name, expect)).holds is False:
            return so_far
        return Verdict(UNANSWERED, False, f"the calls of the rule {rule.name!r} keep failing: {failure}")
    except Exception as error:
        return verdict_of(rule.name, expect, error=error)


def deadlines_of(job: Job) -> list[ProgressRule]:
    """A job's rules of progress that can be broken."""
    return [one for one in job.declared_rules if isinstance(one, ProgressRule) and one.within]


async def ask_progress(
    x: Experimenter, job: Job, rule: ProgressRule, attempt: Callable[[], Awaitable[Sequence[Done]]]
) -> Verdict:
    """Try an operation until it succeeds, or a try that begins at its deadline or later has failed.

    ``attempt`` makes a new visit with the operation, and returns its history: nothing if there is none."""
    assert rule.within is not None
    began, within = x.now, rule.within * max(1.0, x.patience)
    for number in range(MOST_TRIES):
        await x.sleep(max(0.0, began + within * (number / (MOST_TRIES - 1)) ** 2 - x.now))
        late, visit = x.now >= began + within, await attempt()
        if not visit:
            return Verdict(rule.name, None, "the job has no further visit with this operation")
        last = visit[-1]
        expected = last.failed and last.code in job.expected_refusals
        if any((done.method or done.name) == rule.operation and (done.ok or expected) for done in visit):
            return Verdict(rule.name, True, f"try {number + 1} was answered")
        if late:
            break
    if expected:
        return Verdict(rule.name, None, f"its visits end at {last.name}, which is rightly refused")
    how = "was refused" if last.failed else "got no answer"
    asked = f"{last.name}({', '.join(map(repr, last.arguments))})"
    tried = f"{number + 1} tries in {x.now - began:,.0f} s failed"
    return Verdict(rule.name, False, f"{tried}; in the last one, {asked} {how}: {last.detail or last.code}")
