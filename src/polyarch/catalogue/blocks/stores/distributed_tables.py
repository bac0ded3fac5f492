"""Tables on several servers: rows are sharded and replicated, and a transaction may change any of them.

Each row belongs to a *shard*, and each shard has copies on several servers. Every copy has a version. Reads
and writes access a *majority* of the copies. Any two majorities share a copy, so the newest version is always
found (weighted voting; Gifford: "Weighted voting for replicated data", SOSP 1979). While a minority of a
shard's servers is down, no failover is needed: the others are a majority.

A transaction locks the rows that it reads or writes at a majority, always in the same order, and keeps the
locks until it ends. It commits in two phases (Gray: "Notes on data base operating systems", 1978, section
5.8.3.3): all servers *prepare*, then all commit. If the coordinator crashed in between, its rows would stay
locked until it returned. So the decision is not stored at the coordinator, but in write-once *registers* on
the servers: the value that a majority of them holds is the decision. The coordinator writes "commit". A node
that finds a transaction prepared long ago writes "abort", and then obeys the majority. (Three registers
always have a majority. If one is down, and different processes write the other two at the same moment, the
transaction waits for the third. The consensus of Gray and Lamport, "Consensus on transaction commit", 2006,
would not have to wait.)

A server that returns has old copies of rows that were written in its absence; a majority always has newer
ones. The nodes that wrote them remember which rows it missed, and send them (*hinted handoff*; DeCandia et
al.: "Dynamo", SOSP 2007, section 4.6). If these nodes have crashed too, a copy stays old until its row is
written again."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from typing import Any, TypeVar
from zlib import crc32

import msgspec

from polyarch.catalogue.blocks.ports.tables import Participant, Tables, Transaction, table_name
from polyarch.catalogue.blocks.stores.row_copies import copy_of, newest_of, plain_row, table_of
from polyarch.core import (
    BadArguments,
    Conflict,
    Env,
    Failure,
    Future,
    Refused,
    Timeout,
    Unreachable,
    answers,
    first,
    settle,
)
from polyarch.core.rows import Key, Row, key_of

R = TypeVar("R", bound=Row)
T = TypeVar("T")
Place = tuple[type[Row], Key]
"""A table and a key."""

PATIENCE = 0.5
"""Seconds after which other nodes finish a transaction that is prepared but not finished."""
AT_ONCE = 0.5
"""Timeout in seconds of the first statement on a server, which waits for no lock."""
AGAIN = 0.1
"""Seconds between two attempts to reach a silent server."""
_FORGET = 100  # decisions deleted at a time
_PAGE = 1000
_MISSED = 100_000  # maximum number of missed rows remembered for a server


class Decision(Row):
    """One register: whether a transaction is committed."""

    transaction: str
    committed: bool


class DistributedTables(Tables):
    """One node's view of all servers."""

    def __init__(self, servers: Sequence[Tables], env: Env, *, copies: int) -> None:
        """``servers``: their transactions are ``Participant``.  ``copies``: of each row, an odd number."""
        self.servers = servers
        self.env = env
        self.copies = copies
        self.silent: dict[int, None] = {}
        """Servers that did not answer: the others are asked first."""
        self._decided: list[str] = []
        self._missed: dict[int, dict[Place, Any]] = {}
        """For each server, the copies that it must get when it is back."""
        env.every(1.0, self.recover, (), 0.2)

    @property
    def majority(self) -> int:
        """The number of copies in a majority."""
        return self.copies // 2 + 1

    def transaction(self) -> DistributedTransaction:
        return DistributedTransaction(self)

    def shard(self, table: type[Row], key: Key) -> int:
        """The number of a key's shard.  There are as many shards as servers."""
        return crc32(f"{table_name(table)}/{key}".encode()) % len(self.servers)

    def places(self, shard: int) -> list[int]:
        """The servers with copies of a shard, silent ones last."""
        places = [(shard + i) % len(self.servers) for i in range(self.copies)]
        return sorted(places, key=lambda server: server in self.silent)

    async def at(self, server: int, ask: Callable[[Participant], Awaitable[T]]) -> T:
        """Access one server, outside any transaction."""
        async with self.servers[server].transaction() as t:
            return await ask(t)  # type: ignore[arg-type]

    # -- servers that do not answer -----------------------------------------------------------------------

    def is_silent(self, server: int) -> None:
        """A server did not answer: prefer others until it does."""
        if server not in self.silent:
            self.silent[server] = None
            self.env.after(AGAIN, self._look_for, (server,))

    async def _look_for(self, server: int) -> None:
        while True:
            with suppress(Failure):
                await self.at(server, lambda t: t.in_doubt(PATIENCE))
                await self._hand_over(server)
                break
            await self.env.sleep(AGAIN)
        self.silent.pop(server, None)

    def has_missed(self, server: int, copies: Mapping[Place, Any]) -> None:
        """Rows were written without this server."""
        missed = self._missed.setdefault(server, {})
        if len(missed) < _MISSED:
            missed.update(copies)
        if server not in self.silent:
            self.env.after(AGAIN, self._hand_over, (server,))

    async def _hand_over(self, server: int) -> None:
        """Send a server the copies that it has missed."""
        while missed := self._missed.get(server):
            table = next(iter(missed))[0]
            places = [place for place in missed if place[0] is table][:_PAGE]
            copies = [missed.pop(place) for place in places]
            try:
                await self.at(server, _replacing(copies))
            except Failure:
                missed.update(dict(zip(places, copies)) | missed)
                self.is_silent(server)
                raise

    # -- two-phase commit ---------------------------------------------------------------------------------

    async def decide(self, transaction: str, committed: bool) -> bool:
        """Propose a decision; returns the decision that was made, by any node.  Raises a failure if it is not
        yet known."""
        registers = self.places(crc32(transaction.encode()) % len(self.servers))

        async def write(register: int) -> bool:
            found = await self.at(register, lambda t: t.record(Decision(transaction, committed)))
            return found.committed

        votes = await first(self.majority, *map(write, registers))
        if len(set(votes)) > 1:  # conflicting proposals at the same moment: the registers are final
            votes = await answers(*map(write, registers))
        for decision in (True, False):
            if votes.count(decision) >= self.majority:
                return decision
        raise Timeout("the decision about the transaction depends on a server that does not answer")

    async def finish(self, transaction: str, committed: bool, servers: Sequence[int], forget: bool) -> None:
        """Phase two: send the servers the decision, and send it to silent ones later.  ``forget``: delete the
        decision when all servers know it."""
        told = await settle(
            *(self.at(server, lambda t: t.finish(transaction, committed)) for server in servers)
        )
        left = [server for server, answer in zip(servers, told) if isinstance(answer, Failure)]
        if left:
            self.env.after(AGAIN, self.finish, (transaction, committed, left, forget))
        elif forget:
            self._decided.append(transaction)
            if len(self._decided) >= _FORGET:
                self.env.after(0.0, self._forget, (self._decided,))
                self._decided = []

    async def _forget(self, decided: Sequence[str]) -> None:
        await settle(*(self.at(i, lambda t: t.forget(Decision, decided)) for i in range(len(self.servers))))

    async def recover(self) -> None:
        """Finish transactions whose coordinator has crashed."""
        prepared: dict[str, list[int]] = {}
        found = await settle(*(self.at(i, lambda t: t.in_doubt(PATIENCE)) for i in range(len(self.servers))))
        for server, transactions in enumerate(found):
            for transaction in () if isinstance(transactions, Failure) else transactions:
                prepared.setdefault(transaction, []).append(server)
        for transaction, servers in prepared.items():
            with suppress(Failure):
                # A server that is down may have prepared it too, and must find the decision when it returns.
                await self.finish(transaction, await self.decide(transaction, False), servers, forget=False)


class DistributedTransaction(Transaction):
    """A transaction on any of the servers."""

    def __init__(self, of: DistributedTables) -> None:
        self._of = of
        self._parts: dict[int, Participant] = {}
        """This transaction's part on each server."""
        self._holders: dict[int, list[int]] = {}
        """For each shard, the majority of servers on which its rows are locked."""
        self._holding: dict[int, None] = {}
        """Servers that hold locks: if one fails, the transaction fails."""
        self._rows: dict[Place, Any] = {}
        """The newest copies of the locked rows."""
        self._unsent: dict[Place, Any] = {}
        self._sent: dict[Place, Any] = {}
        self._writers: dict[int, None] = {}
        self._over = self._one_shard = False

    def expect_many_rows(self) -> None:
        # If every server has every row, one majority can lock them all, in fewer round trips.
        self._one_shard = self._of.copies == len(self._of.servers)

    def _shard(self, table: type[Row], key: Key) -> int:
        return 0 if self._one_shard else self._of.shard(table, key)

    async def __aenter__(self) -> DistributedTransaction:
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: object
    ) -> None:
        try:
            if kind is None:
                await self._commit()
        except BaseException as failure:
            error = failure
            raise
        finally:
            self._over = True
            for part in list(self._parts.values()):
                await part.__aexit__(type(error) if error else None, error, None)

    # -- asking servers -------------------------------------------------------------------------------------

    async def _ask(self, server: int, ask: Callable[[Participant], Awaitable[T]]) -> T:
        """Call a server within this transaction.  ``Unreachable``: another server may be used instead."""
        if self._over:
            raise Refused("the transaction is over")
        try:
            if server in self._parts:
                return await ask(self._parts[server])
            return await self._ask_first(server, ask)
        except Conflict, BadArguments:
            raise
        except Failure as failure:
            self._of.is_silent(server)
            if server in self._holding:
                raise Conflict(f"a server that had locks failed: {failure.detail}") from None
            await self._drop(server, failure)
            raise Unreachable(f"server {server} does not answer: {failure.detail}") from None

    async def _ask_first(self, server: int, ask: Callable[[Participant], Awaitable[T]]) -> T:
        """Open a server's part with a statement that waits for no lock.  ``Timeout``: it does not answer
        promptly, which is the only sign of a lost machine."""
        part: Any = await self._of.servers[server].transaction().__aenter__()
        answer: Future[T] = Future(self._of.env)

        async def reach() -> None:
            try:
                found = await ask(part)
            except Failure as failure:
                await part.__aexit__(type(failure), failure, None)
                return answer.fail(failure)
            if answer.done or self._over:  # too late
                return await part.__aexit__(None, None, None)  # type: ignore[no-any-return]
            self._parts[server] = part
            answer.set(found)

        self._of.env.spawn(reach())
        try:
            return await answer.within(AT_ONCE)
        except Timeout as timeout:
            answer.fail(timeout)
            raise

    async def _begin(self, servers: Iterable[int]) -> None:
        """Begin on these servers.  A server that fails is marked as silent and does not take part."""
        new = [server for server in servers if server not in self._parts]
        await settle(*(self._ask(server, lambda t: t.begin()) for server in new))

    async def _drop(self, server: int, failure: Failure) -> None:
        part = self._parts.pop(server, None)
        if part is not None:
            await part.__aexit__(type(failure), failure, None)

    async def _lock(self, shard: int, ask: Callable[[Participant], Awaitable[Mapping[Key, Any]]]) -> None:
        """Read rows from a majority of a shard's servers, and lock them there.  All transactions access the
        servers one after another in the same order, so that those that want the same row queue at the first
        server and cannot deadlock."""
        holders = self._holders.get(shard, [])
        if not holders:
            healthy = len(self._of.servers) - len(self._of.silent) if self._one_shard else 0
            await self._begin(self._of.places(shard)[: max(self._of.majority, healthy)])
        candidates = [*holders] or self._of.places(shard)
        found: list[Mapping[Key, Any]] = []
        problem = Unreachable()
        for server in candidates:
            try:
                if server not in self._parts:
                    await self._ask(server, lambda t: t.begin())
                found.append(await self._ask(server, ask))
            except Unreachable as failure:
                problem = failure
                continue
            self._holding[server] = None
            if server not in holders:
                holders.append(server)
            if len(found) == self._of.majority:
                self._holders[shard] = holders
                return self._keep([*found, *await self._lock_absent(holders, found)])
        raise problem

    async def _lock_absent(
        self, holders: Sequence[int], found: Sequence[Mapping[Key, Any]]
    ) -> list[Mapping[Key, Any]]:
        """A server that missed a row's insertion had nothing to lock, and may be the only one that two
        majorities share.  Claim the row there; returns what these servers have by now."""
        newest, claimed = newest_of(found), []
        for server, rows in zip(holders, found):
            if absent := [row for key, row in newest.items() if key not in rows]:
                marks = [msgspec.structs.replace(row, row_version=0, row_deleted=True) for row in absent]
                claimed.append(await self._ask(server, _claiming(marks)))
        return claimed

    async def _read(
        self, shards: Collection[int], ask: Callable[[Participant], Awaitable[T]]
    ) -> dict[int, T]:
        """The answers by server, including those of a majority for each shard."""
        found: dict[int, T] = {}
        failed: dict[int, Failure] = {}
        while missing := self._missing(shards, found, failed):
            told = await settle(*(self._ask(server, ask) for server in missing))
            for server, answer in zip(missing, told):
                if isinstance(answer, Unreachable):
                    failed[server] = answer
                elif isinstance(answer, Failure):
                    raise answer
                else:
                    found[server] = answer
        return found

    def _missing(
        self, shards: Collection[int], found: Mapping[int, Any], failed: Mapping[int, Failure]
    ) -> list[int]:
        """The servers that must be asked in addition."""
        asked = dict.fromkeys(found)
        for shard in shards:
            able = [server for server in self._of.places(shard) if server not in failed]
            able.sort(key=lambda server: server not in asked)
            if len(able) < self._of.majority:
                raise next(iter(failed.values()))
            asked.update(dict.fromkeys(able[: self._of.majority]))
        return [server for server in asked if server not in found]

    # -- rows -----------------------------------------------------------------------------------------------

    async def get(self, table: type[R], key: Key, *, lock: bool = True) -> R | None:
        return (await self.get_many(table, (key,), lock=lock)).get(key)

    async def get_many(self, table: type[R], keys: Iterable[Key], *, lock: bool = True) -> dict[Key, R]:
        wanted = sorted(dict.fromkeys(keys))
        shards: dict[int, list[Key]] = {}
        for key in wanted:
            if (table, key) not in self._rows:
                shards.setdefault(self._shard(table, key), []).append(key)
        read: dict[Key, Any] = {}
        if lock:
            for shard, some in sorted(shards.items()):
                await self._lock(shard, _getting(copy_of(table), some))
        elif shards:
            unknown = [key for some in shards.values() for key in some]
            found = await self._read(shards, lambda t: t.get_many(copy_of(table), unknown, lock=False))
            read = newest_of(found.values())
        rows = {key: self._rows.get((table, key)) or read.get(key) for key in wanted}
        return {key: plain_row(table, row) for key, row in rows.items() if row and not row.row_deleted}

    async def put(self, *rows: Row) -> None:
        await self._claim(rows)
        for row in rows:
            self._write(row)

    async def insert(self, row: Row) -> bool:
        await self._claim((row,))
        if not self._rows[type(row), key_of(row)].row_deleted:
            return False
        self._write(row)
        return True

    async def claim(self, *rows: R) -> dict[Key, R]:
        await self._claim(rows)
        for row in rows:
            await self.insert(row)
        return await self.get_many(type(rows[0]), map(key_of, rows))

    async def delete(self, table: type[R], key: Key) -> bool:
        row = await self.get(table, key)
        if row is not None:
            self._write(row, deleted=True)
        return row is not None

    async def _claim(self, rows: Iterable[Row]) -> None:
        """Lock rows that are about to be written; missing rows are inserted as deleted ones."""
        wanted: dict[tuple[int, str], list[Any]] = {}
        for row in rows:
            table, key = type(row), key_of(row)
            if (table, key) not in self._rows:
                mark = copy_of(table)(*msgspec.structs.astuple(row), 0, True)
                wanted.setdefault((self._shard(table, key), table_name(table)), []).append(mark)
        for (shard, _), marks in sorted(wanted.items(), key=lambda each: each[0]):
            if self._one_shard and self._holders:  # its earlier locks keep rivals away: ask all at once
                self._keep(await settle(*(self._ask(at, _claiming(marks)) for at in self._holders[0])))
            else:
                await self._lock(shard, _claiming(marks))

    def _keep(self, told: Sequence[Mapping[Key, Any] | Failure]) -> None:
        """Remember the newest copies of rows that a majority has locked."""
        if failure := next((one for one in told if isinstance(one, Failure)), None):
            raise failure
        for row in newest_of(one for one in told if not isinstance(one, Failure)).values():
            self._rows[table_of(row), key_of(row)] = row

    def _write(self, row: Row, *, deleted: bool = False) -> None:
        place = type(row), key_of(row)
        version = self._rows[place].row_version + 1
        copy = copy_of(type(row))(*msgspec.structs.astuple(row), version, deleted)
        self._rows[place] = self._unsent[place] = copy

    async def _send(self) -> None:
        """Send the written rows to all responsive servers that have copies of them."""
        changes: dict[int, list[Any]] = {}
        for (table, key), copy in self._unsent.items():
            shard = self._shard(table, key)
            for server in self._of.places(shard):
                if server in self._holders[shard] or server not in self._of.silent:
                    changes.setdefault(server, []).append(copy)
        self._sent |= self._unsent
        self._unsent = {}
        await self._begin(changes)
        changes = {server: copies for server, copies in changes.items() if server in self._parts}
        told = await settle(*(self._ask(server, _putting(copies)) for server, copies in changes.items()))
        for server, answer in zip(changes, told):
            if not isinstance(answer, Failure):
                self._writers[server] = None
            elif server in self._holding:
                raise answer
            else:
                self._writers.pop(server, None)
                await self._drop(server, answer)

    async def select(
        self, table: type[R], *, limit: int = 1000, after: Key | None = None, **equals: Any
    ) -> Sequence[R]:
        for name in equals:
            if name not in table.__struct_fields__:
                raise TypeError(f"{table.__name__} has no field {name!r}")
        await self._send()
        rows: list[R] = []
        while len(rows) < limit:
            page = await self._page(table, limit, after, equals)
            rows += [row for row in page.values() if row is not None]
            if len(page) < limit:
                break
            after = list(page)[-1]
        return rows[:limit]

    async def _page(
        self, table: type[R], limit: int, after: Key | None, equals: Mapping[str, Any]
    ) -> dict[Key, R | None]:
        """The first keys after ``after`` at which a server has a matching row, with the rows; None for an old
        copy."""
        count = len(self._of.servers)
        start = self._of.env.random.below(count)  # spread the load over the servers
        pages = await self._read(
            [(start + i) % count for i in range(count)],
            lambda t: t.select(copy_of(table), limit=limit, after=after, row_deleted=False, **equals),
        )
        found = [{key_of(row): row for row in page} for page in pages.values()]
        newest = newest_of(found)
        # A key that one server gives and another does not reach is among the first ones of both.
        keys = sorted(newest)[:limit]
        by_server = dict(zip(pages, found))
        rows: dict[Key, R | None] = {
            key: plain_row(table, newest[key]) if self._agreed(table, key, by_server) else None
            for key in keys
        }
        doubtful = [key for key, row in rows.items() if row is None]
        if doubtful:
            for key, row in (await self.get_many(table, doubtful, lock=False)).items():
                if all(getattr(row, name) == value for name, value in equals.items()):
                    rows[key] = row
        return rows

    def _agreed(self, table: type[Row], key: Key, found: Mapping[int, Mapping[Key, Any]]) -> bool:
        """Whether all servers that were asked and have copies of a row returned the same one."""
        places = self._of.places(self._of.shard(table, key))
        copies = [rows.get(key) for server, rows in found.items() if server in places]
        return len({copy and copy.row_version for copy in copies}) == 1

    async def count(self, table: type[R], **equals: Any) -> int:
        count, after = 0, None
        while page := await self.select(table, limit=_PAGE, after=after, **equals):
            count, after = count + len(page), key_of(page[-1])
        return count

    # -- the end ------------------------------------------------------------------------------------------

    async def _commit(self) -> None:
        """Commit on all servers or on none.  ``Conflict``: on none."""
        await self._send()
        of, writers = self._of, list(self._writers)
        readers = [server for server in self._parts if server not in self._writers]
        # Their locks were held until all others were acquired: all values that were read were valid at one
        # moment.
        if any(isinstance(end, Failure) for end in await settle(*map(self._leave, readers))):
            raise Conflict("a server that had locks failed")
        if of.copies == 1 and len(writers) == 1:
            return await self._leave(writers[0])
        if not writers:
            return
        id = f"{of.env.address}/{of.env.now():.6f}/{of.env.random.below(1 << 62):x}"
        votes = await settle(*(self._prepare(server, id) for server in writers))
        if any(isinstance(vote, Failure) and s in self._holding for s, vote in zip(writers, votes)):
            await of.finish(id, False, writers, forget=False)
            raise Conflict("a server could not promise to commit")
        try:
            committed = await of.decide(id, True)
        except Failure as failure:
            raise Timeout(f"the commit's outcome is unknown: {failure.detail}") from None
        await of.finish(id, committed, writers, forget=committed)
        if not committed:
            raise Conflict("the transaction timed out")
        written = [server for server, vote in zip(writers, votes) if not isinstance(vote, Failure)]
        self._tell_missed(written)

    def _tell_missed(self, written: Collection[int]) -> None:
        """Record which servers did not get their copies."""
        missed: dict[int, dict[Place, Any]] = {}
        for (table, key), copy in self._sent.items():
            for server in self._of.places(self._of.shard(table, key)):
                if server not in written:
                    missed.setdefault(server, {})[table, key] = copy
        for server, copies in missed.items():
            self._of.has_missed(server, copies)

    async def _prepare(self, server: int, id: str) -> None:
        try:
            await self._parts[server].prepare(id)
        except Failure as failure:
            await self._drop(server, failure)
            raise
        await self._leave(server)

    async def _leave(self, server: int) -> None:
        """End a server's part, which frees its connection."""
        await self._parts.pop(server).__aexit__(None, None, None)


def _getting(table: type[Row], keys: Sequence[Key]) -> Callable[[Participant], Awaitable[Mapping[Key, Any]]]:
    return lambda t: t.get_many(table, keys)


def _claiming(rows: Sequence[Any]) -> Callable[[Participant], Awaitable[Mapping[Key, Any]]]:
    return lambda t: t.claim(*rows)


def _putting(rows: Sequence[Any]) -> Callable[[Participant], Awaitable[None]]:
    return lambda t: t.put(*rows)


def _replacing(copies: Sequence[Any]) -> Callable[[Participant], Awaitable[None]]:
    """Replace older copies, or insert missing ones."""

    async def replace(t: Participant) -> None:
        there = await t.claim(*copies)
        newer = [copy for copy in copies if there[key_of(copy)].row_version < copy.row_version]
        await t.put(*newer)

    return replace
