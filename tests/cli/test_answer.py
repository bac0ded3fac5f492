"""``polyarch answer``: the question of an architecture, answered with figures that are measured."""

from __future__ import annotations

import io
import json
import re
import shutil

import pytest
from rich.console import Console

from polyarch.choosing.studies.plans import ComparisonRequest, contestants, vary
from polyarch.cli.answer import Seen, _print, question_of
from polyarch.cli.questions import topic_of
from polyarch.cli.stored_answers import print_grid
from polyarch.cli.syllabus import SYLLABUS
from polyarch.evidence import answers
from polyarch.evidence.answers import answers_of
from polyarch.evidence.answers.spec import Shown
from polyarch.evidence.sentences import FIELD, Row, Table, filled
from polyarch.experiment import catalogue
from polyarch.experiment.results.run import Spread
from polyarch.experiment.settings import resolve
from polyarch.experiment.settings.options import Conditions
from polyarch.report.document import Grid
from polyarch.report.figures import CHURN, FIGURES

COMMON = {figure.name for figure in (*CHURN, *FIGURES)} | {
    *(f"side_{side}_answered {kind}" for side in (1, 2) for kind in ("get", "put")),
    *(f"mean latency of {kind}" for kind in ("get", "put", "transfer")),
}


@pytest.mark.slow
@pytest.mark.parametrize("name", catalogue.architectures())
def test_every_architecture_has_a_question_and_comparisons_that_can_be_asked_for(name: str) -> None:
    kind = catalogue.architecture(name)
    assert question_of(kind).endswith("?")
    for shown in answers_of(kind):
        assert shown.asks.count("?") == 1, "it asks; what comes of it is measured"
        job, given = resolve.job(shown.job), shown.keywords
        who = contestants(job.kind, shown.who)
        kinds = [contestant.kind for contestant in who]
        load = {key: given.pop(key) for key in Conditions.__dataclass_fields__ if key in given}
        varied, saturate = given.pop("vary"), given.pop("saturate")
        given.pop("rounds", None)
        given.pop("kills", None)
        asked = ComparisonRequest(
            job=job, contestants=who, conditions=Conditions(**load), parameters=given, saturate=saturate
        )
        if varied is None:
            asked.questions()
            assert kinds[0].name == name
            continue
        axis, every, unaffected = vary(asked, varied)
        assert len(every) == len(axis.values) > 1
        assert len(unaffected) < len(who)
        assert name in [c.name for c in kinds] or shown is not answers_of(kind)[0]
        assert len(shown.names) in (0, len(who))
        assert len(shown.columns) in (0, len(axis.values))
        own = {metric for c in kinds for metric in c.metrics}
        measured = COMMON | own | {m.name for m in catalogue.job(shown.job).measures}
        assert shown.figures
        assert set(shown.figures) <= measured


@pytest.mark.parametrize("name", answers.ANSWERS)
def test_each_question_has_a_sentence_with_at_most_three_of_its_figures(name: str) -> None:
    for shown in answers.ANSWERS[name]:
        assert shown.says
        fields = [field for field in FIELD.finditer(shown.says) if field["name"] not in ("spare", "vital")]
        assert not {"{", "}"} & set(FIELD.sub("", shown.says))
        assert sum({"ri": 2, "be": 0}.get((field["how"] or "")[:2], 1) for field in fields) <= 3
        assert bool(fields) or not shown.vary
        for field in fields if shown.vary else ():
            assert field["name"] in shown.figures
            assert int(field["who"] or 0) <= shown.who.count(",")
            assert int(field["at"] or 0) <= shown.vary.count(",")


@pytest.mark.parametrize(
    ("template", "sentence"),
    [
        ("{wait@0}, {1.wait}", "2 ms, 2.5 s"),
        ("{wait:rises}; {1.wait:rise}", "falls from 2 ms to 1 ms; rise from 1 ms to 2.5 s"),
        ("{wait@0:best}, then {wait:best}", "b, then a"),
        ("{lost:rises}", "stays at 25 %"),
        ("{wait@0:times}, {1.wait:times}", "2.0 times, 2,500 times"),
        ("{1.lost}", ""),
    ],
)
def test_numbers_directions_and_winners_come_from_the_figures(template: str, sentence: str) -> None:
    def row(unit: str, *each: list[float | None]) -> Row:
        return Row(unit, False, [[value and Spread.of([value] * 3) for value in one] for one in each])

    rows = {"wait": row("ms", [2, 1], [1, 2500]), "lost": row("share", [0.25, 0.25], [None, None])}
    assert filled(template, Table(["a", "b"], ["1", "2"], rows, {})) == sentence


def test_the_ratio_of_one_architecture_is_to_its_first_value() -> None:
    rows = {"wait": Row("ms", False, [[Spread.of([value]) for value in (2, 5, 60)]])}
    table = Table(["a"], ["1", "2", "3"], rows, {})
    assert filled("{wait@1:times}, {wait:times}", table) == "2.5 times, 30 times"


@pytest.fixture
def small(monkeypatch: pytest.MonkeyPatch) -> Shown:
    shown = Shown(
        "What does a lookup cost?", "lookup", "ring_overlay", "nodes=4,16", ("links", "hops"),
        {"formation": "converged", "duration": "3", "rate": "50"},
    )  # fmt: skip
    monkeypatch.setitem(answers.ANSWERS, "ring_overlay", (shown,))
    return shown


def test_an_answer_is_a_sentence_from_the_figures_and_how_to_see_more_of_them(
    polyarch, small, tmp_path
) -> None:
    file = tmp_path / "answer.json"
    code, out, _ = polyarch("answer", "ring_overlay", "--json", file)
    assert code == 0
    stored, _, out = out.partition("Measured now")
    assert "What is the problem with this?" in stored
    text = " ".join(out.split())
    for words in (
        "With 4 to 16 nodes, links grow ",
        " and hops grow ",
        small.command,
    ):
        assert words in text
    assert "The number of hops grows" not in text  # what its file says was measured by nobody now
    table = [re.split(r"\s{2,}", line.strip()) for line in out.splitlines() if re.search(r"\S  +\d", line)]
    assert [row[0] for row in table] == ["4 nodes", "addresses that a peer stores", "hops per lookup"]
    found = json.loads(file.read_text())
    short, long = (point["figures"]["hops"]["median"] for point in found["seen"][0]["sweep"]["points"])
    assert long > 2 * short > 0
    assert f"from {short:.3g} to {long:.3g}" in found["sentences"][0].replace("0 ", " ")


def test_an_architecture_of_ones_own_is_put_beside_the_simplest_one_for_and_against(polyarch, store) -> None:
    code, out, _ = polyarch("answer", store, "--json", "-")
    (seen,) = json.loads(out)["seen"]
    assert code == 1  # it keeps nothing on a disk, and is killed
    assert seen["command"] == f"polyarch compare kv {store},single_server --on sim"
    assert seen["cons"][:2] == [
        "everything stops without server (single_server: without server)",
        "violated: linearizable, no read is stale and no acknowledged write is lost",
    ]


def test_what_speaks_against_it_is_indented_when_it_is_long() -> None:
    out = Console(file=io.StringIO(), width=50)
    against = ("everything stops without data, logic, or front",)
    seen = Seen(asks="Why?", command="polyarch", sentences=(), figures=(), cons=against)
    _print(seen, Grid("", ["", "a"], [["cores", "1"]]), out)
    assert "\n   - everything stops without data, logic, or\n     front\n" in out.file.getvalue()  # type: ignore[attr-defined]


@pytest.mark.parametrize(
    ("question", "topic"),
    [
        ("When does BitTorrent stall?", "swarm"),
        ("how does chord scale", "chord"),
        ("What is a distributed hash table?", "chord"),
        ("Why is Raft slow after a crash?", "raft"),
        ("What happens if the coordinator crashes?", "two_phase_commit"),
        ("what is transparency", "transparency"),
        ("What is the capital of France?", None),
        ("What's a problem with an unstructured overlay?", "flooding"),
        ("What's a problem with a structured overlay?", "chord"),
        ("How does a DHT scale?", "chord"),
        ("How does Kademlia cope with churn?", "kademlia"),
        ("What is replication?", "primary_backup"),
        ("What is a Merkle tree?", None),
        ("cache coherence", None),
        ("Raft or Paxos?", None),
        ("How do you find a file without a central index?", None),
    ],
)
def test_a_question_in_words_finds_its_topic(question, topic):
    assert topic_of(question) == topic


def test_every_listed_question_finds_its_own_answer(polyarch):
    for questions in SYLLABUS.values():
        for words, question in questions.items():
            if words != "live_migration":  # it has no stored answer
                _, direct, _ = polyarch("answer", words, "--stored")
                code, out, _ = polyarch("answer", *question.split(), "--stored")
                assert code == 0
                assert out.partition("Stored answer")[2] == direct.partition("Stored answer")[2] != ""


@pytest.mark.parametrize("topic", [pytest.param("transparency", marks=pytest.mark.slow), "bully"])
def test_a_table_that_is_measured_as_stored_is_printed_once(polyarch, topic):
    code, out, _ = polyarch("answer", topic)
    stored, _, measured = out.partition("Measured now")
    assert code == 0
    assert measured.count("The figures are the same as those above.") == stored.count("─\n") > 0
    assert "─" not in measured


def test_three_topics_are_offered_and_none_is_picked_if_the_words_leave_doubt(polyarch):
    code, out, error = polyarch("answer", "Byzantine fault tolerance")
    assert (code, out) == (2, "")
    assert re.search(r"try polyarch answer with highly_available, \w+ or \w+$", error.strip())


@pytest.mark.parametrize("name", ["server.py", "cache.py", "what is this.py"])
def test_an_existing_file_is_not_taken_for_a_word(polyarch, store, tmp_path, monkeypatch, name):
    monkeypatch.chdir(tmp_path)
    shutil.copy(store, name)
    assert f"{name} has no stored answer" in polyarch.complaint("answer", name, "--stored")


def test_a_question_about_a_machine_is_suggested_too(polyarch) -> None:
    code, _, error = polyarch("answer", "isolationn")
    assert code == 2
    assert "did you mean 'isolation'?" in error


def test_long_labels_are_wrapped_so_that_the_figures_stand_side_by_side() -> None:
    out = Console(file=io.StringIO(), width=80)
    names = ["", "architecture", "2 connections", "5 connections", "32 connections"]
    row = ["load of the busiest server, relative to the mean", "transport switch", "2.09", "1.49", "1.05"]
    print_grid(Grid("", names, [row], texts=2), out)
    assert re.search(r"transport switch +2.09 +1.49 +1.05", out.file.getvalue())
