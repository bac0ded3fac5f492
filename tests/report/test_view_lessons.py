"""The page of a watched run tells what to kill, and why the effects follow."""

import functools
import tempfile
from pathlib import Path

import msgspec
import pytest

import polyarch as pa
from polyarch.catalogue.blocks.overlays.ring import in_digits
from polyarch.cli.questions import nearest_topics, topic_of
from polyarch.core.picture import Snapshot
from polyarch.experiment import catalogue
from polyarch.experiment.recording.format import load_recording
from polyarch.report.tradeoffs import claim
from polyarch.report.view.guide import Guide
from polyarch.report.view.headline import backlog, stalled
from polyarch.report.view.telling import tell


@functools.cache
def recorded(name, fault=None, duration=2, **options):
    with tempfile.TemporaryDirectory() as folder:
        file = Path(folder) / "run.json"
        pa.run(name, on="sim", duration=duration, rate=20, faults=fault or (), record=file, **options)
        return load_recording(file).runs[0]


def advice(name, fault=None, pictures=None, *, paused=False, explains=True):
    guide = Guide(catalogue.architecture(name).tradeoff, explains)
    return guide.advice(recorded(name, fault), pictures or {}, paused=paused)


def lines(run):
    return [line.text for line in tell(run, latest=True).happened]


def test_the_advice_names_a_node_and_its_role():
    assert advice("chain", pictures={"server-2": Snapshot(role="tail")}) == (
        "Select server-2, the tail, and kill it."
    )


def test_a_fleeting_role_is_caught_in_a_pause():
    pictures = {"station-3": Snapshot(role="holder")}
    assert advice("token_ring", pictures=pictures).startswith("Press Pause, and step forward")
    assert advice("token_ring", paused=True).startswith("Step forward")
    assert advice("token_ring", pictures=pictures, paused=True).startswith("Select station-3, the holder,")


def test_only_the_suggested_death_is_explained():
    assert "misses the pings of server-2" in advice("chain", "crash:leader@1")
    assert advice("chain", "crash:leader@1", explains=False) == ""
    assert advice("chain", "crash:master-0@1") == ""


def test_events_use_the_names_of_the_picture():
    told = lines(recorded("chain", "crash:leader@1"))
    assert told[0] == "server-2, the tail, is killed"
    assert any(line.startswith("master misses the pings of server-2") for line in told)
    assert not any("master-0" in line for line in told)


@pytest.mark.parametrize("name", ["token_ring", "paxos", "cyclon", "dns_round_robin"])
def test_routine_changes_are_not_listed(name):
    assert lines(recorded(name)) == []


def test_a_routine_change_is_listed_if_it_concerns_the_dead():
    told = lines(recorded("dns_round_robin", "crash:server-1@1", duration=3, ttl=1, answers=1))
    cached = [line for line in told if "cached address" in line]
    assert cached
    assert all("server-1" in line for line in cached)


def test_failures_that_go_on_are_not_told_as_finished_or_counted_twice():
    run = recorded("single_threaded", "crash:server-0@1")
    assert any("have failed so far, and the failures continue" in line for line in lines(run))
    told = tell(recorded("service_mapping", "crash:server-1@1"))
    assert "operations failed" in told.headline
    assert "failed" not in told.note


def test_a_stall_is_told_at_once():
    run = recorded("two_phase_commit", "crash:coordinator-0@1")
    told = tell(run, latest=True)
    assert lines(run)[0] == "the coordinator is killed"
    assert "leader" not in told.headline
    early = msgspec.structs.replace(run, operations=recorded("two_phase_commit", duration=0.9).operations)
    assert stalled(early, told, [1_100_000]) == "No new operation has succeeded yet: the coordinator is dead."
    assert stalled(early, told, []) == ""
    assert backlog([1, 2, 3]) == " At least 3 operations are waiting."


def test_a_verb_is_not_made_plural():
    assert "enter" not in tell(recorded("token_ring")).headline


def test_identifiers_of_pastry_show_their_digits():
    assert in_digits(2080, bits=12, b=2) == "200200"


def test_a_tradeoff_is_told_with_verbs():
    assert claim(catalogue.architecture("raft").tradeoff) == (
        "Compared with single_server, it has fewer single points of failure, "
        "but sends more messages per operation."
    )


def test_a_further_word_overrules_the_usual_example_of_a_term():
    question = "What happens to mutual exclusion when the process holding the token dies?"
    assert topic_of(question) is None
    assert nearest_topics(question)[0] == "token_ring"


def test_everyday_words_lead_to_consistency():
    assert "quorum" in nearest_topics("Can I read an old value from a replica right after my own write?")
