"""An observation of a request with faults.  It is judged anew whenever more is known about the request."""

from __future__ import annotations

import dataclasses
from collections.abc import Collection

from polyarch.diagnosis.checks.writes.calls.aftermath import Aftermath
from polyarch.diagnosis.copy.journey import Request
from polyarch.diagnosis.oracle.aims import Aim, Call
from polyarch.diagnosis.oracle.call_records import PROMISED, WRONG, Outcome
from polyarch.diagnosis.oracle.checkers.work import Judgement, judge
from polyarch.diagnosis.oracle.observation import Observation, Timed
from polyarch.diagnosis.oracle.usual.facts import Kind
from polyarch.diagnosis.oracle.usual.requests import Usual
from polyarch.runtimes.links.protocols.names import MAIL


@dataclasses.dataclass
class Result:
    """What a visit with faults has done."""

    request: Request
    seen: Observation
    anew: Collection[Kind] = ()
    """For a retry: what any repetition does again, such as a line in a log."""
    doubt: str = ""
    """Why other experiments leave its outcome open."""
    repeated: Outcome | None = None
    """The wrong outcome that a repetition has confirmed."""
    is_repaired: bool = False
    """Whether the user's retry completes the work that is half done."""
    retried: Observation | None = None
    """The same faults, followed by that retry."""
    aftermath: Aftermath | None = None
    """What the rest of the journey has shown."""
    message: tuple[str, ...] = ()
    """The words with which the page after its redirect tells of the fault."""
    mails_again: bool = False
    """Whether a repetition has confirmed ``has_surplus_mail``."""
    _judged: tuple[Usual, Observation, Judgement] | None = None

    @property
    def first_sight(self) -> Judgement:
        """The judgement of this observation alone."""
        usual, known = self.request.usual, self._judged
        if known is None or known[0] is not usual or known[1] is not self.seen:
            known = self._judged = usual, self.seen, judge(usual.without(self.anew), self.seen)
        return known[2]

    @property
    def judgement(self) -> Judgement:
        """A wrong outcome counts only if it was repeated."""
        found = self.first_sight
        if self.doubt or (found.outcome in WRONG and found.outcome != self.repeated):
            note = self.doubt or f"the outcome was {found.outcome} once, and was not repeated"
            return Judgement("unclear", unknown=frozenset(PROMISED), note=note)
        return found

    @property
    def outcome(self) -> Outcome:
        """That of its judgement."""
        return self.judgement.outcome

    @property
    def aims(self) -> tuple[Aim, ...]:
        """The faults."""
        return self.seen.aims

    @property
    def calls(self) -> dict[Call, Timed]:
        """Including retries, and calls that only handle errors."""
        return {timed.call: timed for timed in self.seen.calls}

    @property
    def confirmed(self) -> bool:
        """Whether the user was told of a success in the end."""
        return any(answer.accepted for answer in self.seen.answers[-1:])

    @property
    def found(self) -> int | None:
        """How often the read-back finds its work."""
        return self.seen.answers[0].found if self.seen.answers else None

    @property
    def is_retry(self) -> bool:
        """Whether the user has sent the request again."""
        return len(self.seen.answers) > 1

    @property
    def has_surplus_mail(self) -> bool:
        """Whether more mails arrived than usual.  One may be late from an earlier experiment."""
        arrived = sum(timed.call.name == MAIL and timed.arrived for timed in self.seen.calls)
        return 0 < sum(call.name == MAIL for call in self.request.calls) < arrived

    @property
    def is_harmless(self) -> bool:
        """Whether its users were seen to come to no harm."""
        return self.aftermath is not None and self.aftermath.severity == "warning"

    @property
    def is_minor(self) -> bool:
        """Whether all that is wrong has neither the visit's own value nor an amount, as is usual for logs."""
        marked = {work.kind.place for work in self.request.usual.effect.patterns if work.is_marked}
        kinds = [item.kind for item in self.first_sight.wrong]
        return bool(kinds) and all(
            kind.unit == "row" and kind.place not in marked and kind.verb in ("insert", "set")
            for kind in kinds
        )
