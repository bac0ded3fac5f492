"""Recordings: what causes what is known, whole operations are kept, and the run stays the same."""

from __future__ import annotations

from pathlib import Path

import pytest

import polyarch as pa
from polyarch.checking.loop import examples
from polyarch.experiment.recording.format import ANSWER, CALL, FAILURE, Run, load_recording
from polyarch.experiment.recording.sim import Recorder
from polyarch.experiment.settings import resolve
from polyarch.experiment.settings.options import Conditions
from polyarch.experiment.trial.trial import run
from polyarch.report.view.page import page_of

SCHEDULES = Path(__file__).parent.parent / "catalogue/architectures" / "schedules"


def recorded(architecture: str, job: str, *faults: str, **parameters: object) -> tuple[Run, str | None]:
    """The recording of a short run, and its trace hash."""
    conditions = Conditions(on="sim", seed=1, duration=2.0, rate=40.0, handler_cost="2us", faults=faults)
    question = resolve.question(architecture, job, conditions, parameters)
    runs: list[Run] = []
    question.recording = runs.append
    record = run(question)
    (made,) = runs
    return made, record.trace_hash


def check_causes(made: Run) -> None:
    """Whoever sends a message has received its cause before, or has asked in vain."""
    m = made.messages
    for i, cause in enumerate(m.cause):
        if cause < 0:
            continue
        if m.target[cause] == m.source[i]:
            assert m.took[cause] >= 0
            assert m.sent[cause] + m.took[cause] <= m.sent[i] + 1  # each is rounded down
        else:
            assert m.kind[cause] == CALL
            assert m.source[cause] == m.source[i]
    for i, call in enumerate(m.call):
        if call >= 0:
            assert (m.kind[call], m.name[call]) == (CALL, m.name[i])
            assert (m.source[call], m.target[call]) == (m.target[i], m.source[i])


def test_a_recorded_run_is_the_same_run() -> None:
    question = resolve.question(
        "raft",
        "kv",
        Conditions(
            on="sim", seed=1, duration=2.0, rate=40.0, handler_cost="2us", faults="crash:leader@0.5-1"
        ),
        {},
    )
    made, trace = recorded("raft", "kv", "crash:leader@0.5-1")
    assert run(question).trace_hash == trace
    assert made.messages.sent


@pytest.mark.parametrize(
    "fault",
    [
        "crash:leader@0.5-1",
        "pause:server@0.5-0.8",
        "loss:20%@0-2",
        "duplicate:0.5@0-2",
        "partition:leader|others@0.3-1.5",
    ],
)
def test_each_message_knows_the_one_that_caused_it(fault: str) -> None:
    made, _ = recorded("raft", "kv", fault)
    m, server = made.messages, [part.role == "server" for part in made.parts]
    check_causes(made)
    for i, kind in enumerate(m.kind):
        if kind == ANSWER and server[m.source[i]]:
            assert m.cause[i] >= 0
            assert m.call[i] >= 0 or fault.startswith("duplicate")
    if fault.startswith("loss"):
        assert -1 in m.took
    known = set(m.operation)
    assert -1 in known  # heartbeats belong to none
    if fault.startswith("partition"):  # only the first client's operations are accounted for
        assert len(known) > 50
    else:
        assert known == {*range(len(made.operations.begin)), -1}


def test_an_operation_is_followed_through_every_tier() -> None:
    made, _ = recorded("three_tier", "shop", "crash:data@1-1.5")
    check_causes(made)
    m, roles = made.messages, [part.role for part in made.parts]
    (crash,) = made.disturbances
    assert (crash.kind, [made.parts[i].name for i in crash.who], crash.start) == (
        "crash",
        ["data-0"],
        1_000_000,
    )
    assert crash.end is not None
    assert crash.end > 1_500_000  # it takes a while to start
    first = next(i for i, o in enumerate(made.operations.outcome) if o == 0)
    hops = {(roles[m.source[i]], roles[m.target[i]]) for i, o in enumerate(m.operation) if o == first}
    assert {("client", "front"), ("front", "logic"), ("logic", "data"), ("data", "logic")} <= hops


def test_who_leads_is_known_to_the_message() -> None:
    made, _ = recorded("raft", "kv", "crash:leader@0.5-1")
    before, *_, after = made.leaders
    (crash,) = made.disturbances
    assert crash.who == (before.who,)
    assert after.who not in (-1, before.who)
    m = made.messages
    # It tells the others at once.
    assert any(at == after.at and m.source[i] == after.who for i, at in enumerate(m.sent))


def test_beyond_the_limit_whole_operations_are_left_out_and_failures_last(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    whole, trace = recorded("raft", "kv", "crash:leader@0.5-1")
    monkeypatch.setattr("polyarch.experiment.recording.sim.LIMIT", 400)
    monkeypatch.setattr(Recorder.__init__, "__kwdefaults__", {"limit": 400})
    part, same = recorded("raft", "kv", "crash:leader@0.5-1")
    assert same == trace
    assert 50 < len(part.messages.sent) <= 400
    assert part.left_out.messages + len(part.messages.sent) == len(whole.messages.sent)
    assert (
        part.left_out.operations == len(whole.operations.begin) - len({*part.messages.operation} - {-1}) > 0
    )
    assert part.operations == whole.operations or len(part.operations.begin) == len(whole.operations.begin)

    def sizes(run: Run) -> dict[int, int]:
        return {o: run.messages.operation.count(o) for o in set(run.messages.operation) if o >= 0}

    assert sizes(part).items() <= sizes(whole).items()

    def failures(run: Run) -> float:
        return run.messages.kind.count(FAILURE) / len(run.messages.kind)

    assert failures(part) > failures(whole)


def test_a_schedule_that_breaks_a_promise_is_recorded_to_the_moment_when_it_shows() -> None:
    example = examples.load(SCHEDULES / "primary_backup-sync_before_answer.json")
    made = examples.recorded(example, examples.remake(example))
    check_causes(made)
    assert made.violated is not None
    assert made.violated.promise == example.violation.kind
    assert made.violated.operations
    assert made.disturbances
    # The last read is no client's: the check looks at what is there in the end.
    assert [made.operations.client[o] for o in made.violated.operations][-1] == -1


def test_the_file_says_how_to_do_it_again(tmp_path: Path) -> None:
    for name in ("run.json", "run.json.gz"):
        file = tmp_path / name
        pa.run(
            "raft", "kv", duration=1.0, seed=3, rate=20.0, faults="crash:leader@0.5", servers=3, record=file
        )
        (made,) = load_recording(file).runs
        assert made.command == (
            "polyarch run raft kv --seed 3 --duration 1 --rate 20 --fault crash:leader@0.5 --servers 3"
        )
        assert made.checks
    (tmp_path / "other.json").write_text("{}")
    with pytest.raises(ValueError, match="is not a recording"):
        load_recording(tmp_path / "other.json")


def test_a_comparison_records_each(tmp_path: Path) -> None:
    file = tmp_path / "both.json"
    pa.compare("kv", ["raft", "single_server"], kills=False, rounds=2, duration=1.0, rate=40.0, record=file)
    recording = load_recording(file)
    assert [made.architecture for made in recording.runs] == ["raft", "single_server"]
    assert recording.comparison is not None
    assert recording.runs[0].command == (
        "polyarch compare kv raft,single_server --duration 1 --rate 40 --rounds 2 --no-kills"
    )
    assert recording.comparison.answer[0] in page_of(recording)
    for made in recording.runs:
        assert 10 < len(made.operations.begin) < 30  # of one round
        assert max(made.operations.begin) <= made.duration == 500_000
        check_causes(made)


@pytest.mark.slow
@pytest.mark.local
def test_live_processes_note_their_messages_and_what_caused_them(tmp_path: Path) -> None:
    file = tmp_path / "live.json"
    pa.run(
        "three_tier", "shop", on="local", duration=1.5, rate=30.0, faults="crash:logic@0.7-0.9", record=file
    )
    (made,) = load_recording(file).runs
    check_causes(made)
    m, roles = made.messages, [part.role for part in made.parts]
    hops = {(roles[m.source[i]], roles[m.target[i]]) for i, kind in enumerate(m.kind) if kind == CALL}
    assert hops >= {("client", "front"), ("front", "logic")}  # HTTP, and frames
    answers = [i for i, kind in enumerate(m.kind) if kind == ANSWER]
    assert answers
    assert all(m.call[i] >= 0 and m.cause[i] >= 0 for i in answers)
    assert set(m.operation) >= set(range(len(made.operations.begin)))
    (crash,) = made.disturbances
    assert made.parts[crash.who[0]].name == "logic-0"
    assert any(m.kind[i] == FAILURE and m.source[i] == crash.who[0] for i in range(len(m.kind)))


@pytest.mark.slow
@pytest.mark.local
def test_what_a_database_is_asked_is_seen_on_a_link_that_can_be_disturbed(tmp_path: Path) -> None:
    file = tmp_path / "live.json"
    pa.run(
        "three_tier", "shop", on="local", duration=1.0, rate=30.0, faults="delay:1ms:data|logic@0-1",
        record=file,
    )  # fmt: skip
    (made,) = load_recording(file).runs
    m, roles = made.messages, [part.role for part in made.parts]
    asked = [i for i, target in enumerate(m.target) if roles[target] == "data"]
    assert {roles[m.source[i]] for i in asked} == {"logic"}
    assert "SELECT" in {made.names[m.name[i]] for i in asked}
    assert set(asked) & set(m.call)


@pytest.mark.slow
@pytest.mark.local
def test_who_leads_live_is_noted_when_it_changes(tmp_path: Path) -> None:
    file = tmp_path / "live.json"
    pa.run(
        "raft",
        "kv",
        on="local",
        duration=3.0,
        rate=20.0,
        servers=3,
        faults="crash:leader@0.5-2.5",
        record=file,
    )
    (made,) = load_recording(file).runs
    check_causes(made)
    (crash,) = made.disturbances
    assert made.leaders[0].who == crash.who[0]
    assert made.leaders[-1].who not in (-1, crash.who[0])
