"""Questions about overlays."""

from __future__ import annotations

from collections.abc import Sequence

from polyarch.evidence.answers.spec import CRASHES, CRASHING, DEAD, SIZES, STABLE, Shown


def _structured(name: str) -> tuple[Shown, ...]:
    """Questions about all overlays that route to keys."""
    return (
        Shown(
            "How do the costs of lookups and upkeep grow with the number of peers?",
            "lookup", name, SIZES,
            ("hops", "messages per operation", "links", "upkeep", "neighbours"), STABLE,
        ),
        Shown(
            "What if peers constantly join and crash?",
            "lookup", name, "churn=poisson:1:crash,poisson:4:crash,poisson:16:crash",
            ("success", "timeouts", "latency p90", "hops", "upkeep"), {**STABLE, "nodes": "64"}, CRASHING,
        ),
        Shown(
            "What if some of the peers fail at once?",
            "lookup", name, CRASHES, ("success", "timeouts", "latency p90", "hops"),
            {**STABLE, "nodes": "64"}, DEAD,
        ),
        Shown(
            "What does a key-value store on it lose while peers join and leave?",
            "kv", name, "churn=poisson:1:crash,poisson:4:crash",
            ("lost_keys", "stale_reads", "failed", "unknown", "timeouts", "copies", "upkeep"),
            {"nodes": "32", "duration": "9", "rate": "50"}, CRASHING,
        ),
    )  # fmt: skip


def _epidemic(name: str, *more: Shown) -> tuple[Shown, ...]:
    """Questions about all broadcast protocols."""
    return (
        *more,
        Shown(
            "How do the cost and duration of a delivery grow with the number of peers?",
            "broadcast", name, SIZES, ("copies_per_delivery", "seconds_to_last", "coverage"),
        ),
        Shown(
            "What if some of the peers fail at once?",
            "broadcast", name, CRASHES, ("coverage", "copies_per_delivery"), {"nodes": "64"}, DEAD,
        ),
    )  # fmt: skip


_SEARCH = ("success", "coverage", "messages_per_hit", "duplicates")

ANSWERS: dict[str, Sequence[Shown]] = {
    "flooding": (
        Shown(
            "How many keys does a time to live find, and at what cost?",
            "lookup", "flooding", "ttl=1,2,3,4,5,6", _SEARCH, {**STABLE, "nodes": "200"},
        ),
        Shown(
            "How much do copies of a key help?",
            "lookup", "flooding", "copies=1,4,16", _SEARCH, {**STABLE, "nodes": "200", "ttl": "3"},
        ),
        Shown(
            "A fifth fails by accident, or the best connected fifth is attacked, without "
            "repairs: which graph holds together?",
            "lookup", "flooding:graph=random,flooding:graph=scale-free",
            "fault=crash:20%:peer@0.1,crash:best:20%:peer@0.1", ("largest_component", "success"),
            {**STABLE, "nodes": "200", "repair": "0"},
        ),
    ),
    "random_walk": (
        Shown(
            "What does a search for a rare key cost, compared with a flood?",
            "lookup", "flooding,random_walk", "copies=1,4,16",
            ("messages_per_hit", "latency p90", "success", "hops"), {**STABLE, "nodes": "200"},
        ),
        Shown(
            "How much do more walkers help?",
            "lookup", "random_walk", "walkers=1,4,16,64", ("latency p50", "messages_per_hit", "success"),
            {**STABLE, "nodes": "200"},
        ),
    ),
    "static_peers": (
        Shown(
            "What does it cost to know all peers?",
            "lookup", "static_peers,chord:formation=converged", SIZES,
            ("hops", "links", "upkeep", "imbalance"),
        ),
        Shown(
            "What if some of the peers fail at once, without repairs of the tables?",
            "lookup", "static_peers", CRASHES, ("timeouts", "latency p90", "success"), {"nodes": "64"},
            DEAD,
        ),
    ),
    "ring_overlay": (
        Shown(
            "What does it cost to know only one's neighbours?",
            "lookup", "ring_overlay,chord", SIZES, ("hops", "upkeep", "latency p90", "links"), STABLE,
        ),
    ),
    "central_index": (
        Shown(
            "How does a single index perform, by number of peers?",
            "lookup", "central_index,chord", SIZES, ("messages per operation", "imbalance", "latency p90"),
            STABLE,
        ),
        Shown(
            "What if the index is down during a load of two seconds?",
            "lookup", "central_index", "fault=crash:index@0-0.2,crash:index@0-0.5,crash:index@0-1",
            ("success", "failed"), {"duration": "6"}, "the index down for {} s",
        ),
    ),
    "chord": _structured("chord"),
    "pastry": _structured("pastry"),
    "kademlia": _structured("kademlia"),
    "encrypted_chord": (
        Shown(
            "What does sealing every message cost, compared with unencrypted Chord?",
            "lookup", "chord,encrypted_chord", "nodes=16,64",
            ("bytes per operation", "messages per operation", "latency p90", "handshakes"),
        ),
    ),
    "cyclon": _epidemic("cyclon"),
    "hyparview": _epidemic("hyparview"),
    "scamp": _epidemic("scamp"),
    "gossip": _epidemic(
        "gossip",
        Shown(
            "To how many others must each peer send a message so that it reaches all?",
            "broadcast", "gossip", "fanout=1,2,4,8", ("coverage", "copies_per_delivery"), {"nodes": "128"},
            "a fanout of {}",
        ),
    ),
    "anti_entropy": _epidemic(
        "anti_entropy",
        Shown(
            "Which is best: push, pull, or both?",
            "broadcast", "anti_entropy", "style=push,pull,push-pull",
            ("seconds_to_last", "messages_per_delivery", "coverage"), {"nodes": "64"},
        ),
    ),
    "rumour_mongering": _epidemic(
        "rumour_mongering",
        Shown(
            "After how many useless contacts may a peer stop, so that a message reaches all?",
            "broadcast", "rumour_mongering", "k=1,2,3,4",
            ("coverage", "copies_per_delivery", "seconds_to_last"),
            {"nodes": "64"},
        ),
    ),
    "averaging": (
        Shown(
            "How do lost messages affect the result?",
            "aggregate", "averaging",
            "fault=loss:1%@0-9,loss:10%@0-9,loss:50%@0-9", ("error", "spread"),
            {"nodes": "64", "duration": "27"}, "{} of the messages lost",
        ),
    ),
    "swim": (
        Shown(
            "How do load and detection time change with the number of members?",
            "membership", "swim", SIZES, ("messages_per_period", "detection_s", "wrongly_dead"),
            {**STABLE, "fault": "crash:4:peer@1-12", "duration": "39"},
        ),
        Shown(
            "How often do lost messages make living members look dead, with and without suspicion?",
            "membership", "swim:suspicion=0,swim:suspicion=3",
            "fault=loss:1%@0-9,loss:10%@0-9,loss:30%@0-9",
            ("wrongly_dead", "messages_per_period", "suspicions"),
            {**STABLE, "nodes": "32", "duration": "27"}, "{} of the messages lost",
        ),
    ),
    "multicast": (
        Shown(
            "What does a tree save, compared with flooding over the same overlay?",
            "broadcast", "multicast:spread=tree,multicast:spread=flood", "nodes=16,64,128",
            ("copies_per_delivery", "seconds_to_last", "stress_most", "upkeep"), STABLE,
        ),
        Shown(
            "What if some of the peers fail at once?",
            "broadcast", "multicast:spread=tree,multicast:spread=flood", CRASHES,
            ("coverage", "seconds_to_last"), {**STABLE, "nodes": "64"}, DEAD,
        ),
    ),
    "two_computers": (
        Shown(
            "What if a computer does nothing while it waits for the other one?",
            "compute", "two_computers:waiting=serve,two_computers:waiting=hold", "rate=10,100",
            ("failed", "unknown", "latency p50"), {"duration": "9"},
        ),
    ),
}  # fmt: skip
