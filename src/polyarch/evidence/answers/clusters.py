"""Questions about clusters of servers."""

from __future__ import annotations

from collections.abc import Sequence

from polyarch.evidence.answers.spec import Shown, beside

ANSWERS: dict[str, Sequence[Shown]] = {
    "replicated": (
        Shown(
            "How much do more servers help, if the logic is the bottleneck?",
            "shop", "replicated", "servers=1,3", ("saturation throughput", "latency p50"),
            {"service-cost": "0.005", "rate": "20"},
            says="It scales while the logic is the bottleneck: with one to three logic servers, throughput "
            "{saturation throughput:rises}; all of them share one database, switch and front.",
        ),
        beside("shop", "replicated", "three_tier").saying("With several logic servers, {pro}, but {con}."),
    ),
    "highly_available": (
        beside("shop", "highly_available", "three_tier").saying(
            "With every part replicated, {pro}, but {con}."
        ),
    ),
    "application_switch": (
        beside("compute", "application_switch", "transport_switch").saying(
            "All requests pass through one switch: {pro}, but {con}."
        ),
        Shown(
            "Which server should get a request?",
            "compute", "application_switch", "policy=random,round_robin,least_connections",
            ("latency p90",), {"duration": "1.8", "rate": "3000", "blocks": "0"},
            says="p90 latency is {latency p90@0} with a random server, {latency p90@1} with round robin, "
            "and {latency p90@2} with the least busy one.",
        ),
    ),
    "transport_switch": (
        Shown(
            "What if clients use a connection for many requests?",
            "compute", "transport_switch", "requests-each=1,10,100",
            ("latency p90", "messages per operation"),
            {"duration": "1.8", "rate": "3000", "blocks": "0"}, "{} requests on each connection",
            says="The switch chooses a server only once per connection: with 1 to 100 requests on each, "
            "p90 latency {latency p90:rises}.",
        ),
    ),
    "dns_round_robin": (
        Shown(
            "What if resolvers remember answers for longer, and a server dies?",
            "compute", "dns_round_robin", "ttl=0,1,10",
            ("failed", "load_imbalance", "messages per operation"),
            {"duration": "12", "answers": "1", "domains": "50", "fault": "crash:server-0@1-3"},
            "a TTL of {} s",
            says="Clients keep using a dead server's address while it is cached: with a TTL of 0 to 10 s, "
            "failed requests {failed:rise}.",
        ),
    ),
    "service_mapping": (
        Shown(
            "Partition, replicate or cache, depending on the share of reads?",
            "kv", ",".join(f"service_mapping:mapping={how}" for how in ("partition", "replicate", "cache")),
            "reads=0.5,0.9,0.99", ("saturation throughput", "latency p50"), {}, "a share of {} of reads",
            says="Copies and caches help only reads: if half of the operations write, partitions handle "
            "{saturation throughput@0}, replicas {1.saturation throughput@0} and caches {2.saturation "
            "throughput@0}.",
        ),
    ),
}  # fmt: skip
