"""The space-time diagram of a schedule that fails."""

from __future__ import annotations

import itertools
import re
from typing import Any

import pytest

from polyarch.checking.simulated.moments import tied
from polyarch.report.checking.checks import failing_at_most
from polyarch.report.counterexample.fault_sentences import FaultSentences, wrapped
from polyarch.report.counterexample.space_time import diagram, picture
from polyarch.report.counterexample.story_lines import Event, Story
from polyarch.runtimes.faults.spec import KINDS, Fault


def test_a_diagram_is_not_wider_than_the_terminal() -> None:
    columns = [*(f"client-{i}" for i in range(3)), *(f"copy-{i}" for i in range(5))]
    event = Event(1.0, "several", f"… write: 8 messages among {', '.join(columns)}")
    nothing: Any = None
    for width in 80, 100:
        lines = [line for _, line in diagram(Story("", [], columns, [event], nothing, True), width)]
        assert max(map(len, lines)) <= width


def test_long_names_of_roles_are_cut_before_a_process_loses_its_column() -> None:
    columns = ["client", "client-2", "client-4", "broker-0", "broker-1", "controller-0", "topology-0"]
    event = Event(1.0, "message", "beat()", "broker-0", "topology-0", 1.1)
    *_, (_, line) = diagram(Story("", [], columns, [event], None, True), 80)
    assert "▶" in line
    assert len(line) <= 80


SERVERS, CLIENTS = "s-0,s-1,s-2", "client,client-1,client-2"
SENTENCES = FaultSentences(
    2.0, {"server": SERVERS.split(","), "client": CLIENTS.split(",")}, {"client": "client-0"}
)


def fault(kind, sources, targets="", amount=0.0, *, both=False, end=1.25):
    sides = (tuple(filter(None, side.split(","))) for side in (sources, targets))
    return Fault(kind, *sides, both, amount, 0.25, end, "")


@pytest.mark.parametrize(
    ("one", "said"),
    [
        (fault("pause", "client"), "client-0 is paused for 1.0 s; its messages and timers wait"),
        (fault("crash", "s-0,s-1", end=0.25), "s-0 and s-1 crash, and restart at once"),
        (fault("crash", SERVERS, end=9), "every server crashes, and restarts 1.8 s later"),
        (fault("partition", "s-0", "s-1,s-2", 1, both=True), "s-0 is cut off from s-1 and s-2 for 1.0 s"),
        (
            fault("partition", "s-0", "s-1", 1),
            "for 1.0 s, a one-way partition drops messages from s-0 to s-1",
        ),
        (
            fault("delay", "s-0", f"s-1,s-2,{CLIENTS}", 0.356615),
            "for 1.0 s, messages from s-0 take 0.36 s longer",
        ),
        (
            fault("delay", CLIENTS, "s-1", 0.02),
            "for 1.0 s, messages from every client to s-1 take 20 ms longer",
        ),
        (fault("loss", *[f"{SERVERS},{CLIENTS}"] * 2, 0.004), "for 1.0 s, 0.4 % of all messages are lost"),
        (fault("skew", "s-2", amount=-0.5), "for 1.0 s, the clock of s-2 is 0.50 s behind"),
        (
            tied(fault("reorder", "s-0", "s-1", 7.0), ("answer", "vote", "s-0", "s-1"), 10**9, 0, 0),
            "the answer to vote() from s-0 to s-1 is 1.0 s late",
        ),
    ],
)
def test_a_fault_is_told_in_a_sentence(one, said) -> None:
    assert SENTENCES.begins(one) == said


@pytest.mark.parametrize("kind", [*KINDS, "drift", "slow_disk", "slow_core", "operate"])
def test_each_kind_of_fault_is_told_within_80_columns(kind) -> None:
    one = fault(kind, "s-0,s-1,client-1,client-2", "s-1,s-2,client,client-1", 0.5)
    lines = wrapped(SENTENCES.line(one), 200).splitlines()
    assert lines[0].startswith("fault at 0.2500 s: ")
    assert max(map(len, [*lines, SENTENCES.ends(one)])) <= 80


def test_each_copy_of_a_message_is_timed_from_the_message():
    key = ("send", "ping", "s-0", "s-1")
    copies = [
        tied(fault("duplicate", "s-0", "s-1", late, end=None), key, 10**8, 0, 0) for late in (0.25, 0.5)
    ]
    sentences = FaultSentences(2.0, {}, {}, copies)
    assert [sentences.begins(copy).partition("again ")[2] for copy in copies] == [
        "0.25 s later",
        "0.75 s later",
    ]


@pytest.mark.parametrize(
    ("schedules", "bound"),
    [(1, "95.0 %"), (100, "3.0 %"), (551, "0.6 %"), (9000, "0.04 %"), (10**7, "0.00003 %")],
)
def test_the_share_of_failing_schedules_is_never_understated(schedules, bound):
    assert failing_at_most(schedules) == bound


@pytest.mark.parametrize("count", [3, 5, 9])
def test_the_cross_of_a_lost_message_is_next_to_its_receiver(count):
    columns = [f"s-{i}" for i in range(count)]
    for a, b in itertools.permutations(range(count), 2):
        story = Story("", [], columns, [Event(1.0, "message", "m()", columns[a], columns[b])], None, True)
        _, (_, numbers), (_, line) = diagram(story, 80)
        assert line.index("✗") == numbers.index(str(b)) + (1 if a > b else -1)
        x = {text: int(at) for at, text in re.findall(r'<text x="(\d+)"[^>]*>([^<]*)', picture(story))}
        assert min(columns, key=lambda name: abs(x[name] - x["✗"])) == columns[b]


def test_the_labels_of_simultaneous_events_do_not_cover_each_other():
    events = [Event(1.0, "message", "m()", "a", to, 1.1) for to in "bc"]
    drawn = picture(Story("", [], list("abc"), events, None, True))
    assert len(set(re.findall(r'y="(\d+)">a →', drawn))) == 2


def test_the_names_of_roles_do_not_run_together():
    columns = ["client", "client-2", "client-3", "client-4", "ledger-0", "locks-0", "w-0", "w-1", "w-2"]
    (_, roles), _ = diagram(Story("", [], columns, [], None, True), 80)
    assert roles.split() == ["client", "ledger", "locks", "w"]
