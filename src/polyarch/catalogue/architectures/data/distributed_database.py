"""A distributed database: shards, replicas and transactions, on several PostgreSQL servers.

Rows are spread over the servers by their keys (*shards*), each row is on three of them (*replicas*), and a
transaction may change any rows. The algorithm is in ``catalogue/blocks/stores/distributed_tables.py``:
weighted voting (Gifford, 1979) and two-phase commit (Gray, 1978). PostgreSQL provides local transactions,
locks and ``PREPARE TRANSACTION``. While a minority of a row's servers is down, the others are a majority and
continue: there is no failure detection, no election and no movement of data.

Clients use *gateways*, as in CockroachDB or Vitess. A gateway is stateless: if it crashes, another one takes
over its clients and finishes its transactions. Each request has an id, and its answer is stored in the same
transaction, so a client may repeat it at any gateway, and it is executed once.

Services can use the same database without a gateway, as their ``Tables``: ``three_tier --data-servers 3``.

What is the problem with this? Copies and shards must agree before a client is answered. In a simulation with
links of 0.5 ms a write took 15 ms and 27 messages, and on a single server 2 ms and 2 messages; a checkout of
the shop took 60 ms instead of 24. In exchange, the loss of a server causes no failures, and more servers
increase the throughput: with 96 clients, 3 servers answered 3,600 operations per second, and 9 answered
7,300."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Any, Literal, TypeVar

import msgspec

from polyarch.catalogue.blocks.ports.tables import Tables, Transaction
from polyarch.catalogue.blocks.stores.accounts import UNOPENED, changed
from polyarch.catalogue.components.declared import PostgreSQL
from polyarch.core import (
    VITAL,
    Architecture,
    BadArguments,
    Failure,
    Node,
    System,
    Timeout,
    Tradeoff,
    Unreachable,
    gather,
    parameter,
    rpc,
)
from polyarch.core.retry import backoff, retry
from polyarch.core.rows import Row
from polyarch.jobs.bank import Bank, BankJob, Receipt, Statement, check_transfer
from polyarch.jobs.kv import KeyValue, Kv, Value
from polyarch.jobs.lists import Lists, ListsJob, ListStore, Step

T = TypeVar("T")

# -- tables ------------------------------------------------------------------------------------------------


class Pair(Row):
    """A key and its value."""

    key: str
    value: Value


class Account(Row):
    """An account's balance, and the number of its changes."""

    name: str
    entries: int
    balance: int


class Answer(Row):
    """The answer to a request, as MessagePack."""

    request: str
    result: bytes


def account(name: str, statement: Statement) -> Account:
    """The row of an account."""
    return Account(name, statement.entries, statement.balance)


# -- gateways ----------------------------------------------------------------------------------------------


class Gateway(Node):
    """Executes each request as one transaction."""

    timeout = 2.5
    tables: Tables

    async def once(self, request: str, of: Any, execute: Callable[[Transaction], Awaitable[T]]) -> T:
        """The result of ``execute``; for a repeated request, that of its first execution."""
        async with self.tables.transaction() as t:
            if not await t.insert(Answer(request, b"")):
                known = await t.get(Answer, request)
                assert known is not None
                answer: T = msgspec.msgpack.decode(known.result, type=of)
                return answer
            result = await execute(t)
            await t.put(Answer(request, msgspec.msgpack.encode(result)))
        return result

    @rpc
    async def get(self, key: str) -> Value:
        """The value of a key."""
        async with self.tables.transaction() as t:
            pair = await t.get(Pair, key)
        return pair.value if pair else None

    @rpc
    async def put(self, request: str, key: str, value: str | int) -> None:
        """Set the value of a key."""
        await self.once(request, None, lambda t: t.put(Pair(key, value)))

    @rpc
    async def compare_and_set(self, request: str, key: str, expected: Value, value: str | int) -> bool:
        """Set a key to ``value`` if its value is ``expected``; returns whether it was."""

        async def execute(t: Transaction) -> bool:
            pair = await t.get(Pair, key)
            if pair is None and expected is None:
                return await t.insert(Pair(key, value))
            same = pair is not None and pair.value == expected
            if same:
                await t.put(Pair(key, value))
            return same

        return await self.once(request, bool, execute)

    @rpc
    async def open(self, request: str, balances: dict[str, int]) -> None:
        """Open accounts with these balances."""
        accounts = [Account(name, 0, balance) for name, balance in balances.items()]
        await self.once(request, None, lambda t: t.put(*accounts))

    @rpc
    async def transfer(self, request: str, source: str, target: str, amount: int) -> Receipt:
        """Move money."""

        async def execute(t: Transaction) -> Receipt:
            a, b = await statements(t, (source, target))
            if a.balance < amount:
                return Receipt(False, a)
            a, b = changed(a, -amount), changed(b, amount)
            await t.put(account(source, a), account(target, b))
            return Receipt(True, a, b)

        return await self.once(request, Receipt, execute)

    @rpc
    async def balances(self, accounts: tuple[str, ...]) -> tuple[Statement, ...]:
        """A consistent snapshot of several accounts."""
        async with self.tables.transaction() as t:
            return await statements(t, accounts)

    @rpc
    async def transact(self, request: str, steps: tuple[Step, ...]) -> Lists:
        """Append to lists and read them.  A list is stored as its values with spaces."""

        async def execute(t: Transaction) -> Lists:
            lists = {key: await locked_list(t, key) for key in sorted({key for key, _ in steps})}
            seen = []
            for key, value in steps:
                if value is None:
                    seen.append(tuple(map(int, lists[key].split())))
                else:
                    lists[key] += f" {value}"
                    await t.put(Pair(key, lists[key]))
            return tuple(seen)

        return await self.once(request, Lists, execute)


async def locked_list(t: Transaction, key: str) -> str:
    """A list, which stays locked.  Only a row that exists can be locked, so a missing one is inserted."""
    pair = await t.get(Pair, key)
    if pair is None and not await t.insert(Pair(key, "")):
        pair = await t.get(Pair, key)
    return str(pair.value) if pair else ""


async def statements(t: Transaction, names: tuple[str, ...]) -> tuple[Statement, ...]:
    """The states of some accounts, which stay locked."""
    rows = await t.get_many(Account, names)
    found = (rows.get(name) for name in names)
    return tuple(Statement(row.entries, row.balance) if row else UNOPENED for row in found)


class Client(KeyValue, Bank, ListStore):
    """Sends each request to a gateway, and to the next one if it does not answer."""

    gateways: tuple[str, ...]
    patience: float = 6.0
    """Time limit in seconds."""

    async def start(self) -> None:
        self.session = f"{self.address}/{self.random.below(1 << 62):x}"
        self.requests = 0
        self.chosen = self.random.below(len(self.gateways))

    async def ask(self, send: Callable[[Gateway], Awaitable[T]]) -> T:
        end, pauses, reached = self.now + self.patience, backoff(0.005, 0.1), False
        while True:
            chosen = self.chosen
            try:
                return await send(self.at(self.gateways[chosen], Gateway))
            except BadArguments:
                raise
            except Unreachable as failure:
                problem: Failure = failure
            except Failure as failure:
                problem, reached = failure, True
            if isinstance(problem, Timeout | Unreachable) and chosen == self.chosen:
                self.chosen = (chosen + 1) % len(self.gateways)
            if self.now >= end:
                # A late copy of the request may still be executed.
                raise Timeout(f"after {self.patience:g} s: {problem}") if reached else problem
            await self.sleep(next(pauses) * self.random.between(0.5, 1.5))

    async def ask_once(self, send: Callable[[Gateway, str], Awaitable[T]]) -> T:
        self.requests += 1
        request = f"{self.session}/{self.requests}"
        return await self.ask(lambda gateway: send(gateway, request))

    @rpc
    async def get(self, key: str) -> Value:
        return await self.ask(lambda gateway: gateway.get(key))

    @rpc
    async def put(self, key: str, value: str | int) -> None:
        await self.ask_once(lambda gateway, request: gateway.put(request, key, value))

    @rpc
    async def compare_and_set(self, key: str, expected: Value, value: str | int) -> bool:
        return await self.ask_once(
            lambda gateway, request: gateway.compare_and_set(request, key, expected, value)
        )

    @rpc
    async def open(self, balances: dict[str, int]) -> None:
        await self.ask_once(lambda gateway, request: gateway.open(request, balances))

    @rpc
    async def transfer(self, source: str, target: str, amount: int) -> Receipt:
        check_transfer(source, target, amount)
        return await self.ask_once(lambda gateway, request: gateway.transfer(request, source, target, amount))

    @rpc
    async def balances(self, accounts: tuple[str, ...]) -> tuple[Statement, ...]:
        return await self.ask(lambda gateway: gateway.balances(accounts))

    @rpc
    async def transact(self, steps: tuple[Step, ...]) -> Lists:
        return await self.ask_once(lambda gateway, request: gateway.transact(request, steps))


class DistributedDatabase(Architecture):
    """Shards, replicas and transactions on several PostgreSQL servers, any of which may be lost."""

    name = "distributed_database"
    source = "Gifford, Weighted voting for replicated data, SOSP 1979; Gray, 1978, section 5.8.3.3"
    jobs = (Kv, BankJob, ListsJob)
    gaps = {"shop": "its services can use this database: three_tier --data-servers 3"}
    claims = (
        "linearizable, and every transfer atomic, whatever crashes",
        "no single point of failure: any server and any gateway may be lost",
    )
    scales = "servers"
    tradeoff = Tradeoff(
        wins=VITAL, pays="messages per operation", against="single_server", kill="server-0",
        events=("notices that the database server-0 is gone", "instead of the database server-0"),
        settings=("copies",),
        aftermath="Each row is on several servers, and the living ones are still a majority. The gateways "
        "use those, without an election and without moving any data.",
    )  # fmt: skip

    servers: int = parameter(3, "PostgreSQL servers, over which the rows are spread", least=1, most=50)
    copies: Literal[1, 3, 5] = parameter(3, "copies of each row; fewer if there are not enough servers")
    gateways: int = parameter(2, "processes that execute the clients' transactions", least=1, most=100)
    cores: int = parameter(1, "cores per host (sim only)", least=1)

    def build(self, system: System) -> None:
        tables = (Pair, Account, Answer)
        pool = max(2, min(8, 50 // self.gateways))  # a server allows 60 connections
        database = PostgreSQL(tables, servers=self.servers, copies=self.copies, pool_size=pool)
        data = system.component("server", database, cores=self.cores)
        system.role("gateway", Gateway(tables=data), count=self.gateways, cores=self.cores)
        system.clients(Client(gateways=system.addresses("gateway")))

    async def ready(self, x: Any) -> None:
        """Wait until every gateway has connected to the database."""

        async def reached() -> None:
            gateways = [x.at(f"gateway-{i}", Gateway) for i in range(self.gateways)]
            await gather(*(gateway.get(f"{n}") for gateway in gateways for n in range(6)))

        await retry(x, reached, Failure)
