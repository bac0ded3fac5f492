"""``polyarch answer``: the question of an architecture, answered with figures that are measured."""

from __future__ import annotations

import io
import json

import pytest
from rich.console import Console

from polyarch.cli.answer import Seen, _print, question_of
from polyarch.evidence import answers
from polyarch.evidence.answers import answers_of
from polyarch.evidence.answers.spec import Shown
from polyarch.experiment import catalogue
from polyarch.experiment.settings import resolve
from polyarch.experiment.settings.options import Conditions
from polyarch.experiment.studies.plans import ComparisonRequest, contestants, vary
from polyarch.report.figures import CHURN, FIGURES

COMMON = {figure.name for figure in (*CHURN, *FIGURES)}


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
        assert name in [c.name for c in kinds]
        own = {metric for c in kinds for metric in c.metrics}
        measured = COMMON | own | {m.name for m in catalogue.job(shown.job).measures}
        assert shown.figures
        assert set(shown.figures) <= measured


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
    text = " ".join(out.split())
    for words in (
        "What is the problem with this?",
        "With 4 to 16 nodes, links grow ",
        " and hops grow ",
        small.command,
    ):
        assert words in text
    assert "The number of hops grows" not in text  # what its file says was measured by nobody now
    rows = [line.split()[0] for line in out.splitlines() if " ring_overlay " in line]
    assert rows == ["links", "hops", "polyarch"]  # these two, in this order, and no others; then the command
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
    _print(Seen(asks="Why?", command="polyarch", sentences=(), figures=(), cons=against), out)
    assert "\n   - everything stops without data, logic, or\n     front\n" in out.file.getvalue()  # type: ignore[attr-defined]


def test_a_question_about_a_machine_is_suggested_too(polyarch) -> None:
    code, _, error = polyarch("answer", "isolationn")
    assert code == 2
    assert "did you mean 'isolation'?" in error
