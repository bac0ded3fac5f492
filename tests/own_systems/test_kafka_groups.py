"""Which of Kafka's groups have a backlog."""

import pytest

from polyarch.own_systems.products.catalogue.kafka.broker import Broker, Group, string
from polyarch.runtimes.links.protocols.kafka import Fields


class Listing(Broker):
    """A broker with one group of each kind, named after it."""

    def __init__(self, *kinds):
        self.kinds = kinds

    def _ask(self, request, body=b""):
        groups = b"".join(string(kind) * 2 for kind in self.kinds)
        return Fields(bytes(2) + len(self.kinds).to_bytes(4) + groups, flexible=False, header=0)

    def _group(self, name, partitions):
        return Group([], {}, is_joining=False)


def test_the_groups_of_kafka_streams_are_awaited():
    assert list(Listing("consumer", "connect", "streams").groups([])) == ["consumer", "streams"]


def test_a_share_group_is_not_taken_for_an_empty_backlog():
    with pytest.raises(ValueError, match="the backlog of the share group share cannot be read"):
        Listing("consumer", "share").groups([])
