"""Two-phase commit: a transaction on several shards commits on all of them, or on none.

Gray: "Notes on data base operating systems", 1978, section 5.8.3.3; Bernstein, Hadzilacos and Goodman:
"Concurrency control and recovery in database systems", 1987, chapter 7 ("BHG"); van Steen and Tanenbaum,
"Distributed systems", 4th ed., section 8.5.

Accounts are spread over *shards*. A *coordinator* runs a transfer on the two shards that have its accounts.
Each shard locks them (strict two-phase locking, BHG section 3.2) and remembers the changes. Then the
coordinator asks both to *prepare* (phase one). A shard that votes yes has forced its changes to its log, and
may no longer decide alone: it is *in doubt*. If all vote yes, the coordinator forces the decision to its own
log, and at this moment the transaction has committed. It answers its client, and asks the shards to commit
(phase two) until all have confirmed. Otherwise it asks them to abort, once. With *presumed abort* (Mohan,
Lindsay and Obermarck, "Transaction management in the R* distributed database management system", 1986) a
coordinator answers that an unknown transaction was aborted, so its log need not contain aborted ones.

What if the coordinator crashes? A shard that has not voted aborts. A shard in doubt must wait, because the
decision may exist only on the coordinator's disk. It keeps its locks, so transactions that need these
accounts wait too: it *blocks*, and the metrics show for how long. (Asking the other shards, BHG section 7.4,
helps only if one of them knows. A replicated coordinator, as in Gray and Lamport, "Consensus on transaction
commit", 2006, always helps.) The shards' logs are never truncated: there are no checkpoints."""

from __future__ import annotations

import dataclasses
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Literal

from polyarch.catalogue.architectures.agreement.two_phase_commit.locks import Locks
from polyarch.catalogue.blocks.stores.accounts import UNOPENED, Aborted, BankClient, BankServer, changed
from polyarch.catalogue.blocks.stores.at_most_once import RequestId
from polyarch.catalogue.blocks.stores.safeguards import Guarded
from polyarch.core import (
    Failure,
    Node,
    Picture,
    Record,
    Refused,
    System,
    Tradeoff,
    Verdict,
    gather,
    parameter,
    rpc,
    settle,
)
from polyarch.core.messages import oneway
from polyarch.core.retry import backoff, retry
from polyarch.jobs.bank import CONSERVED, COVERED, SERIALIZABLE, BankJob, Receipt, Statement, check_transfer
from polyarch.jobs.lookup import identifier

# -- messages --------------------------------------------------------------------------------------------


class Step(Record, array_like=True):
    """A transaction's access to one account."""

    account: str
    change: int | None = None  # None: only read it


class Executed(Record, array_like=True):
    """The result of a transaction's steps on one shard, which now holds its locks."""

    enough: bool  # no account would be overdrawn
    before: tuple[Statement, ...]  # the accounts before each step


Vote = Literal["yes", "no", "read"]
"""``read``: this shard has nothing to change, and has released its locks."""


class Safeguards(Record):
    """The safety rules that can be switched off (``catalogue/blocks/stores/safeguards.py``)."""

    forced_prepare: bool = True
    """A shard's changes are on its disk before it votes yes (BHG section 7.4)."""
    forced_decision: bool = True
    """The decision is on the coordinator's disk before it is announced."""
    locks_until_decision: bool = True
    """Locks are held until the transaction is decided: strict two-phase locking."""
    wait_when_in_doubt: bool = True
    """A shard that has voted yes does not decide alone, however long it waits."""
    remember_outcomes: bool = True
    """A late copy of a message cannot begin an ended transaction again."""


# -- shards: the participants ------------------------------------------------------------------------------


class Entry(Record, array_like=True):
    """One entry of a shard's log."""

    kind: Literal["prepared", "committed", "aborted"]
    transaction: int
    age: int = 0
    changes: dict[str, int] = {}
    read: dict[str, Statement] = {}


class Doubt(Record):
    """Times for which transactions have been in doubt on a shard since it started."""

    longest: float
    account_seconds: float
    now: int  # transactions that hold locks at this moment, in doubt or not
    lost: int = 0  # committed changes that the accounts do not contain


@dataclasses.dataclass
class Work:
    """A transaction on a shard."""

    age: int
    since: float  # when it began, or was prepared
    changes: dict[str, int] = dataclasses.field(default_factory=dict)
    read: dict[str, Statement] = dataclasses.field(default_factory=dict)  # accounts read without a lock


class Shard(Node):
    """Stores some of the accounts."""

    coordinator: str
    patience: float = 1.0  # seconds after which it aborts a transaction without a vote
    ask_every: float = 0.1  # seconds between two questions about a transaction in doubt
    safeguards: Safeguards = Safeguards()
    locking: bool = True

    async def start(self) -> None:
        self.accounts: dict[str, Statement] = {}
        self.lost = 0
        self.locks = Locks(self)
        self.working: dict[int, Work] = {}
        self.prepared: dict[int, Work] = {}
        self.outcomes: dict[int, bool] = {}
        self.longest = self.account_seconds = 0.0
        self.recover()
        self.every(self.ask_every, self.look_after)

    def recover(self) -> None:
        """Read the log (BHG section 7.4). Transactions that were prepared and not decided are in doubt again,
        and their accounts are locked before the first request."""
        for entry in self.disk.entries("log", Entry):
            if entry.kind == "prepared":
                self.prepared[entry.transaction] = Work(entry.age, self.now, entry.changes, entry.read)
            elif (work := self.prepared.pop(entry.transaction, None)) is not None:
                self.outcomes[entry.transaction] = entry.kind == "committed"
                if entry.kind == "committed":
                    self.apply(work.changes, work.read)
        for transaction, work in self.prepared.items():
            self.locks.hold(transaction, work.age, work.changes if self.locking else ())

    def apply(self, changes: Mapping[str, int], read: Mapping[str, Statement] | None = None) -> None:
        """Write the new balances.  One that was computed from an outdated read overwrites an update."""
        for account, change in changes.items():
            current = self.accounts.get(account, UNOPENED)
            seen = (read or {}).get(account, current)
            self.lost += current.entries - seen.entries
            self.accounts[account] = changed(seen, change)

    @rpc
    async def execute(self, transaction: int, age: int, steps: tuple[Step, ...]) -> Executed:
        """Lock the accounts, and compute the changes."""
        over = transaction in self.outcomes and self.safeguards.remember_outcomes
        if over or transaction in self.working or transaction in self.prepared:
            raise Aborted("a copy of an earlier message")
        work = self.working[transaction] = Work(age, self.now)
        for account in sorted({step.account for step in steps}) if self.locking else ():
            writes = any(s.change is not None for s in steps if s.account == account)
            await self.locks.acquire(transaction, age, account, exclusive=writes)
            if self.working.get(transaction) is not work:
                raise Aborted("the transaction was ended while it waited")
        before = tuple(self.accounts.get(step.account, UNOPENED) for step in steps)
        enough = all(s.balance + min(step.change or 0, 0) >= 0 for s, step in zip(before, steps))
        work.changes.update((step.account, step.change) for step in steps if step.change is not None)
        if not self.locking:
            work.read.update((step.account, statement) for step, statement in zip(steps, before))
        return Executed(enough, before)

    @rpc
    async def prepare(self, transaction: int) -> Vote:
        """Phase one: vote on whether to commit."""
        work = self.working.pop(transaction, None)
        if work is not None:
            if not work.changes:
                self.locks.release(transaction)
                return "read"
            self.prepared[transaction] = Work(work.age, self.now, work.changes, work.read)
            self.disk.append("log", Entry("prepared", transaction, work.age, work.changes, work.read))
            if not self.safeguards.locks_until_decision:
                self.locks.release(transaction)
        if transaction in self.prepared and self.safeguards.forced_prepare:
            await self.disk.sync()
        # A transaction that was lost in a crash, or aborted, can no longer be committed.
        return "yes" if transaction in self.prepared else "no"

    @rpc
    async def commit(self, transaction: int) -> None:
        """Phase two: commit. The answer means that this shard will never ask again."""
        self.decide(transaction, True)
        await self.disk.sync()

    @oneway
    def abort(self, transaction: int) -> None:
        """Phase two: abort. (Or the transaction only read, and releases its locks.)"""
        self.decide(transaction, False)

    def decide(self, transaction: int, committed: bool) -> None:
        work = self.prepared.pop(transaction, None)
        if work is not None:
            seconds = self.now - work.since
            self.longest = max(self.longest, seconds)
            self.account_seconds += seconds * len(work.changes)
            self.disk.append("log", Entry("committed" if committed else "aborted", transaction))
            if committed:
                self.apply(work.changes, work.read)
            self.outcomes[transaction] = committed
        elif self.working.pop(transaction, None) is not None:
            self.outcomes[transaction] = False
        self.locks.release(transaction)

    def look_after(self) -> None:
        """Abort transactions that were not prepared in time, and ask about those in doubt."""
        for transaction, work in list(self.working.items()):
            if self.now - work.since > self.patience:
                self.decide(transaction, False)
        for transaction, work in list(self.prepared.items()):
            if self.now - work.since > self.ask_every:
                if not self.safeguards.wait_when_in_doubt:
                    self.decide(transaction, False)
                else:
                    self.spawn(self.ask(transaction))

    async def ask(self, transaction: int) -> None:
        """Only the coordinator knows the outcome (BHG section 7.4, termination)."""
        try:
            coordinator = self.at(self.coordinator, Coordinator, timeout=self.ask_every)
            committed = await coordinator.outcome(transaction)
        except Failure:
            return  # it is dead, or has not decided: the shard is blocked
        self.decide(transaction, committed)

    @rpc
    def doubt(self) -> Doubt:
        times = [self.now - work.since for work in self.prepared.values()]
        now = len(self.working) + len(self.prepared)
        return Doubt(max([self.longest, *times]), self.account_seconds, now, self.lost)

    def picture(self) -> Picture:
        blocked = [work for work in self.prepared.values() if self.now - work.since > self.ask_every]
        locked = sum(len(work.changes) for work in self.prepared.values()) if self.locking else 0
        news = "has voted yes and is in doubt: it must keep its locks until it learns the decision"
        return Picture(
            role="in doubt" if self.prepared else "",
            state={"locks": locked},
            news=news if blocked else "",
            fleeting=True,
        )


# -- the coordinator ---------------------------------------------------------------------------------------


class Decision(Record, array_like=True):
    """One entry of the coordinator's log: committed, and the shards to tell; none: all have confirmed."""

    transaction: int
    shards: tuple[str, ...]


class Coordinator(BankServer):
    """Executes transactions, and decides whether they commit."""

    shards: tuple[str, ...]
    patience: float = 1.0  # seconds that it waits for a shard, and repeats aborted transactions
    safeguards: Safeguards = Safeguards()

    async def start(self) -> None:
        await super().start()
        self.next_transaction = self.life << 32  # higher than the numbers of earlier incarnations
        self.undecided: dict[int, None] = {}
        self.committed: dict[int, tuple[str, ...]] = {}
        for decision in self.disk.entries("log", Decision):
            if decision.shards:
                self.committed[decision.transaction] = decision.shards
            else:
                self.committed.pop(decision.transaction, None)
        for transaction, shards in list(self.committed.items()):
            self.spawn(self.finish(transaction, shards))

    async def transact(self, steps: tuple[Step, ...]) -> tuple[bool, dict[str, Statement]]:
        """Repeat a transaction until it is not aborted.  Returns whether there was enough money, and the
        accounts' previous states."""
        age, give_up = self.next_transaction, self.now + self.patience
        pauses = (pause * self.random.between(0.5, 1.5) for pause in backoff(0.002, 0.1))
        return await retry(self, lambda: self.attempt(steps, age), Aborted, until=give_up, pauses=pauses)

    async def attempt(self, steps: tuple[Step, ...], age: int) -> tuple[bool, dict[str, Statement]]:
        parts: dict[str, tuple[Step, ...]] = {}
        for step in steps:
            shard = self.shards[identifier(step.account, 32) % len(self.shards)]
            parts[shard] = (*parts.get(shard, ()), step)
        transaction, self.next_transaction = self.next_transaction, self.next_transaction + 1
        self.undecided[transaction] = None
        voters: list[str] = []
        try:
            executed = await self.at_all(parts, lambda s: s.execute(transaction, age, parts[s.address]))
            enough = all(done.enough for done in executed)
            # Reading one account needs no vote, and neither does a transfer without enough money.
            if enough and (len(parts) > 1 or steps[0].change is not None):
                votes = await self.at_all(parts, lambda s: s.prepare(transaction))
                if "no" in votes:
                    raise Aborted("a shard voted no")
                voters = [shard for shard, vote in zip(parts, votes) if vote == "yes"]
        except Aborted:
            self.end(transaction, parts)
            raise
        if voters:
            self.committed[transaction] = tuple(voters)
            self.disk.append("log", Decision(transaction, tuple(voters)))
            if self.safeguards.forced_decision:
                await self.disk.sync()
            del self.undecided[transaction]
            self.spawn(self.finish(transaction, tuple(voters)))
        else:
            self.end(transaction, parts)
        held = zip(parts.values(), executed)
        return enough, {s.account: b for part, done in held for s, b in zip(part, done.before)}

    def end(self, transaction: int, shards: Iterable[str]) -> None:
        """End a transaction that changes nothing: notify the shards once, and forget it."""
        del self.undecided[transaction]
        for shard in shards:
            self.at(shard, Shard).abort(transaction)

    async def at_all(self, parts: Iterable[str], ask: Any) -> list[Any]:
        """Ask all shards concurrently; if one fails, the transaction is aborted."""
        answers = await settle(*(ask(self.at(shard, Shard, timeout=self.patience)) for shard in parts))
        for shard, answer in zip(parts, answers):
            if isinstance(answer, Failure):
                raise Aborted(f"{shard}: {answer}")
        return answers

    async def finish(self, transaction: int, shards: tuple[str, ...]) -> None:
        """Repeat the commit request until all shards have confirmed; then forget the transaction."""
        left = [self.at(shard, Shard, timeout=self.patience) for shard in shards]
        while left:
            told = await settle(*(shard.commit(transaction) for shard in left))
            left = [shard for shard, answer in zip(left, told) if isinstance(answer, Failure)]
            if left:
                await self.sleep(0.05)
        del self.committed[transaction]
        if self.committed:
            self.disk.append("log", Decision(transaction, ()))
        else:
            self.disk.truncate("log", 0)

    @rpc
    async def outcome(self, transaction: int) -> bool:
        """A shard in doubt asks whether a transaction committed.  An unknown one did not (presumed abort)."""
        if transaction in self.undecided:
            raise Refused("not decided yet")
        return transaction in self.committed

    # -- clients ----------------------------------------------------------------------------

    @rpc
    async def open(self, request: RequestId, balances: dict[str, int]) -> None:
        steps = tuple(Step(account, amount) for account, amount in balances.items())
        await self.at_most_once(request, lambda: self.transact(steps))

    @rpc
    async def transfer(self, request: RequestId, source: str, target: str, amount: int) -> Receipt:
        check_transfer(source, target, amount)
        steps = (Step(source, -amount), Step(target, amount))
        enough, before = await self.at_most_once(request, lambda: self.transact(steps))
        if not enough:
            return Receipt(False, before[source])
        return Receipt(True, changed(before[source], -amount), changed(before[target], amount))

    @rpc
    async def balances(self, accounts: tuple[str, ...]) -> tuple[Statement, ...]:
        _, held = await self.transact(tuple(map(Step, accounts)))
        return tuple(held[account] for account in accounts)


class TwoPhaseCommit(Guarded):
    """Transactions commit on all shards or on none, and wait while the coordinator is down."""

    name = "two_phase_commit"
    source = "Gray, Notes on data base operating systems, 1978; Bernstein et al., 1987, chapter 7"
    jobs = (BankJob,)
    gaps = {"kv": "an operation on one key needs only one shard: see sharded"}
    claims = (
        "every transfer is atomic and serializable, whatever crashes",
        "the coordinator is a single point of failure, and while it is down accounts stay locked",
    )
    metrics = {
        "in_doubt_longest_s": "longest time that a shard's locks were held in doubt, since its last start",
        "in_doubt_account_s": "the sum of such times over all accounts, in account seconds",
        "lost_updates": "committed changes of accounts that another transaction overwrote",
    }
    tradeoff = Tradeoff(
        wins="wrong_totals", pays="messages per operation", against="sagas",
        scene={"totals": 0.1, "rate": 20}, measured={"rate": 100}, kill="coordinator-0", when="in doubt",
        events=("notices that the coordinator is gone", "has voted yes and is in doubt"), service="stops",
        aftermath="Every transaction needs the coordinator, so clients retry for some seconds, and then give "
        "up. A shard that has voted yes is in doubt: it may neither commit nor abort alone, and keeps its "
        "accounts locked until the coordinator returns. A shard that has not voted aborts.",
    )  # fmt: skip
    Safeguards = Safeguards

    shards: int = parameter(3, "shards", least=1)
    patience: float = parameter(1.0, "timeout between the coordinator and the shards", least=0.01, unit="s")
    ask_every: float = parameter(
        0.1, "how often a shard in doubt asks for the outcome", least=0.005, unit="s"
    )
    locking: bool = parameter(True, "whether transactions lock their accounts; if not, updates are lost")

    def not_guaranteed(self, faults: Sequence[str] = ()) -> tuple[str, ...]:
        return () if self.locking else (CONSERVED, COVERED, SERIALIZABLE)

    def build(self, system: System) -> None:
        addresses, safeguards = system.addresses("shard", self.shards), self.safeguards
        coordinator = Coordinator(shards=addresses, patience=self.patience, safeguards=safeguards)
        times = {"patience": self.patience, "ask_every": self.ask_every}
        shard = Shard(coordinator="coordinator-0", safeguards=safeguards, locking=self.locking, **times)
        system.role("coordinator", coordinator)
        system.role("shard", shard, count=self.shards)
        system.clients(BankClient(bank=coordinator, attempt=2 * self.patience))

    async def observe(self, x: Any) -> tuple[dict[str, Any], list[Verdict]]:
        shards = [x.at(f"shard-{i}", Shard) for i in range(self.shards)]
        for _ in range(100):
            told = await gather(*(shard.doubt() for shard in shards))
            if not any(d.now for d in told):
                break
            await x.sleep(0.05)
        left, longest = sum(d.now for d in told), max(d.longest for d in told)
        blocked = sum(d.account_seconds for d in told)
        metrics = {"in_doubt_longest_s": round(longest, 4), "in_doubt_account_s": round(blocked, 3)}
        metrics["lost_updates"] = sum(d.lost for d in told)
        words = f"{left} hold locks; the longest was in doubt for {longest:.3f} s"
        return metrics, [Verdict("no transaction is in doubt when all is healed", not left, words)]

    def leader(self, nodes: Mapping[str, Any]) -> str | None:
        return "coordinator-0"

    def invariants(self, nodes: Mapping[str, Any], seen: dict[Any, Any]) -> Iterable[str]:
        """AC1 of BHG section 7.3: all processes that reach a decision reach the same one."""
        for address, node in nodes.items():
            for transaction, committed in node.outcomes.items() if isinstance(node, Shard) else ():
                first, other = seen.setdefault(transaction, (committed, address))
                if first != committed:
                    words = f"{transaction:#x} is, {'' if committed else 'not '}at {address}, unlike {other}"
                    yield f"a transaction is committed everywhere or nowhere: {words}"
