"""The sentence that ends a counterexample accounts for every fault, and invents no order."""

import dataclasses

import pytest
from msgspec.structs import replace

from polyarch.checking.loop import examples
from polyarch.report.counterexample.closing_sentence import headlined, history
from polyarch.report.counterexample.fault_sentences import FaultSentences
from polyarch.report.view.telling import tell
from polyarch.runtimes.faults.spec import Fault

from .test_true_stories import crash, late, slow_disk
from .test_view import SCHEDULES

SENTENCES = FaultSentences(
    2.0, {"sieve": ["sieve-0"], "pulse": ["pulse-0"], "client": ["client"]}, {"client": "client-0"}
)
CRASH = crash("sieve-0", 0.5, 0.6)
CUT = Fault("partition", ("sieve-0",), ("pulse-0",), True, 1.0, 0.5, 0.9, "")
WRITE = "write() from client-0 to sieve-0"


@pytest.mark.parametrize(
    ("faults", "said"),
    [
        ([late(0.3), CRASH], f"{WRITE} was late, and then sieve-0 crashed"),
        ([late(0.0, "loss")], f"{WRITE} was lost"),
        ([late(0.1, "duplicate")], f"{WRITE} was duplicated"),
        ([slow_disk(0.1, 0.100001)], "a disk flush of sieve-0 was slow"),
        (
            [slow_disk(0.1, 0.2), CRASH, crash("sieve-0", 0.7, 0.8)],
            "the disk of sieve-0 was slow, and then sieve-0 crashed twice",
        ),
        (
            [crash("sieve-0", 0.1, 0.2), replace(CUT, start=0.3), CRASH],
            "sieve-0 crashed, then sieve-0 was cut off from pulse-0, and then sieve-0 crashed",
        ),
        ([CUT, CRASH], "sieve-0 was cut off from pulse-0, and sieve-0 crashed"),
        ([replace(CUT, targets=("pulse-0", "client"))], "sieve-0 was cut off"),
        ([replace(CUT, both_ways=False)], "a one-way partition dropped messages from sieve-0 to pulse-0"),
        ([CUT, CUT, CUT, replace(CUT, both_ways=False)], "4 faults: 3 partitions and 1 one-way partition"),
        (
            [replace(CUT, kind="loss", amount=0.1)],
            "some messages from sieve-0 to pulse-0 (and back) were lost",
        ),
        ([late(0.3), CUT, CRASH, CRASH], "4 faults: 1 late message, 1 partition and 2 crashes"),
        ([CRASH] * 4, "4 crashes"),
    ],
)
def test_every_fault_is_named_or_counted(faults, said):
    assert history(faults, SENTENCES) == said


@pytest.mark.parametrize(
    "kind", ["power", "pause", "mute", "delay", "duplicate", "reorder", "skew", "drift", "slow_core", "load"]
)
def test_every_kind_of_fault_has_words(kind):
    fault = replace(CUT, kind=kind)
    assert history([fault], SENTENCES) != history([CUT], SENTENCES)
    assert "_" not in history([fault] * 4, SENTENCES)


def quorum():
    example = examples.load(SCHEDULES / "quorum-write_once.json")
    return example, examples.remake(example)


def test_a_recording_without_its_schedule_blames_no_fault():
    assert tell(examples.recorded(*quorum())).headline == "A read returned an old value."


def test_a_fault_that_followed_the_wrong_read_is_not_blamed(monkeypatch):
    example, made = quorum()
    run, result, replay = headlined(example, made), examples.replay(example, made), examples.replay
    after = max(run.operations.end[i] for i in run.violated.operations) / 1e6 + 1e-5
    schedule = replace(result.schedule, faults=(*result.schedule.faults, crash("server-1", after, None)))
    monkeypatch.setattr(
        examples, "replay", lambda *a, **k: dataclasses.replace(replay(*a, **k), schedule=schedule)
    )
    monkeypatch.setattr(examples, "recorded", lambda *_: run)
    assert headlined(example, made).violated.headline == run.violated.headline
