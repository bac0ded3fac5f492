"""What is said of a recording, its page, and what other tools are given."""

from __future__ import annotations

import base64
import gzip
import hashlib
import itertools
import json
import re
from functools import cache
from pathlib import Path
from typing import Any

import msgspec
import pytest

from polyarch.checking.loop import examples
from polyarch.core.picture import Cells, Snapshot
from polyarch.core.system import Verdict
from polyarch.experiment.recording.format import (
    CALL,
    Disturbance,
    Leads,
    Messages,
    Operations,
    Part,
    Recording,
    Run,
)
from polyarch.experiment.settings import resolve
from polyarch.experiment.settings.options import Conditions
from polyarch.experiment.trial.trial import run
from polyarch.jobs.files import Files
from polyarch.report.counterexample.closing_sentence import headlined
from polyarch.report.view.headline import outage, stuck
from polyarch.report.view.page import page_of
from polyarch.report.view.spans import otel, perfetto, spans
from polyarch.report.view.telling import seconds, tell

ROOT = Path(__file__).parent.parent.parent
SCHEDULES = ROOT / "tests" / "catalogue/architectures" / "schedules"


@cache
def recorded(architecture: str, job: str, fault: str = "") -> Run:
    conditions = Conditions(on="sim", seed=1, duration=3.0, rate=40.0, faults=fault or ())
    question = resolve.question(architecture, job, conditions, {})
    runs: list[Run] = []
    question.recording = runs.append
    run(question)
    return msgspec.structs.replace(runs[0], command=f"polyarch run {architecture} {job}")


def made(*took: int, outcome: tuple[int, ...] = (), every: int = 25_000, **changes: Any) -> Run:
    """A run whose operations began evenly and took so many microseconds."""
    begin = [i * every for i in range(len(took))]
    n = len(took)
    run = Run(
        architecture="raft", job="kv", runtime="sim", seed=1, command="polyarch run raft kv", parameters={},
        duration=n * every, rate=40.0, clients=None,
        parts=(Part("client", "client"), Part("server-0", "server"), Part("server-1", "server")),
        names=("put",), texts=("'x'", "None", "unreachable"), messages=Messages(),
        operations=Operations(
            begin, [b + t for b, t in zip(begin, took)], [0] * n, list(outcome) or [0] * n, [*range(n)],
            [0] * n, [2 if o else 1 for o in outcome] or [1] * n,
        ),
        leaders=(Leads(0, 1),), checks=(Verdict("linearizable", True),),
    )  # fmt: skip
    return msgspec.structs.replace(run, **changes)


CRASH = Disturbance("crash", (1,), start=1_000_000, end=1_500_000)


def waited(gap: int) -> list[int]:
    """Operations that all wait until so long after the crash."""
    return [
        3000 if not 1_000_000 <= i * 25_000 < 1_000_000 + gap else 1_003_000 + gap - i * 25_000
        for i in range(120)
    ]


def test_the_headline_says_what_a_fault_did_to_the_operations() -> None:
    run = made(*waited(400_000), disturbances=(CRASH,))
    assert (
        tell(run).headline
        == "Nothing was lost when Raft's leader died, but no operation succeeded for 0.40 s."
    )


def test_without_proof_nothing_is_said_to_be_safe() -> None:
    run = made(
        *waited(400_000), disturbances=(CRASH,), checks=(Verdict("linearizable", None, undecided=True),)
    )
    assert tell(run).headline.startswith("No operation failed when Raft's leader died")


def test_a_pause_as_long_as_usual_is_no_outage() -> None:
    run = made(*[3000] * 120, disturbances=(CRASH,))
    assert tell(run).headline.endswith("and no operation took longer than the slowest one before.")
    few = made(*[3000] * 6, every=500_000, disturbances=(CRASH,))  # two a second: it cannot be told
    assert "no operation succeeded" not in tell(few).headline


def test_operations_that_failed_are_counted_among_those_that_met_the_fault() -> None:
    outcome = tuple(int(1_000_000 <= i * 25_000 < 1_500_000 and i % 2) for i in range(120))
    run = made(*[3000] * 120, outcome=outcome, disturbances=(CRASH,), leaders=())
    assert tell(run).headline == "10 of 20 operations failed when server-0 died."
    assert any("10 operations failed until 1.48 s (unreachable)" in line.text for line in tell(run).happened)


def test_slower_is_said_only_if_the_figures_can_tell() -> None:
    def headline(after: int) -> str:
        took = [3000 + 500 * (i % 5) if i < 40 else after + 500 * (i % 5) for i in range(80)]
        lasting = Disturbance("crash", (1,), start=1_000_000)
        return tell(made(*took, disturbances=(lasting,), leaders=())).headline

    assert headline(4400).endswith("; operations took 5.4 ms instead of 4.0 ms.")
    assert "instead of" not in headline(3100)


@pytest.mark.parametrize(
    ("schedule", "headline"),
    [
        (
            "primary_backup-sync_before_answer",
            "A confirmed write is gone after server-0 and server-2 crashed.",
        ),
        (
            "quorum-write_once",
            "A confirmed write is missing from the final audit after a one-way partition dropped messages "
            "from server-3 to client-1, and then server-1 was paused.",
        ),
        (
            "raft-confirm_before_read",
            "A confirmed write is missing from the final audit after server-2 was cut off "
            "from server-0 and server-1.",
        ),
        ("raft-one_vote_per_term", "Broken: election safety (server-0 and server-1 both lead in term 2)."),
    ],
)
def test_a_broken_promise_is_a_title_that_states_the_problem(schedule: str, headline: str) -> None:
    example = examples.load(SCHEDULES / f"{schedule}.json")
    told = tell(headlined(example, examples.remake(example)))
    assert told.headline == headline
    assert example.violation.kind in told.headline + told.note
    assert not any("not listed" in line.text for line in told.happened)


@pytest.mark.parametrize(
    ("link", "line"),
    [
        ("server-0>server-1", "a one-way partition drops messages from server-0 to server-1"),
        ("server-0|server-1", "is cut off from server-"),
    ],
)
def test_a_partition_is_told_with_its_direction(link: str, line: str) -> None:
    assert line in tell(recorded("raft", "kv", f"partition:{link}@1-2")).happened[0].text


def test_an_election_is_told_in_its_order_with_its_causes() -> None:
    lines = [line.text for line in tell(recorded("raft", "kv", "crash:leader@1-2")).happened]
    assert re.fullmatch(r"server-\d, the leader, is killed", lines[0])
    assert re.fullmatch(r"a client notices that server-\d is gone: its call of \w+\(\) fails", lines[1])
    assert re.fullmatch(
        r"a client retries a failed call of \w+\(\) on server-\d instead of server-\d", lines[2]
    )
    assert re.fullmatch(r"server-\d times out, and asks for votes", lines[3])
    assert re.fullmatch(
        r"server-\d becomes candidate .*, because its election timeout has passed .*", lines[4]
    )
    won = (
        r"server-\d becomes leader, because it has the votes of (server-\d, )+server-\d and itself in term 2"
    )
    assert sum(bool(re.fullmatch(won, line)) for line in lines) == 1
    followed = (
        r"server-\d takes server-\d as its leader, on receiving .*; the same goes for server-\d and server-\d"
    )
    assert sum(bool(re.fullmatch(followed, line)) for line in lines) == 1
    assert "operations succeed again" in lines


def test_failures_after_a_forgotten_fault_are_not_said_to_have_none() -> None:
    run = made(*[3000] * 4, outcome=(0, 1, 0, 0), disturbances=(Disturbance("crash", (2,)),))
    assert tell(run, latest=True, known_since=1).headline == "1 of the last 4 puts failed."


@pytest.mark.parametrize("latest", [False, True])
def test_a_harmless_fault_that_lasts_is_not_blamed_for_a_later_outage(latest: bool) -> None:
    follower = Disturbance("crash", (2,), start=300_000)
    run = made(*waited(400_000), disturbances=(follower, CRASH))
    assert tell(run, latest=latest).headline == (
        "Nothing was lost when Raft's leader died, but no operation succeeded for 0.40 s."
    )


@pytest.mark.parametrize("latest", [False, True])
def test_a_harmless_fault_is_not_blamed_for_failures_that_began_before_it(latest: bool) -> None:
    outcome = tuple(int(i >= 40) for i in range(120))
    faults = Disturbance("crash", (1,), start=1_000_000), Disturbance("crash", (2,), start=1_500_000)
    run = made(*[3000] * 120, outcome=outcome, disturbances=faults, leaders=())
    assert tell(run, latest=latest).headline == "No operation succeeded when server-0 died."


def test_failures_are_counted_for_the_fault_that_caused_them() -> None:
    outcome = tuple(int(i >= 80) for i in range(120))
    faults = Disturbance("crash", (1,), start=500_000), Disturbance("crash", (2,), start=2_000_000)
    told = tell(made(*[3000] * 120, outcome=outcome, disturbances=faults, leaders=()))
    assert told.headline == "No operation succeeded when server-1 died while server-0 was down."
    assert [line.effect_of for line in told.happened if "failed" in line.text] == [2_000_000]


@pytest.mark.parametrize(("faults", "listed"), [(20, 20), (230, 200)])
def test_every_fault_is_listed_or_counted(faults: int, listed: int) -> None:
    starts = range(25_000, 25_000 * (faults + 1), 25_000)
    pauses = tuple(Disturbance("pause", (2,), start=start, end=start + 1000) for start in starts)
    lines = [
        line.text for line in tell(made(*[3000] * 240, disturbances=pauses, duration=6_000_000)).happened
    ]
    assert lines.count("server-1 is paused") == lines.count("server-1 goes on") == listed
    assert ("30 more faults from here on, not listed" in lines) == (faults > listed)


@pytest.mark.parametrize(
    ("us", "text"), [(463_000, "0.46 s"), (2_143_000, "2.1 s"), (3100, "3.1 ms"), (850, "850 µs")]
)
def test_times_have_two_digits(us: int, text: str) -> None:
    assert seconds(us) == text


# -- the page ---------------------------------------------------------------------------------------------


def test_the_page_needs_nothing_else_and_escapes_what_it_is_given() -> None:
    run = recorded("three_tier", "shop", "crash:data@1-2")
    run = msgspec.structs.replace(run, command="polyarch run '<script>alert(1)</script>'")
    page = page_of(Recording((run,)))
    assert "<script>alert" not in page
    assert not re.search(r"""<link|<img|<script[^>]* src=|url\(|https?://""", page)
    assert "the database is killed" in page  # without JavaScript too
    assert "<svg" in page
    packed = re.search(r'id="recording">([^<]+)<', page)
    assert packed is not None
    data = json.loads(gzip.decompress(base64.b64decode(packed[1])))
    assert data["recording"]["runs"][0]["messages"]["sent"] == run.messages.sent


def test_the_built_script_is_that_of_the_sources() -> None:
    web = ROOT / "web"
    names = [
        "build.js",
        "package-lock.json",
        *(f"src/{path.name}" for path in sorted((web / "src").iterdir())),
    ]
    found = hashlib.sha256()
    for name in names:
        found.update(f"{name}\0".encode() + (web / name).read_bytes())
    first = (ROOT / "src" / "polyarch" / "report" / "view" / "page.js").read_text().partition("\n")[0]
    assert found.hexdigest() in first, "web/ has changed: make web"


# -- for other tools --------------------------------------------------------------------------------------


def test_spans_lie_within_those_that_caused_them() -> None:
    run = recorded("three_tier", "shop", "crash:data@1-2")
    found, inside = spans(run)
    assert len(inside) == len(run.messages.sent)
    roles = {
        (run.parts[found[span.parent].process].role, run.parts[span.process].role)
        for span in found
        if span.parent >= 0
    }
    assert {("client", "front"), ("front", "logic"), ("logic", "data")} <= roles
    for span in found:
        if span.parent >= 0 and run.messages.kind[span.message] == CALL:
            parent = found[span.parent]
            assert span.trace == parent.trace
            assert parent.start <= span.start


def test_perfetto_is_given_what_the_trace_event_format_asks_for() -> None:
    trace = perfetto(recorded("three_tier", "shop", "crash:data@1-2"))
    threads: dict[tuple[int, int], list[tuple[int, int]]] = {}
    flows: dict[int, list[str]] = {}
    for event in trace["traceEvents"]:
        assert {"ph", "name", "pid"} <= event.keys()
        if event["ph"] == "X":
            threads.setdefault((event["pid"], event["tid"]), []).append(
                (event["ts"], event["ts"] + event["dur"])
            )
        elif event["ph"] in "sf":
            flows.setdefault(event["id"], []).append(event["ph"])
    for slices in threads.values():  # slices of a thread nest or follow each other
        slices.sort()
        assert all(a[1] <= b[0] for a, b in itertools.pairwise(slices))
    assert flows
    assert all(ends == ["s", "f"] for ends in flows.values())
    for event in trace["traceEvents"]:  # an arrow begins and ends at a slice
        if event["ph"] in "sf":
            assert any(a <= event["ts"] <= b for a, b in threads[event["pid"], event["tid"]])


def test_opentelemetry_is_given_ids_and_times_as_its_json_wants_them() -> None:
    document = otel(recorded("three_tier", "shop", "crash:data@1-2"))
    every = [s for r in document["resourceSpans"] for scope in r["scopeSpans"] for s in scope["spans"]]
    known = {span["spanId"] for span in every}
    assert len(known) == len(every)
    for span in every:
        assert re.fullmatch(r"[0-9a-f]{32}", span["traceId"])
        assert re.fullmatch(r"[0-9a-f]{16}", span["spanId"])
        assert span.get("parentSpanId") in {None, *known}
        assert int(span["startTimeUnixNano"]) < int(span["endTimeUnixNano"])
        assert span["kind"] in (2, 3, 5)
    assert any(span["status"]["code"] == 2 for span in every)


SECOND = 1_000_000


def outage_of(rate, ends, killed=None, failed=()):
    """At 16 s, after operations that took 1 ms each."""
    times = [round(at * SECOND) for at in (*ends, *failed)]
    zeros = [0] * len(times)
    outcomes = [0] * len(ends) + [1] * len(failed)
    operations = Operations([at - 1000 for at in times], times, zeros, outcomes, zeros, zeros, zeros)
    faults = () if killed is None else (Disturbance("crash", (2,), start=killed * SECOND),)
    run = made(1000, disturbances=faults)
    run = msgspec.structs.replace(run, operations=operations, rate=rate, duration=16 * SECOND)
    return outage(run, tell(run, latest=True), 1.0)


@pytest.mark.parametrize(("rate", "ends"), [(0.01, []), (0.5, [5, 12]), (None, [])])
def test_silence_is_no_outage_while_hardly_any_operation_is_due(rate, ends):
    assert outage_of(rate, ends, killed=2) == ""


def test_an_outage_names_the_fault_with_which_it_began():
    assert outage_of(100, [1, 2, 3], killed=3).startswith("No operation has succeeded for 13 s: server-")


@pytest.mark.parametrize("killed", [1, 12])
def test_a_fault_long_before_or_after_the_last_success_is_not_blamed(killed):
    assert outage_of(100, [1, 2, 6], killed=killed) == "No operation has succeeded for 10 s."


def test_failures_make_an_outage_at_any_rate():
    assert outage_of(0.5, [10], failed=[12, 14]) == "No operation has succeeded for 6.0 s."


def test_operations_that_hang_are_told_although_others_succeed():
    run = made(*[3000] * 4, disturbances=(Disturbance("crash", (2,), start=SECOND),))
    run = msgspec.structs.replace(run, duration=4 * SECOND)
    told = tell(run, latest=True)
    assert stuck(run, told, [round(3.9 * SECOND)]) == ""
    assert stuck(run, told, [SECOND, 2 * SECOND]).startswith(
        "At least 2 operations have been waiting for over 1"
    )


def test_a_download_is_told_by_the_peers_that_have_the_file():
    rows = {"origin-0": [True] * 4, "peer-0": [True] * 4, "peer-1": [True, False, False, False]}
    pictures = {name: Snapshot(cells=Cells("pieces", row)) for name, row in rows.items()}
    assert Files.headline(pictures) == (
        "The file has reached 1 of the 2 living peers; the rest have 25 % of it, on average."
    )


def test_a_refund_at_another_shard_is_no_takeover():
    lines = [line.text for line in tell(recorded("sagas", "bank", "crash:shard-1@1")).happened]
    assert any("notices that shard-1 is gone" in line for line in lines)
    assert not any("instead of" in line for line in lines)
