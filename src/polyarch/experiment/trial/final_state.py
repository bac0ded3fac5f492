"""Tells a late answer from a lost write, by auditing a healed system once more."""

import dataclasses
from collections.abc import Callable, Sequence
from functools import partial

from polyarch.core import Done, Failure, Verdict
from polyarch.core.control import Experimenter
from polyarch.experiment.trial.judge import Findings, judge, run_audit
from polyarch.experiment.trial.spec import Question


def judge_final_state(
    q: Question, history: Sequence[Done], found: Findings, perform: Callable[..., Findings]
) -> tuple[list[Verdict], Findings]:
    """The verdicts, and the findings with the last audit.  Only the job's ``lagging`` verdicts profit from a
    later audit; for all others, the stale answers of the first one count."""
    verdicts = judge(q.job, history, found)
    suspect = {one.name for one in verdicts if one.holds is False} & q.job.lagging
    lag = _longest_lag(q) if suspect else 0.0
    if not lag:
        return verdicts, found
    later = perform(partial(_audit_later, q, found, lag))
    again = {one.name: one for one in judge(q.job, history, later)}
    if all(one.holds is not False for one in again.values()):  # a job may then omit its weaker verdicts
        again = {name: Verdict(name, True, f"{lag:g} s after the first audit") for name in sorted(suspect)}
    return [again.get(one.name, one) if one.name in suspect else one for one in verdicts], later


def _longest_lag(q: Question) -> float:
    """The seconds for which an answer may be stale: the expiries that the architecture declares.  If no fault
    can explain a loss, the copies get at least as long as the load took."""
    undisturbed = not (q.faults or q.churn)
    longest = max([*q.architecture.time_scales, (q.duration or 0.0) if undisturbed else 0.0])
    return longest if q.runtime == "sim" else min(longest, q.architecture.recovers_within)


async def _audit_later(q: Question, found: Findings, lag: float, x: Experimenter) -> Findings:
    await x.sleep(lag)
    try:
        audit, _ = await run_audit(x, q.architecture, q.job)
    except Failure:
        return found
    return found if audit is None else dataclasses.replace(found, audit=audit)
