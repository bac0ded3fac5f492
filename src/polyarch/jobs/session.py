"""Sessions: users log in, put things into a basket, look at it, and log out.

A user's state is remembered from one request to the next.  The architectures of this job differ in where it
is stored, and in what happens to it when a server crashes.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from polyarch.core import (
    Job,
    Node,
    Operation,
    Random,
    Refused,
    Verdict,
    Visit,
    parameter,
    rpc,
    settle,
)
from polyarch.core.errors import Failure
from polyarch.core.outcomes import Done
from polyarch.core.picture import Snapshot

NOTHING_LOST = "nothing that was answered is lost"
LOST, RESTORED = "lost sessions", "restored sessions"
"""The names of two counters in the picture of a server."""

_AUDITED = 1000  # users whose baskets are read in the end


class SessionLost(Refused, code="session-lost"):
    """The server does not know the session: its content is lost, and the user must log in again."""


class Sessions(Node):
    """The port: a user's actions in a browser.  A user performs one action at a time."""

    timeout = 10.0

    @rpc
    async def log_in(self, user: str) -> None:
        """Begin a session, with an empty basket."""
        raise NotImplementedError

    @rpc
    async def add(self, user: str, item: str) -> int:
        """Add an item to the basket; returns the number of items.  An item that is already in the basket is
        not added again.  A user without a session logs in first."""
        raise NotImplementedError

    @rpc
    async def basket(self, user: str) -> tuple[str, ...]:
        """The items in the basket."""
        raise NotImplementedError

    @rpc
    async def log_out(self, user: str) -> tuple[str, ...]:
        """End the session; returns the items in the basket."""
        raise NotImplementedError

    @rpc
    async def logged_in(self) -> tuple[str, ...]:
        """Users with a session, as far as their browsers know."""
        raise NotImplementedError


class SessionJob(Job):
    """Sessions: log in, add items to a basket, read it, log out.

    What is checked: a basket contains all items whose addition was acknowledged since the user arrived, in
    whatever session, and no others; the number that ``add`` returns agrees with that.  A user whose session
    is lost is informed, logs in again, and continues: the items of the lost session are counted as lost.
    """

    name = "session"
    port = Sessions
    small = {"users": 1, "length": 8.0, "apart": False}
    one_client = True

    users: int = parameter(50, "number of concurrent users", least=1, most=100_000)
    length: float = parameter(20.0, "mean number of a user's operations between login and logout", least=1)
    adds: float = parameter(0.5, "share of a user's operations that add an item", least=0, most=1)
    abandoned: float = parameter(0.3, "share of users that leave without logging out", least=0, most=1)

    apart: bool = parameter(
        True, "whether the operations of users are interleaved; false: one user after another"
    )

    def __init__(self, **values: Any) -> None:
        super().__init__(**values)
        if not self.apart:
            self.mean_visit = self.length + 1 - self.abandoned

    @staticmethod
    def headline(pictures: Mapping[str, Snapshot]) -> str:
        states = [one.state for one in pictures.values() if LOST in one.state]
        if not states:
            return ""
        lost, restored = (sum(int(state.get(name, 0)) for state in states) for name in (LOST, RESTORED))
        text = f"The living servers report {_sessions(lost, 'lost')}"
        return f"{text}, and {_sessions(restored, 'restored')}." if restored else f"{text}."

    def visits(self, random: Random) -> Iterator[Visit]:
        if self.apart:
            yield from ((operation,) for operation in self.operations(random))
        visit: list[Operation] = []
        for operation in SessionJob(**{**self.values, "users": 1, "apart": True}).operations(random):
            if operation.name == "log_in" and visit:
                yield tuple(visit)
                visit = []
            visit.append(operation)

    def operations(self, random: Random) -> Iterator[Operation]:
        """The users' operations, interleaved or one user after another."""
        there: list[str] = [""] * self.users
        came = put = 0
        while True:
            place = random.below(self.users)
            user = there[place]
            if not user:
                there[place] = user = f"user-{came}"
                came += 1
                yield Operation("log_in", (user,))
            elif random.chance(1 / self.length):
                there[place] = ""
                if not random.chance(self.abandoned):
                    yield Operation("log_out", (user,))
            elif random.chance(self.adds):
                put += 1
                yield Operation("add", (user, f"{user}'s {put}"))
            else:
                yield Operation("basket", (user,))

    async def audit(self, client: Any) -> dict[str, tuple[str, ...] | None]:
        """The baskets of users who have not logged out; None for a lost session."""
        users = (await client.logged_in())[-_AUDITED:]
        found: dict[str, tuple[str, ...] | None] = {}
        for user, basket in zip(users, await settle(*map(client.basket, users))):
            if isinstance(basket, Failure):
                if basket.code != SessionLost.code:
                    raise basket
                found[user] = None
            else:
                found[user] = basket
        return found

    def check(self, history: Sequence[Done], audit: Any) -> list[Verdict]:
        lost, alien = _wrong(history, audit or {})
        users = len({done.arguments[0] for done in history if done.outcome == "ok"})
        first = next((f"; first: {user} lost {len(items)}" for user, items in lost.items()), "")
        detail = (
            f"{len(lost)} of {users} users lost a session, with {sum(map(len, lost.values()))} items{first}"
        )
        others = f"{len(alien)} do not" + (f"; first: {alien[0]}" if alien else "")
        return [
            Verdict(NOTHING_LOST, not lost if users else None, detail),
            Verdict("baskets hold only what was put into them", not alien if users else None, others),
        ]

    def conflict(self, history: Sequence[Done], audit: Any) -> Sequence[Done]:
        lost, _ = _wrong(history, audit or {})
        user = next(iter(lost), None)
        return [done for done in history if done.arguments[0] == user] if user else ()


def _sessions(count: int, kind: str) -> str:
    return f"one {kind} session" if count == 1 else f"{count or 'no'} {kind} sessions"


def _wrong(
    history: Sequence[Done], final: dict[str, tuple[str, ...] | None]
) -> tuple[dict[str, set[str]], list[str]]:
    """For each user who lost a session, the acknowledged items in it; and items in baskets that had not been
    added."""
    over = max((done.end for done in history), default=0.0) + 1.0
    of: dict[str, list[Done]] = {}
    for done in history:
        of.setdefault(done.arguments[0], []).append(done)
    for user, items in final.items():
        outcome, code = ("ok", "") if items is not None else ("fail", SessionLost.code)
        of.setdefault(user, []).append(Done(-1, "basket", (user,), over, over, over, outcome, items, code))  # type: ignore[arg-type]
    lost: dict[str, set[str]] = {}
    too_few: dict[str, set[str]] = {}  # a count does not say which items are lost
    alien: list[str] = []
    for user, dones in of.items():
        adds = [done for done in dones if done.name == "add" and done.outcome != "fail"]
        # A login creates an empty basket, and a logout deletes it.
        ends = [done for done in dones if done.name in ("log_in", "log_out") and done.outcome != "fail"]
        for done in dones:
            if any(e.name == "log_out" and e.outcome == "info" and e.start < done.start for e in ends):
                continue  # the session may already have ended
            answered = {
                add.arguments[1]
                for add in adds
                if add.outcome == "ok"
                and add.end <= done.start
                and not any(add.start <= e.end and e.start <= done.end for e in ends if e is not done)
            }
            if done.code == SessionLost.code:
                if done.name == "log_out":
                    continue  # a duplicate request, whose first copy ended the session
                lost.setdefault(user, set()).update(answered)
            elif done.outcome == "ok" and done.name in ("basket", "log_out"):
                held = list(done.value)
                if missing := answered - set(held):
                    lost.setdefault(user, set()).update(missing)
                begun = {a.arguments[1] for a in adds if a.start < done.end}
                if len(set(held)) < len(held) or set(held) - begun:
                    alien.append(f"{user} had {held}")
            elif done.outcome == "ok" and done.name == "add":
                most = len({done.arguments[1], *(a.arguments[1] for a in adds if a.start < done.end)})
                if not 1 <= done.value <= most:
                    alien.append(f"{user} had {done.value} items after adding {most}")
                elif gone := sorted(answered - {done.arguments[1]})[done.value - 1 :]:
                    too_few.setdefault(user, set(gone))
    return lost | {user: gone for user, gone in too_few.items() if user not in lost}, alien
