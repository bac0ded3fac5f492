"""The names and units of figures in sentences and tables."""

import re

from polyarch.report.figures import Figure

_PLAIN = {
    "cold_share": "share of cold starts",
    "cold_p50_ms": "median latency with a cold start",
    "cold_p99_ms": "p99 latency with a cold start",
    "warm_p99_ms": "p99 latency without one",
    "gb_seconds": "paid GB-seconds",
    "gb_seconds_of_a_server": "GB-seconds of a server",
    "cost_ratio": "cost relative to a server",
    "break_even_rate": "rate above which a server is cheaper",
    "waiting_paid_share": "share paid for waiting",
    "failed": "failed operations",
    "unknown": "operations of unknown outcome",
    "latency p50": "median latency",
    "latency p90": "p90 latency",
    "latency p99": "p99 latency",
    "latency max": "maximum latency",
    "sessions_lost": "lost sessions",
    "side_1_answered put": "share of writes answered on the smaller side",
    "side_1_answered get": "share of reads answered on the smaller side",
    "side_2_answered put": "share of writes answered on the other side",
    "largest_component": "share that is still connected",
    "missing": "missing events",
    "repeated": "repeated events",
    "reordered": "reordered events",
    "reordered_in_key": "events reordered within their key",
    "outdated": "share of outdated answers",
    "found_share": "share found in caches",
    "last_client_s": "time until the last client has the file",
    "first_client_s": "time until the first client has the file",
    "seconds_to_last": "time until the last member has the message",
    "drain_s": "time until the last event is processed",
    "worst_region_ms": "median latency of the worst region",
    "in_doubt_longest_s": "time in doubt",
    "longest_time_without_s": "time without a leader",
    "sum_s": "time of a sum",
    "wait_s": "time that tasks wait",
    "selfish_wait_s": "time that tasks of the selfish user wait",
    "agreed_again_after_s": "time until the copies agree again",
    "sessions_held": "sessions that a server holds",
    "double_spent": "share of attacks that succeed",
    "wrongly_dead": "living members declared dead",
    "wrong": "share of wrong answers",
    "wasted": "tasks assigned per necessary task",
    "banned": "liars caught",
    "questions": "queries per request",
    "payload": "bytes per survey",
    "home_payload": "bytes per survey on the home's link",
    "call_us": "time of a call",
    "intruders_done": "hostile programs that were not stopped",
    "free_riders_s": "time until free riders have the file",
    "strategic_s": "time until strategic clients have the file",
    "givers_s": "time until the other clients have it",
}
"""Phrases for figures whose names are not clear enough; the others are called by their names."""
_UNITS = {"_s": "s", "_ms": "ms", "_us": "us", "_bytes": "bytes"}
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


def plain(name: str) -> str:
    """The name of a figure in sentences: ``hops``, ``median latency``."""
    return _PLAIN.get(name) or re.sub(r"_[mu]?s$", "", name).replace("_", " ")


def unit_of(figure: Figure) -> str:
    """The unit of an architecture's own metric, which is part of its name."""
    ending = re.search(r"(?<!_of)_([mu]?s|bytes)$", figure.name)
    return figure.unit or (_UNITS[ending[0]] if ending else "")


def label(figure: str) -> str:
    """The full name of a figure, which can stand alone."""
    return _LABELS.get(figure) or plain(figure)
