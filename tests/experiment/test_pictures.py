"""What nodes declare of themselves, and how a recording keeps it."""

import json
from types import SimpleNamespace

import msgspec
import pytest

import polyarch as pa
from polyarch.core import Broken
from polyarch.core.picture import Snapshot, has_picture, snapshot_of
from polyarch.core.wire import FAILURE, REQUEST
from polyarch.experiment import catalogue
from polyarch.experiment.recording.format import Change, load_recording
from polyarch.experiment.recording.pictures import pictured, sentence, thinned_changes
from polyarch.report.view.telling import tell
from polyarch.runtimes.local.observing import Observer, observed


def recorded(folder, architecture, job=None, **options):
    record = pa.run(architecture, job, **{"on": "sim", **options}, record=folder / "run.json")
    return record, load_recording(folder / "run.json").runs[0]


def with_pictures():
    return [name for name, kind in catalogue.architectures().items() if pictured(kind().system())]


@pytest.mark.slow
@pytest.mark.parametrize("name", with_pictures())
def test_a_picture_has_no_mistake_and_leaves_the_trace_alone(tmp_path, name):
    architecture = catalogue.architectures()[name]
    first = pictured(architecture().system())[-1]
    options = {"duration": 1.0, "faults": f"crash:{first}@0.2-0.4"}
    if architecture.jobs[0].name == "files":
        options |= {"size": 1, "pieces": 4}
    record, run = recorded(tmp_path, name, **options)
    assert {change.node for change in run.pictures.changes} == set(range(len(run.pictures.nodes)))
    assert [change for change in run.pictures.changes if "picture() failed" in change.picture.state] == []
    assert record.trace_hash == pa.run(name, on="sim", **options).trace_hash


@pytest.mark.parametrize("on", ["sim", pytest.param("local", marks=pytest.mark.local)])
def test_a_repair_is_told_with_the_failed_call_that_caused_it(tmp_path, on):
    _, run = recorded(tmp_path, "chord", "lookup", on=on, nodes=4, duration=3.0, faults="crash:peer-3@0.5")
    repairs = [line.text for line in tell(run).happened if "as its successor instead of peer-3" in line.text]
    assert repairs[0].startswith("peer-1 takes peer-0 as its successor instead of peer-3, after its call of ")
    assert "() on peer-3 failed (" in repairs[0]


@pytest.mark.parametrize("on", ["sim", pytest.param("local", marks=pytest.mark.local)])
def test_a_repair_is_told_with_the_timeout_that_caused_it(tmp_path, on):
    _, run = recorded(tmp_path, "chord", "lookup", on=on, nodes=4, duration=4.0, faults="pause:peer-3@0.5-4")
    repairs = [line.text for line in tell(run).happened if "instead of peer-3" in line.text]
    assert any(text.endswith("() on peer-3 timed out") for text in repairs), repairs


def test_a_call_whose_connection_is_lost_is_recorded_as_broken(tmp_path):
    process = SimpleNamespace(folder=tmp_path, name="caller", incarnation=1, epoch=0, ready=(), envs={})
    observer = Observer(process, led=False)
    observer.frame_lost(None, msgspec.msgpack.encode((REQUEST, 7, "callee", "caller", "ping", (), 0, 0)))
    cause = observer.call_failed(7, Broken("callee died"))
    observer.flush()
    request, failure, arrival = (line for _, line in observed(tmp_path, {}))
    assert failure[2:] == [cause, FAILURE, "ping", "callee", "caller", 0, request[2], request[2], ["broken"]]
    assert (arrival[0], arrival[2]) == ("arrived", cause)


def test_a_dropped_link_is_not_blamed_on_another_nodes_answer(tmp_path):
    _, run = recorded(tmp_path, "flooding", "lookup", duration=3.0, rate=1.0, faults="crash:peer-3@1")
    drops = [line.text for line in tell(run).happened if "drops the neighbour peer-3" in line.text]
    assert drops
    assert all("on peer-3 failed" in text for text in drops)


@pytest.mark.parametrize(
    ("fault", "cause"),
    [
        ("pause:leader@0.5-2", "because no majority has answered it for three election timeouts"),
        ("pause:leader@0.5-0.9", "because it has learnt of a newer term"),
        ("crash:leader@0.5-2", "after its restart"),
    ],
)
def test_a_leader_that_steps_down_says_why(tmp_path, fault, cause):
    _, run = recorded(tmp_path, "raft", "kv", seed=1, duration=3.0, rate=5.0, faults=fault)
    (line,) = (line.text for line in tell(run).happened if "becomes follower" in line.text)
    assert line.endswith(f", {cause}")


def test_changes_that_are_not_listed_are_counted(tmp_path):
    _, run = recorded(tmp_path, "cyclon", "broadcast", nodes=40, view_size=8, duration=5.0, rate=1.0)
    *listed, last = tell(run).happened
    during = sum(bool(change.says) and change.at <= run.duration for change in run.pictures.changes)
    assert last.text.startswith(f"{during - len(listed):,} more changes of links and roles, not listed")


def test_nodes_that_share_a_process_send_their_own_messages(tmp_path):
    _, run = recorded(tmp_path, "chord", "lookup", nodes=3, virtual=2, duration=1.0)
    pictures = run.pictures
    assert len(pictures.nodes) == 6
    assert set(pictures.senders) == {-1, *range(6)}
    assert all(
        node < 0 or pictures.parts[node] == part for node, part in zip(pictures.senders, run.messages.source)
    )


def test_a_recording_that_refers_to_an_unknown_node_is_refused(tmp_path):
    recorded(tmp_path, "raft", "kv", duration=0.2)
    document = json.loads((tmp_path / "run.json").read_text())
    document["runs"][0]["pictures"]["changes"][0][1] = 99
    (tmp_path / "run.json").write_text(json.dumps(document))
    with pytest.raises(ValueError, match="refers to a node that it does not have"):
        load_recording(tmp_path / "run.json")


class Drawn:
    def __init__(self, picture):
        self.picture = picture


@pytest.mark.parametrize(
    ("picture", "why"),
    [
        (lambda: 1 / 0, "ZeroDivisionError"),
        (lambda: {"ring": 0.5}, "it returned dict, not a Picture"),
        (lambda: pa.Picture(ring=float("nan")), "must be from 0 to 1"),
        (lambda: pa.Picture(links={"next": 7}), "address"),
    ],
)
def test_a_mistake_in_a_picture_is_shown_as_the_nodes_state(picture, why):
    assert why in snapshot_of(Drawn(picture)).state["picture() failed"]


def test_a_snapshot_is_a_copy_in_a_fixed_order_without_secrets():
    log = [1, 2]
    picture = pa.Picture(
        links={"peer": {"b", "a"}}, state={"password": "hunter2x"}, cells=pa.Cells("log", log)
    )
    snapshot = snapshot_of(Drawn(lambda: picture))
    log.append(3)
    assert snapshot == Snapshot(
        links={"peer": ("a", "b")}, state={"password": "***"}, cells=pa.Cells("log", (1, 2))
    )


def test_a_message_that_is_called_picture_is_not_one():
    class Album(pa.Node):
        @pa.oneway
        def picture(self) -> None: ...

    assert not has_picture(Album())


@pytest.mark.parametrize(
    ("before", "after", "text"),
    [
        ("", "b", "a takes b as its partner"),
        ("b", "", "a drops its partner b"),
        (("b", "c"), ("c", "b"), ""),
        (("b",), ("c", "d"), "a drops the partner b and adds the partners c and d"),
    ],
)
def test_a_change_of_links_is_a_sentence(before, after, text):
    assert (
        sentence("a", Snapshot(links={"partner": before}), Snapshot(links={"partner": after}), None) == text
    )


def test_thinning_keeps_events_and_each_nodes_first_and_last_picture():
    changes = [Change(at, at % 2, Snapshot(), "an event" if at == 501 else "") for at in range(1000)]
    kept = [change.at for change in thinned_changes(changes, 20)]
    assert len(kept) <= 20
    assert {0, 1, 501, 998, 999} <= set(kept)
