"""Results show themselves, and other tools can read them."""

from __future__ import annotations

import json
import re
import xml.etree.ElementTree
from pathlib import Path
from typing import Any

import msgspec
import pytest

import polyarch as pa
from polyarch.experiment.results.base import ResultRecord
from polyarch.experiment.results.latency import Latency
from polyarch.experiment.results.run import RunRecord


@pytest.fixture(scope="module")
def run() -> RunRecord:
    return pa.run("single_server", duration=0.5, seed=3)


@pytest.fixture(scope="module")
def broken(tmp_path_factory: pytest.TempPathFactory) -> ResultRecord:
    early = Path(__file__).parent.parent / "cli" / "early.py"
    return pa.check(early, seeds=50, folder=tmp_path_factory.mktemp("failing"), workers=1)


def test_a_check_counts_the_same_with_any_number_of_workers(broken: ResultRecord, tmp_path: Path) -> None:
    early = Path(__file__).parent.parent / "cli" / "early.py"
    assert pa.check(early, seeds=50, folder=tmp_path, workers=4).operations == broken.operations


def test_figures_are_attributes_dictionaries_and_columns(run: RunRecord, tmp_path: Path) -> None:
    assert isinstance(run.latency_ms, Latency)
    assert (run.operations.lost, run.exit_code) == (0, 0)
    assert run.to_dict()["latency_ms"]["p50"] == run.latency_ms.p50
    (row,) = run.rows()
    assert row["latency_ms.p50"] == run.latency_ms.p50
    assert row["latency_ms.p99"] is None, "with 50 answers it is not known"
    assert row["parameters.keys"] == 100
    assert row["verdicts.linearizable"] == "holds"
    assert all(value is None or isinstance(value, str | int | float) for value in row.values())
    run.save(tmp_path / "run.json")
    marked = {**json.loads(msgspec.json.encode(run)), "polyarch": "record 2"}
    assert json.loads((tmp_path / "run.json").read_text()) == marked


def test_a_comparison_has_a_row_for_each_run_with_the_same_columns() -> None:
    options: dict[str, Any] = {"duration": 0.1, "rounds": 1}
    compared = pa.compare("kv", ["single_server", "chain"], kills=False, **options)
    one, other = compared.rows()
    assert (one["architecture"], other["architecture"]) == ("single_server", "chain")
    assert one.keys() == other.keys()
    swept = pa.compare("kv", "chain", vary={"servers": [2, 3]}, **options)
    assert [(row["servers"], row["parameters.servers"]) for row in swept.rows()] == [(2, 2), (3, 3)]
    for result in (compared, swept):
        shown(result, "chain")


def test_a_run_shows_its_table_at_a_prompt_and_pictures_in_a_notebook(run: RunRecord) -> None:
    assert repr(run).startswith("single_server: kv on sim\n")
    assert " ".join(repr(run).split()).endswith("Every check holds.")
    assert re.search(r"linearizable +holds", run.text(full=True))
    shown(run, "Latency (ms)")


def test_a_schedule_that_fails_shows_what_happened(broken: Any) -> None:
    assert "these contradict each other" in repr(broken)
    shown(broken, "linearizable: violated")
    again = pa.replay(broken.violation.file)
    assert again.exact
    assert "Reproduced exactly" in repr(again)
    Path(broken.violation.file).unlink()
    assert repr(again).startswith("Replay("), "its file has gone, and it can be looked at all the same"


def shown(result: ResultRecord, text: str) -> None:
    """Its page says this, and has pictures that can be drawn."""
    page = result._repr_html_()
    assert text in page
    pictures = re.findall(r"<svg.*?</svg>", page, re.DOTALL)
    assert pictures
    for picture in pictures:
        assert len(list(xml.etree.ElementTree.fromstring(picture).iter())) > 5
        assert "nan" not in picture
