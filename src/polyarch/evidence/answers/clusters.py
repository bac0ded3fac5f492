"""Questions about clusters of servers."""

from __future__ import annotations

from collections.abc import Sequence

from polyarch.evidence.answers.spec import Shown, beside

ANSWERS: dict[str, Sequence[Shown]] = {
    "replicated": (
        beside("shop", "replicated", "three_tier"),
        Shown(
            "How much do more servers help, if the logic is the bottleneck?",
            "shop", "replicated", "servers=1,3", ("saturation throughput", "latency p50"),
            {"service-cost": "0.005", "rate": "20"},
        ),
    ),
    "application_switch": (
        Shown(
            "Which server should get a request?",
            "compute", "application_switch", "policy=random,round_robin,least_connections",
            ("latency p90",), {"duration": "1.8", "rate": "3000", "blocks": "0"},
        ),
        beside("compute", "application_switch", "transport_switch"),
    ),
    "transport_switch": (
        Shown(
            "What if clients use a connection for many requests?",
            "compute", "transport_switch", "requests-each=1,10,100",
            ("latency p90", "messages per operation"),
            {"duration": "1.8", "rate": "3000", "blocks": "0"}, "{} requests on each connection",
        ),
    ),
    "dns_round_robin": (
        Shown(
            "What if resolvers remember answers for longer, and a server dies?",
            "compute", "dns_round_robin", "ttl=0,1,10",
            ("failed", "load_imbalance", "messages per operation"),
            {"duration": "12", "answers": "1", "domains": "50", "fault": "crash:server-0@1-3"},
            "a TTL of {} s",
        ),
    ),
    "service_mapping": (
        Shown(
            "Partition, replicate or cache, depending on the share of reads?",
            "kv", ",".join(f"service_mapping:mapping={how}" for how in ("partition", "replicate", "cache")),
            "reads=0.5,0.9,0.99", ("saturation throughput", "latency p50"), {}, "a share of {} of reads",
        ),
    ),
}  # fmt: skip
