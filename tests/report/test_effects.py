"""The sentences of ``polyarch answer`` follow from the figures: other figures, other sentences."""

from __future__ import annotations

from typing import Any

import msgspec
import pytest

from polyarch.choosing.studies.plans import axis_of
from polyarch.choosing.studies.sweep import Sweep, SweepPoint
from polyarch.core import Measure
from polyarch.experiment.results.run import BlastRadius, Comparison, Cost, Operations, Spread, Verdict
from polyarch.report.effects import Balance, balance, distinct, effects, in_case, in_short
from polyarch.report.sweep import complete, labels_of

from .conftest import make_card, make_run

HOPS = (Measure("hops", "over {} hops"), Measure("success", "{} found", "%", "high", 100.0))


def swept(values: str, **hops: list[float]) -> Sweep:
    """What each architecture took at each value, give or take a thousandth."""
    parameter, _, words = values.partition("=")
    axis = axis_of(parameter, words.split(","))
    points = [
        SweepPoint(
            architecture=name,
            value=value,
            place=axis.places[at] if axis.places else None,
            runs=tuple(make_run(name, metrics={"hops": row[at] * part}) for part in (0.999, 1.0, 1.001)),
        )
        for name, row in hops.items()
        for at, value in enumerate(axis.values)
    ]
    return complete(
        Sweep(
            job="lookup", runtime="sim", axis=axis, architectures=tuple(hops), rounds=3, points=tuple(points),
            measures=HOPS,
        )
    )  # fmt: skip


@pytest.mark.parametrize(
    ("row", "said"),
    [
        ([2, 3, 4], "With 16 to 256 nodes, hops grow 2 times, from 2 to 4."),
        ([4, 3, 2], "With 16 to 256 nodes, hops fall from 4 to 2."),
        ([2, 2, 2], "With 16 to 256 nodes, hops stay at 2."),
        ([2, 9, 2], "With 16 to 256 nodes, hops are highest at 64 (9 instead of 2)."),
    ],
)
def test_a_figure_grows_falls_or_stays_while_something_is_varied(row: list[float], said: str) -> None:
    assert effects(swept("nodes=16,64,256", chord=row), ["hops", "success"]) == (said,)


def test_who_has_the_least_is_named_from_where_to_where() -> None:
    found = swept("nodes=16,64,256", ring=[2, 30, 120], chord=[3, 4, 5])
    assert effects(found, ["hops"]) == (
        "ring has the fewest hops with 16 nodes (2 instead of 3); chord with 64 to 256 nodes (5 "
        "instead of 120).",
    )
    close = swept("nodes=16,64", first=[2, 2], second=[2.02, 2.02], third=[3, 4])
    assert effects(close, ["hops"]) == (
        "first and second have the fewest hops with 16 to 64 nodes (2 instead of 4).",
    )
    alike = swept("nodes=16,64,256", ring=[2, 2, 2], chord=[2, 2, 2])
    assert effects(alike, ["hops"]) == ("Hops are 2 in each case.",)


def test_values_that_are_no_numbers_are_compared_with_each_other() -> None:
    found = swept("style=push,pull,push-pull", gossip=[8, 6, 4])
    assert effects(found, ["hops"]) == ("push-pull has the fewest hops (4 instead of 6 to 8).",)


def test_contestants_are_called_by_what_tells_them_apart() -> None:
    agents = ["code:way=agent:move=weak", "code:way=agent:move=strong"]
    assert labels_of(agents) == ["weak", "strong"]
    assert labels_of(["pool:backup=0", "pool:backup=2"]) == ["backup=0", "backup=2"]
    assert labels_of(["pool:side=none", "pool:side=sender"]) == ["side=none", "side=sender"]
    assert labels_of(["pool", "pool:side=sender"]) == ["pool", "side=sender"]
    assert labels_of(["chord", "ring:size=2"]) == ["chord", "ring:size=2"]


def test_figures_that_scatter_are_told_as_such() -> None:
    found = swept("records=1,9", ring=[2, 2], chord=[2, 3])
    points = [
        msgspec.structs.replace(point, figures={"hops": Spread.of([0.1, point.figures["hops"].median * 2])})
        for point in found.points
    ]
    assert effects(msgspec.structs.replace(found, points=tuple(points)), ["hops"]) == (
        "The rounds scatter too much to be sure of hops with 9 records: 2.05 for ring and 3.05 for chord.",
    )
    assert in_case("{} records", "1") == "1 record"
    assert in_case("{} crashes a second", "1") == "1 crash a second"
    assert in_case("{} records", "1 to 9") == "1 to 9 records"


def test_of_faults_a_sentence_has_only_what_differs() -> None:
    assert distinct(["crash:10%:peer@0.1", "crash:50%:peer@0.1"]) == ["10%", "50%"]
    assert distinct(["crash:index@0-0.2", "crash:index@0-1"]) == ["0.2", "1"]
    assert distinct(["crash:20%:peer@1", "crash:best:20%:peer@1"]) == [
        "crash:20%:peer@1",
        "crash:best:20%:peer@1",
    ]


# -- for and against --------------------------------------------------------------------------------------


def shops(*cards: BlastRadius, load: float = 3000.0, messages: float = 6.0, **changes: Any) -> Comparison:
    """Services beside one server, which handles 1,000/s with 2 messages for each operation."""
    kinds = {kind: Operations(attempted=9, ok=9, failed=0, unknown=0) for kind in ("browse", "pay")}
    parts = {"front": 1, "payments": 1, "stock": 2}

    def run(name: str, most: float, sent: float, **more: Any) -> Any:
        return make_run(
            name, saturation_throughput_per_s=Spread.of((most, most, most)), operations_by_kind=kinds,
            cost_per_operation=Cost(messages=sent, bytes=100, hops=2), **more,
        )  # fmt: skip

    runs = run("services", load, messages, nodes=parts, **changes), run("server", 1000.0, 2.0)
    return Comparison(job="shop", runtime="sim", runs=runs, blast_radius=cards)


FRONT = make_card("services", "front", single_point_of_failure=True, stopped=("browse", "pay"))
PAYMENTS = make_card(
    "services", "payments", single_point_of_failure=True, stopped=("pay",), working=("browse",)
)  # fmt: skip
STOCK = make_card("services", "stock", working=("browse", "pay"))
SERVER = make_card("server", "server", single_point_of_failure=True, stopped=("browse", "pay"))


def test_for_and_against_have_a_line_for_each_figure_and_for_what_survives_what() -> None:
    pros, cons = balance(shops(FRONT, PAYMENTS, STOCK, SERVER))
    assert pros == [
        "everything works without any one stock",
        "browse requests work without payments",
        "3 times the saturation throughput (3,000 instead of 1,000/s)",
    ]
    assert cons == [
        "everything stops without front (server: without server)",
        "3 times the messages per operation (6 instead of 2)",
        "4 processes instead of 1",
    ]


def test_other_figures_change_sides() -> None:
    pros, cons = balance(shops(PAYMENTS, SERVER, load=500.0, messages=1.5))
    assert "no part whose loss stops everything (server: server)" in pros
    assert "25 % fewer messages per operation (1.50 instead of 2)" in pros
    assert "50 % lower saturation throughput (500 instead of 1,000/s)" in cons


def test_an_inconclusive_kill_is_no_advantage() -> None:
    unknown = msgspec.structs.replace(PAYMENTS, working=(), withheld=("browse",))
    pros, cons = balance(shops(unknown, SERVER))
    assert not [line for line in (*pros, *cons) if "everything" in line]
    perhaps = msgspec.structs.replace(STOCK, working=("browse",), withheld=("checkout",))
    assert not [line for line in balance(shops(perhaps, SERVER)).pros if "everything works" in line]


def test_wrong_results_speak_against_it_first() -> None:
    wrong = (Verdict(name="no order is lost", holds=False),)
    found = balance(shops(verdicts=wrong))
    assert found.cons[0] == "violated: no order is lost"
    assert "Against it: violated: no order is lost" in in_short(shops(), found)[0]
    sturdy = Balance(["everything works without stock", "3 times the memory"], [])
    assert "without stock, and it has 3 times the memory. Against" in in_short(shops(), sturdy)[0]
