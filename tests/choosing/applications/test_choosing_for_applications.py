"""The answer for a described application, and the other commands that take its file."""

import json
import shlex
from pathlib import Path

import pytest

import polyarch as pa
from polyarch.cli.main import main
from polyarch.runtimes.sim.costs import default_costs

EXAMPLES = Path(__file__).parents[3] / "examples"
MONTH = 365.25 * 86_400 / 12
DOWN = 2 / (8766 + 2)  # four repairs of half an hour in a year


@pytest.mark.slow
def test_tickets_need_twelve_cores_of_servers_in_three_zones():
    """The modules and their overheads keep 5.5 cores busy.  Below 90 %, that takes 8 cores in the two zones
    that are left, and so 12 in all.  Switches, databases and the monitor add five machines of 2 cores.
    At night, one small server in each zone suffices."""
    best = pa.choose(EXAMPLES / "tickets.yaml", "tiers,replicated", duration=1, workers=1).best
    server, cores = best.roles["server"], 1500 * (0.0033 + default_costs().request + default_costs().query)
    cores += 75 * 2 * default_costs().query  # each payment enters the outbox, and leaves it
    assert {kill.lost for kill in best.kills.values()} == {0}
    assert (server.autoscaler.least, server.machines, server.cores) == (3, 6, 2)
    assert best.utilisation["server"]["cores"] == pytest.approx(cores / 12, abs=0.001)
    assert server.busy_after_loss == pytest.approx(cores / 8, abs=0.001)
    assert best.cost_parts == pytest.approx(
        {
            "machines": pytest.approx((10 + 2 * server.autoscaler.mean) * 17.5, rel=0.001),
            "functions": 0,
            "storage": 2 * 401 * 0.08,
            "traffic": 200 * MONTH * 6.6e-6 * 0.09,
        }
    )


@pytest.mark.slow
def test_the_feed_needs_edge_servers_and_a_second_region(described):
    """More than 1 % of the requests are misses in Sydney, which is 260 ms from Frankfurt."""
    path = described(
        "rate: 4000", "average: 1000", "users: {frankfurt: 60, sydney: 40}", "requests:",
        "  scroll: {share: 98, stale: 30s, size: 10kB, steps: [timeline 1ms, read posts 4ms]}",
        "  post: {share: 2, size: 1kB, steps: [editor 4ms, write posts 3ms]}",
        "data: {posts: {keys: 20000, skew: 1.1, size: 50GB}}",
        "prices: {traffic: 0.05, cdn: 0.01, cdn_fetch: 0.05, cdn_requests: 0}",
        "expect: [scroll.p99<100ms, availability>99.9%]",
    )  # fmt: skip
    best = pa.choose(path, "replicated", duration=0.3, workers=1).best
    assert (best.regions, best.features) == (("Frankfurt", "Sydney"), ("read replicas", "edge servers"))
    total = sum(weights := [rank**-1.1 for rank in range(1, 20_001)])
    misses = sum(part * w / (total + 980 * part * 30 * w) for w in weights for part in (0.6, 0.4))
    per_second = 980 * 1e-5 * (0.01 + 0.05 * misses) + 20 * 1e-6 * 0.05
    assert best.cost_parts["traffic"] == pytest.approx(MONTH * per_second, rel=0.001)


def test_the_answer_names_a_larger_machine_the_single_copy_and_the_survivor(described):
    """6.2 busy cores fit one machine of 8, or three servers, a database and a switch of 2 each."""
    path = described(
        "rate: 100", "requests: {buy: {steps: [web 50ms, write orders 12ms]}}", "machine: {cores: 2}",
        "expect: [availability>99.8%]",
    )  # fmt: skip
    choice = pa.choose(path, "one_server,replicated", duration=2, workers=1)
    assert (choice.best.cost, choice.outlook.larger_machines.cost) == (175, 140)
    assert 1 - choice.best.availability == pytest.approx(5 * DOWN, rel=0.01)
    assert choice.survivor.nodes == {"switch": 2, "server": 4, "database": 2, "monitor": 1}
    assert "at least 175" in choice.answer[1]
    assert "only one copy" in choice.answer[2]
    assert choice.commands[1].endswith("app.yaml --servers 3")
    # Four nines are priced in three zones, which takes a fifth server; five nines are not promised.
    assert [point.cost for point in choice.outlook.by_availability] == [175, 175, 210, 350, None]
    assert (choice.outlook.by_rate[0].at, choice.outlook.by_rate[-1].at) == (10, 10_000)


def test_a_rare_request_gets_a_verdict_from_arithmetic(described):
    kinds = "requests: {page: {share: 99.99, steps: [web 1ms]}, pay: {steps: [wait 1s]}}"
    path = described("rate: 100", kinds, "expect: [pay.p99<5s, availability>99.95%]")
    choice = pa.choose(path, "one_server", workers=1)
    assert choice.best.targets[0].measured == pytest.approx(4605, rel=0.01)  # ln(100) seconds
    assert "pay.p99<5s comes from arithmetic" in " ".join(choice.answer)
    assert "counts only lost machines" in " ".join(choice.answer)
    assert pa.choose(path, "one_server", expect="pay.p99<4s", workers=1).exit_code == 1


@pytest.mark.slow
def test_a_description_at_the_limits_is_answered_by_arithmetic(described):
    steps = ", ".join(f"m{at} 1ms" for at in range(50))
    path = described("rate: 100", "requests:", *(f"  r{at}: {{steps: [{steps}]}}" for at in range(50)))
    choice = pa.choose(path, workers=1)
    assert choice.best.cores == 8
    assert "from arithmetic alone" in " ".join(choice.answer)


def test_the_rarely_used_tool_is_cheapest_as_functions():
    choice = pa.choose(EXAMPLES / "tool.yaml", "one_server,functions", duration=40_000, workers=1)
    each = 0.4 * 1769 / 1024 * 0.0000166667 + 0.2e-6
    assert choice.best.architecture == "functions"
    with_cold_starts = pytest.approx(500 / 86_400 * MONTH * each, rel=0.05)
    assert choice.best.cost_parts["functions"] == with_cold_starts
    assert choice.outlook.change is None  # machines would be idle five sixths of the time, at any rate
    assert choice.outlook.functions_until_per_s == pytest.approx(35 / MONTH / (each + 1e-6), rel=0.07)


@pytest.mark.parametrize(
    ("line", "why"),
    [
        ("expect: [p90<100ms]\nusers: {frankfurt: 2, sydney: 1}", "Sydney is 260 ms from Frankfurt"),
        ("expect: [p90<2ms]", "even on idle machines"),
        ("expect: [cost<10]", "misses cost<10 with 35 USD a month"),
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
        main(["choose", "app.yaml", "replicated", "--full", *options.split()])
    assert "fails 4/year" in capsys.readouterr().out
    choice, page = json.loads(Path("c.json").read_text()), Path("page/index.html").read_text()
    assert "stops" not in choice["best"]
    assert "4 \N{MULTIPLICATION SIGN} 1 core" in page  # two would be 94 % busy
    assert "application: &lt;b&gt;app" in page
    assert "<b>app" not in page
    with pytest.raises(SystemExit, match="0"):
        main([*shlex.split(choice["commands"][0])[1:], "--json", "r.json"])
    assert json.loads(Path("r.json").read_text())["latency_ms"] == choice["best"]["latency_ms"]


def test_a_cache_hides_a_lost_database_only_until_its_entries_expire(described):
    path = described("rate: 50", "requests: {get: {stale: 2s, steps: [read a 1ms]}}", "data: {a: {keys: 1}}")
    run = pa.run("tiers", path, caches=1, faults="crash:database-0@1")
    assert 90 < run.operations.ok < 170


def test_a_silent_primary_does_not_hold_the_pools_beyond_its_failover():
    run = pa.run("replicated", EXAMPLES / "tickets.yaml", rate=100, duration=15, faults="power:database-0@2")
    assert run.latency_ms.max < 10_000
    assert run.latency_ms.p50 < 200


def test_compare_finds_the_single_point_of_failure_of_a_rarely_used_tool():
    (card,) = pa.compare(EXAMPLES / "tool.yaml", "one_server", saturate=False, workers=1).blast_radius
    assert card.stopped == ("convert",)


def test_compare_and_scale_take_the_file(described):
    path = described(
        "rate: 20", "requests: {get: {steps: [web 20ms constant]}}", "modules: {web: {event_loop: true}}"
    )
    runs = pa.compare(path, kills=False, saturate=False, duration=1, workers=1).runs
    assert [run.architecture for run in runs] == ["one_server", "replicated", "services", "functions"]
    points = pa.scale(path, nodes=[1, 2, 3], rounds=1, clients=12, duration=1, workers=1).points
    assert [point.throughput_per_s.median for point in points] == pytest.approx([100, 200, 300], rel=0.05)


@pytest.mark.slow
def test_it_runs_as_real_processes(described):
    path = described("rate: 20", "requests: {put: {steps: [web 1ms, write items 1ms]}}")
    assert pa.run("tiers", path, on="local", duration=0.5).operations.ok == 10
