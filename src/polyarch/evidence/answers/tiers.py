"""Questions about tiers."""

from __future__ import annotations

from collections.abc import Sequence

from polyarch.evidence.answers.spec import Shown, beside

ANSWERS: dict[str, Sequence[Shown]] = {
    "three_tier": (
        beside("shop", "three_tier", "client_server").saying(
            "Each tier costs a round trip and gives the work another machine: the median request takes "
            "{latency p50:times} as long as on one server. The three machines answer "
            "{saturation throughput:times} its load, and are then limited by {limit}."
        ),
    ),
    "two_tier": (
        Shown(
            "Which split is best, by distance of the server?  The client has (a) only the screen, (b) the "
            "user interface, (c) also the checks, (d) all logic, or (e) also a cache",
            "kv", ",".join(f"two_tier:split={split}" for split in "abcde"), "latency=0.1ms,100ms",
            ("latency p50", "messages per operation"), {"duration": "1.8"}, "links of {}",
            names=("a: terminal", "b: forms", "c: forms with checks", "d: fat client",
                   "e: d with a cold cache"),
            says="The wrong split multiplies the round trips: over links of 100 ms, an operation takes "
            "{latency p50} on a terminal, {1.latency p50} with forms, and {3.latency p50} on a fat "
            "client that fetches every row.",
        ),
        Shown(
            "Over links of 100 ms, how much does the client's cache help if it reads the same ten keys?",
            "kv", "two_tier:split=e,two_tier:split=b", "keep=0,1,10", ("latency p50", "stale_reads"),
            {"latency": "100ms", "keys": "10", "reads": "0.95", "duration": "18"}, "rows kept for {} s",
            names=("e: fat client with a cache", "b: forms"),
            says="A fat client that keeps rows for 10 s has a median latency of {latency p50}, against "
            "{1.latency p50} with forms; the price is {stale_reads} stale reads.",
        ),
    ),
}  # fmt: skip
