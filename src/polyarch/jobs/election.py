"""Agree on a leader."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

import msgspec

from polyarch.core import Done, Job, Node, Operation, Random, Record, Verdict, Visit, parameter, rpc, settle
from polyarch.core.errors import Failure
from polyarch.core.job import ALL_BACK
from polyarch.core.picture import Snapshot
from polyarch.core.tasks import running_task

AGREED = "all living participants name the same living leader"

_ASKED = 64  # participants, in the end
_STABLE, _LOOKS = 3.0, 12  # seconds for which that leader must stay, and looks in that time


class Views(Record):
    """The leader according to each living participant; ``""``: it knows none."""

    of: dict[str, str]


class Electorate(Node):
    """The port: participants that have a leader."""

    timeout = 5.0

    @rpc
    async def leader(self, participant: int) -> str:
        """The leader according to a participant (by number, modulo their number)."""
        raise NotImplementedError

    @rpc
    async def views(self) -> Views:
        """The leader according to each living participant."""
        raise NotImplementedError


class Election(Job):
    """Agree on a leader: one of the participants, the same one for all.

    What is checked: when all faults are healed and the load is over, all living participants name the same
    leader, and it is alive.  During an election they may differ, or know none; such answers are counted.
    ``check`` waits until that has lasted for 3 s, and then asks as the load does: every participant must
    answer, and name that leader.  ``run`` asks once, after the architecture's ``ready``.
    """

    port = Electorate
    of_a_group = True
    eventual = frozenset({AGREED})
    rate = 50.0
    participants: int = parameter(
        1000, "range of the participant indexes in operations; larger indexes wrap around", least=1
    )

    @staticmethod
    def headline(pictures: Mapping[str, Snapshot]) -> str:
        views = [name if one.role == "leader" else one.links.get("leader") for name, one in pictures.items()]
        if not views:
            return ""
        leader, count = Counter(views).most_common(1)[0]
        if not leader:
            return "An election is under way."
        who = f"All {count:,}" if count == len(views) else f"{count:,} of the {len(views):,}"
        but = "" if leader in pictures else ", which is dead"
        return f"{who} living processes follow the leader {leader}{but}."

    def visits(self, random: Random) -> Iterator[Visit]:
        while True:
            yield (Operation("leader", (random.below(self.participants),)),)

    async def audit(self, client: Any) -> Views:
        views: Views = await client.views()
        return views

    async def finally_ask(self, client: Any, history: Sequence[Done]) -> list[Verdict]:
        if (type(self).audit, type(self).check) != (Election.audit, Election.check):
            return []
        views = (await self.audit(client)).of
        agreed, x = _agreement(history, views), (await running_task()).env.node
        for _ in range(_LOOKS if agreed.holds else 0):
            await x.sleep(_STABLE / _LOOKS)
            if {*(later := (await self.audit(client)).of).values()} != {*views.values()}:
                then = f"within {_STABLE:g} s of agreeing on {min(views.values())}"
                return [Verdict(AGREED, False, f"no leader lasts: {then}, {_agreement((), later).detail}")]
        if not agreed.holds or not any(done.name == "leader" for done in history):
            return [agreed]
        numbers = range(min(self.participants, 2 * len(views) + 3, _ASKED))  # the views may lack some
        for number, named in zip(numbers, await settle(*map(client.leader, numbers))):
            if isinstance(named, Failure):
                return [agreed, Verdict(ALL_BACK, False, f"leader({number}) fails: {named}")]
            if named not in views.values():
                return [Verdict(AGREED, False, f"leader({number}) is {named!r}, but {agreed.detail}")]
        return [agreed]

    def check(self, history: Sequence[Done], audit: Any) -> list[Verdict]:
        return [
            _agreement(history, (audit if isinstance(audit, Views) else msgspec.convert(audit, Views)).of)
        ]


def _agreement(history: Sequence[Done], views: dict[str, str]) -> Verdict:
    named = sorted(set(views.values()))
    agreed = len(named) == 1 and named[0] in views
    answers = [done.value for done in history if done.outcome == "ok"]
    none = answers.count("")
    led = ", ".join(f"{name or 'none'} {answers.count(name)} times" for name in sorted(set(answers)))
    detail = f"{len(views)} are alive and name {', '.join(name or 'none' for name in named) or 'nobody'}"
    share = f"; during the load {none} of {len(answers)} answers named no leader ({led})"
    return Verdict(AGREED, agreed, detail + share * bool(answers))
