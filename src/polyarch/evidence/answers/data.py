"""Questions about data on several machines."""

from __future__ import annotations

from collections.abc import Sequence

from polyarch.evidence.answers.spec import Shown, beside

ANSWERS: dict[str, Sequence[Shown]] = {
    "distributed_database": (
        Shown(
            "What do copies cost while nothing fails?",
            "kv", "distributed_database", "copies=1,3,5", ("latency p50", "messages per operation"),
            {"servers": "5", "rate": "50", "duration": "3", "clients": "4"},
            says="Copies must agree before a client is answered: with one to five copies of each row, "
            "median latency {latency p50:rises}, and an operation then takes {messages per operation} "
            "messages.",
        ),
        Shown(
            "A server is lost: what do copies of each row save?",
            "kv", "distributed_database", "copies=1,3,5", ("latency p90", "latency p50"),
            {"servers": "5", "fault": "crash:server-0@0.5", "rate": "50", "duration": "6", "clients": "4"},
            says="After the loss of a server, p90 latency is {latency p90@0} with one copy of each row, "
            "and {latency p90@1} with three.",
        ),
    ),
    "sharded": (
        Shown(
            "How do balance and throughput change with the number of shards?",
            "kv", "sharded", "shards=1,4,16", ("saturation throughput", "imbalance"),
            {"keys": "1000", "handler-cost": "1ms"},
            says="With 1 to 16 shards, each on its own machine, throughput {saturation throughput:rises}; "
            "the price is imbalance, for the busiest shard has {imbalance} times the mean load.",
        ),
    ),
    "chunk_store": (
        beside("kv", "chunk_store", "single_server").saying(
            "An operation takes {messages per operation} messages instead of {1.messages per "
            "operation} on a single server; {pro}, but {con}."
        ),
    ),
}  # fmt: skip
