"""Figures that an average, a default or a fee once hid."""

import pytest
from test_exact_results import FREE, mmc_ms, search_of
from test_short_answer import choice_of

import polyarch as pa
from polyarch.choosing.applications.reader import read
from polyarch.choosing.search import outlook
from polyarch.choosing.search.choice import estimate
from polyarch.choosing.search.search import Needs
from polyarch.experiment.settings.options import Conditions
from polyarch.report.choice.applications import application_document
from polyarch.report.choice.rollout import order_sentence
from polyarch.report.choice.summary import summary

ONE_CORE = "requests: {get: {steps: [web 10ms]}}", "modules: {web: {cores: 1}}", FREE


def test_a_module_with_one_core_is_a_single_queue_on_any_machine(described):
    path = described("rate: 60", *ONE_CORE, "machine: {cores: 8}", "expect: [mean<1s]")
    search = search_of(path, "one_server", 100)
    best = search.result().sized
    assert best.utilisation["server"]["web process"] == pytest.approx(0.6)
    assert best.latency_ms.mean == pytest.approx(mmc_ms(60, 0.01, 1) + 1, rel=0.12)


@pytest.mark.parametrize(("cores", "servers"), [(1, 4), (2, 2)])
def test_such_a_module_needs_more_servers_and_not_larger_ones(described, cores, servers):
    path = described("rate: 300", ONE_CORE[0], f"modules: {{web: {{cores: {cores}}}}}", FREE)
    assert "the web process of the server" in search_of(path, "one_server", 1).result().sized.limit
    assert search_of(path, "replicated", 2).result().sized.nodes["server"] == servers


@pytest.mark.parametrize("step", ["{} log 1ms", "{{transaction: [{} log 1ms]}}"])
def test_inserts_meet_no_lock_and_no_disk(described, step):
    def figures(verb):
        requests = f"requests: {{add: {{steps: [{step.format(verb)}]}}}}"
        path = described("rate: 900", requests, "data: {log: {keys: 1bn, skew: 2, size: 10TB}}")
        return search_of(path, "one_server", 2).result().sized

    assert "would be locked" in figures("write").limit
    best = figures("insert")
    assert (best.limit, best.database.iops) == ("", 0)
    assert best.latency_ms.mean < 5


def test_a_module_may_still_be_called_insert(described):
    (kind,) = read(described("rate: 1", "requests: {add: {steps: [insert 2ms]}}")).requests
    assert (kind.steps[0].action, kind.steps[0].subject) == ("compute", "insert")


@pytest.mark.parametrize(("survive", "machines"), [(None, 4), ("none", 1)])
def test_a_description_can_ask_to_survive(described, survive, machines):
    path = described("rate: 1", "survive: any", "requests: {get: {steps: [web 1ms]}}")
    choice = pa.choose(path, "one_server,replicated", survive=survive, workers=1, duration=1)
    assert choice.best.machines == machines


def test_a_bill_for_traffic_does_not_make_a_large_database_look_cheap(described):
    requests = "requests: {view: {stale: 60s, size: 150kB, steps: [web 1ms, read albums 8ms]}}"
    lines = "rate: 5000", requests, "data: {albums: {keys: 2000, size: 100MB}}"
    free, dear = (choice_of(described(*lines, f"prices: {{traffic: {n}}}"), edge=0).best for n in (0, 0.09))
    assert "a cache" in dear.features
    assert dear.roles == free.roles


@pytest.mark.parametrize(("peak", "is_met"), [("20s", False), ("10min", True)])
def test_a_short_peak_meets_cold_functions(described, peak, is_met):
    """Instances start for 0.4 s and then work for 0.4 s.  Until then, each request needs a new one."""
    requests = "requests: {vote: {steps: [wait 400ms constant]}}"
    path = described("rate: 200", f"peak: {peak}", "average: 1", requests, "expect: [p99<600ms]")
    sized = search_of(path, "functions", 8).result().sized
    assert sized.cold_share == pytest.approx(0.8 / (600 if is_met else 20), rel=0.05)
    assert (not sized.limit) == is_met


@pytest.mark.parametrize(("step", "limit"), [("wait", "the functions' gateway (30s)"), ("later wait", "")])
def test_the_gateway_limits_only_the_time_until_the_answer(described, step, limit):
    path = described("rate: 1/h", f"requests: {{export: {{steps: [web 1ms, {step} 3min constant]}}}}")
    assert search_of(path, "functions").planner.obstacle.rpartition("limit of ")[2] == limit


def test_minutes_of_work_go_behind_a_queue(described):
    def choice(step):
        return choice_of(described("rate: 1/h", f"requests: {{export: {{steps: [web 1ms, {step}]}}}}"))

    assert "a queue" in choice("later render 3min").best.features
    assert "a queue" not in choice("later render 3s").best.features
    assert "behind a queue" in summary(choice("render 3min")).remarks[0]


@pytest.mark.parametrize(("expect", "deadline"), [("", 60), ("expect: [alert.delivered<5s]", 5)])
def test_a_rare_broadcast_is_sized_by_its_deadline(described, expect, deadline):
    requests = "requests: {alert: {steps: [api 1ms, push 200kB to all]}}"
    best = choice_of(described("rate: 1/h", "connections: 200000", requests, expect)).best
    bits = 375e6 * best.roles["server"].machines * best.roles["server"].cores
    assert best.broadcasts["alert"].size == 40e9
    assert best.broadcasts["alert"].seconds == pytest.approx(8 * 40e9 / bits, rel=0.01)
    assert 0.7 * deadline < best.broadcasts["alert"].seconds < deadline


def test_the_conditions_come_before_the_runner_up_and_the_order_begins_with_the_data(described):
    requests = "requests: {put: {steps: [web 1ms, write a 1ms]}}"
    path = described("rate: 10", "zones: 2", requests, "expect: [availability>99.995%]")
    choice = pa.choose(path, "replicated,services", workers=1, duration=1)
    said = " ".join(summary(choice).remarks)
    words = "failover between regions", "third site", "overheads of Python", "The runner-up"
    assert sorted(words, key=said.index) == [*words]
    (order,) = order_sentence(choice, choice.best)
    assert "database (RDS), standby and monitor (RDS Multi-AZ), load balancer (ALB), servers" in order


def test_a_standby_gets_no_reads(described):
    path = described("rate: 100", "requests: {get: {stale: 1s, steps: [read a 10ms]}}", "machine: {cores: 2}")
    layout = {"copies": 2, "replicas": 0, "caches": 0}
    assert choice_of(path, **layout).best.utilisation["database"]["cores"] == 0.5
    run = pa.run("replicated", path, duration=10, **layout)
    assert run.utilisation["database"]["cores"] == pytest.approx(0.5, rel=0.15)


def test_an_overload_names_its_resource(described):
    path = described("rate: 232", ONE_CORE[0], "machine: {cores: 2}", FREE)
    assert search_of(path, "one_server").result().sized.limit == "the cores of the server would be 116 % busy"


@pytest.mark.parametrize(("gateway", "winner"), [(0, "functions"), (10, "replicated")])
def test_avoiding_shards_is_worth_only_so_much(described, gateway, winner):
    """The outbox of the servers overloads the largest database.  Functions need none."""
    path = described(
        "rate: 100", "survive: any", "machine: {cores: 2}", "overheads: {outbox: 5ms}",
        "requests: {put: {steps: [web 1ms, insert a 15ms, later mail 1ms]}}",
        f"prices: {{gateway: {gateway}}}",
    )  # fmt: skip
    candidates = ("replicated", {"consumers": 0}), ("functions", {})
    needs = Needs(search_of(path, "replicated").model, candidates, Conditions(), None, survive=True)
    choice = estimate(needs)
    rows = {one.architecture: one for one in (choice.best, *choice.runners_up)}
    assert rows["replicated"].parameters["shards"] > rows["functions"].parameters["shards"] == 1
    assert rows["replicated"].cost < rows["functions"].cost
    assert choice.best.architecture == outlook.favourite(needs) == winner


@pytest.mark.parametrize(
    ("lines", "lacking"),
    [((), "peak, average and "), (("average: 1",), "peak and "), (("average: 1", "peak: 1h"), "")],
)
def test_the_hint_at_a_queue_asks_only_for_what_is_missing(described, lines, lacking):
    choice = choice_of(described("rate: 10", "requests: {put: {steps: [web 1ms, later mail 1ms]}}", *lines))
    assert f"if you give {lacking}a long enough deadline" in " ".join(choice.answer)


def test_whatever_is_not_enough_gets_one_reason(described):
    requests = "requests: {get: {steps: [web 30ms constant, wait 100ms constant]}}"
    path = described("rate: 100", requests, "machine: {cores: 2}", "expect: [mean<250ms]")
    choice = pa.choose(path, "one_server,replicated", workers=1, duration=5)
    assert "not even replicated: it misses mean<250ms" in " ".join(choice.answer)
    (ranking,) = (grid for grid in application_document(choice).brief if "cheapest size" in grid.title)
    assert ranking.rows[-1][-1] == "not enough"


@pytest.mark.parametrize(("target", "most"), [("mean<1s", 89), ("mean<41ms", 71), ("mean<5ms", 0)])
def test_one_server_is_promised_only_the_rate_at_which_it_is_fast_enough(described, target, most):
    """One core is 90 % busy at 90 requests/s.  At 71, a request takes 11 ms and queues for 24.5 ms, to
    which the planner adds a fifth for chance."""
    application = read(described("rate: 500", *ONE_CORE, f"expect: [{target}, availability>99.999%]"))
    assert outlook.most_on_one_server(application, 1) == pytest.approx(most, abs=1)
