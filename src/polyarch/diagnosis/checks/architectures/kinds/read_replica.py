"""``read-replica``: a real standby lacks the latest write.

The standby is held just before the write, and no rewind imitates the lag.  So an application that remembers
the time or the log position of its write is judged fairly.  A standby that has caught up is the control."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial

from polyarch.diagnosis.checks.architectures.databases import Replica, attached_replica
from polyarch.diagnosis.checks.architectures.findings import call_naming, finding, some
from polyarch.diagnosis.checks.architectures.move import Move
from polyarch.diagnosis.checks.architectures.plays import before, distinct, play
from polyarch.diagnosis.checks.architectures.unchanged import Difference, Unchanged
from polyarch.diagnosis.copy.journey import Shown
from polyarch.diagnosis.copy.scenario import Attach, CannotTry, Detach, Operate, Restart, Restore, Send, Steps
from polyarch.diagnosis.engine.steps import Remark, Report, Require, Withhold
from polyarch.diagnosis.findings.record import Finding, Severity
from polyarch.diagnosis.oracle.aims import Call
from polyarch.diagnosis.oracle.outages import counted
from polyarch.diagnosis.oracle.usual.facts import place_of
from polyarch.runtimes.links.protocols.names import may_write

Differences = dict[Shown, Difference]

_AFTER_A_WRITE = "After a write, let its author read from the primary until the standby has caught up."
_WORDS: dict[str, tuple[Severity, str, str]] = {
    "fails-without-lag": (
        "error",
        "A request needs the primary throughout",
        "Send its writes to the primary, and also the reads that follow them in the request or in its jobs.",
    ),
    "write-from-old-data": (
        "error",
        "A write starts from old data",
        "In a request that writes, read from the primary.",
    ),
    "own-write-missing": ("error", "One's own write is missing", _AFTER_A_WRITE),
    "other-write-missing": (
        "warning",
        "Other people see a write late",
        "If that matters on these pages, read them from the primary.",
    ),
    "primary-always": ("warning", "Some pages always need the primary", "Send these pages to the primary."),
    "primary-after-a-write": ("warning", "Some pages need the primary after a write", _AFTER_A_WRITE),
}


def experiments(known: Unchanged) -> Steps[str]:
    """See ``Move.experiments``."""
    replica = yield from Attach(partial(attached_replica, known))
    lag = _Routed(known, replica) if replica.is_routed else _WholePages(known, replica)
    because = yield from lag.examine()
    if not replica.is_used:
        yield Withhold("the application never connected to the standby")
    if not lag.writes:
        yield Withhold(f"the journey writes nothing to {replica.store}")
    if replica.others:
        yield Withhold(f"only one standby was held, and none for {some(replica.others)}")
    return because


class _Lag:
    """What both kinds of routing share."""

    def __init__(self, known: Unchanged, replica: Replica) -> None:
        self.known, self.replica = known, replica
        self.writes = [step for step in known.steps if not step.is_read and self.changes_rows(step)]

    def changes_rows(self, step: Shown) -> bool:
        return self.known.always_changes(step, self.replica.store)

    def write_before(self, step: Shown) -> Shown | None:
        return next((write for write in reversed(self.writes) if write.at < step.at), None)

    def begin(self) -> Steps[None]:
        yield Operate(self.replica.catch_up)
        yield Restart(self.known.start)
        yield Operate(self.replica.catch_up)

    def send(self, step: Shown) -> Steps[Difference | None]:
        return self.known.difference((yield from Send(step)))

    def send_again(self, failed: Difference) -> Steps[Difference | None]:
        yield Restore(failed.outcome.before)
        return (yield from self.send(failed.step))

    def report(self, groups: dict[str, list[Difference]]) -> Steps[list[Difference]]:
        """Only what differs from a new undisturbed run too, because the clock may have changed a page."""
        reported: list[Difference] = []
        if any(groups.values()):
            yield Detach()
            self.known.runs.append((yield from play(self.known)))
        for cause, group in groups.items():
            if differences := [found for found in group if self._stands(found)]:
                yield Report(self._finding(cause, differences))
                reported += differences
        return reported

    def _stands(self, found: Difference) -> bool:
        return (
            bool(self.known.difference(found.outcome))
            if found.page or found.rows
            else self.changes_rows(found.step)
        )

    def _finding(self, cause: str, differences: Sequence[Difference]) -> Finding:
        (severity, title, advice), first = _WORDS[cause], differences[0]
        write = self.write_before(first.step)
        refused = self._refused_write(first.step) if cause == "primary-always" else None
        lagging = None
        if refused or not (first.page or first.rows):
            evidence = f"{first.step.name} writes to {self.replica.store}, which a standby refuses."
        elif cause in ("fails-without-lag", "primary-always") or write is None:
            evidence = f"With a standby that has all earlier writes, {first.clause}."
        else:
            evidence = f"While the standby lags behind {write.name}, {first.clause}. Without lag, it works."
            lagging = call_naming(first.step, {place_of(change) for change in write.seen.changes})
        return finding(
            differences, cause=cause, title=title, evidence=evidence, advice=advice, severity=severity,
            kind="down" if severity == "error" else "risk", call=refused or lagging,
        )  # fmt: skip

    def _refused_write(self, page: Shown) -> Call | None:
        calls = (call for call in page.calls if call.callee == self.replica.store and may_write(call.name))
        return next(calls, None) if self.changes_rows(page) else None


class _Routed(_Lag):
    """The application's own routing decides."""

    def examine(self) -> Steps[str]:
        # A standby can only catch up completely.  So each pass holds it at every other write.
        suspects = yield from self._walk(self.writes[::2])
        if self.writes[1:]:
            suspects = (yield from self._walk(self.writes[1::2])) | suspects
        without_lag = (yield from self._walk(self.known.steps, is_control=True)) if suspects else {}
        groups: dict[str, list[Difference]] = {}
        for step in sorted(suspects, key=lambda step: step.at):
            if step in without_lag:
                groups.setdefault("fails-without-lag", []).append(without_lag[step])
            else:
                groups.setdefault(self._cause(suspects[step]), []).append(suspects[step])
        for cause in [cause for cause in groups if cause != "fails-without-lag"]:
            groups[cause] = yield from self._confirmed(groups[cause])
        is_late = yield from self.report(groups)
        if is_late:
            return "people see their own writes at once, and those of others late"
        return f"its routing hides the lag after {counted(len(self.writes), 'write')}"

    def _walk(self, held_at: Sequence[Shown], *, is_control: bool = False) -> Steps[Differences]:
        """The standby lacks each of these steps until the next write has ended."""
        found: Differences = {}
        is_held = False
        yield from self.begin()
        for step in self.known.steps:
            if step in held_at or not is_held:
                yield Operate(self.replica.stay_here)
            is_held = step in held_at or (is_held and step not in self.writes)
            if not (difference := (yield from self.send(step))):
                continue
            found[step] = difference
            if step.is_read and difference.outcome.page.is_accepted:
                continue
            # Later steps need its rows or its tokens.
            yield Restore(difference.outcome.before)
            yield Operate(self.replica.catch_up)
            is_spoiled = (yield from self.send(step)) and not step.is_read
            later = [other for other in self.known.steps if other.at > step.at]
            if not is_spoiled:
                later = [
                    other
                    for other in later
                    if is_held and self.write_before(other) is self.write_before(later[0])
                ]
            if later and not is_control:
                yield Withhold(f"{step.name} hides any further cause in {some(s.name for s in later)}")
            if is_spoiled:
                break
        return found

    def _cause(self, difference: Difference) -> str:
        step, page = difference.step, difference.outcome.page
        if not step.is_read:
            return "write-from-old-data"
        write = self.write_before(step)
        is_only_late = page.is_accepted or page.status == 404
        return (
            "other-write-missing"
            if write and write.person != step.person and is_only_late
            else "own-write-missing"
        )

    def _confirmed(self, group: list[Difference]) -> Steps[list[Difference]]:
        for at, suspect in enumerate(group):
            if again := (yield from self._right_after_its_write(suspect.step)):
                return [again, *group[at + 1 :]]
        names = some(suspect.step.name for suspect in group)
        if all(self._came_late(suspect.step) for suspect in group):
            yield Require(f"the standby catches up while the primary still serves {names}")
        else:
            yield Withhold(f"{names} differed once, but not when that was repeated")
        return []

    def _came_late(self, step: Shown) -> bool:
        write = self.write_before(step)
        return step.is_read and write is not None and before(self.known, step)[-1] is not write

    def _right_after_its_write(self, step: Shown) -> Steps[Difference | None]:
        """Many applications use the primary for a few seconds after a write, which the steps between them may
        have outlasted.  Only a write needs those steps, for its tokens."""
        write = self.write_before(step) or step
        yield from self.begin()
        for earlier in before(self.known, step):
            if earlier.at <= write.at:
                yield Operate(self.replica.stay_here if earlier is write else self.replica.catch_up)
            if earlier.at <= write.at or not (step.is_read and earlier.is_read):
                yield from self.send(earlier)
        return (yield from self.send(step))


class _WholePages(_Lag):
    """Without routing, all statements of a GET go to the standby."""

    def examine(self) -> Steps[str]:
        pages = [step for step in distinct(self.known) if step.sent.method == "GET"]
        if not pages:
            raise CannotTry("the journey has no GET request")
        lagging = yield from self._walk(pages, self.writes)
        always = (yield from self._walk([*lagging], [*lagging])) if lagging else {}
        names = {step.name for step in always}
        after_a_write = [found for step, found in lagging.items() if step.name not in names]
        reported = yield from self.report(
            {"primary-always": [*always.values()], "primary-after-a-write": after_a_write}
        )
        yield Remark(
            "Whole GETs went to the standby. If your application has a setting for its replica, name that "
            "variable under read_replica in polyarch.yaml."
        )
        if constant := [found.step.name for found in reported if found.step.name in names]:
            yield Require(f"the primary always serves {some(constant)}")
        if recent := [found.step.name for found in reported if found.step.name not in names]:
            yield Require(f"the primary serves {some(recent)} after a write")
        return f"a lagging standby serves {counted(len({step.name for step in pages}), 'page')} as usual"

    def _walk(self, pages: Sequence[Shown], held_at: Sequence[Shown]) -> Steps[Differences]:
        found: Differences = {}
        yield from self.begin()
        for step in [*before(self.known, pages[-1]), pages[-1]]:
            if step in held_at:
                yield Operate(self.replica.stay_here)
            if step in pages:
                if not (difference := (yield from self._from_the_standby(step))):
                    continue
                found[step] = difference
                yield Restore(difference.outcome.before)
            if not (yield from self._on_the_primary(step)):
                yield Withhold(f"after a page from the standby, {step.name} fails even on the primary")
                break
        return found

    def _from_the_standby(self, step: Shown) -> Steps[Difference | None]:
        """A page that looks as usual may have swallowed the error of its write."""
        yield Operate(self.replica.use_standby)
        outcome = yield from Send(step)
        difference = self.known.difference(outcome)
        difference = difference and (yield from self.send_again(difference))
        yield Operate(self.replica.use_primary)
        has_written = any(change.store == self.replica.store for change in outcome.seen.changes)
        if not difference and self.changes_rows(step) and not has_written:
            return Difference(outcome, None)
        return difference

    def _on_the_primary(self, step: Shown) -> Steps[bool]:
        """Returns whether the journey can go on.  A program may find its connection closed, or remember what
        the standby has told it."""
        difference = yield from self.send(step)
        difference = difference and (yield from self.send_again(difference))
        if difference:
            yield Restart(difference.outcome.before, keeps_files=True)
            difference = yield from self.send(step)
        return not difference or difference.outcome.page.is_accepted


MOVE = Move("read-replica", 4, experiments, cost=2, needs_a_standby=True)
