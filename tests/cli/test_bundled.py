"""The examples and the stored answers that come with the package."""

import io
import re
from pathlib import Path

import pytest
from rich.console import Console

from polyarch import api
from polyarch.cli.examples import examples
from polyarch.cli.stored_answers import print_stored, stored_answer
from polyarch.experiment import catalogue

EXAMPLES = Path(__file__).parents[2] / "examples"


def files(folder):
    found = (file for file in folder.rglob("*") if file.is_file() and "__pycache__" not in file.parts)
    return {file.relative_to(folder): file.read_bytes() for file in found}


def test_every_example_is_listed_and_written_whole_with_what_to_run(polyarch, tmp_path):
    _, listed, _ = polyarch("new", "example")
    for name, example in examples().items():
        assert re.search(rf"^{name} +\w", listed, re.MULTILINE)
        code, out, _ = polyarch("new", "example", name)
        assert code == 0
        assert example.commands
        assert all(command in out for command in example.commands)
    assert files(tmp_path) == files(EXAMPLES)


@pytest.mark.parametrize(("name", "path"), [("store", "store.py"), ("shop", "shop")])
def test_an_example_replaces_nothing(polyarch, tmp_path, name, path):
    (tmp_path / path).write_text("mine")
    assert f"{path} already exists" in polyarch.complaint("new", "example", name)
    assert files(tmp_path) == {Path(path): b"mine"}


@pytest.mark.parametrize("name", ["store", "shop"])
def test_a_full_disk_leaves_no_half_example(polyarch, tmp_path, monkeypatch, name):
    def full(*_):
        raise OSError(28, "No space left on device")

    monkeypatch.setattr("os.fsync", full)
    assert "No space left" in polyarch.complaint("new", "example", name)
    assert list(tmp_path.iterdir()) == []


def test_an_unknown_example_is_refused(polyarch):
    assert "did you mean 'store'?" in polyarch.complaint("new", "example", "stor")
    assert "unknown example" in polyarch.complaint("new", "example", "../README")


def test_the_stored_answer_comes_before_any_measurement(polyarch, monkeypatch):
    def interrupted(*_, **__):
        raise KeyboardInterrupt

    monkeypatch.setattr(api, "compare", interrupted)
    code, out, _ = polyarch("answer", "raft")
    assert code == 130
    assert out.index("Stored answer") < out.index("In short (stored)") < out.index("Measured now")
    assert polyarch("answer", "raft", "--stored")[:2] == (0, out.partition("\nMeasured now")[0])


def test_every_stored_answer_is_shown_with_all_its_figures_and_no_markdown():
    for kind in catalogue.architectures().values():
        text, shown = stored_answer(kind), io.StringIO()
        print_stored(text, Console(file=shown, width=80))
        figures = set(re.findall(r"\d[\d.,]*\d|\d", shown.getvalue()))
        assert set(re.findall(r"\d[\d.,]*\d|\d", text)) == figures, kind.name
        assert not re.search(r"\*\*|###|```|\| ---", shown.getvalue()), kind.name


def test_only_the_catalogue_has_stored_answers(polyarch, store):
    namesake = store.with_name("raft.py")
    namesake.write_text(store.read_text().replace("OneStore", "Raft"))
    assert "has no stored answer" in polyarch.complaint("answer", namesake, "--stored")
    assert "has no stored answer" in polyarch.complaint("answer", "live_migration", "--stored")
    assert "cannot be used with --json" in polyarch.complaint("answer", "raft", "--stored", "--json", "-")


@pytest.mark.parametrize(
    ("topic", "move"),
    [
        ("replication", "read-replica"),
        ("stateless servers", "replicas"),
        ("edge servers", "cdn"),
        ("functions", "functions"),
    ],
)
def test_an_answer_ends_with_the_command_for_the_readers_application(polyarch, topic, move):
    _, out, _ = polyarch("answer", topic, "--stored")
    assert out.rstrip().endswith(f"polyarch break . --browse --as {move}")
