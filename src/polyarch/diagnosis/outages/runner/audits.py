"""Looks for the confirmed writes after each experiment, with the user's read-backs and audit."""

from __future__ import annotations

from collections import Counter

from polyarch.core import Failure
from polyarch.core.control import Experimenter
from polyarch.diagnosis.copy.observing.stores import Stores
from polyarch.diagnosis.oracle.checkers.consequences import Work
from polyarch.diagnosis.oracle.outages import Observed
from polyarch.diagnosis.oracle.ways import EVENTS, kills
from polyarch.diagnosis.outages.load.users import Users
from polyarch.diagnosis.outages.runner.caches import forget_refilled
from polyarch.diagnosis.outages.runner.late_work import IN_VAIN, LateWork
from polyarch.diagnosis.outages.subject import Subject, awaited
from polyarch.diagnosis.outages.traffic import Traffic
from polyarch.experiment.trial.trial import Trial
from polyarch.own_systems.requests.job import Audit, is_confirmed
from polyarch.runtimes.base import SessionError


class Auditor:
    """The experiments of a diagnosis, and the writes that each has lost or repeated."""

    def __init__(self, trial: Trial, users: Users) -> None:
        self.trial, self.users, self.subject = trial, users, Subject(trial)
        self.stores, self.work = Stores(self.subject), Work()
        self.observed: list[Observed] = []
        self.undecided: list[str] = []
        self.audit: Audit | None = None
        """The latest look at the completed work, as long as that is reliable."""
        self.audit_failure = ""

    def check_machines(self) -> None:
        """``SessionError`` if a machine was lost: its effects would be attributed to the broken part."""
        if self.trial.session.losses:
            raise SessionError(
                "a machine of the cluster was lost, which invalidates the diagnosis: run it again"
            )

    async def settled_work(self, x: Experimenter, *, everything: bool) -> tuple[Audit | None, bool]:
        """The completed work, when no more of it appears; and whether that point was reached."""
        job, history = self.subject.job, self.users.history
        audit, wait = None, LateWork(x)
        while await wait.goes_on():
            try:
                audit = await job.look(x.client, everything=everything and audit is None)
            except Failure as failure:
                self.audit_failure = f"{failure.code} {failure.detail}"
                if x.now > wait.began + IN_VAIN and failure.code.startswith("http-4"):
                    break
            else:
                if not (missing := self.work.missing(history, audit)):
                    return audit, True
                if wait.has_stalled((missing, await awaited(self.stores.waiting()))):
                    return audit, True
        return audit, False

    async def prove_the_audit(self, x: Experimenter) -> None:
        """Use the audit and the read-backs only if they find the work while all parts are in order."""
        if not self.subject.job.is_audited or isinstance(self.users, Traffic):
            return
        self.trial.phase("looking for the confirmed writes")
        audit, settled = await self.settled_work(x, everything=True)
        found = [audit.times(done) for done in self.users.history if is_confirmed(done)] if audit else []
        if audit is None:
            why = f"the audit fails ({self.audit_failure})"
        elif 0 in found and (settled or not any(found)):
            why = f"{found.count(0)} confirmed writes are not found"
        elif not any(found):
            why = "no write can be found by its {unique} value, or told from one that was never made"
        else:
            self.audit = audit
            self.work.blame(self.users.history, audit, -1, lost=False)
            return
        self.undecided.append(f"lost writes cannot be noticed: even with all parts in order, {why}")

    def look_for_work(self, seen: Observed) -> None:
        """Attribute lost and repeated work to the latest experiment."""
        if self.audit is None:
            return
        self.trial.phase("looking for the confirmed writes")
        restarted = kills(seen.way) or seen.way in EVENTS
        everything = restarted and self.trial.perform(lambda x: x.client.may_have_lost())
        audit, settled = self.trial.perform(lambda x: self.settled_work(x, everything=everything))
        if audit is not None:
            self.audit = audit
            self.work.blame(self.users.history, audit, len(self.observed) - 1, lost=settled)
        forget_refilled(self.stores, seen)  # the read-backs fill a cache too

    def lost_afterwards(self) -> tuple[int, int]:
        """For a fault after ``final_work``: the numbers of lost and of checked writes."""
        if self.audit is None:
            return 0, 0
        audit, settled = self.trial.perform(lambda x: self.settled_work(x, everything=True))
        if audit is None or not settled:
            return 0, 0
        history = self.users.history
        lost = self.work.missing(history, audit)
        checked = sum(is_confirmed(done) and audit.times(done) is not None for done in history)
        self.work.blame(history, audit, len(self.observed))
        return lost, checked

    def final_work(self) -> tuple[dict[int, Counter[str]], int | None]:
        """What is wrong with the writes, by experiment; and how many confirmed ones were checked."""
        if self.audit is None or not self.observed:
            return {}, None
        history, audit, settled = self.users.history, None, False
        if not self.trial.stopped:
            audit, settled = self.trial.perform(lambda x: self.settled_work(x, everything=True))
        if audit is not None:
            self.work.blame(history, audit, len(self.observed) - 1, lost=settled)
        latest = audit or self.audit
        totals = self.work.totals(history, latest)
        wanted = [
            d
            for d in history
            if is_confirmed(d) and (d.arguments[4].get("read_back") or latest.times(d) is not None)
        ]
        checked = sum(bool(latest.times(done)) for done in wanted) + sum(
            one["lost"] for one in totals.values()
        )
        if (checked < len(wanted) or audit is None) and not self.trial.stopped:
            unknown = len(wanted) - checked if audit else len(wanted)
            self.undecided.append(
                f"{unknown} of {len(wanted)} confirmed writes could not be checked at the end"
            )
        return totals, checked
