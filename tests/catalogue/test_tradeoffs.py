"""What each architecture declares about itself is true, and can be seen."""

import pytest

import polyarch as pa
from polyarch.api.watching import staged
from polyarch.evidence.answers import answers_of
from polyarch.evidence.sentences import table_of
from polyarch.experiment import catalogue
from polyarch.experiment.recording.format import Run, load_recording
from polyarch.experiment.settings.options import Conditions
from polyarch.report.tradeoffs import claim
from polyarch.report.view.telling import tell

NAMES = list(catalogue.architectures())
CLEAR = 1.05
ALWAYS = ("kademlia", "map_reduce", "token_ring", "two_phase_commit")


def test_each_architecture_declares_its_own():
    for kind in catalogue.architectures().values():
        tradeoff = vars(kind)["tradeoff"]
        assert len(tradeoff.figures) + bool(tradeoff.unmeasured) == 2
        assert tradeoff.events
        assert tradeoff.aftermath.endswith(".")
        assert "figure for" not in claim(tradeoff), "report/tradeoffs.py has no words for one of its figures"


@pytest.mark.parametrize(
    "name",
    [name if name in ALWAYS else pytest.param(name, marks=pytest.mark.slow) for name in NAMES],
)
def test_a_death_in_its_scene_gives_the_declared_events(name, tmp_path):
    tradeoff, file = catalogue.architecture(name).tradeoff, tmp_path / "run.json"
    load, parameters = staged(name, None, Conditions(on="sim"), {})
    assert {*parameters, *(one for one in ("rate", "clients") if getattr(load, one))} == {*tradeoff.scene}
    options = {"rate": load.rate, "clients": load.clients, **parameters}
    options |= {"on": "sim", "duration": 30 if name == "swarm" else 10, "record": file}
    victim, at = tradeoff.kill, 2
    if tradeoff.when:  # wait for that moment, as the page advises
        pa.run(name, **options)
        pictures = load_recording(file).runs[0].pictures
        first = next(one for one in pictures.changes if one.at >= 2e6 and one.picture.role == tradeoff.when)
        victim, at = pictures.nodes[first.node] if victim == tradeoff.when else victim, (first.at + 2) / 1e6
    pa.run(name, faults=f"crash:{victim}@{at}", **options)
    (run,) = load_recording(file).runs
    lines = [line.text for line in tell(run, latest=True).happened if line.at >= 2e6]
    assert [event for event in tradeoff.events if not any(event in line for line in lines)] == [], lines
    assert tradeoff.service in services(run, round(at * 1e6))


def services(run: Run, death: int) -> set[str]:
    """The claims about the service that a run bears out.  The process returns when the load is over."""
    o = run.operations
    ended = [one for one in zip(o.begin, o.end, o.outcome) if death < one[1] <= run.duration]
    failures = [end for _, end, outcome in ended if outcome]
    was_asked = any(death < begin < run.duration for begin in o.begin)
    if was_asked and not any(begin > death and not outcome for begin, _, outcome in ended):
        return {"stops"}
    if any(end > run.duration - 2e6 for end in failures):
        return {"degrades"}
    if failures:
        return {"recovers"}
    return {"unharmed", "recovers"}


@pytest.mark.slow
@pytest.mark.parametrize("name", NAMES)
def test_it_wins_and_pays_where_it_says(name):
    kind = catalogue.architecture(name)
    shown = answers_of(kind)[-1]
    for seed in 0, 100, 200:
        table = table_of(pa.compare(shown.job, shown.who, seed=seed, **shown.keywords), shown)
        rows = table.rows
        assert bool(table.phrases.get("vital")) is shown.kills
        for figure in kind.tradeoff.figures:
            own, *rivals = (cells[0].median for cells in rows[figure].cells)
            is_higher = rows[figure].high_is_better == (figure == kind.tradeoff.wins)
            for rival in rivals:
                assert own > CLEAR * rival if is_higher else rival > CLEAR * own, (figure, seed)


def test_the_scene_gives_way_to_the_users_options():
    assert staged("kademlia", None, Conditions(), {})[1]["k"] == 3
    assert staged("kademlia", None, Conditions(), {"nodes": 1000})[1] == {"nodes": 1000}
    assert staged("kademlia:k=8", None, Conditions(), {})[1] == {}
    assert staged("edges", None, Conditions(clients=2), {})[0] == Conditions(clients=2)
    assert staged("edges", "files", Conditions(), {})[0] == Conditions()


def test_real_processes_get_a_load_that_a_small_machine_sustains():
    assert staged("highly_available", None, Conditions(), {})[0].rate == 20
    assert staged("highly_available", None, Conditions(rate=200), {})[0].rate == 200
    assert staged("highly_available", None, Conditions(on="sim"), {})[0].rate is None


def test_a_subclass_does_not_inherit_the_claim():
    assert type("Mine", (catalogue.architecture("raft"),), {}).tradeoff is None


QUICK = {"formation": "converged", "saturate": False, "duration": 0.5, "rounds": 1}


def test_a_sweep_shows_the_largest_difference_before_its_winner():
    text = " ".join(pa.compare("lookup", "chord,flooding", vary="nodes=8,32", **QUICK).text().split())
    assert text.index("messages per operation chord") < text.index("latency")
    assert text.index("The largest difference at nodes = 32 is in messages per operation") < text.index("By ")


def test_a_comparison_names_the_price_of_its_winner():
    largest, winner, *_, price = pa.compare("lookup", "chord,flooding", kills=False, **QUICK).answer
    assert largest.startswith("The largest difference is in messages per operation: ")
    assert winner.startswith("flooding is best by links")
    assert price == "For its lead, flooding pays with messages per operation."


def test_a_scaling_leads_to_the_figures_that_throughput_does_not_show():
    found = pa.scale("ring_overlay", nodes=[2, 3, 4], rounds=1, clients=2, duration=0.05, workers=1)
    assert "but needs more hops per lookup" in " ".join(found.text().split())
    assert found.tradeoff_command.startswith("polyarch compare lookup ring_overlay ")
    assert found.tradeoff_command.endswith(" --vary nodes=2,3,4 --no-saturate")
    out = pa.compare("lookup", "ring_overlay", vary="nodes=4,8", **QUICK).text()
    assert out.index(" links ") < out.index(" hops ") < out.index("latency")
