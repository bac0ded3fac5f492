"""Questions about data on several machines."""

from __future__ import annotations

from collections.abc import Sequence

from polyarch.evidence.answers.spec import Shown, beside

ANSWERS: dict[str, Sequence[Shown]] = {
    "distributed_database": (
        Shown(
            "What do copies cost while nothing fails?",
            "kv", "distributed_database", "copies=1,3,5",
            ("mean latency of put", "mean latency of get", "messages per operation"),
            {"servers": "5", "rate": "50", "duration": "3", "clients": "4"},
            says="Copies must agree before a client is answered: from one to five copies of each row, the "
            "latency of a write {mean latency of put:rises}, and an operation then takes "
            "{messages per operation} messages.",
        ),
        Shown(
            "A server is lost: what do copies of each row save?",
            "kv", "distributed_database", "copies=1,3,5", ("latency p90", "latency p50"),
            {"servers": "5", "fault": "crash:server-0@0.5", "rate": "50", "duration": "2", "clients": "4"},
            says="After the loss of a server, p90 latency is {latency p90@0} with one copy of each row, "
            "and {latency p90@1} with three.",
        ),
    ),
    "sharded": (
        Shown(
            "How do balance and throughput change with the number of shards?",
            "kv", "sharded", "shards=1,4,16", ("saturation throughput", "imbalance"),
            {"keys": "1000", "handler-cost": "1ms"},
            says="Shards give throughput, and cost machines and an uneven load: from 1 to 16 machines "
            "throughput {saturation throughput:rises}, and the busiest one has {imbalance} times the "
            "mean load.",
        ),
    ),
    "chunk_store": (
        Shown(
            "Each chunk has three copies: how much must one server hold, and what does a write cost?",
            "kv", "chunk_store,single_server", "nodes=3,9,27",
            ("fullest_share", "latency p50", "messages per operation"),
            {"keys": "1000", "reads": "0", "swaps": "0", "rate": "500", "duration": "3"}, "{} chunk servers",
            says="Spreading gives capacity: with 27 servers the fullest one holds only {fullest_share} of "
            "the data. The price, at any size, is asking the master and writing three copies: a "
            "write takes {latency p50} instead of {1.latency p50} on a single server.",
        ),
        beside("kv", "chunk_store", "single_server").saying(
            "With three copies of each chunk it survives the loss of {spare}, but it still stops without "
            "{vital}."
        ),
    ),
}  # fmt: skip
