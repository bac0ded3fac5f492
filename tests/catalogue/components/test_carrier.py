"""Links of real components can be disturbed though their protocol is not ours."""

from __future__ import annotations

import time
from typing import Any

import pytest
from asyncpg.exceptions import ConnectionDoesNotExistError

from polyarch.catalogue.components.nats import NatsQueue
from polyarch.catalogue.components.nats_server import NatsServer
from polyarch.catalogue.components.postgres_tables import connect
from polyarch.catalogue.components.postgresql import PostgresServer
from polyarch.core.errors import Failure
from polyarch.core.records import Record
from polyarch.runtimes.links.carrier import Carrier
from polyarch.runtimes.links.rules import Rule

pytestmark = pytest.mark.local


def rule(**what: Any) -> Rule:
    return Rule(sources=("logic-0",), targets=("data-0",), **what)


def test_a_database_is_late_or_silent_for_one_process_only(local: Any, postgresql: PostgresServer) -> None:
    async def run() -> None:
        carrier = Carrier(local.janitor, local.janitor.folder / "carried")
        logic, other = [
            await connect((await carrier.entrance(source, "data-0", postgresql.entrance)).address)
            for source in ("logic-0", "other-0")
        ]
        await logic.execute("create table carried (x int)")

        async def took(connection: Any) -> float:
            begin = time.monotonic()
            await connection.execute("select 1")
            return time.monotonic() - begin

        await carrier.disturb([rule(delay=0.5)])
        assert await took(logic) > 0.5
        assert await took(other) < 0.5
        await carrier.disturb([Rule(sources=("data-0",), targets=("logic-0",), mute=1)])
        with pytest.raises(ConnectionDoesNotExistError):
            await logic.execute("insert into carried values (1)")
        assert await other.fetchval("select count(*) from carried") == 1
        await other.execute("drop table carried")
        other.terminate()

    local.run(run())


class Job(Record):
    order: str


def test_a_queue_cannot_be_reached_when_its_link_is_cut(local: Any) -> None:
    async def run() -> None:
        carrier = Carrier(local.janitor, local.janitor.folder / "queue-carried")
        server = NatsServer()
        await server.start(local.janitor, local.janitor.folder / "queue-real")
        entrance = await carrier.entrance("logic-0", "data-0", server.entrance)
        queue = NatsQueue(entrance.address, ack_wait=1.0, time_limit=1.0)
        await queue.publish("topic", Job(order="1"), id="1")
        await carrier.disturb([rule(loss=1)])
        with pytest.raises(Failure):
            await queue.publish("topic", Job(order="2"), id="2")
        await queue.close()
        await server.stop()

    local.run(run())
