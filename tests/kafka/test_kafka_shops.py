"""``polyarch break`` on a shop in Java and in Go, with Apache's broker."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import msgspec
import pytest

from polyarch.diagnosis.findings.record import Diagnosis

pytestmark = pytest.mark.kafka
SHOP = Path(__file__).with_name("shop")
BUILT = Path(__file__).parents[2] / ".venv-kafka"
PROGRAMS = {"java": "shop.jar", "go": "shop"}
RUNTIME = "docker" if os.environ.get("POLYARCH_TEST_ENGINE") else "local"
PRODUCE = f"{BUILT.parent}/.venv-systems/bin/python {SHOP}/produce.py"


def broken(folder, language, bug, *options, tests=f"{sys.executable} use.py"):
    """The exit code, the record and the answer."""
    project, record = folder / "shop", folder / "record.json"
    shutil.copytree(SHOP / language, project)
    for file in SHOP / "schema.sql", SHOP / "use.py", BUILT / PROGRAMS[language]:
        shutil.copy(file, project)
    command = [
        Path(sys.executable).with_name("polyarch"),
        "break",
        "compose.yaml",
        "--on",
        RUNTIME,
        "--workers",
        "1",
    ]
    command += ["--tests", tests, "--json", record, *options]
    done = subprocess.run(
        command, cwd=project, env=os.environ | {"BUG": bug}, capture_output=True, text=True, timeout=900
    )
    print(done.stdout, done.stderr)
    return done.returncode, msgspec.json.decode(record.read_bytes(), type=Diagnosis), done.stdout


def lines_of(found, kind):
    """The sources of all lines that the findings of this kind name."""
    moments = (moment for finding in found.findings if finding.kind == kind for moment in finding.story)
    return "\n".join(line.source for moment in moments for line in moment.locations)


def test_one_call_shows_a_commit_without_its_event(tmp_path):
    call = "POST /orders/spring-sale/cancel: web>db COMMIT of UPDATE orders"
    code, found, answer = broken(tmp_path, "go", "no-event", "--call", call, "--fault-kinds", "mute")
    assert code == 1
    assert [finding.kind for finding in found.findings] == ["partial"]
    assert ("pgx.BeginFunc" in lines_of(found, "partial")) == (RUNTIME == "local")  # a container is not asked
    assert "a killed consumer is removed from its group" in answer


@pytest.mark.parametrize(
    ("language", "bug", "kind", "source"),
    [
        ("go", "two-partitions", "race", "UPDATE shipments"),
        ("go", "early-commit", "partial", "client.CommitRecords"),
        ("go", "handled-twice", "twice", "pgx.BeginFunc"),
        ("go", "no-event", "partial", "pgx.BeginFunc"),
        ("java", "two-partitions", "race", "UPDATE shipments"),
        ("java", "early-commit", "partial", "consumer.commitSync"),
        ("java", "handled-twice", "twice", "db.commit"),
        ("java", "no-event", "partial", "transactions.execute"),
    ],
)
def test_a_bug_is_found_with_its_line(tmp_path, language, bug, kind, source):
    code, found, _ = broken(tmp_path, language, bug)
    assert code == 1
    assert source in lines_of(found, kind)


@pytest.mark.parametrize("language", PROGRAMS)
def test_the_shop_without_a_bug_gets_ok_in_every_cell(tmp_path, language):
    code, found, answer = broken(tmp_path, language, "")
    assert (code, found.findings) == (0, ())
    assert [line.split()[2:] for line in answer.splitlines() if line.startswith("POST ")] == [["ok"] * 4] * 2


@pytest.mark.parametrize(("bug", "kinds"), [("", set()), ("handled-twice", {"twice"})])
def test_a_record_from_a_test_is_a_step_of_the_journey(tmp_path, bug, kinds):
    code, found, answer = broken(tmp_path, "go", bug, tests=PRODUCE)
    assert (code, {finding.kind for finding in found.findings}) == (1 if bug else 3, kinds)
    assert found.unreached == ("web",)  # the test sends it no request
    (cells,) = [line.split()[2:] for line in answer.splitlines() if line.startswith("KAFKA /orders ")][:1]
    assert cells[1:] == ["FOUND" if bug else "ok", "ok", "ok"]
    assert bug or cells[0] == "ok"
