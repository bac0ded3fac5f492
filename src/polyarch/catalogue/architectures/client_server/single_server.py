"""One server with one disk: the baseline for every distributed architecture.

A server executes one request after another, writes the changes to a log, and answers when they are on disk;
requests that arrive in the meantime share the next flush (group commit: DeWitt et al., "Implementation
techniques for main memory database systems", 1984, section 5.2).  With a single server there is a single
order of operations.  While it is down there is no service, and data that its disk loses is lost.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import TypeVar

from polyarch.catalogue.blocks.stores.accounts import BankClient, BankServer, changed
from polyarch.catalogue.blocks.stores.at_most_once import RequestId
from polyarch.catalogue.blocks.stores.keyed import KeyedClient, KeyedServer
from polyarch.core import VITAL, Architecture, System, Tradeoff, parameter, rpc
from polyarch.jobs.bank import BankJob, Receipt, Statement, check_transfer
from polyarch.jobs.kv import Kv

T = TypeVar("T")


class Server(KeyedServer, BankServer):
    """Key-value pairs (``catalogue/blocks/stores/keyed.py``) and accounts."""

    def statement(self, account: str) -> Statement:
        told = [self.values.data.get(f"{what} of {account}", 0) for what in ("entries", "balance")]
        return Statement(*(value if isinstance(value, int) else 0 for value in told))

    def state(self, statements: dict[str, Statement]) -> None:
        """Replace the states of some accounts atomically."""
        entries = {f"entries of {account}": s.entries for account, s in statements.items()}
        self.values.change(
            {**entries, **{f"balance of {account}": s.balance for account, s in statements.items()}}
        )

    @rpc
    async def open(self, request: RequestId, balances: dict[str, int]) -> None:
        async def execute() -> None:
            self.state({account: Statement(0, balance) for account, balance in balances.items()})
            await self.durable()

        await self.at_most_once(request, execute)

    @rpc
    async def transfer(self, request: RequestId, source: str, target: str, amount: int) -> Receipt:
        check_transfer(source, target, amount)

        async def execute() -> Receipt:
            a, b = self.statement(source), self.statement(target)
            if a.balance < amount:
                receipt = Receipt(False, a)
            else:
                a, b = changed(a, -amount), changed(b, amount)
                self.state({source: a, target: b})
                receipt = Receipt(True, a, b)
            await self.durable()
            return receipt

        return await self.at_most_once(request, execute)

    @rpc
    async def balances(self, accounts: tuple[str, ...]) -> tuple[Statement, ...]:
        statements = tuple(map(self.statement, accounts))
        await self.durable()
        return statements


class ServerClient(KeyedClient, BankClient):
    """Calls the server."""

    bank: Server

    async def at_server(self, key: str, ask: Callable[[str, float], Awaitable[T]]) -> T:
        return await ask(self.bank.address, self.now + self.patience)


class SingleServer(Architecture):
    """One server with one disk: the baseline for every distributed architecture."""

    name = "single_server"
    source = "van Steen and Tanenbaum, Distributed Systems, 4th ed., section 2.3.1"
    jobs = (Kv, BankJob)
    claims = (
        "linearizable, and every transfer atomic",
        "acknowledged changes survive a crash of the server",
        "the server is a single point of failure",
    )
    tradeoff = Tradeoff(
        wins="messages per operation", pays=VITAL, against="raft", kill="server-0",
        events=("notices that the server is gone", "failed"), service="stops",
        aftermath="There is no other server, so clients retry for some seconds and then give up, until it is "
        "revived. Acknowledged changes are safe on its disk.",
    )  # fmt: skip

    cores: int = parameter(1, "server cores (sim only)", least=1)

    def build(self, system: System) -> None:
        server = Server()
        system.role("server", server, cores=self.cores)
        system.clients(ServerClient(bank=server))
