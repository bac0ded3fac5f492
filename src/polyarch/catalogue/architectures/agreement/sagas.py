"""Sagas: a transfer is a sequence of local transactions, each with a compensating transaction that undoes it.

Garcia-Molina and Salem: "Sagas", SIGMOD 1987; Richardson: "Microservices patterns", 2018, chapter 4.

Accounts are spread over *shards*, as in ``two_phase_commit``. Here a transfer is two transactions, each on
one shard: debit the source, then credit the target. Each commits at once and releases its lock, so no account
is ever locked while shards wait for each other. The *coordinator* writes the started transfers to its log;
after a crash it continues them. If the target's shard does not answer for some time, the coordinator undoes
the first step: it refunds the source. Before that, it must be sure that the credit will not be executed
later. So it *cancels* the step: the shard answers either that it has executed the step, or that it never
will. Steps have ids, and a shard executes each once.

What is the problem with this? Between its steps a half-finished transfer is visible: the money is in transit,
and a total is too small. Two-phase commit never shows such a total, but locks accounts for several round
trips, which is expensive if many transfers need the same accounts over slow links. With ten accounts, 50
operations per second and links of 1 ms, both took 6 to 8 ms. With links of 20 ms, half of the operations took
longer than 837 ms under two-phase commit, and 123 ms as sagas, which showed 8 wrong totals. So use two-phase
commit if reads must always be correct and the shards are close to each other; use sagas if steps take long or
run on other organisations' systems, and readers can tolerate half-finished transfers.
``polyarch answer sagas`` repeats this measurement."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Literal

from msgspec.structs import replace

from polyarch.catalogue.blocks.stores.accounts import UNOPENED, BankClient, BankServer, changed
from polyarch.catalogue.blocks.stores.at_most_once import RequestId
from polyarch.core import (
    Architecture,
    Failure,
    Node,
    Picture,
    Record,
    Refused,
    System,
    Tradeoff,
    Unreachable,
    Verdict,
    gather,
    parameter,
    rpc,
)
from polyarch.core.retry import retry
from polyarch.jobs.bank import CONSERVED, SERIALIZABLE, BankJob, Receipt, Statement, check_transfer
from polyarch.jobs.lookup import identifier


class Refunded(Refused, code="refunded"):
    """The target could not be credited, and the source was refunded."""


# -- shards --------------------------------------------------------------------------------------------------


class Step(Record, array_like=True):
    """One entry of a shard's log."""

    id: str
    account: str
    change: int
    """0: the step was declined, or cancelled before it arrived."""


class Executed(Record, array_like=True):
    """The result of a step."""

    done: bool
    after: Statement


class Total(Record):
    """The sum of a shard's accounts."""

    opened: int
    """The sum of their initial balances."""
    held: int


class Shard(Node):
    """Stores some of the accounts. Each step is a separate transaction."""

    async def start(self) -> None:
        self.opened = self.disk.get("opened", dict[str, int], {})
        self.accounts = {account: Statement(0, balance) for account, balance in self.opened.items()}
        self.steps: dict[str, Executed] = {}
        for step in self.disk.entries("log", Step):
            self.apply(step)

    def apply(self, step: Step) -> None:
        after = self.accounts.get(step.account, UNOPENED)
        if step.change:
            after = self.accounts[step.account] = changed(after, step.change)
        self.steps[step.id] = Executed(step.change != 0, after)

    @rpc
    async def execute(self, id: str, account: str, change: int) -> Executed:
        """Change an account's balance, once, unless it would be overdrawn. A change of 0 cancels the step if
        it was not executed yet."""
        if id not in self.steps:
            covered = self.accounts.get(account, UNOPENED).balance + change >= 0
            step = Step(id, account, change if covered else 0)
            self.disk.append("log", step)
            self.apply(step)
        await self.disk.durable()
        return self.steps[id]

    @rpc
    async def open(self, balances: dict[str, int]) -> None:
        """Open the accounts that do not exist yet."""
        new = {account: balance for account, balance in balances.items() if account not in self.opened}
        self.accounts.update({account: Statement(0, balance) for account, balance in new.items()})
        self.opened = {**self.opened, **new}
        self.disk.put("opened", self.opened)
        await self.disk.sync()

    @rpc
    async def read(self, accounts: tuple[str, ...]) -> tuple[Statement, ...]:
        """The current balances of some accounts."""
        found = tuple(self.accounts.get(account, UNOPENED) for account in accounts)
        await self.disk.durable()
        return found

    @rpc
    def total(self) -> Total:
        """The initial and the current sum."""
        return Total(sum(self.opened.values()), sum(held.balance for held in self.accounts.values()))


# -- the coordinator ---------------------------------------------------------------------------------------


class Transfer(Record, array_like=True):
    """The state of a saga in the coordinator's log."""

    id: int
    source: str
    target: str
    amount: int
    state: Literal["begun", "undone", "ended"] = "begun"
    """``undone``: the source must be refunded, and the target never credited."""


class Progress(Record):
    """A coordinator's sagas."""

    open: int
    refunded: int
    """Number since the coordinator's start."""


class Coordinator(BankServer):
    """Executes the steps of each transfer, or undoes them."""

    shards: tuple[str, ...]
    patience: float = 1.0
    """Seconds for which it tries to credit the target before it refunds the source."""

    async def start(self) -> None:
        await super().start()
        self.last = self.life << 32  # higher than the ids of earlier incarnations
        self.open_transfers: dict[int, Transfer] = {}
        self.refunded = 0
        self.uncredited = ""  # the target's shard in the latest transfer that was undone
        for transfer in self.disk.entries("log", Transfer):
            self.open_transfers[transfer.id] = transfer
            if transfer.state == "ended":
                del self.open_transfers[transfer.id]
        for transfer in list(self.open_transfers.values()):
            self.spawn(self.carry_out(transfer, sent=True))

    async def note(self, transfer: Transfer) -> None:
        """Write the state of a transfer to the log."""
        self.open_transfers[transfer.id] = transfer
        self.disk.append("log", transfer)
        await self.disk.sync()

    def shard_of(self, account: str) -> Shard:
        return self.at(self.shards[identifier(account, 32) % len(self.shards)], Shard, timeout=0.25)

    async def surely(self, id: str, account: str, change: int) -> Executed:
        """Retry a step until its shard answers."""
        return await retry(self, lambda: self.shard_of(account).execute(id, account, change), Failure)

    async def carry_out(self, transfer: Transfer, *, sent: bool) -> Receipt:
        """Complete a transfer. ``sent``: the credit may have been sent already."""
        id, source, amount = transfer.id, transfer.source, transfer.amount
        debit = await self.surely(f"{id}/debit", source, -amount)
        receipt = Receipt(False, debit.after)
        if debit.done:
            credit = await self.credit(transfer, sent) if transfer.state == "begun" else None
            if credit is not None and credit.done:
                receipt = Receipt(True, debit.after, credit.after)
            else:
                transfer = replace(transfer, state="undone")
                await self.note(transfer)
                await self.surely(f"{id}/refund", source, amount)
                self.refunded += 1
                self.uncredited = self.shard_of(transfer.target).address
        del self.open_transfers[id]
        if self.open_transfers:
            self.disk.append("log", replace(transfer, state="ended"))
        else:
            self.disk.truncate("log", 0)
        if transfer.state == "undone":
            raise Refunded(f"{transfer.target} could not be credited")
        return receipt

    async def credit(self, transfer: Transfer, sent: bool) -> Executed | None:
        """The second step, which is cancelled if there is no answer. None: it was never sent."""
        id, give_up = f"{transfer.id}/credit", self.now + self.patience
        while self.now < give_up:
            try:
                return await self.shard_of(transfer.target).execute(id, transfer.target, transfer.amount)
            except Unreachable:
                await self.sleep(0.02)
            except Failure:
                sent = True
        return await self.surely(id, transfer.target, 0) if sent else None

    @rpc
    def progress(self) -> Progress:
        return Progress(len(self.open_transfers), self.refunded)

    def picture(self) -> Picture:
        news = f"could not credit an account on {self.uncredited}, so it compensates by refunding the sender"
        state = {"refunds": self.refunded, "open transfers": len(self.open_transfers)}
        return Picture(state=state, news=news if self.refunded else "")

    # -- clients ---------------------------------------------------------------------------------------------

    @rpc
    async def open(self, request: RequestId, balances: dict[str, int]) -> None:
        parts: dict[str, dict[str, int]] = {}
        for account, balance in balances.items():
            parts.setdefault(self.shard_of(account).address, {})[account] = balance
        await gather(*(self.at(shard, Shard).open(part) for shard, part in parts.items()))

    @rpc
    async def transfer(self, request: RequestId, source: str, target: str, amount: int) -> Receipt:
        check_transfer(source, target, amount)

        async def execute() -> Receipt:
            self.last += 1
            transfer = Transfer(self.last, source, target, amount)
            await self.note(transfer)
            return await self.carry_out(transfer, sent=False)

        return await self.at_most_once(request, execute)

    @rpc
    async def balances(self, accounts: tuple[str, ...]) -> tuple[Statement, ...]:
        parts: dict[str, list[str]] = {}
        for account in accounts:
            parts.setdefault(self.shard_of(account).address, []).append(account)
        told = await gather(*(self.at(shard, Shard).read(tuple(part)) for shard, part in parts.items()))
        held = {a: s for part, answer in zip(parts.values(), told) for a, s in zip(part, answer)}
        return tuple(held[account] for account in accounts)


class Sagas(Architecture):
    """Transfers are sequences of local transactions, which are undone if they cannot be completed."""

    source = "Garcia-Molina and Salem, Sagas, SIGMOD 1987"
    jobs = (BankJob,)
    gaps = {"kv": "an operation on one key needs only one shard: see sharded"}
    claims = (
        "no money is lost and no account overdrawn, whatever crashes",
        "no account is locked while shards wait for each other; but half-finished transfers are visible",
    )
    metrics = {"refunded": "transfers that were undone since the coordinator's last start"}
    tradeoff = Tradeoff(
        wins="messages per operation", pays="wrong_totals", against="two_phase_commit", scene={"totals": 0.1},
        kill="shard-1", events=("notices that shard-1 is gone", "refunded", "refunding the sender"),
        service="degrades",
        aftermath="Operations that need an account on {dead} fail. If a transfer has already taken the "
        "money from another shard, a compensating step refunds it. No account stays locked, so the other "
        "transfers go on.",
    )  # fmt: skip

    shards: int = parameter(3, "shards", least=1)
    patience: float = parameter(
        1.0, "how long to retry the credit before refunding the source", least=0.01, unit="s"
    )

    def not_guaranteed(self, faults: Sequence[str] = ()) -> tuple[str, ...]:
        return CONSERVED, SERIALIZABLE

    def build(self, system: System) -> None:
        coordinator = Coordinator(shards=system.addresses("shard", self.shards), patience=self.patience)
        system.role("coordinator", coordinator)
        system.role("shard", Shard(), count=self.shards)
        system.clients(BankClient(bank=coordinator, attempt=2 * self.patience))

    async def ready(self, x: Any) -> None:
        while left := (await self._progress(x)).open:
            x.lacking = f"{left} transfers are in progress"
            await x.sleep(0.05)

    async def observe(self, x: Any) -> tuple[dict[str, Any], list[Verdict]]:
        totals = await gather(*(x.at(f"shard-{i}", Shard).total() for i in range(self.shards)))
        opened, held = sum(t.opened for t in totals), sum(t.held for t in totals)
        words = f"{held} of {opened} in all accounts"
        verdict = Verdict("no money is missing when all transfers have ended", held == opened, words)
        return {"refunded": (await self._progress(x)).refunded}, [verdict]

    async def _progress(self, x: Any) -> Progress:
        progress: Progress = await retry(x, lambda: x.at("coordinator-0", Coordinator).progress(), Failure)
        return progress
