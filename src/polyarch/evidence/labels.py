"""Plain names for the figures in the tables of answers."""

from __future__ import annotations

from polyarch.report.effects import plain

SHARES = frozenset({
    "cold_share", "concurrent_share", "double_spent", "duplicates", "forks", "fullest_share",
    "largest_component", "revenue",
    "side_1_answered get", "side_1_answered put", "side_2_answered get", "side_2_answered put",
    "waiting_paid_share",
})  # fmt: skip
"""Figures between 0 and 1."""

_LABELS = {
    "backlog growth at saturation": "accepted work that piles up at the maximum",
    "concurrent_share": "pairs of events that vectors show to be concurrent",
    "copies": "copies of each key",
    "copies_per_delivery": "copies that a peer receives",
    "coverage": "living peers reached",
    "detection_s": "time until a crashed member is declared dead",
    "duplicates": "messages that are duplicates",
    "error": "error of the estimated mean",
    "forged_copies": "clients with a forged file",
    "forks": "blocks lost in forks",
    "fullest_share": "data on the fullest server",
    "hops": "hops per lookup",
    "imbalance": "load of the busiest node, relative to the mean",
    "lamport_bytes": "Lamport clock in a message",
    "last_client_s": "slowest download",
    "links": "addresses that a peer stores",
    "load_imbalance": "load of the busiest server, relative to the mean",
    "longest_chain": "longest chain of causally related events",
    "lost_events": "acknowledged events that are lost",
    "mean latency of get": "mean latency of a read",
    "mean latency of put": "mean latency of a write",
    "mean latency of transfer": "mean latency of a transfer",
    "mean_wait_s": "mean wait for entry",
    "messages_per_change": "messages per election",
    "messages_per_hit": "messages per successful search",
    "messages_per_period": "messages per member and period",
    "origin_load": "requests that reach the origin",
    "origin_share": "bytes sent by the origin",
    "refused_share": "requests refused",
    "repair_traffic": "repair traffic, relative to the files' size",
    "revenue": "attacker's share of the chain",
    "saturation throughput": "maximum throughput",
    "side_1_answered get": "reads answered, minority side",
    "side_1_answered put": "writes answered, minority side",
    "side_2_answered get": "reads answered, majority side",
    "side_2_answered put": "writes answered, majority side",
    "limit": "limited by",
    "spare": "keeps working without",
    "staleness_s": "greatest age of an outdated answer",
    "stampede": "simultaneous fetches of one object",
    "stress_most": "copies over the busiest peer's link",
    "success": "lookups that succeed",
    "superpeer_load": "load of a superpeer, relative to a leaf",
    "throughput per core": "maximum throughput per core",
    "timeouts": "dead peers tried per lookup",
    "unknown": "operations that time out",
    "upkeep": "upkeep of each peer",
    "vector_bytes": "vector clock in a message",
    "vital": "stops completely without",
    "wait_s": "mean wait of an ordinary user's task",
    "wasted": "work done, relative to the necessary work",
    "wrong": "jobs with a wrong result",
}


def label(figure: str) -> str:
    """The heading of a figure's rows."""
    return _LABELS.get(figure) or plain(figure)
