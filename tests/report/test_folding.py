"""A counterexample's diagram leaves out repeats, but no message that may be guilty."""

from pathlib import Path

import pytest

from polyarch.checking.loop import examples
from polyarch.core import Refused
from polyarch.experiment.results.evidence import broken, readable
from polyarch.report.counterexample import space_time, story
from polyarch.report.counterexample.fault_sentences import outages
from polyarch.report.counterexample.folding import Moment, chatter, prelude, repeats
from polyarch.report.counterexample.story_messages import lines, note_races
from polyarch.report.counterexample.story_watcher import Message
from polyarch.runtimes.faults.spec import Fault

SCHEDULES = Path(__file__).parent.parent / "catalogue/architectures" / "schedules"


def gossip(at, content=1, source="a", target="b", **more):
    return Moment(at, source, target, "merge", content, **more)


def test_only_what_a_link_has_just_carried_is_a_repeat():
    moments = [gossip(1), gossip(2), gossip(3, 2), gossip(4, 2), gossip(5, 2, source="c")]
    assert repeats(moments) == {1, 3}


@pytest.mark.parametrize(
    "between",
    [Moment(2.5), Moment(2.5, "client", "b", "add", ()), Moment(2.5, "client", "a", "add", ())],
    ids=["a fault or an operation", "news for the receiver", "news for the sender"],
)
def test_a_stale_message_is_shown_once_more_after_something_has_happened(between):
    assert repeats([gossip(1), gossip(2), between, gossip(3), gossip(4)]) == {1, 4}


def test_a_repeat_that_news_overtakes_is_shown():
    assert repeats([gossip(1), gossip(3), Moment(2, "client", "b", "add", ())]) == set()


def test_a_long_story_loses_its_most_frequent_kind_but_not_what_a_fault_struck_nor_its_end():
    beats = [gossip(at, at) for at in range(10)]
    kept = [Moment(3, "a", "b", "vote", 1), gossip(4, "late", struck=True), gossip(19.95, "last"), Moment(20)]
    assert chatter([*beats, *kept], set(), 8) == set(range(10))
    assert chatter([*beats, *kept], set(), 14) == set()


def test_both_votes_of_a_server_that_votes_twice_are_in_the_diagram():
    example = examples.load(SCHEDULES / "raft-one_vote_per_term.json")
    told = story.tell(example, examples.remake(example))
    votes = [e for e in told.events if e.text.startswith("request_vote = ") and "True" in e.text]
    assert len({e.target for e in votes}) >= 2
    assert not [e for e in told.events if e.kind == "several" and "repeats" not in e.text]
    assert max(len(line) for _, line in space_time.diagram(told, 80)) <= 80


@pytest.mark.parametrize(
    ("detail", "shown"),
    [
        (
            "no order allows client -1: get() = None from 9.42158 to 10.4216",
            "no order allows the final get() = None",
        ),
        ("client -1: balances(all) from 2.000 to 3.000 s; more", "the final balances(all); more"),
        ("client 3: get() = 4 from 1.71142 to 2.", "client 3: get() = 4 from 1.7114 to 2.0000 s."),
        ("replica-1 went from 2 to 1", "replica-1 went from 2 to 1"),
    ],
)
def test_evidence_names_no_made_up_client_and_has_the_times_of_the_diagram(detail, shown):
    assert readable(detail) == shown


def test_a_broken_rule_is_named_with_or_without_evidence():
    assert broken("adds count", "counted 1, expected 2.") == "Broken: adds count (counted 1, expected 2)."
    assert broken("adds count", "") == "Broken: adds count."


def test_the_final_audit_is_shown_without_the_requests_that_it_makes_again():
    def ask(time, server, kind="call", value=("key",)):
        ends = ("client", server) if kind == "call" else (server, "client")
        return Message(time, *ends, kind, "get", value, [time + 0.001])

    refusal = Refused("not the leader")
    during = [ask(0.5, "a"), ask(0.6, "a", "failure", refusal)]
    audit = [
        ask(1.1, "a"),
        ask(1.2, "a", "failure", refusal),
        ask(1.3, "b"),
        ask(1.4, "b", "failure", refusal),
    ]
    for call, failure in (during, audit[:2], audit[2:]):
        failure.request = call
    assert [e.futile for e in lines([*during, *audit], 1.0)] == [0, 0, 1, 1, 0, 0]


def test_a_message_that_is_overtaken_on_its_link_has_a_line_for_its_arrival():
    sent = [(0.001, "b", 0.004), (0.002, "b", 0.003), (0.0025, "c", 0.0026), (0.003, "b", 0.005)]
    messages = [Message(at, "a", to, "send", "tell", (), [then]) for at, to, then in sent]
    assert [[a.time for a in e.stragglers] for e in lines(messages, 1.0)] == [[0.004], [], [], []]


def test_of_crashes_that_overlap_the_first_to_end_restarts_the_process():
    times = (1, 5), (2, 3), (4, 6), (7, 7)
    faults = [Fault("crash", ("a",), (), False, 0.0, *span, "") for span in times]
    down = outages(faults, 9.0)
    assert down == [("a", 1, 3), ("a", 4, 5), ("a", 7, 7)]


def test_a_long_opening_is_folded_unless_nothing_but_the_violation_follows():
    beats = [gossip(at, at) for at in range(10)]
    assert prelude([*beats, Moment(10), gossip(11), Moment(12)], {8}, 3) == set(range(6))
    assert prelude([*beats, Moment(10)], set(), 3) == set()


def test_a_late_original_is_not_a_repeat_of_the_message_that_overtakes_it():
    assert repeats([gossip(5), gossip(2), gossip(3)]) == {2}


def test_a_long_story_loses_empty_heartbeats_before_those_with_data():
    beats = [gossip(at, at, shape="[entry]" if at == 4 else "[]") for at in range(10)]
    assert chatter([*beats, Moment(20)], set(), 5) == set(range(10)) - {4}


def test_a_message_that_another_sender_overtakes_says_so():
    sent = [(0.001, "a", 0.009), (0.002, "b", 0.003)]
    events = lines([Message(at, who, "c", "send", "set", (who,), [then]) for at, who, then in sent], 1.0)
    note_races(events)
    assert [e.text for e in events] == ["set('a')  (arrives at 0.0090, after b's message)", "set('b')"]


def test_answers_out_of_order_name_their_calls():
    calls = [Message(0.0, "a", "b", "call", "get", (key,), [0.001]) for key in "xy"]
    answers = [Message(0.002, "b", "a", "answer", "get", 1, [0.003], call) for call in reversed(calls)]
    assert [e.text for e in lines([*calls, *answers], 1.0)[2:]] == ["get('y') = 1", "get('x') = 1"]
