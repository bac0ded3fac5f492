"""Dead consumers are removed only from a broker that belongs to the run."""

import asyncio
from types import SimpleNamespace
from unittest import mock

import pytest

from polyarch.own_systems.instruments.operations import Connection
from polyarch.own_systems.products.catalogue.kafka import members
from polyarch.own_systems.products.catalogue.kafka.broker import Group
from polyarch.own_systems.products.catalogue.kafka.feed import Kafka


@pytest.mark.parametrize(("shared", "expected"), [("", [{("shipping", "dead")}]), ("it is yours", [])])
def test_only_the_members_of_the_dead_process_are_removed(monkeypatch, shared, expected):
    class Sandbox:
        description = SimpleNamespace(services=[SimpleNamespace(name="kafka", what="Kafka")])

        async def connections(self):
            links = ("a-0", "kafka-0", "dead"), ("a-1", "kafka-0", "alive"), ("a-0", "example.com", "outside")
            return [
                Connection(1, *ends, 9092, "", None, 0, members=(("shipping", name),))
                for *ends, name in links
            ]

        async def why_shared(self, process, port):
            return shared

        async def door(self, service, port):
            return "door"

    removed, memberships = [], members.Memberships()
    monkeypatch.setattr(members, "_remove", lambda path, those: removed.append(those))
    asyncio.run(memberships.note(Sandbox(), "a-0"))
    asyncio.run(memberships.end(Sandbox()))
    assert removed == expected


def test_nothing_waits_for_a_group_that_only_the_tests_have():
    feed, partition = Kafka("kafka", "", ("", "")), ("orders", 0)
    broker = feed.open[""] = mock.Mock(waiting=lambda *_: [(partition, 1)])
    broker.partitions.return_value = [partition, ("results", 0)]
    broker.groups.return_value = {"shipping": Group([], {partition: 1}, False)}
    assert [*feed._backlog()] == ["shipping"]
    broker.groups.return_value |= {"tests": Group([], {("results", 0): 1}, False)}
    for group in "tests", "shipping":
        feed.leave_out(group)
    assert [*feed._backlog()] == ["shipping"]
    assert feed.unconsumed == ["results"]
