"""The answer for a described application, and the other commands that take its file."""

import json
import shlex
from pathlib import Path

import pytest

import polyarch as pa
from polyarch.cli.main import main
from polyarch.runtimes.sim.costs import default_costs

EXAMPLES = Path(__file__).parents[2] / "examples"
DOWN = 2 / (8766 + 2)  # four repairs of half an hour in a year


@pytest.mark.slow
def test_tickets_need_four_servers_a_switch_and_a_database():
    """The modules and their overheads keep 5.5 cores busy, which three servers could carry; but each of
    them would then be indispensable, and 99.95 % allows only two such machines."""
    best = pa.choose(EXAMPLES / "tickets.yaml", "tiers,replicated", duration=1, workers=1).best
    assert (best.nodes, best.cost) == ({"server": 4, "switch": 1, "database": 1}, 210)
    cores = 1500 * (0.0033 + default_costs().request + default_costs().query)
    assert best.utilisation["server"]["cores"] == pytest.approx(cores / 8, abs=0.001)
    assert 1 - best.availability == pytest.approx(2 * DOWN, rel=0.01)


@pytest.mark.slow
def test_the_feed_needs_a_second_region_and_caches():
    """Frankfurt serves 60.8 % of the requests, which need its switch, cache and database; the others need
    Sydney's cache and both its servers, which keep 2.1 cores busy.  Frankfurt can lose one of three."""
    best = pa.choose(EXAMPLES / "feed.yaml", "replicated", duration=0.3, workers=1).best
    assert (best.regions, best.features) == (("Frankfurt", "Sydney"), ("read replicas", "a cache"))
    assert (best.nodes["server"], best.nodes["server-sydney"], best.machines) == (3, 2, 11)
    assert 1 - best.availability == pytest.approx((3 * 0.608 + 3 * 0.392) * DOWN, rel=0.01)


def test_the_rarely_used_tool_is_cheapest_as_functions():
    choice = pa.choose(EXAMPLES / "tool.yaml", "one_server,functions", duration=200_000, workers=1)
    core_seconds = 2.15 * 0.4 + 0.015
    assert choice.best.architecture == "functions"
    assert choice.best.cost == pytest.approx(
        500 / 86_400 * core_seconds * 35 / 2, rel=0.05
    )  # and cold starts
    assert choice.outlook.change.best.architecture == "one_server"
    assert choice.outlook.change.rate_per_s == pytest.approx(2 / core_seconds, rel=0.07)


@pytest.mark.parametrize(
    ("line", "why"),
    [
        ("expect: [p90<100ms]\nusers: {frankfurt: 2, sydney: 1}", "Sydney is 260 ms from Frankfurt"),
        ("expect: [p90<2ms]", "even on idle machines"),
        ("expect: [cost<10]", "misses cost<10 with 35 a month"),
        ("expect: [availability>99.99999%]", "requests fail during each failover"),
    ],
)
def test_it_says_why_nothing_meets_the_targets(described, line, why):
    path = described("rate: 100", "requests: {put: {steps: [web 1ms, write items 1ms]}}", line)
    choice = pa.choose(path, "one_server,replicated", duration=2, workers=1)
    assert choice.exit_code == 1
    assert why in " ".join(choice.answer)


def test_a_target_without_enough_requests_is_undecided(described):
    path = described("rate: 10", "requests: {get: {steps: [web 1ms]}}", "expect: [p99<1s]")
    assert pa.choose(path, "one_server", duration=2, workers=1).exit_code == 3


@pytest.mark.slow
def test_the_printed_command_repeats_the_winners_run(described, tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    path = described("rate: 1", "requests: {get: {stale: 1s, steps: [web 9ms, read items 1ms]}}")
    path.write_text(path.read_text().replace("app\n", "<b>app\n"))
    options = "--rate 200 --cores 1 --survive any --duration 1 --workers 1 --json c.json --report page"
    with pytest.raises(SystemExit, match="0"):
        main(["choose", "app.yaml", "replicated", *options.split()])
    assert "fails 4/year" in capsys.readouterr().out
    choice, page = json.loads(Path("c.json").read_text()), Path("page/index.html").read_text()
    assert "stops" not in choice["best"]
    assert "server x 3" in page
    assert "<b>app" not in page
    with pytest.raises(SystemExit, match="0"):
        main([*shlex.split(choice["commands"][0])[1:], "--json", "r.json"])
    assert json.loads(Path("r.json").read_text())["latency_ms"] == choice["best"]["latency_ms"]


def test_a_cache_hides_a_lost_database_only_until_its_entries_expire(described):
    path = described("rate: 50", "requests: {get: {stale: 2s, steps: [read a 1ms]}}", "data: {a: {keys: 1}}")
    run = pa.run("tiers", path, caches=1, faults="crash:database-0@1")
    assert 90 < run.operations.ok < 170


def test_compare_finds_the_single_point_of_failure_of_a_rarely_used_tool():
    (card,) = pa.compare(EXAMPLES / "tool.yaml", "one_server", saturate=False, workers=1).blast_radius
    assert card.stopped == ("convert",)


def test_compare_and_scale_take_the_file(described):
    path = described("rate: 20", "requests: {get: {steps: [web 20ms constant]}}")
    runs = pa.compare(path, kills=False, saturate=False, duration=1, workers=1).runs
    assert [run.architecture for run in runs] == ["one_server", "replicated", "services", "functions"]
    points = pa.scale(path, nodes=[1, 2, 3], rounds=1, clients=12, duration=1, workers=1).points
    assert [point.throughput_per_s.median for point in points] == pytest.approx([100, 200, 300], rel=0.05)


@pytest.mark.slow
def test_it_runs_as_real_processes(described):
    path = described("rate: 20", "requests: {put: {steps: [web 1ms, write items 1ms]}}")
    assert pa.run("tiers", path, on="local", duration=0.5).operations.ok == 10
