"""Answers say what was measured, how certain it is, and nothing else."""

from __future__ import annotations

from typing import Any

import msgspec
import pytest

from polyarch.experiment.results.latency import Latency
from polyarch.experiment.results.run import (
    BlastRadius,
    Comparison,
    Cost,
    Measure,
    Operations,
    Spread,
    Verdict,
)
from polyarch.report.figures import PERCENTILES, SATURATION, best, checks, singular
from polyarch.report.verdict import answer, run_answer, sentence, sentences

from .conftest import make_card, make_measured, make_run

WRONG = (Verdict(name="no order was charged twice", holds=False, detail="order 17 twice"),)
LOSES = (Verdict(name="no write is lost", holds=False, promised=False),)


def compared(*runs: Any, cards: tuple[BlastRadius, ...] = (), **changes: Any) -> Comparison:
    return Comparison(job="shop", runtime="sim", runs=runs, blast_radius=cards, **changes)


def load(name: str, *rounds: float, **changes: Any) -> Any:
    """A run of which only the load that it can handle is known."""
    return make_run(name, saturation_throughput_per_s=Spread.of(rounds), **changes)


# -- which handles the most load ------------------------------------------------------------------------


def test_the_one_that_handles_the_most_load_is_named_with_the_figure() -> None:
    assert answer(compared(load("a", 99, 100, 101), load("b", 299, 300, 301))) == (
        "b handles the most load (300/s).",
    )


def test_a_figure_whose_rounds_scatter_has_its_spread() -> None:
    (said,) = answer(compared(load("a", 99, 100, 101), load("b", 270, 300, 330)))
    assert said == "b handles the most load (300/s ± 10 %)."


def test_what_the_rounds_cannot_tell_apart_is_not_ranked() -> None:
    runs = load("a", 50, 51, 52), load("b", 260, 300, 340), load("c", 350, 310, 270)
    assert answer(compared(*runs)) == (
        "b and c handle the most load (300/s ± 13 % and 310/s ± 13 %); 3 rounds cannot rank them.",
    )
    assert answer(compared(*runs[1:])) == (
        "3 rounds cannot tell which of b and c handles the most load (300/s ± 13 % and 310/s ± 13 %).",
    )


def test_one_round_ranks_nothing() -> None:
    assert answer(compared(load("a", 100), load("b", 900))) == (
        "One round cannot tell which of a and b handles the most load (100/s and 900/s).",
    )


def test_what_is_surely_the_same_is_called_equal() -> None:
    assert answer(compared(load("a", 100, 100, 100), load("b", 100, 100, 101))) == (
        "a and b handle the same load (100/s).",
    )


def test_the_fastest_is_named_too_if_it_is_another() -> None:
    runs = make_measured("a", (99, 100, 101), 5.0), make_measured("b", (299, 300, 301), 20.0)
    assert answer(compared(*runs)) == ("b handles the most load (300/s).", "a answers fastest (p99 5 ms).")


def test_where_no_load_was_measured_the_jobs_own_figure_decides() -> None:
    measures = (
        Measure("links", "each node knows {} others", better="low"),
        Measure("detection_s", "a crash is known after {} s", "s", "low"),
    )
    runs = [make_run(name, metrics={"links": 3, "detection_s": s}) for name, s in (("a", 4.0), ("b", 1.5))]
    assert answer(compared(*runs, measures=measures)) == (
        "b is best by detection (1.50 s), ahead of a (4 s).",
    )


def test_a_system_that_gives_wrong_results_is_named_first_and_is_best_at_nothing() -> None:
    wrong, right = load("wrong", 9000, 9001, 9002, verdicts=WRONG), load("right", 299, 300, 301)
    slow = load("slow", 99, 100, 101)
    assert best(SATURATION, (wrong, slow, right)) == {2}
    assert answer(compared(wrong, slow, right)) == (
        "wrong gives wrong results (violated: no order was charged twice).",
        "right handles the most load (300/s).",
    )


def test_what_is_wrong_though_not_promised_is_not_best_either() -> None:
    fast, slow, slower = (
        load("fast", 900, 901, 902, verdicts=LOSES),
        load("b", 99, 100, 101),
        load("c", 9, 9, 9),
    )
    assert fast.holds
    assert answer(compared(fast, slow, slower)) == ("b handles the most load (100/s).",)
    assert sentence(fast) == "fast: violated, but not promised: no write is lost; handles 901/s."


def test_a_system_that_fails_more_often_is_not_the_fastest() -> None:
    some = Operations(attempted=99, ok=90, failed=9, unknown=0)
    fast = make_measured("fast", (1, 1, 1), 1.0, operations=some)
    slower, slow = (make_measured(name, (1, 1, 1), p99) for name, p99 in (("slower", 5.0), ("slow", 20.0)))
    assert best(PERCENTILES[0], (fast, slower, slow)) == {1}


# -- what none of them survives -------------------------------------------------------------------------

FATAL: dict[str, Any] = {"single_point_of_failure": True, "lost": 9}


@pytest.mark.parametrize(
    ("cards", "says"),
    [
        ([("a", "data", 1), ("b", "data", 1), ("b", "web", 0)], "Neither survives losing its data."),
        (
            [("a", "data", 1), ("b", "data", 1), ("c", "data", 1)],
            "None of the three survives losing its data.",
        ),
        ([("a", "server", 1), ("b", "data", 1)], "Both have a single point of failure."),
        ([("a", "server", 1), ("b", "data", 0)], "Only b survives the loss of any one process."),
        ([("a", "server", 0), ("b", "data", 0)], "Both survive the loss of any one process."),
        ([("a", "server", 0)], "A survives the loss of any one process."),
        (
            [("a", "data", 1), ("a", "web", 1), ("a", "queue", 0)],
            "a does not survive losing its data or web.",
        ),
    ],
)
def test_it_says_whether_any_survives_the_loss_of_a_part(
    cards: list[tuple[str, str, int]], says: str
) -> None:
    made = [make_card(name, role, **FATAL if fatal else {}) for name, role, fatal in cards]
    names = dict.fromkeys(card.architecture for card in made)
    assert answer(compared(*map(make_run, names), cards=tuple(made)))[-1].lower() == says.lower()


def test_it_names_the_systems_that_an_interruption_left_unkilled() -> None:
    runs = make_run("a"), make_run("b"), make_run("c", interrupted=True)
    cards = make_card("a", "server", **FATAL), make_card("b", "data")
    assert answer(compared(*runs, cards=cards))[-1] == "It was interrupted before the kills of c were over."


def test_a_line_names_what_stops_without_which_part() -> None:
    cards = (
        make_card(role="web", **FATAL),
        make_card(role="orders", stopped=("checkout",), working=("browse",), **FATAL),
        make_card(role="payments", stopped=("checkout",), working=("browse",), **FATAL),
        make_card(role="queue"),
    )
    said = "everything stops without web; checkout stops without orders or payments."
    assert sentence(make_run(), cards) == f"client_server: {said}"
    more = [make_card(role=kind, stopped=(kind,), working=("x",), **FATAL) for kind in ("fill", "pay")]
    assert sentence(make_run(), (*cards, *more)) == (
        "client_server: everything stops without web; some operations stop when one of 4 other parts fails."
    )
    assert sentence(make_run(), (make_card(),)) == "client_server: keeps working without any one process."


# -- a line for each ------------------------------------------------------------------------------------


def test_a_line_has_the_load_its_limit_the_latency_and_the_memory() -> None:
    full = {"data": {"cores": 0.99, "threads": 0.3}}
    run = make_measured("three_tier", (3835, 3950, 4061), 19.4, memory_mb=228.0, saturation_utilisation=full)
    assert sentence(run) == (
        "three_tier: handles 3,950/s, limited by the cores of data; latency p99 19.4 ms; 228 MB."
    )


def test_a_percentile_that_too_few_answers_support_is_not_quoted() -> None:
    few = Latency(count=169, mean=4.0, p50=3.0, p90=9.0, max=40.0)
    assert sentence(make_run(latency_ms=few)) == "client_server: latency p90 9 ms."
    fewer = make_run(latency_ms=Latency(count=7, mean=4.0, max=9.0))
    assert sentence(fewer) == "client_server: latency mean 4 ms, of 7 answers."


def test_what_was_not_measured_is_not_mentioned() -> None:
    assert sentence(make_run()) == "client_server: nothing was measured."


def test_a_check_that_does_not_hold_comes_before_every_figure() -> None:
    run = make_measured("replicated", (3835, 3950, 4061), 19.4, verdicts=WRONG)
    assert sentence(run).startswith("replicated: WRONG, violated: no order was charged twice; handles")


def test_operations_without_success_are_counted() -> None:
    run = make_run(operations=Operations(attempted=5000, ok=4995, failed=3, unknown=2))
    assert sentence(run) == "client_server: 3 of 5,000 operations failed; the outcome of 2 is unknown."


def test_there_is_one_line_for_each_architecture(comparison: Comparison) -> None:
    said = sentences(comparison)
    assert [words.split(":")[0] for words in said] == [run.architecture for run in comparison.runs]


def test_a_jobs_own_figures_come_in_its_own_words() -> None:
    measures = (
        Measure("success", "{} of the lookups found somebody", "%", "high", factor=100.0),
        Measure("hops", "over {} hops", better="low"),
        Measure("timeouts", "{} dead peers met on the way", better="low"),
    )
    run = make_run("chord", metrics={"success": 0.992, "hops": 3.1, "timeouts": 0})
    assert sentence(run, (), measures) == "chord: 99.2 % of the lookups found somebody; over 3.10 hops."


# -- one run --------------------------------------------------------------------------------------------


def ran(**changes: Any) -> str:
    return " ".join(run_answer(make_run("raft", **changes)))


def test_a_run_says_how_much_was_answered_and_how_fast() -> None:
    latency = Latency(count=5000, mean=2.0, p50=1.0, p90=3.0, p99=4.5, max=9.0)
    held = (Verdict("linearizable", True), Verdict("no node raised an exception", True))
    assert ran(latency_ms=latency, verdicts=held) == (
        "raft answered all 5,000 operations, 99 % of them within 4.50 ms. Every check holds."
    )
    assert ran(operations=Operations(attempted=1, ok=1, failed=0, unknown=0)).startswith(
        "raft answered its only operation"
    )
    lax = ran(latency_ms=latency, verdicts=(*held, *LOSES))
    assert lax.endswith("Every promise is kept. Violated, but not promised: no write is lost.")
    few = msgspec.structs.replace(latency, p99=None)
    assert "90 % of them within 3 ms" in ran(latency_ms=few)


def test_a_run_says_what_was_lost_and_whether_anything_was_done_to_it() -> None:
    operations = Operations(attempted=100, ok=95, failed=3, unknown=2)
    assert ran(operations=operations, faults=("crash:server-0@1-2",)) == (
        "raft answered 95 of 100 operations while faults were injected; "
        "3 failed, and the outcome of 2 is unknown."
    )


def test_a_broken_promise_comes_first_and_an_undecided_one_is_not_called_kept() -> None:
    assert ran(verdicts=WRONG).startswith(
        "raft broke a promise (no order was charged twice: order 17 twice)."
    )
    several = (Verdict("no write is lost", False, "key a"), Verdict("linearizable", False, "key a"))
    assert ran(verdicts=several).startswith(
        "raft broke a promise (no write is lost: key a). Also violated: linearizable."
    )
    assert ran(verdicts=(Verdict("linearizable", None), Verdict("b", True))).endswith(
        "Not decided: linearizable."
    )
    assert ran(verdicts=LOSES).endswith("Violated, but not promised: no write is lost.")
    none = Operations(attempted=0, ok=0, failed=0, unknown=0)
    assert ran(operations=none) == "raft got no operations, so there are no results."


def test_an_operation_that_never_succeeds_is_named() -> None:
    lost = Operations(attempted=7, ok=0, failed=7, unknown=0)
    assert "checkout never succeeded in 7 attempts." in ran(operations_by_kind={"checkout": lost})
    both = {
        "operations_by_kind": {"pay": lost, "send": lost},
        "never_done": {"pay": "no disk", "send": "no disk"},
    }
    assert "pay and send never succeeded in 14 attempts: no disk." in ran(**both)


def test_what_is_not_promised_does_not_count_against_what_is() -> None:
    kept, broken = Verdict("a", True, ""), Verdict("b", False, "")
    chance = Verdict("c", False, "", promised=False)
    assert checks([]) == ""
    assert checks([kept, kept]) == "2 of 2 hold"
    assert checks([kept, broken]) == "1 of 2 hold"
    assert checks([kept, chance]) == "1 of 1 hold"
    assert make_run(cost_per_operation=Cost(messages=2), verdicts=(kept, chance)).holds


def test_a_run_is_also_told_in_the_jobs_own_figures() -> None:
    measures = (Measure("hops", "over {} hops"), Measure("fetches", "at most {} fetches of one object"))
    assert "Measured: over 1 hop; at most 3 fetches of one object." in ran(
        measures=measures, metrics={"hops": 1, "fetches": 3}
    )
    assert singular("1 totals were wrong; 21 were") == "1 total was wrong; 21 were"
    assert singular("at most 1 fetches; 1 times the mean; 21 hops; 0.1 hops") == (
        "at most 1 fetch; 1 times the mean; 21 hops; 0.1 hops"
    )


def test_operations_that_take_too_long_between_regions_are_explained() -> None:
    late: dict[str, Any] = {"never_done": {"fill": "fill was not answered in time"}}
    apart = ran(regions={"logic": ("Frankfurt",), "data": ("Sydney",), "client": ("Tokyo",)}, **late)
    assert "Its parts are far apart (logic in Frankfurt and data in Sydney): the round trips add up" in apart
    assert "far apart" not in ran(regions={"logic": ("Tokyo",), "client": ("Dallas",)}, **late)


def test_the_only_one_that_violates_nothing_is_named() -> None:
    found = compared(load("raft", 900.0), load("fast", 5000.0, verdicts=LOSES))
    assert answer(found)[0] == "Only raft violates nothing: handles 900/s."


def test_a_missing_maximum_throughput_is_explained_without_full() -> None:
    found = compared(make_run("a", saturation_clients=2462), make_run("b"))
    assert "because it would take up to 2,462 clients" in " ".join(found.text().split())


def test_a_kill_that_no_operation_met_is_not_survived():
    idle = BlastRadius(
        architecture="a", role="server", process="server-0", runtime="local", attempted=1, lost=0, unknown=0,
        recovery_s=0.0, single_point_of_failure=False, restart_s=0.1,
    )  # fmt: skip
    run = load("a", 99, 100, 101)
    said = " ".join(answer(Comparison(job="kv", runtime="local", runs=(run,), blast_radius=(idle,))))
    assert "The survival of a was not tested" in said
    assert "survives" not in said
    assert "keeps working" not in sentence(run, [idle])
