"""Questions about data on several machines."""

from __future__ import annotations

from collections.abc import Sequence

from polyarch.evidence.answers.spec import Shown, beside

ANSWERS: dict[str, Sequence[Shown]] = {
    "distributed_database": (
        Shown(
            "A server is lost: what do copies of each row save?",
            "kv", "distributed_database", "copies=1,3,5", ("latency p90", "latency p50"),
            {"servers": "5", "fault": "crash:server-0@0.5", "rate": "50", "duration": "6", "clients": "4"},
        ),
        Shown(
            "What do copies cost while nothing fails?",
            "kv", "distributed_database", "copies=1,3,5", ("latency p50", "messages per operation"),
            {"servers": "5", "rate": "50", "duration": "3", "clients": "4"},
        ),
    ),
    "sharded": (
        Shown(
            "How do balance and throughput change with the number of shards?",
            "kv", "sharded", "shards=1,4,16", ("saturation throughput", "imbalance"),
            {"keys": "1000", "handler-cost": "1ms"},
        ),
    ),
    "chunk_store": (
        beside("kv", "chunk_store", "single_server"),
    ),
}  # fmt: skip
