"""Servers that follow the load, growth, and what the answer says about them."""

import itertools
import math
from types import SimpleNamespace

import pytest
import yaml
from msgspec.structs import replace
from test_short_answer import choice_of

import polyarch as pa
from polyarch.choosing.applications.description import YEAR
from polyarch.choosing.applications.layout import Tier
from polyarch.choosing.applications.model import model as model_module
from polyarch.choosing.applications.model.model import Model
from polyarch.choosing.applications.model.planner import Planner
from polyarch.choosing.applications.model.scaling import INTERVAL, Fleet, day_of, decisions
from polyarch.choosing.applications.reader import read
from polyarch.choosing.search.days import Scaled
from polyarch.choosing.search.growth import grown
from polyarch.experiment.results.choice import Future, Outlook, Shortage, Spike
from polyarch.experiment.settings.options import Conditions
from polyarch.report.choice.advice import essentials
from polyarch.report.choice.changing_load import headroom, scaling, scaling_details

SERVER = Tier("server")
COMPILER = (
    "rate: 15", "average: 2.9", "survive: any", "modules: {compiler: {workers: 2}}",
    "requests: {compile: {size: 30kB, steps: [compiler 1.5s]}}", "expect: [p95<8s]",
)  # fmt: skip
WEB = "rate: 600", "average: 150", "requests: {get: {steps: [web 40ms, read a 0.5ms]}}", "expect: [p99<300ms]"
RENDER = (
    "rate: 1", "average: 0.04", "peak: 10min", "ramp: 45min", "machine: {cores: 1, boot: 30s}",
    "requests: {render: {steps: [renderer 20s constant]}}", "expect: [p90<40s]",
)  # fmt: skip
"""So few requests that a day needs no shortening."""


def planned(path):
    application = read(path)
    planner = Planner(Model(application), "replicated", {}, survive=application.survive)
    return planner, planner.propose()


@pytest.mark.parametrize("shape", ["", "peak: 2h", "peak: 10h", "peak: 5min\nramp: 0s", "ramp: 30h"])
@pytest.mark.parametrize("average", [0.02, 0.3, 0.9])
def test_the_curve_has_the_stated_peak_and_average(described, shape, average):
    day = day_of(read(described(*WEB, shape)), average)
    loads = [day.at((part + 0.5) * day.period / 20_000) for part in range(20_000)]
    assert sum(loads) / len(loads) == pytest.approx(average, rel=0.01)
    assert max(loads) == pytest.approx(1, abs=0.01)


@pytest.mark.parametrize("lines", [(*COMPILER, "peak: 2h"), (*WEB, "zones: 3"), (*WEB, "survive: any"), WEB])
def test_the_autoscaler_costs_what_is_billed_and_always_has_enough_servers(described, lines):
    planner, layout = planned(described(*lines))
    model, application = planner.model, planner.model.application
    day, fleet = model.day(layout), model.fleets(layout)[SERVER]
    busy = Scaled(model, layout, Conditions()).busy[SERVER]
    turns = list(decisions(fleet, day.at, day.period, application.machine.boot, busy))
    assert sum(paid for _, _, paid in turns) / len(turns) == pytest.approx(fleet.mean, rel=0.05)
    for count, some in itertools.groupby(sorted(turns, key=lambda turn: turn[1]), lambda turn: turn[1]):
        highest = application.rate * max(day.at(now) for now, _, _ in some)
        then = Planner(model.changed(rate=highest), "replicated", {}, survive=application.survive)
        assert not any(then.shortfall(layout.resized({SERVER: count})))


def test_the_simulator_confirms_a_whole_day_and_finds_the_harm_of_a_spike(described):
    planner, layout = planned(described(*RENDER))
    scaled = Scaled(planner.model, layout, Conditions(), requests=5000)
    day, spike = scaled.day(), scaled.spike()
    assert scaled.fleets[SERVER].mean < 0.6 * layout[SERVER]
    assert (day.speedup, day.failed, day.missed) == (1, 0, ())
    assert day.requests == pytest.approx(0.04 * 86_400, rel=0.05)
    assert spike.seconds >= 30
    assert spike.harmed == spike.late > spike.simulated / 4


def test_requests_time_out_in_a_spike_until_the_servers_catch_up(described):
    machine = "machine: {workers: 2, cores: 1, boot: 30s}"
    planner, layout = planned(
        described("rate: 60", "average: 6", machine, "requests: {a: {steps: web 200ms}}")
    )
    scaled = Scaled(planner.model, layout, Conditions(), requests=20_000)
    spike = scaled.spike()
    assert 1000 < spike.failed < spike.late == spike.harmed < spike.simulated
    scaled.fleets = {SERVER: Fleet(layout[SERVER], layout[SERVER], 1.0, layout[SERVER])}
    assert scaled.spike() is None


def test_the_failures_of_a_spike_come_from_the_missing_servers_and_end_when_the_answer_says(described):
    machine = "machine: {workers: 2, cores: 1, boot: 30s}"
    planner, layout = planned(
        described("rate: 30", "average: 3", machine, "requests: {a: {steps: web 200ms}}")
    )
    scaled = Scaled(planner.model, layout, Conditions(), requests=20_000)
    computed = scaled.spike(simulates=False)
    following = scaled._sizes(lambda at: 1.0 if at >= 0 else 0.1, computed.seconds + INTERVAL)
    assert following[SERVER][0] < following[SERVER][-1] == layout[SERVER]

    answers, speedup = scaled._simulate(lambda _: 1.0, following)
    assert speedup == 1
    assert any(math.isinf(answer.seconds) for answer in answers)
    assert max(answer.seconds for answer in answers[-300:]) < 3
    assert computed.harmed == pytest.approx(sum(answer.seconds > 3 for answer in answers), rel=0.25)

    answers, _ = scaled._simulate(lambda _: 1.0, {SERVER: [layout[SERVER]] * 4})
    assert max(answer.seconds for answer in answers) < 3


@pytest.mark.parametrize("simulated", [0, 3000])
def test_both_forms_of_the_answer_say_whether_the_spike_was_simulated(simulated):
    spike = Spike(seconds=90, harmed=400, simulated=simulated)
    best = SimpleNamespace(follows_the_load=True, day=True, spike=spike)
    said = " ".join(scaling(SimpleNamespace(ramp_s=3600), best))
    assert ("not simulated" in said) == (not simulated)


def test_an_autoscaler_that_a_simulated_day_refutes_is_not_offered(described, monkeypatch):
    monkeypatch.setattr(model_module, "fleet_for", lambda day, lag, most, *_: Fleet(2, most, 3.0, 3.0))
    choice = pa.choose(described(*COMPILER), "replicated", workers=1)
    assert not choice.best.follows_the_load
    assert any("missed the targets in a simulated day" in remark for remark in choice.remarks)


def test_servers_that_follow_the_load_beat_functions_and_are_exported(described, tmp_path):
    path = described(*COMPILER, "peak: 2h")
    choice = pa.choose(path, "replicated,functions", workers=1)
    best, scaler = choice.best, choice.best.roles["server"].autoscaler
    assert (best.architecture, best.day.missed) == ("replicated", ())
    assert best.cost_parts["machines"] == pytest.approx(35 * (2 + scaler.mean), rel=0.01)
    conditions = essentials(choice, best)[0]
    assert set(conditions) <= set(choice.answer)
    for words in "a simulated day confirms", "comes at once", "room for", "functions, costs":
        assert any(words in condition for condition in conditions)

    pa.export("replicated", path, to="kubernetes", output=tmp_path / "out", **best.parameters)
    objects = yaml.safe_load_all((tmp_path / "out/kubernetes.yaml").read_text())
    [found] = [one["spec"] for one in objects if one["kind"] == "HorizontalPodAutoscaler"]
    assert (found["minReplicas"], found["maxReplicas"]) == (scaler.least, best.roles["server"].machines)
    assert found["metrics"][0]["resource"]["target"]["averageUtilization"] == scaler.cpu_percent


def test_the_export_gets_the_autoscaler_of_the_answer_whatever_its_options(described, tmp_path):
    path = described(*COMPILER)
    choice = pa.choose(path, "replicated", workers=1, autoscale=0, duration=20)
    assert choice.commands[1].endswith("--scaling none")
    pa.export("replicated", path, to="kubernetes", output=tmp_path / "out", scaling="none")
    assert "Autoscaler" not in (tmp_path / "out/kubernetes.yaml").read_text()
    with pytest.raises(pa.BadUse, match="such as server=3@40"):
        pa.export("replicated", path, to="kubernetes", output=tmp_path / "other", scaling="server=999@40")


@pytest.mark.parametrize("line", ["peak: 20s", "ramp: 0s", "machine: {autoscale: 0}", "connections: 1000"])
def test_servers_that_cannot_follow_are_paid_for_the_peak(described, line):
    planner, layout = planned(described(*COMPILER, line))
    assert planner.model.bill(layout).machines == 17.5 * planner.model.total_cores(layout)


@pytest.mark.parametrize(
    ("growth", "rate", "size"),
    [
        ("2x/year", 2, 2),
        ("100% a year", 2, 2),
        ("{load: 10%/month}", 1.1**12, 1),
        ("{data: 10 GB per month}", 1, 2.2),
    ],
)
def test_growth_is_read_as_it_is_said(described, growth, rate, size):
    application = read(described(*WEB, "data: {a: {size: 100GB}}", f"growth: {growth}"))
    later = grown(application, 12)
    assert (later.rate / 600, later.stored / 100e9) == pytest.approx((rate, size))
    assert grown(replace(application, rate=1.0), 1000 * YEAR).rate < float("inf")


@pytest.mark.parametrize(
    "growth", ["10%", "fast", "0.5x/year", "{load: 5GB/month}", "{data: 2x/year}", "[1]"]
)
def test_a_growth_that_says_too_little_is_refused(described, growth):
    with pytest.raises(ValueError, match=r":6: .*(takes an increase|requires its size)"):
        read(described(*WEB, f"growth: {growth}"))


def test_the_answer_says_when_the_disk_is_full_and_what_comes_next(described):
    path = described(
        "rate: 20", "requests: {put: {steps: [web 1ms, insert a 1ms]}}", "data: {a: {size: 500GB}}",
        "machine: {disk: 1TB}", "growth: {data: 45GB/month}",
    )  # fmt: skip
    choice = pa.choose(path, "one_server,tiers", workers=1, duration=5)
    future = choice.outlook.future
    assert (future.runs_out, future.shortage.resource) == (9, "disk")  # 905 GB pass 90 % of the disk
    assert (future.changes, future.successor.features) == (9, ("shards",))
    assert "runs out after 9 months" in " ".join(essentials(choice, choice.best)[0])


def test_distant_users_get_the_price_of_a_cdn_and_of_their_own_region(described):
    path = described(
        "rate: 50", "users: {frankfurt: 60, sydney: 40}",
        "requests: {get: {stale: 1min, size: 1kB, steps: [web 1ms, read a 1ms]}}",
    )  # fmt: skip
    choice = pa.choose(path, "one_server", workers=1, duration=5)
    outlook, said = choice.outlook, " ".join(essentials(choice, choice.best)[0])
    assert outlook.with_regions.regions == ("Frankfurt", "Sydney")
    assert "40 % of the users" in said
    assert "a CDN (--edge 1) costs" in said
    assert "adding Sydney costs" in said


def test_many_small_servers_are_compared_with_a_few_large_ones(described):
    choice = pa.choose(described(*WEB), "replicated", workers=1)
    sizes = {one.roles["server"].cores for one in (choice.best, *choice.outlook.other_sizes)}
    assert min(sizes) == 2
    assert max(sizes) >= 8
    assert any(sentence.startswith("Instead of") for sentence in choice.answer)


LUNCH = "rate: 2400", "average: 400", "peak: 45min", "zones: 3", "machine: {cores: 4}"


@pytest.mark.parametrize(
    ("ramp", "reason"),
    [
        ("3min", "the peak comes in 3.0 min"),
        ("10min", "would save little: it must keep room for the loss of a zone"),
    ],
)
def test_servers_without_an_autoscaler_get_the_true_reason(described, ramp, reason):
    choice = choice_of(described(*LUNCH, f"ramp: {ramp}", "requests: {get: {steps: [web 5ms]}}"))
    (said,) = scaling(choice, choice.best)
    assert reason in said


def test_a_computed_day_and_a_low_target_get_their_reasons(described):
    choice = choice_of(described(*LUNCH, "ramp: 10min", "requests: {get: {steps: [web 10ms]}}"))
    assert "only computed, because simulating a day" in next(scaling(choice, choice.best))
    assert "the load that arrives in the 4.0 min" in next(scaling_details(choice, choice.best))


@pytest.mark.parametrize(("changes", "until"), [(2, None), (35, 35), (None, 60)])
def test_the_answer_says_what_to_do_between_running_out_and_rebuilding(described, changes, until):
    choice, shortage = choice_of(described(*WEB)), Shortage(role="server", resource="cores")
    future = Future(horizon=60, runs_out=2, shortage=shortage, changes=changes, successor=choice.best)
    (said,) = headroom(replace(choice, outlook=Outlook(times=(), future=future)), choice.best)
    assert f"machines last until month {until}." in said if until else "machines last" not in said
