"""Questions about clusters of servers."""

from __future__ import annotations

from collections.abc import Sequence

from polyarch.evidence.answers.spec import Shown, beside, losses

ANSWERS: dict[str, Sequence[Shown]] = {
    "replicated": (
        Shown(
            "How much do more logic servers help, if each request takes one of them 1 ms?",
            "shop", "replicated", "servers=1,4,8", ("saturation throughput",),
            {"service-cost": "0.001", "rate": "20", "duration": "1", "rounds": "1"}, "{} logic servers",
            says="It stops scaling at the one database that all logic servers share: throughput is "
            "{saturation throughput@0} with one of them, {saturation throughput@1} with four, and "
            "{saturation throughput} with eight.",
        ),
        losses(
            "shop", "replicated", "three_tier",
            "It keeps working after the loss of {spare}, but stops without {vital}.",
        ),
    ),
    "highly_available": (
        # With sagas, three tiers reach their maximum only by not shipping most orders.
        Shown(
            "What does it gain and cost, compared with three tiers, if both commit checkouts in batches?",
            "shop", "highly_available,three_tier", "",
            ("cores", "mean latency of checkout", "mean latency of product", "messages per operation",
             "saturation throughput", "throughput per core"), {"checkout": "batched"},
            says="To keep working after the loss of {spare}, it needs {cores} cores where three unreplicated "
            "tiers need {1.cores}, and a checkout takes {mean latency of checkout:times} as long.",
        ),
    ),
    "application_switch": (
        beside("compute", "application_switch", "transport_switch").saying(
            "Every request passes through one switch: the service keeps working after the loss of {spare}, "
            "but stops completely without {vital}."
        ),
        Shown(
            "Which server should get a request?",
            "compute", "application_switch", "policy=random,round_robin,least_connections",
            ("latency p90",), {"duration": "1.8", "rate": "3000", "blocks": "0"}, "{}",
            says="p90 latency is {latency p90@0} with a random server, {latency p90@1} with round robin, "
            "and {latency p90@2} with the least busy one.",
        ),
    ),
    "transport_switch": (
        Shown(
            "Clients keep their connections open: how evenly are four servers loaded?",
            "compute", "transport_switch,application_switch", "clients=2,5,32", ("load_imbalance",),
            {"duration": "0.9", "blocks": "0"}, "{} connections",
            says="A transport-layer switch balances connections, not requests, so a few long-lived ones load "
            "the servers unevenly: with five, the busiest server gets {load_imbalance@1} times the mean "
            "load, against {1.load_imbalance@1} times behind a switch that balances each request.",
        ),
    ),
    "dns_round_robin": (
        Shown(
            "What if resolvers remember answers for longer, and a server dies?",
            "compute", "dns_round_robin", "ttl=0,1,10",
            ("failed", "load_imbalance", "messages per operation"),
            {"duration": "4", "answers": "1", "domains": "50", "fault": "crash:server-0@1-3"},
            "a TTL of {} s",
            says="Clients keep using a dead server's address while it is cached: with a TTL of 10 s, "
            "{failed} requests fail in the two seconds for which one of four servers is down.",
        ),
    ),
    "service_mapping": (
        Shown(
            "Partition, replicate or cache, depending on the share of reads?",
            "kv", ",".join(f"service_mapping:mapping={how}" for how in ("partition", "replicate", "cache")),
            "reads=0.5,0.9,0.99", ("saturation throughput",),
            columns=("50 % reads", "90 % reads", "99 % reads"),
            says="Replicas and caches relieve only reads, so writes limit them: if half of the operations "
            "are writes, partitions handle {saturation throughput@0}, replicas "
            "{1.saturation throughput@0} and caches {2.saturation throughput@0}.",
        ),
    ),
}  # fmt: skip
