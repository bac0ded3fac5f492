"""Questions about work divided into pieces, for volunteers and clusters."""

from __future__ import annotations

from polyarch.evidence.answers.spec import Shown

_SHORT = {"duration": "15", "rounds": "2"}
_TIMED = {"clients": "1", "duration": "60", "rounds": "5"}
"""One count after another, with the 20 that a median needs in each round."""


def _stragglers(name: str, nodes: str) -> Shown:
    return Shown(
        "Some computers take ten times as long: how much do backup tasks help, and what do they cost?",
        "words", f"{name}:backup=0,{name}:backup=2", "slow=0,1,4", ("latency p50", "latency max", "wasted"),
        {**_TIMED, "nodes": nodes}, "{} slow ones",
        names=("no backup tasks", "backup tasks"),
        says="The slowest computer holds up the whole job: with four slow ones the median job takes "
        "{latency p50}, and {1.latency p50} with backup tasks, which do {1.wasted} times the "
        "necessary work.",
    )  # fmt: skip


ANSWERS = {
    "volunteers": (
        Shown(
            "Four of 20 volunteers agree on the same lie: how many jobs of ten pieces are wrong, by quorum?",
            "words", "volunteers", "quorum=1,2,3", ("wrong", "wasted"),
            {**_SHORT, "liars": "4"}, "{} matching results",
            says="Volunteers can lie, and one false piece of ten spoils a job: if a fifth of them collude, "
            "{wrong@0} of the jobs are wrong without cross-checks, and still {wrong} if three results must "
            "match, which takes {wasted} times the necessary work.",
        ),
        Shown(
            "What if the project checks some results itself instead?",
            "words", "volunteers", "checks=0,0.05,0.2", ("wrong", "banned"),
            {**_SHORT, "liars": "4", "quorum": "1"}, "a share of {} checked",
            says="If it checks a fifth of the results, the share of wrong counts {wrong:rises}, and "
            "{banned} liars are caught.",
        ),
        _stragglers("volunteers", "20"),
        Shown(
            "What if volunteers constantly join and crash?",
            "words", "volunteers", "churn=poisson:0.5:volunteer:crash,poisson:4:volunteer:crash",
            ("latency p50", "wasted", "failed"), {**_TIMED, "duration": "12"}, "{} crashes a second",
            says="With 0.5 to 4 crashes a second, median latency {latency p50:rises}, and {failed} jobs "
            "fail.",
        ),
    ),
    "map_reduce": (
        _stragglers("map_reduce", "10"),
        Shown(
            "How much do more workers accelerate it?",
            "words", "map_reduce", "nodes=5,10,20", ("latency p50",), _TIMED,
            says="With 5 to 20 workers, the time of the median job {latency p50:rises}.",
        ),
        Shown(
            "What is trust worth, compared with volunteers?",
            "words", "map_reduce,volunteers", "nodes=10,20", ("latency p50", "wasted"),
            _TIMED,
            says="Twenty trusted workers do {wasted} times the necessary work, and as many volunteers "
            "{1.wasted} times.",
        ),
    ),
}  # fmt: skip
"""By architecture."""
