"""The answer on one screen, and what the page adds."""

import re

import pytest
from msgspec.structs import replace
from rich.console import Console
from test_bytes_and_peaks import EXAMPLES
from test_exact_results import search_of

import polyarch as pa
from polyarch.choosing.search.choice import estimate
from polyarch.choosing.search.search import Needs
from polyarch.experiment.results.base import parts
from polyarch.experiment.settings.options import Conditions
from polyarch.report.choice.advice import application_answer, essentials
from polyarch.report.choice.deployment import svg_file
from polyarch.report.choice.live_page import view_of

SMALL = "rate: 100", "requests: {put: {steps: [web 1ms, write a 1ms]}}"


def choice_of(path, **fixed):
    choice = estimate(
        Needs(search_of(path, "replicated").model, (("replicated", fixed),), Conditions(), None)
    )
    return replace(choice, answer=application_answer(choice))


@pytest.mark.parametrize("example", ["chat", "feed", "video"])
def test_the_answer_fits_one_screen(example):
    choice, console = choice_of(EXAMPLES / f"{example}.yaml"), Console(width=80)
    choice = replace(choice, runners_up=(replace(choice.best, architecture="services"),))
    with console.capture() as printed:
        for part in parts(choice, 80):
            console.print(part)
    assert len(printed.get().splitlines()) < 24
    for words in "It costs", "largest risk", "The runner-up", "load balancer", "--full":
        assert words in " ".join(printed.get().split())


@pytest.mark.parametrize(("extra", "is_named"), [(5, True), (50, False)])
def test_cheap_spares_are_named_with_the_price(described, extra, is_named):
    choice = choice_of(described(*SMALL))
    choice = replace(choice, survivor=replace(choice.best, cost=choice.best.cost + extra))
    assert (f"For only {extra} USD more" in application_answer(choice)[1]) == is_named


@pytest.mark.parametrize(
    ("rate", "seconds", "state"), [(100, 2, "computed"), (3000, 0.4, "computed"), (100, 12, "confirmed")]
)
def test_only_a_long_enough_simulation_confirms(described, rate, seconds, state):
    path = described(f"rate: {rate}", "requests: {get: {steps: [web 0.1ms]}}")
    choice = choice_of(path)
    simulated = replace(
        choice, best=search_of(path, "one_server", seconds).result().sized, runners_up=(choice.best,)
    )
    view = view_of(simulated, simulated)
    assert view.state == state
    assert "also enough" in view.html


def test_a_figure_that_the_simulation_changes_says_so(described):
    expected = choice_of(described(*SMALL))
    corrected = replace(expected, best=replace(expected.best, cost=123.0))
    assert "Before the simulation" not in view_of(expected, expected).html
    assert f"123 USD<small>Before the simulation: at least {expected.best.cost:g} USD" in (
        view_of(corrected, expected).html
    )


def test_each_standby_is_drawn_in_the_zone_after_its_primary(described):
    choice = choice_of(described(*SMALL, "zones: 3"), shards=3)
    assert re.findall(r">for zone (\d)<", svg_file(choice.best, choice)) == ["3", "1", "2"]


def remarks_of(choice):
    return " ".join(essentials(choice, choice.best)[1])


def test_a_survivor_at_the_same_price_is_not_named_as_another_layout(described):
    choice = choice_of(described(*SMALL))
    roles = {name: replace(role, busy_after_loss=0.5) for name, role in choice.best.roles.items()}
    assert "For the same price" in remarks_of(replace(choice, survivor=replace(choice.best, roles=roles)))


@pytest.mark.parametrize(("storage", "is_mixed"), [("", True), ("prices: {storage: 0}", False)])
def test_only_default_prices_that_are_billed_mix_currencies(described, storage, is_mixed):
    requests = "requests: {get: {size: 1kB, stale: 1s, steps: [web 1ms, read a 1ms]}}"
    prices = storage.replace("}", ", traffic: 0}")
    path = described("rate: 100", requests, "data: {a: {size: 1GB}}", "machine: {price: €35}", prices)
    choice = choice_of(path, edge=0)
    assert "prices.from" in choice.defaults
    assert ("without conversion" in remarks_of(choice)) == is_mixed


@pytest.mark.parametrize(("size", "is_named"), [("1GB", True), ("1000TB", False)])
def test_fees_for_small_writes_are_named_if_they_are_most_of_the_price(described, size, is_named):
    path = described(*SMALL, f"data: {{a: {{store: objects, size: {size}}}}}")
    assert ("Write many items as one object" in remarks_of(choice_of(path))) == is_named


def test_edge_servers_that_lose_only_by_their_price_are_priced(described):
    requests = "requests: {get: {stale: 1h, size: 100B, steps: [web 1ms]}}"
    choice = pa.choose(described("rate: 100", requests), "one_server", workers=1, duration=1)
    fees = choice.outlook.with_edge.cost - choice.best.cost
    assert fees == pytest.approx(263 * 0.75, rel=0.01)  # for 263 million requests a month
    assert "With a CDN, it costs" in " ".join(essentials(choice, choice.best)[0])


@pytest.mark.parametrize(("average", "is_named"), [("", True), ("average: 90", False)])
def test_traffic_without_an_average_is_said_to_be_that_of_the_peak(described, average, is_named):
    choice = choice_of(described("rate: 100", average, "requests: {get: {size: 30kB, steps: [web 1ms]}}"))
    assert ("as if the peak lasted" in " ".join(essentials(choice, choice.best)[0])) == is_named
