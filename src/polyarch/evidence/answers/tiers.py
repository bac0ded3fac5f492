"""Questions about tiers."""

from __future__ import annotations

from collections.abc import Sequence

from polyarch.evidence.answers.spec import Shown, beside

ANSWERS: dict[str, Sequence[Shown]] = {
    "three_tier": (beside("shop", "three_tier", "client_server"),),
    "two_tier": (
        Shown(
            "Which split is best, by distance of the server?",
            "kv", ",".join(f"two_tier:split={split}" for split in "abcde"), "latency=0.1ms,100ms",
            ("latency p50", "messages per operation"), {"duration": "1.8"}, "links of {}",
        ),
    ),
}  # fmt: skip
