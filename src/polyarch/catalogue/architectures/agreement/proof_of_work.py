"""Proof of work: a chain of blocks that any participant may extend, as in cryptocurrencies.

Nakamoto: "Bitcoin: a peer-to-peer electronic cash system", 2008.

*Miners* collect payments in *blocks*.  Finding a block takes much computation, and each miner's chance to
find the next one is proportional to its computing power.  Each block names its predecessor.  If two are found
at about the same time, the chain *forks*: miners extend the longer branch, and payments that only the other
branch contains never happened.  So a payment is the safer the more blocks follow it: it is executed, and its
client answered, when it has enough *confirmations*, counting its own block.

Here the computation is a timer, in simulations and live: finding a block takes a random, exponentially
distributed time, like the search for a hash.  There is no proof that the work was done, and a block's id is
random instead of a hash.  Attackers can hide blocks and spend twice, but not forge.  The miners are a fixed
group, and each sends its blocks directly to all others.

What is the problem with this?  It is slow on purpose: if blocks are found as fast as they spread, most of the
work is lost in forks.  Confirmations are never certain: an attacker with part of the computing power can
reverse payments, with a probability that only longer waiting reduces (``--attack double-spend``).  And a
miner that hides its blocks for a while can get more than its share (``--attack selfish``).
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Awaitable, Callable, Sequence
from itertools import islice
from typing import Any, Literal, TypeVar

from polyarch.catalogue.blocks.stores.accounts import UNOPENED, changed
from polyarch.core import (
    VITAL,
    Architecture,
    Failure,
    Future,
    Node,
    Picture,
    Record,
    Refused,
    System,
    Timeout,
    Tradeoff,
    Verdict,
    gather,
    oneway,
    parameter,
    rpc,
)
from polyarch.core.retry import retry
from polyarch.core.tasks import answers
from polyarch.jobs.bank import SERIALIZABLE, Bank, BankJob, Receipt, Statement, check_transfer

T = TypeVar("T")

FINAL = "no confirmed payment was taken back"
AGREED = "all miners have confirmed the same payments"

THIEF, RICHES = "attacker", 1_000_000
"""The double spender's account, and its balance."""


class Payment(Record, array_like=True):
    """A transfer from one account to another."""

    id: int
    """Of two payments with the same id, only the first in the chain counts."""
    source: str
    target: str
    amount: int


class Block(Record, array_like=True):
    """Payments, and the id of the preceding block."""

    id: int
    """Random; it represents the hash of the other fields."""
    parent: int
    height: int
    """The number of blocks before it."""
    miner: str
    payments: tuple[Payment, ...]


GENESIS = Block(0, 0, 0, "", ())


class Executed(Record, array_like=True):
    """A payment with enough confirmations, and its result."""

    payment: Payment
    receipt: Receipt


GONE = Executed(Payment(0, "", "", 0), Receipt(False, UNOPENED))
"""Takes the place of a payment that was removed."""


class Chain(Record, array_like=True):
    """A miner's report on its chain."""

    height: int
    """The number of blocks in the chain."""
    found: dict[str, int]
    """The number of these blocks that each miner found."""
    forks: int
    """Heights at which it knows more than one block."""
    confirmed: tuple[int, ...]
    """The last blocks with enough confirmations, the latest first."""
    taken_back: int
    """Payments that had enough confirmations and lost them."""


class Miner(Node):
    """Stores the chain and extends it."""

    miners: tuple[str, ...]
    """The addresses of all miners."""
    share: float
    """Its share of the total computing power."""
    interval: float
    """Mean seconds between two blocks."""
    confirmations: int
    size: int
    """Maximum number of payments in a block."""
    ties: Literal["first", "random"] = "first"
    """Which of two branches of equal length it extends: the one that it received first, or a random one."""

    async def start(self) -> None:
        self.blocks = {GENESIS.id: GENESIS}
        self.tip = self.executed_to = GENESIS
        """The block that it tries to extend, and the last one with enough confirmations."""
        self.waiting: dict[int, Payment] = {}  # payments that its chain does not have yet
        self.included: set[int] = set()  # ids of the payments in its chain
        self.executed: dict[int, list[Executed]] = {}  # by block and payment
        self.done: dict[int, Executed] = {}
        self.clients: dict[int, Future[Executed]] = {}
        opening = self.disk.get("opening", dict[str, int], {})
        self.accounts = {account: Statement(0, balance) for account, balance in opening.items()}
        self.taken_back = 0
        for block in self.disk.entries("blocks", Block):
            self.blocks[block.id] = block
            if block.height > self.tip.height:
                self.adopt(block)
        self.search()

    # -- mining ---------------------------------------------------------------------------------------------

    def search(self) -> None:
        """Search for the next block.  The search is memoryless: it continues when another miner finds one."""
        self.after(self.random.exponential(self.interval / self.share), self.find)

    def find(self) -> None:
        """This miner has found a block that follows the last one."""
        payments = tuple(islice(self.waiting.values(), self.size))
        block = Block(self.random.bits64(), self.tip.id, self.tip.height + 1, self.address, payments)
        self.keep(block)
        self.adopt(block)
        self.found(block)
        self.search()

    def found(self, block: Block) -> None:
        """Handle a new block of this miner: publish it."""
        self.publish(block)

    def publish(self, block: Block) -> None:
        """Send a block to all other miners."""
        for miner in self.miners:
            if miner != self.address:
                self.at(miner, Miner).receive(self.address, block)

    @oneway
    async def receive(self, sender: str, block: Block) -> None:
        """Another miner has found a block."""
        new = [block]
        while new[-1].parent not in self.blocks:  # messages were lost, or this miner was down
            new += await self.at(sender, Miner).before(new[-1].id)
        for known in reversed(new):
            if known.id not in self.blocks:
                self.keep(known)
                self.consider(known)

    @rpc
    async def before(self, id: int) -> tuple[Block, ...]:
        """The 20 blocks before a block, the latest first."""
        found = [self.blocks[id]] if id in self.blocks else []
        while found and len(found) <= 20 and found[-1].height > 1:
            found.append(self.blocks[found[-1].parent])
        if len(found) < 2:
            raise Refused(f"no known block precedes {id}")
        return tuple(found[1:])

    def keep(self, block: Block) -> None:
        """Remember a block."""
        self.blocks[block.id] = block
        self.disk.append("blocks", block)

    def consider(self, block: Block) -> None:
        """Switch to another miner's block if its chain is longer."""
        tie = block.height == self.tip.height and self.ties == "random" and self.random.chance(0.5)
        if block.height > self.tip.height or tie:
            self.adopt(block)

    def adopt(self, tip: Block) -> None:
        """Extend this block from now on."""
        lost, gained = self.way(self.tip, tip)
        for block in lost:
            self.included.difference_update([payment.id for payment in block.payments])
            self.waiting |= {payment.id: payment for payment in block.payments}
        for block in gained:
            for payment in block.payments:
                self.included.add(payment.id)
                self.waiting.pop(payment.id, None)
        self.tip = tip
        self.confirm()

    def way(self, old: Block, new: Block) -> tuple[list[Block], list[Block]]:
        """The path from one block to another: the abandoned blocks, the latest first, and the new ones, in
        order."""
        lost, gained = list[Block](), list[Block]()
        while old.id != new.id:
            if old.height >= new.height:
                lost.append(old)
                old = self.blocks[old.parent]
            else:
                gained.append(new)
                new = self.blocks[new.parent]
        return lost, gained[::-1]

    # -- payments -------------------------------------------------------------------------------------------

    def confirm(self) -> None:
        """Execute the payments that now have enough confirmations, and reverse those of an abandoned
        branch."""
        last = self.tip
        for _ in range(min(self.confirmations - 1, last.height)):
            last = self.blocks[last.parent]
        lost, gained = self.way(self.executed_to, last)
        undone = [executed for block in lost for executed in self.undo(block)]
        for block in gained:
            self.executed[block.id] = [self.execute(p) for p in block.payments if p.id not in self.done]
        self.executed_to = last
        for executed in undone:
            self.taken_back += self.done.get(executed.payment.id, GONE).payment != executed.payment

    def execute(self, payment: Payment) -> Executed:
        """Transfer the money if the balance is sufficient."""
        source, target = (self.accounts.get(a, UNOPENED) for a in (payment.source, payment.target))
        receipt = Receipt(False, source)
        if 0 < payment.amount <= source.balance and payment.source != payment.target:
            source, target = changed(source, -payment.amount), changed(target, payment.amount)
            receipt = Receipt(True, source, target)
            self.accounts |= {payment.source: source, payment.target: target}
        self.done[payment.id] = executed = Executed(payment, receipt)
        if client := self.clients.pop(payment.id, None):
            client.set(executed)
        return executed

    def undo(self, block: Block) -> list[Executed]:
        """Reverse a block's payments, the last one first."""
        undone = self.executed.pop(block.id)[::-1]
        for executed in undone:
            payment = executed.payment
            del self.done[payment.id]
            if executed.receipt.moved:
                for account, amount in ((payment.source, payment.amount), (payment.target, -payment.amount)):
                    entries, balance = self.accounts[account].entries, self.accounts[account].balance
                    self.accounts[account] = Statement(entries - 1, balance + amount)
        return undone

    @oneway
    def pay(self, payment: Payment) -> None:
        """Accept a payment for the next block."""
        if payment.id not in self.included:
            self.waiting.setdefault(payment.id, payment)

    @rpc
    async def open(self, balances: dict[str, int]) -> None:
        """Set the initial balances."""
        self.accounts = {account: Statement(0, balance) for account, balance in balances.items()}
        self.disk.put("opening", balances)
        await self.disk.sync()

    @rpc
    async def transfer(self, payment: Payment) -> Receipt:
        """Make a payment and wait for its confirmations.  The request may be repeated, also at other
        miners."""
        if (executed := self.done.get(payment.id)) is None:
            for miner in self.miners:
                self.at(miner, Miner).pay(payment)
            executed = await self.clients.setdefault(payment.id, self.future())
        await self.disk.sync()
        if executed.payment != payment:
            raise Refused("this money has already been spent")
        return executed.receipt

    @rpc
    async def balances(self, accounts: tuple[str, ...]) -> tuple[Statement, ...]:
        """The balances of some accounts after confirmed payments, as far as this miner knows."""
        return tuple([self.accounts.get(account, UNOPENED) for account in accounts])

    @rpc
    async def chain(self) -> Chain:
        """A report on its chain."""
        found, confirmed, block = Counter[str](), list[int](), self.tip
        while block.height:
            found[block.miner] += 1
            if block.height <= self.executed_to.height and len(confirmed) < 100:
                confirmed.append(block.id)
            block = self.blocks[block.parent]
        at = Counter(block.height for block in self.blocks.values())
        forks = sum(count > 1 for count in at.values())
        return Chain(self.tip.height, dict(found), forks, tuple(confirmed), self.taken_back)

    def picture(self) -> Picture:
        return Picture(state={"blocks": self.tip.height, "waiting payments": len(self.waiting)})


# -- attacks ------------------------------------------------------------------------------------------------


class Attacker(Miner):
    """A miner that breaks the rules and serves no clients."""

    def confirm(self) -> None:
        """An attacker executes no payments."""


class SelfishMiner(Attacker):
    """Hides its blocks, so that others waste their work (Eyal and Sirer, "Majority is not enough: Bitcoin
    mining is vulnerable", 2014, algorithm 1)."""

    async def start(self) -> None:
        await super().start()
        self.hidden: list[Block] = []
        self.public = self.tip.height
        """Height of the longest published chain."""
        self.racing = False
        """Whether there are two published branches of equal length, one of them its own."""

    def found(self, block: Block) -> None:
        self.hidden.append(block)
        if self.racing:
            self.reveal(block.height)

    def consider(self, block: Block) -> None:
        if block.height <= self.public:
            return
        self.public = block.height
        lead = self.tip.height - block.height
        if lead < 0:
            self.adopt(block)
            self.hidden, self.racing = [], False
        else:  # far ahead: publish only as many as the others have
            self.reveal(block.height if lead > 1 else self.tip.height)
            self.racing = lead == 0

    def reveal(self, height: int) -> None:
        """Publish the blocks up to this height."""
        for block in self.hidden:
            if block.height <= height:
                self.publish(block)
        self.hidden = [block for block in self.hidden if block.height > height]
        self.public, self.racing = height, False


class DoubleSpender(Attacker):
    """Makes a payment, and reverses it after it has received the goods (Rosenfeld, "Analysis of
    hashrate-based double spending", 2014).

    It finds a block with a payment to an accomplice, and hides it.  Then it spends the same money publicly,
    and extends its own branch.  If that branch is longer when the public payment has enough confirmations, or
    later, it publishes it."""

    async def start(self) -> None:
        await super().start()
        self.attacks = self.successes = 0
        self.begin(self.tip)

    def begin(self, public: Block) -> None:
        """Start a new attack after this block, the last published one."""
        self.public = public
        self.hidden: list[Block] = []
        self.paid = 0
        """The height of its payment in the public chain."""
        self.coin = self.random.bits64()
        self.waiting = {self.coin: Payment(self.coin, THIEF, "accomplice", 1), **self.waiting}

    def found(self, block: Block) -> None:
        self.hidden.append(block)
        if len(self.hidden) == 1:
            self.attacks += 1
            for miner in self.miners:
                if miner != self.address:
                    self.at(miner, Miner).pay(Payment(self.coin, THIEF, "shop", 1))
        self.weigh()

    def consider(self, block: Block) -> None:
        if block.height > self.public.height:
            self.public = block
            if any(payment.id == self.coin for payment in block.payments):
                self.paid = block.height
            self.weigh()

    def weigh(self) -> None:
        """Publish the hidden branch, give up, or continue."""
        lead, odds = self.tip.height - self.public.height, self.share / (1 - self.share)
        if lead > 0 and self.paid and self.public.height - self.paid + 1 >= self.confirmations:
            for block in self.hidden:
                self.publish(block)
            self.successes += 1
            self.begin(self.tip)
        elif not self.hidden:
            self.adopt(self.public)
        elif lead < 0 and odds ** (1 - lead) < 1e-6:  # the probability of ever getting ahead
            self.adopt(self.public)
            self.begin(self.public)

    @rpc
    async def outcome(self) -> tuple[int, int]:
        """The number of its attacks, and of the successful ones."""
        return self.attacks, self.successes


# -- the architecture ---------------------------------------------------------------------------------------


class Wallet(Bank):
    """Pays through any miner."""

    miners: tuple[str, ...]
    attempt: float
    """Seconds after which it tries another miner."""
    patience: float = 9.0

    async def ask(self, question: Callable[[Miner], Awaitable[T]]) -> T:
        """The first answer from any miner."""

        def attempt() -> Awaitable[T]:
            return question(self.at(self.random.choice(self.miners), Miner, timeout=self.attempt))

        return await retry(self, attempt, Failure, until=self.now + self.patience)

    @rpc
    async def open(self, balances: dict[str, int]) -> None:
        await gather(*(self.at(miner, Miner).open({**balances, THIEF: RICHES}) for miner in self.miners))

    @rpc
    async def transfer(self, source: str, target: str, amount: int) -> Receipt:
        check_transfer(source, target, amount)
        payment = Payment(self.random.bits64(), source, target, amount)
        try:
            return await self.ask(lambda miner: miner.transfer(payment))
        except Failure as failure:  # a miner may have the payment
            raise Timeout(f"the payment has not been confirmed in time: {failure}") from None

    @rpc
    async def balances(self, accounts: tuple[str, ...]) -> tuple[Statement, ...]:
        return await self.ask(lambda miner: miner.balances(accounts))


class ProofOfWork(Architecture):
    """Miners agree on payments by computing: the longest chain of blocks counts."""

    source = "Nakamoto, Bitcoin: a peer-to-peer electronic cash system, 2008"
    jobs = (BankJob,)
    gaps = {"kv": "what confirmed payments have left is known late, and differs from miner to miner"}
    claims = (
        "no single point of failure",
        "a payment is the less likely to be taken back the more blocks follow it",
    )
    metrics = {
        "blocks": "blocks in the chain",
        "forks": "share of the heights with more than one block",
        "taken_back": "confirmed payments that a miner had to reverse (mean of all miners)",
        "revenue": "the attacker's share of the blocks in the chain",
        "attacks": "attempts to spend twice",
        "double_spent": "share of these attempts that succeeded",
    }
    tradeoff = Tradeoff(
        wins=VITAL, pays="latency p50", against="two_phase_commit", scene={"rate": 20}, kill="miner-3",
        events=("notices that miner-3 is gone", "instead of miner-3"), counter="blocks",
        settings=("interval",),
        aftermath="Every miner has the whole chain, so clients turn to another one. The computing power of "
        "{dead} is missing, so on average blocks take longer to find. They are found at random times, so "
        "long waits also occur without any fault.",
    )  # fmt: skip

    nodes: int = parameter(8, "miners", least=1)
    interval: float = parameter(0.5, "mean time between two blocks (Bitcoin: 600)", least=0.001, unit="s")
    confirmations: int = parameter(
        3, "confirmations required for a payment, including its own block", least=1
    )
    size: int = parameter(1000, "maximum number of payments in a block", least=1)
    ties: Literal["first", "random"] = parameter(
        "first", "how miners break ties between equally long branches"
    )
    attack: Literal["none", "double-spend", "selfish"] = parameter("none", "attack by an additional miner")
    power: float = parameter(0.3, "the attacker's share of the computing power", least=0.001, most=0.9)

    def not_guaranteed(self, faults: Sequence[str] = ()) -> tuple[str, ...]:
        """Confirmations are probabilistic, and each miner knows only its own balances."""
        return SERIALIZABLE, FINAL

    def unsupported(self, job: type) -> str | None:
        seconds = (self.confirmations + 1) * self.interval
        return f"a payment takes {seconds:g} s, and clients wait for 10 s" if seconds > 5 else None

    def build(self, system: System) -> None:
        honest = system.addresses("miner", self.nodes)
        attacked = self.attack != "none"
        common: dict[str, Any] = {
            "miners": (*honest, "attacker-0") if attacked else honest,
            "interval": self.interval,
            "confirmations": self.confirmations,
            "size": self.size,
            "ties": self.ties,
        }
        share = (1 - self.power * attacked) / self.nodes
        system.role("miner", Miner(share=share, **common), count=self.nodes)
        if attacked:
            attacker = SelfishMiner if self.attack == "selfish" else DoubleSpender
            system.role("attacker", attacker(share=self.power, **common))
        attempt = 2 * (self.confirmations + 1) * self.interval
        system.clients(Wallet(miners=honest, attempt=attempt))

    async def observe(self, x: Any) -> tuple[dict[str, Any], list[Verdict]]:
        for _ in range(100):  # after a partition, miners agree once another block is found
            chains = await answers(*(x.at(f"miner-{i}", Miner).chain() for i in range(self.nodes)))
            longest = max(chains, key=lambda chain: len(chain.confirmed))
            agree = sum(set(chain.confirmed[:1]) <= {*longest.confirmed} for chain in chains)
            if agree == self.nodes:
                break
            await x.sleep(self.interval)
        measured: dict[str, Any] = {
            "blocks": longest.height,
            "forks": longest.forks / max(1, longest.height),
            "taken_back": sum(chain.taken_back for chain in chains) / len(chains),
        }
        if self.attack != "none":
            measured["revenue"] = longest.found.get("attacker-0", 0) / max(1, longest.height)
        if self.attack == "double-spend":
            attacks, successes = await x.at("attacker-0", DoubleSpender).outcome()
            measured |= {"attacks": attacks, "double_spent": successes / max(1, attacks)}
        back = measured["taken_back"]
        return measured, [
            Verdict(AGREED, agree == self.nodes, f"{agree} of {self.nodes}"),
            Verdict(FINAL, not back, f"{back:g} were"),
        ]
