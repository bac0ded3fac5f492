"""The ways of playing a journey that several architectures share."""

from __future__ import annotations

import itertools
from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from functools import partial

from polyarch.diagnosis.checks.architectures.unchanged import Difference, Unchanged, is_as_shown, late_writes
from polyarch.diagnosis.lab.instances.steps import (
    FIRST,
    SECOND,
    NoStart,
    Outcome,
    Restart,
    Restore,
    Run,
    Send,
)
from polyarch.diagnosis.lab.journeys.shown import Shown
from polyarch.diagnosis.lab.runner.visits import QUIET
from polyarch.diagnosis.lab.steps import Steps
from polyarch.diagnosis.oracle.observation import Observation
from polyarch.diagnosis.oracle.usual.sent import is_write
from polyarch.runtimes.links.protocols.names import may_write

_SAMPLES = 6
"""So many runs agree by the toss of a coin once in 32 times, and a finding must still repeat."""
_NEXT_PAGES = 4


def learn(known: Unchanged) -> Steps[None]:
    """Make two undisturbed runs.  A wait after each kind of write is spared if they show no late work."""
    if known.seems_prompt and _is_worth_a_try(known):
        yield from _make_two_runs(known, _spaced_run)
        first, second = known.runs
        if all(_is_prompt(first[step], second[step]) for step in known.steps):
            return
        known.runs.clear()
    yield from _make_two_runs(known, patient_run)


def _is_worth_a_try(known: Unchanged) -> bool:
    """Whether the waits would take longer than two runs in vain."""
    kinds = {step.name for step in known.steps if not step.is_read}
    run = sum(step.seen.answers[0].seconds + _pause_after(known, step) for step in known.steps)
    return len(kinds) * known.wait > 2 * (run + known.wait)


def _spaced_run(known: Unchanged) -> Steps[Run]:
    """Late work may hide in a later step.  With these pauses, it cannot be the same step as without."""
    run: Run = {}
    for step in known.steps:
        seconds = known.wait if step is known.steps[-1] else _pause_after(known, step)
        run[step] = yield from Send(step, patience=partial(_always, seconds))
    return run


def _pause_after(known: Unchanged, step: Shown) -> float:
    """It outlasts each step to which the late work of this one could fall."""
    if step.is_read:
        return 0.0
    longest = total = 0.0
    for later in step.journey.shown[step.at + 1 :]:
        if total > known.wait:
            break
        longest = max(longest, later.seen.answers[0].seconds)
        total += later.seen.answers[0].seconds
    return min(known.wait, QUIET + longest)


def _always(seconds: float, seen: Observation) -> float:
    return seconds


def _is_prompt(spaced: Outcome, usual: Outcome) -> bool:
    """Whether a step has written the same with and without the pauses, and all of it before its answer."""

    def writes(seen: Observation) -> Counter[object]:
        calls = Counter[object](timed.call for timed in seen.calls if may_write(timed.call.name))
        return calls + Counter[object]((change.store, change.unit) for change in seen.changes)

    return (
        not late_writes(spaced.seen)
        and not late_writes(usual.seen)
        and writes(spaced.seen) == writes(usual.seen)
    )


def _make_two_runs(known: Unchanged, first_run: Callable[[Unchanged], Steps[Run]]) -> Steps[None]:
    """The second instance makes one of them on its own, which shows the words that merely name an instance.
    That cannot excuse a key of its own, since no token crosses over."""
    yield Restart(known.start)
    first = yield from first_run(known)
    known.runs.append(first)
    try:
        second = yield from play(known, instance=SECOND if known.programs else FIRST)
    except NoStart:
        second = {}
    is_worse = any(is_as_shown(first[step]) and not is_as_shown(second[step]) for step in second)
    if is_worse or not second:
        second = yield from play(known)
    known.runs.append(second)


def patient_run(known: Unchanged) -> Steps[Run]:
    """Waits after each kind of write, in order to learn which work follows it."""
    run: Run = {}
    prompt: set[str] = set()
    for step in known.steps:
        seconds = 0.0 if step.name in prompt else _wait_after(known, step)
        run[step] = yield from Send(step, patience=partial(_always, seconds))
        seen = run[step].seen
        if run[step].page.is_accepted and not late_writes(seen) and not (step.is_read and seen.changes):
            prompt.add(step.name)
    return run


def _wait_after(known: Unchanged, step: Shown) -> float:
    """When the journey was shown, the work of a page may have fallen to the next pages."""
    if step.has_late_work or not step.is_read:
        return known.wait
    pages = itertools.takewhile(
        lambda page: page.is_read, step.journey.shown[step.at : step.at + _NEXT_PAGES]
    )
    has_written = any(is_write(timed) for page in pages for timed in page.seen.calls)
    return min(known.wait, 3 * QUIET) if has_written else 0.0


def before(known: Unchanged, step: Shown) -> list[Shown]:
    """The steps that lead to one."""
    return [earlier for earlier in known.steps if earlier.at < step.at]


def play(known: Unchanged, steps: Sequence[Shown] | None = None, instance: int = FIRST) -> Steps[Run]:
    """Begin anew with one instance, and send it the journey or its first steps."""
    yield Restart(known.start, (instance,))
    return (yield from go_on(known, known.steps if steps is None else steps, instance))


def go_on(known: Unchanged, steps: Iterable[Shown], instance: int = FIRST) -> Steps[Run]:
    """Send steps in the present state."""
    run: Run = {}
    for step in steps:
        run[step] = yield from Send(step, instance, known.patience(step))
    return run


def probe(known: Unchanged, usual: Outcome, instance: int) -> Steps[Difference | None]:
    """Send a step again in the state in which it had its usual outcome."""
    yield Restore(usual.before)
    outcome = yield from Send(usual.step, instance, known.patience(usual.step))
    return known.difference(outcome, usual)


def rule_out_chance(known: Unchanged, outcomes: Sequence[Outcome]) -> Steps[None]:
    """Make further undisturbed runs while only the rows of a step differ.  Their number may follow the order
    of random ids, which two runs often have in common."""
    while doubted := [outcome.step for outcome in outcomes if _may_be_chance(known, outcome)]:
        last = max(doubted, key=lambda step: step.at)
        known.runs.append((yield from play(known, [*before(known, last), last])))


def _may_be_chance(known: Unchanged, outcome: Outcome) -> bool:
    difference = known.difference(outcome)
    return difference is not None and not difference.page and len(known.samples(outcome.step)) < _SAMPLES


def distinct(known: Unchanged) -> list[Shown]:
    """The steps that can be judged.  Of the reads that a person repeats between two writes, the last."""
    found: dict[object, Shown] = {}
    writes = 0
    for step in known.compared:
        if not step.is_read:
            writes += 1
        found[step.sent.method, step.sent.target, step.person, step.response.status, writes] = step
    return sorted(found.values(), key=lambda step: step.at)
