"""Know which members are alive."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Literal

import msgspec

from polyarch.core.job import Job, Measure, Operation, Visit
from polyarch.core.messages import rpc
from polyarch.core.node import Node
from polyarch.core.outcomes import Done
from polyarch.core.parameters import parameter
from polyarch.core.picture import Snapshot
from polyarch.core.randomness import Random
from polyarch.core.records import Record
from polyarch.core.system import Verdict
from polyarch.core.tasks import gather, settle
from polyarch.jobs.groups import not_back

KNOW_EACH_OTHER = "all living members know each other"

_ASKED = 8  # members, in the end


class Notice(Record, array_like=True):
    """A change of a member's opinion about another one."""

    subject: str
    kind: Literal["alive", "suspect", "dead"]
    at: float
    """Time by its own clock in seconds."""
    silence: float | None
    """Seconds since the last message from the subject itself; None: never."""
    life: int | None = None
    """The subject's incarnation; None if the protocol does not distinguish them."""


class View(Record):
    """A member's knowledge of the others."""

    address: str
    life: int
    """A different number after each restart: if it is unchanged, the member was never away in between."""
    alive: tuple[str, ...]
    """The members that it considers alive, including itself."""
    notices: tuple[Notice, ...]


class Present(Record):
    """The members that answer: each one's incarnation, by address."""

    lives: dict[str, int]
    patience: float = 0.0
    """Seconds after which some member must have noticed the absence of another one.  A shorter absence may go
    unnoticed until the member returns with a new incarnation."""


class Registrar(Node):
    """The port: members that monitor each other."""

    timeout = 5.0

    @rpc
    async def holds_alive(self, member: int, other: int) -> bool:
        """Whether a member considers another one alive (both by number, modulo their number)."""
        raise NotImplementedError

    @rpc(timeout=120.0)
    async def present(self) -> Present:
        """All members that answer (called before and after the load, not during it)."""
        raise NotImplementedError

    @rpc
    async def view(self, member: str) -> View:
        """A member's knowledge of the others."""
        raise NotImplementedError

    @rpc(timeout=600.0)
    async def settled(self) -> None:
        """Return when all responsive members consider each other alive, or apparently never will."""
        raise NotImplementedError


class Membership(Job):
    """Know which members are alive: each member knows this of all others.

    What is checked.  When all faults are healed and the load is over, each living member considers exactly
    the living ones alive.  *Completeness*: all members that stayed suspected a member that was away (it has a
    new incarnation afterwards), or learned of its new incarnation if it returned before its absence could be
    noticed.  *Accuracy*: no member that stayed was declared dead; detectors with a fixed timeout cannot
    guarantee this and say so, so for them it is only a metric.  The detection time is counted from the last
    message that any member received.  ``check`` also requires that every member is back in the end.
    """

    port = Registrar
    of_a_group = True
    rate = 50.0
    saturates = False  # a member answers from its current state, which costs it nothing
    measures = (
        Measure("detection_s", "a crash is first detected {} s after the last sign of life", "s", "low"),
        Measure("wrongly_dead", "a living member was declared dead {} times", better="low"),
        Measure("messages_per_period", "{} messages for each member and period", better="low"),
    )
    numbers: int = parameter(
        1000, "range of the member indexes in operations; larger indexes wrap around", least=1
    )

    before: Present | None = None

    async def prepare(self, client: Any) -> None:
        self.before = await client.present()

    @staticmethod
    def headline(pictures: Mapping[str, Snapshot]) -> str:
        counts = [int(n) for one in pictures.values() if (n := one.state.get("members", "")).isdecimal()]
        if not counts:
            return ""

        def share(count: int, verb: str) -> str:
            if count == len(counts):
                return f"All {count:,} living members {verb}"
            number = f"{count:,}" if count else "None"
            if count < 2:
                verb += "s"
            return f"{number} of the {len(counts):,} living members {verb}"

        right = counts.count(len(counts))
        knowing = f"{share(right, 'know')} that the group has {len(counts):,} members."
        suspects = Counter(other for one in pictures.values() for other in one.links.get("suspect", ()))
        dead = next((other for other, _ in suspects.most_common() if other not in pictures), None)
        if dead is None:
            return knowing
        rule = "A suspect remains a member until it is declared dead."
        return f"{share(suspects[dead], 'suspect')} {dead}. {knowing if right else rule}"

    def visits(self, random: Random) -> Iterator[Visit]:
        while True:
            yield (Operation("holds_alive", (random.below(self.numbers), random.below(self.numbers))),)

    async def audit(self, client: Any) -> tuple[View, ...]:
        await client.settled()
        present: Present = await client.present()
        everybody, views = list(present.lives), []
        for at in range(0, len(everybody), 64):
            told = await settle(*(client.view(address) for address in everybody[at : at + 64]))
            views += [view for view in told if isinstance(view, View)]
        return tuple(views)

    async def finally_ask(self, client: Any, history: Sequence[Done]) -> list[Verdict]:
        if self.before is None:
            return []
        lives = (await client.present()).lives
        if missing := not_back(self.before.lives, lives):
            return missing
        await gather(*map(client.view, lives))  # the audit leaves out those that fail
        few = min(self.numbers, len(lives), _ASKED) * any(done.name == "holds_alive" for done in history)
        for one in range(few):
            if not await client.holds_alive(one, other := (one + 1) % few):
                return [Verdict(KNOW_EACH_OTHER, False, f"holds_alive({one}, {other}) is still false")]
        return []

    def check(self, history: Sequence[Done], audit: Any) -> list[Verdict]:
        views = msgspec.convert(audit, tuple[View, ...])
        stayed, away = self._lives(views)
        patience = self.before.patience if self.before else 0.0
        return [_complete_at_the_end(views), _noticed(away, stayed, patience), _accurate(history, stayed)]

    def figures(self, history: Sequence[Done], audit: Any) -> dict[str, Any]:
        """The mean detection time (if a member was away and this was noticed), and the number of times that
        one member that stayed declared another one dead."""
        stayed, away = self._lives(msgspec.convert(audit, tuple[View, ...]))
        times = detection_times(away, stayed)
        found: dict[str, Any] = {"detection_s": sum(times) / len(times)} if times else {}
        return {**found, "wrongly_dead": len(_wrongly_dead(stayed))}

    def _lives(self, views: Sequence[View]) -> tuple[list[View], list[str]]:
        """The views of the members that stayed, and the members that were away between the beginning and
        now."""
        before = self.before.lives if self.before else {v.address: v.life for v in views}
        stayed = [v for v in views if before.get(v.address) == v.life]
        there = {v.address: True for v in stayed}
        return stayed, [v.address for v in views if v.address in before and v.address not in there]


def _complete_at_the_end(views: Sequence[View]) -> Verdict:
    present = sorted(v.address for v in views)
    wrong = [v for v in views if sorted(v.alive) != present]
    detail = f"{len(present)} are alive; {len(wrong)} of them have a different view"
    if wrong:
        missing = [a for a in present if a not in wrong[0].alive]
        extra = [a for a in wrong[0].alive if a not in present]
        which = f"misses {', '.join(missing[:3])}" if missing else f"has {', '.join(extra[:3])} too"
        detail += f"; first: {wrong[0].address} {which}"
    return Verdict(KNOW_EACH_OTHER, not wrong if views else None, detail)


def _noticed(away: Sequence[str], stayed: Sequence[View], patience: float) -> Verdict:
    missed = []
    # If some of a member's witnesses were away too, the rest hear from it less often.
    patience *= (len(away) - 1 + len(stayed)) / max(1, len(stayed))
    for subject in away:
        seen = [(v.address, *_absence_seen(subject, v.notices)) for v in stayed]
        # The shortest silence approximates the absence; 0: some member suspected the subject.
        too_late = min((silence for *_, silence in seen if silence is not None), default=0.0) > patience
        missed += [(member, subject) for member, noticed, _ in seen if too_late or not noticed]
    detail = f"{len(away)} were away, {len(missed)} of {len(away) * len(stayed)} times unnoticed"
    times = detection_times(away, stayed)
    if times:
        mean = sum(times) / len(times)
        detail += f"; detected {mean:.3f} s after the last sign of life (mean of {len(times)})"
    if missed:
        detail += "; first: {} about {}".format(*missed[0])
    return Verdict(
        "absences were noticed by all members that stayed", not missed if away and stayed else None, detail
    )


def _absence_seen(subject: str, notices: Sequence[Notice]) -> tuple[bool, float | None]:
    """Whether a member's notices show that it noticed the subject's absence, and how long it had not heard
    from the subject by then: 0 if it suspected the subject, otherwise the silence before it learned of a new
    incarnation.  A suspicion that the same incarnation refuted was a mistake, and proves nothing."""
    last: Notice | None = None
    found: tuple[bool, float | None] = False, None
    for notice in notices:
        if notice.subject == subject:
            if last is not None and (last.life is None or notice.life != last.life):
                if last.kind != "alive":
                    return True, 0.0
                if last.life is not None:
                    found = True, notice.silence
            last = notice
    return (True, 0.0) if last is not None and last.kind != "alive" else found


def detection_times(away: Sequence[str], views: Sequence[View]) -> list[float]:
    """For each of these members that was declared dead: seconds from the last message that any member
    received from it until the first member declared it dead."""
    times = []
    for subject in away:
        deaths = [n for v in views for n in v.notices if n.subject == subject and n.kind == "dead"]
        signs = [n.at - n.silence for n in deaths if n.silence is not None]
        if signs:
            first = min(n.at for n in deaths)
            times.append(first - max(sign for sign in signs if sign <= first))
    return times


def _wrongly_dead(stayed: Sequence[View]) -> list[tuple[str, Notice]]:
    """Notices in which a member that stayed was declared dead, each with the member that did so."""
    lived = {v.address: True for v in stayed}
    return [(v.address, n) for v in stayed for n in v.notices if n.kind == "dead" and n.subject in lived]


def _accurate(history: Sequence[Done], stayed: Sequence[View]) -> Verdict:
    wrong = _wrongly_dead(stayed)
    answers = [done.value for done in history if done.outcome == "ok"]
    detail = f"{len(wrong)} times one of {len(stayed)} members that stayed declared another one dead"
    if answers:
        detail += f"; {answers.count(False) / len(answers):.2%} of {len(answers)} answers were negative"
    if wrong:
        detail += f"; first: {wrong[0][0]} about {wrong[0][1].subject} at {wrong[0][1].at:.3f} s"
    return Verdict("no member that stayed was declared dead", not wrong if len(stayed) > 1 else None, detail)
