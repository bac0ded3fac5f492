"""Answers for applications that move bytes, hold connections and have peaks, against arithmetic."""

import math
from pathlib import Path

import pytest

import polyarch as pa
from polyarch.choosing.applications.generated import job_for
from polyarch.choosing.applications.layout import STYLES
from polyarch.choosing.applications.model.model import Model
from polyarch.choosing.applications.model.storage import with_stores
from polyarch.choosing.applications.reader import read
from polyarch.choosing.search.choice import estimate
from polyarch.choosing.search.search import Needs
from polyarch.experiment.settings.options import Conditions
from polyarch.report.choice.advice import application_answer

EXAMPLES = Path(__file__).parents[3] / "examples"
MONTH = 365.25 * 86_400 / 12
FREE = "overheads: {request: 0, call: 0}"


def answer(path, *styles, survive=False, **fixed):
    """The winner by the formulas, and the text of the answer."""
    candidates = tuple((style, fixed) for style in styles or STYLES)
    choice = estimate(Needs(with_stores(Model(read(path))), candidates, Conditions(), None, survive))
    return choice.best, " ".join(application_answer(choice))


def cores(best, role, zones=0):
    """A role's cores; with zones, those that are left without one."""
    size = best.roles[role]
    return size.cores * (size.machines - (math.ceil(size.machines / zones) if zones else 0))


@pytest.mark.parametrize("key", ["size", "upload"])
def test_bytes_need_a_network_at_each_machine_that_they_pass(described, key):
    """500 x 20 MB are 80 Gbit/s, or 8.9 links of 10 Gbit/s at 90 %."""
    path = described(
        "rate: 500", f"requests: {{file: {{{key}: 20MB, steps: [read a 0.1ms, write a 0.1ms]}}}}",
        "machine: {cores: 2, network: 10Gbit/s}", "data: {a: {size: 2TB, store: database}}",
    )  # fmt: skip
    assert answer(path)[0].nodes == {"switch": 9, "server": 9, "database": 9}
    assert "network of the server would be 800 % busy at 80 Gbit/s" in answer(path, "one_server")[1]


@pytest.mark.parametrize(
    ("data", "size", "target", "moves"),
    [
        ("size: 900TB", "0B", "p99<1s", True),
        ("size: 10TB", "1MB", "p99<1s", True),
        ("size: 10TB", "1MB", "p99<50ms", False),  # too slow
        ("size: 10TB", "1kB", "p99<1s", False),  # rows
        ("size: 20GB", "200kB", "p99<1s", False),  # its requests would cost more than the disk
        ("size: 10TB, store: database", "1MB", "p99<1s", False),
    ],
)
def test_files_move_to_an_object_store_where_that_is_cheaper(described, data, size, target, moves):
    path = described(
        "rate: 20", f"requests: {{get: {{size: {size}, steps: [web 1ms, read scans 1ms]}}}}",
        f"data: {{scans: {{{data}}}}}", f"expect: [{target}]",
    )  # fmt: skip
    best, _ = answer(path, "one_server")
    assert bool(best.objects) == moves
    assert (pa.run("one_server", path, duration=1).latency_ms.mean > 100) == moves
    if moves:
        exact = best.objects["scans"] / 1e9 * 0.023 + 20 * MONTH * 0.4e-6
        assert (best.cost_parts["objects"], best.cost_parts["storage"]) == pytest.approx((exact, 0))
        assert "network" not in best.utilisation["server"]


def test_edge_servers_bill_each_request_and_no_fetch(described):
    path = described("rate: 4000", "requests: {get: {stale: 1min, size: 300B, steps: [web 1ms]}}")
    parts = answer(path, "one_server", edge=1)[0].cost_parts
    assert parts["edge_requests"] == pytest.approx(4000 * MONTH * 0.75e-6)
    assert parts["traffic"] == pytest.approx(4000 * MONTH * 300e-9 * 0.085)
    assert "edge servers" not in answer(path)[0].features


def test_empty_edge_servers_pass_on_every_request(described):
    path = described(
        "rate: 1000", "requests: {tile: {stale: 30day, size: 2kB, steps: [render 50ms]}}",
        "data: {tile: {keys: 1M}}", "prices: {cdn_requests: 0}", FREE,
    )  # fmt: skip
    choice = pa.choose(path, "one_server", duration=0.2, workers=1)
    assert choice.best.empty_edge.busy == pytest.approx(50 / 2, rel=0.002)
    assert (
        "an empty CDN, as on the first day or after a purge, overloads the server (cores" in choice.answer[2]
    )
    assert choice.outlook.highest_rate_per_s is None
    assert 50 / 0.9 < cores(answer(path, "replicated", survive=True, edge=1)[0], "server") <= 64


@pytest.mark.parametrize(
    ("request_", "more", "why"),
    [
        ("steps: [later a 16min constant]", "", "100 % of the runs of get would exceed the time limit"),
        ("steps: [4 x a 4min constant]", "", "time limit"),
        ("steps: [a 10min]", "", "22.3 % of the runs"),  # exp(-1.5)
        ("steps: [a 16min constant]", "functions: {limit: 1h, gateway_timeout: 1h}", "Choose functions"),
        ("steps: [a 1ms]", "connections: 10", "cannot keep connections open"),
        ("upload: 7MB, steps: [a 1ms]", "", "payload limit"),
        ("upload: 7MB, steps: [write a 1ms]", "data: {a: {store: objects}}", "Choose functions"),
    ],
)
def test_functions_have_their_providers_limits(described, request_, more, why):
    assert why in answer(described("rate: 1/day", f"requests: {{get: {{{request_}}}}}", more), "functions")[1]


def test_a_queue_needs_a_peak_and_a_deadline_to_save_machines(described):
    """An endless peak needs 60 cores.  Ten minutes bring up to 17 jobs, or three in a row for six cores."""
    lines = "rate: 1/min", "average: 10/day", "requests: {put: {steps: [later encoder 1h constant]}}"
    for lacking in "peak: 10min", "expect: [put.done<4h]":
        best, said = answer(described(*lines, lacking))
        assert best.cores > 60 / 0.9
        assert "sized for an endless peak" in said
    best, said = answer(described(*lines, "peak: 10min", "expect: [put.done<4h]"))
    assert 6 <= cores(best, "consumer") <= 10
    assert "endless" not in said
    assert "even on idle machines" in answer(described(*lines, "peak: 10min", "expect: [put.done<50min]"))[1]


@pytest.mark.parametrize(
    ("more", "shards"),
    [("", 1), ("expect: [cost<400]", 1), ("expect: [cost<380]", 3), ("machine: {cores: [2, 4]}", 2)],
)
def test_shards_that_save_little_win_only_for_lack_of_a_larger_machine_or_of_money(described, more, shards):
    """Five busy cores fit three shards of 2 for 350, and two of 4 or one machine of 8 for 385."""
    path = described("rate: 100", "requests: {get: {steps: [web 100ms, read a 50ms]}}", more, FREE)
    best, said = answer(path, "replicated")
    assert best.parameters["shards"] == job_for(read(path)).candidates["replicated"]().shards == shards
    assert ("for 350 USD a month (7 machines). Its 3 shards are more work" in said) == (shards < 3)


@pytest.mark.parametrize("step", ["push 1kB to all", "later push 1 kB to 50,000", "2 x push 500B to all"])
def test_a_push_needs_network_and_traffic_for_each_receiver(described, step):
    """100 x 50,000 x 1 kB are 40 Gbit/s, or 4.4 links of 10 Gbit/s at 90 %."""
    path = described(
        "rate: 100", "connections: 50000", f"requests: {{goal: {{steps: [web 1ms, {step}]}}}}",
        "machine: {cores: 32, network: 10Gbit/s}",
    )  # fmt: skip
    best, said = answer(path, "replicated")
    assert best.nodes == {"switch": 5, "server": 5}
    assert best.cost_parts["traffic"] == pytest.approx(5 * MONTH * 0.09)
    assert "40 Gbit/s" in said
    assert "switch" not in said


def test_a_simulated_push_keeps_cores_busy_but_not_its_request(described):
    path = described("rate: 50", "connections: 1000", "requests: {goal: {steps: [push 1B to all]}}", FREE)
    run = pa.run("one_server", path, duration=5)
    assert run.utilisation["server"]["cores"] == pytest.approx(50 * 1000 * 10e-6 / 2, rel=0.05)
    assert run.latency_ms.mean < 2


@pytest.mark.parametrize(
    ("step", "more", "mistake"),
    [
        ("push 1kB to 5", "", "push requires connections"),
        ("push 1kB to 11", "connections: 10", "at most the 10 open connections"),
        ("push 1ms to 5", "connections: 10", "push takes a size"),
        ("push 1kB to some", "connections: 10", "takes a number"),
    ],
)
def test_a_push_needs_a_size_and_enough_connections(described, step, more, mistake):
    with pytest.raises(ValueError, match=f":3: .*{mistake}"):
        read(described("rate: 1", f"requests: {{goal: {{steps: [{step}]}}}}", more))


def test_a_module_may_be_called_push(described):
    assert read(described("rate: 1", "requests: {a: {steps: [push 2ms]}}")).requests[0].entry == "push"


@pytest.mark.parametrize(
    ("more", "functions", "gateway"),
    [
        ("functions: {memory: 512MB}", 100 * MONTH * (0.1 * 0.5 * 0.0000166667 + 2 * 0.2e-6), MONTH * 1e-4),
        ("functions: {markup: 2, fee: 10ms}", (10 * 2 + 1) * 3, 0),
    ],
)
def test_functions_have_their_own_prices_unless_they_get_a_markup(described, more, functions, gateway):
    steps = "requests: {ping: {steps: [api 40ms, later api 60ms]}}"
    parts = answer(described("rate: 100", steps, "machine: {price: 6}", more, FREE), "functions")[
        0
    ].cost_parts
    assert (parts["functions"], parts.get("gateway", 0)) == pytest.approx((functions, gateway))


def test_the_currency_is_that_of_the_prices(described):
    path = described("rate: 100", "requests: {get: {size: 1kB, steps: [web 10ms]}}", "machine: {price: €20}")
    said = answer(path)[1]
    assert "It costs 43.67 EUR a month" in said
    assert "default prices are in USD" in said


def test_the_chat_is_sized_by_the_memory_of_its_connections():
    best, _ = answer(EXAMPLES / "chat.yaml")
    for role in "switch", "server":  # 60 GB at 4 GB for each core
        assert 15 / 0.9 < cores(best, role, zones=3) <= 20
    # With 8 cores, the index of 224 GB would get half of the 24 GB, and the rows next to nothing.
    assert best.database.if_smaller["iops"] == pytest.approx(6000 * (2 - 12 / 224) / 12_000, rel=0.01)
    assert best.utilisation["database"]["cores"] == pytest.approx((4800 * 0.0004 + 1200 * 0.001) / 16)
    assert best.roles["database"].restore_s == pytest.approx(4e12 * 8 / 6e9)


def test_the_feed_spreads_its_fan_out_over_the_peak_and_the_deadline():
    best, _ = answer(EXAMPLES / "feed.yaml")
    pace = best.absorbed["post"].pace_per_s
    assert pace == pytest.approx(80 * 600 / 900, rel=0.03)
    busy = pace * 200 * 0.0002 + 80 * 0.003 + 0.6 * 3920 * 0.001
    assert best.utilisation["database"]["cores"] * cores(best, "database") == pytest.approx(busy, rel=0.01)
    assert best.regions == ("Frankfurt", "Sydney")


def test_the_video_site_keeps_its_bytes_off_its_machines():
    """The peak's 720 uploads need 120 core hours within less than three hours."""
    best, _ = answer(EXAMPLES / "video.yaml")
    assert {"a queue", "an object store", "edge servers"} < set(best.features)
    assert 40 / 0.9 < cores(best, "consumer", zones=3) <= 64
    assert best.cost_parts["objects"] == pytest.approx(500_000 * 0.023, rel=0.01)
    assert best.cost_parts["traffic"] == pytest.approx(MONTH * (0.45 * 0.02 + 0.001 * 0.05), rel=0.001)


def test_the_sale_holds_a_connection_for_each_payment_and_prints_later():
    best, _ = answer(EXAMPLES / "sale.yaml")
    held = best.utilisation["server"]["pool"] * 50 * best.nodes["server"]
    assert held == pytest.approx(250 * 0.31, rel=0.02)
    assert best.absorbed["buy"].pace_per_s == pytest.approx(250 * 5 / 35, rel=0.03)
    assert 250 * 5 / 35 * 0.2 / 0.9 < cores(best, "consumer", zones=3) <= 10


def test_an_export_reserves_the_size_of_each_role(described, tmp_path):
    path = described("rate: 5", "requests: {get: {steps: [web 1ms, read a 1ms]}}")
    made = pa.export("replicated", path, servers=2, role_cores="server=8", output=tmp_path / "out")
    asked = made.requests
    assert made.tolerates == {"switch": False, "server": True, "database": False}
    assert asked["server"] == {"cpu": "8000m", "memory": "32000M"}
    assert asked["database"] == {"cpu": "2000m", "memory": "8000M"}
