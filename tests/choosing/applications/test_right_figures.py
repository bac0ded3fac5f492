"""Figures that an average, a default or a fee once hid."""

import pytest
from test_exact_results import FREE, mmc_ms, search_of

import polyarch as pa
from polyarch.choosing.applications.reader import read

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
