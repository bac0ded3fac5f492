"""Decodes what real clients and Apache Kafka 4.1 have sent.  ``tests/kafka`` captures it."""

import gzip
import json
from collections import defaultdict
from pathlib import Path

import pytest

from polyarch.runtimes.links.protocols.kafka import Kafka
from polyarch.runtimes.links.protocols.known import decoder_for

NAMES = ["java-classic", "java-consumer", "librdkafka-classic", "librdkafka-consumer", "go-classic"]


@pytest.mark.parametrize("size", [7, 1 << 16])
@pytest.mark.parametrize("name", NAMES)
def test_a_message_is_produced_delivered_and_committed(name, size):
    captured = json.loads(
        gzip.decompress((Path(__file__).parent / f"stored/kafka/{name}.json.gz").read_bytes())
    )
    decoders, calls = defaultdict(Kafka), []
    for connection, from_client, text in captured:
        data = bytes.fromhex(text)
        assert connection in decoders or decoder_for(data) is Kafka
        for at in range(0, len(data), size):
            pieces = decoders[connection].feed(data[at : at + size], from_client)
            calls += ["delivery" if piece.delivers else piece.name for piece in pieces if not piece.polls]
    assert [*dict.fromkeys(filter(None, calls))] == [f"Produce {name}", "delivery", "OffsetCommit"]
    assert calls.count("delivery") == 1
    assert any(decoder.joins_until for decoder in decoders.values())
    groups = [group for group, _ in {member for decoder in decoders.values() for member in decoder.members}]
    assert groups == ([name] if name.endswith("classic") else [])
