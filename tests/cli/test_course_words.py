"""What students ask for, and what they see first."""

import pytest

from polyarch.cli import lesson
from polyarch.cli.stored_answers import stored_topic
from polyarch.evidence.subjects import SUBJECTS
from polyarch.evidence.topics import topics
from polyarch.experiment import catalogue


@pytest.mark.parametrize(
    ("word", "topic"),
    [
        ("P2P", "peer_to_peer"),
        ("Structured peer-to-peer systems", "chord"),
        ("Decentralised architectures", "peer_to_peer"),
        ("Centralized organizations", "client_server"),
        ("Multitiered architectures", "three_tier"),
        ("vertical distribution", "three_tier"),
        ("horizontal distribution", "replicated"),
        ("containerisation", "isolation"),
        ("containerization", "isolation"),
        ("request switching", "request_switching"),
        ("Request switching (with DNS)", "request_switching"),
        ("Server design", "server_design"),
        ("finite-state machine", "event_loop"),
        ("stateful versus stateless", "server_state"),
        ("Stateless vs. stateful servers", "server_state"),
        ("Scaling up versus scaling out", "scaling_up_or_out"),
        ("splitting functionality", "splitting_functionality"),
        ("virtualisation", "isolation"),
        ("single points of failure", "single_point_of_failure"),
        ("Erlang", "server_design"),
        ("Flask", "server_design"),
        ("client/server", "client_server"),
        ("replication", "primary_backup"),
        ("caching", "edges"),
        ("load balancing", "application_switch"),
        ("multi-tier", "three_tier"),
        ("security", "security"),
        ("concurrency control", "concurrency_control"),
        ("Two-phase commit", "two_phase_commit"),
        ("containers", "isolation"),
        ("heterogeneity", "technology_diversity"),
    ],
)
def test_a_word_of_a_textbook_leads_to_a_stored_answer(polyarch, word, topic):
    code, out, _ = polyarch("answer", word, "--stored")
    assert code == 0
    assert f"by polyarch answer {topic} " in " ".join(out.split())


def test_containers_get_their_stored_answer_before_anything_is_measured(polyarch, monkeypatch):
    monkeypatch.setattr(topics()["isolation"], "measure", lambda *_: ())
    _, out, _ = polyarch("answer", "containers")
    assert out.index("Stored answer") < out.index("Measured now")


def test_a_product_is_placed_among_the_designs(polyarch):
    assert "An Erlang server gives each connection" in polyarch("answer", "Why Erlang?", "--stored")[1]


@pytest.mark.parametrize("name", ["lookup", "chord"])
def test_show_describes_the_operations_of_a_job(polyarch, name):
    code, out, _ = polyarch("show", name)
    assert code == 0
    assert "lookup(key: int | str) -> Holder The member that is responsible" in " ".join(out.split())


def test_a_misspelled_word_gets_that_word_suggested(polyarch):
    assert "did you mean 'security'?" in polyarch.complaint("answer", "securty")


@pytest.mark.parametrize("name", SUBJECTS)
def test_a_stored_answer_has_the_commands_of_its_subject(name):
    assert all(shown.command in stored_topic(name) for shown in SUBJECTS[name].shown)


def test_the_list_names_every_architecture_within_two_screens(polyarch, monkeypatch):
    monkeypatch.setenv("COLUMNS", "80")
    _, out, _ = polyarch("list")
    assert len(out.splitlines()) <= 48
    assert {*catalogue.architectures(), *SUBJECTS} <= {word.strip(",.") for word in out.split()}


def test_a_lesson_shows_the_code_of_its_nodes_after_it_asks(polyarch, monkeypatch):
    monkeypatch.setattr(lesson, "_asked", lambda: print("ASKED") or "")
    before, _, after = polyarch("lesson", 1)[1].partition("ASKED")
    assert "self.texts.append(text)" in after
    assert "def " not in before
    assert "def visits" not in after
