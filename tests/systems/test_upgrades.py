"""``break --since``: each stage with a change that breaks it.  One safe change is the twin of them all."""

import shutil
from pathlib import Path

import pytest

import polyarch as pa
from polyarch.experiment.workers.pool import cores
from upgrades import JOURNEY, SAFE, changed_project, check_a_dropped_column, commit, upgrade, verdicts

pytestmark = [pytest.mark.systems, pytest.mark.usefixtures("namespaces")]


@pytest.fixture
def with_a_queue(monkeypatch):
    monkeypatch.setenv("COMPOSE_PROFILES", "worker")
    return lambda kind: monkeypatch.setenv("QUEUE", kind)


@pytest.mark.further
def test_the_safe_twins_can_be_rolled_out(tmp_path, with_a_queue):
    with_a_queue("lenient")
    changes = *SAFE, "job with an ignored argument", "unknown migration"
    found = upgrade(changed_project(tmp_path, changes, [*JOURNEY, "GET /cities"]))
    assert (found.exit_code, verdicts(found)) == (0, ["yes"] * 4), found.text()
    assert found.moves[0].remarks == (
        "Polyarch took the service seed for seeding, and did not repeat it.",
        "Left out, because only the new version has them: GET /cities.",
    )
    assert found.sentences[0].startswith("As far as this journey shows, the change can be rolled out (")
    assert found.copies == min(2, cores())


@pytest.mark.further
def test_a_migration_meets_the_rows_that_the_journey_deletes_later(tmp_path):
    found = upgrade(changed_project(tmp_path, ["required column"]))
    assert (found.exit_code, verdicts(found)) == (1, ["no", "untried", "untried", "untried"]), found.text()
    assert "contains null values" in found.findings[0].evidence
    assert found.sentences[0].startswith("The upgrade fails")


def test_the_old_code_needs_a_dropped_column(tmp_path):
    check_a_dropped_column(tmp_path, "local")


@pytest.mark.further
def test_an_old_worker_fails_at_a_new_job(tmp_path, with_a_queue):
    with_a_queue("strict")
    found = upgrade(changed_project(tmp_path, ["job with a new argument"], JOURNEY[:2]))
    assert (found.exit_code, verdicts(found)) == (1, ["yes", "yes", "no", "yes"]), found.text()
    (finding,) = found.findings
    assert finding.service == "worker"
    assert "letters gains no row" in finding.evidence
    assert "unexpected keyword argument 'city'" in finding.evidence


@pytest.mark.further
def test_a_rollback_that_does_not_start_is_a_warning(tmp_path, monkeypatch):
    monkeypatch.setenv("STRICT", "1")
    found = upgrade(changed_project(tmp_path, ["unknown migration"], JOURNEY[:2]))
    assert (found.exit_code, verdicts(found)) == (0, ["yes", "yes", "yes", "no"]), found.text()
    assert [finding.severity for finding in found.findings] == ["warning"]
    assert "the database is newer than this program" in found.findings[0].evidence
    assert "can be rolled out, but not rolled back" in found.sentences[0]


@pytest.mark.further
def test_two_services_disagree_on_a_call(tmp_path, monkeypatch):
    monkeypatch.setenv("COMPOSE_PROFILES", "back")
    found = upgrade(changed_project(tmp_path, ["renamed call"], ["GET /prices/tea"]))
    assert (found.exit_code, verdicts(found)) == (1, ["yes", "yes", "no", "yes"]), found.text()
    assert "With the old back and the new web" in found.findings[0].evidence


LEDGER = """import os, sqlite3, sys
from http.server import BaseHTTPRequestHandler, HTTPServer
db = sqlite3.connect("ledger.db", isolation_level=None)
if sys.argv[1:] == ["migrate"]:
    for script in sorted(os.listdir("migrations"))[db.execute("PRAGMA user_version").fetchone()[0]:]:
        db.executescript(open(f"migrations/{script}").read() + f"; PRAGMA user_version = {script[0]}")
    sys.exit()

class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        db.execute("INSERT INTO entries (%s) VALUES ('tea')")
        self.send_response(200), self.end_headers()

HTTPServer(("", int(os.environ["PORT"])), Handler).serve_forever()
"""


@pytest.fixture
def ledger(tmp_path):
    """In a folder of its repository, with its database beside its code."""
    project = tmp_path / "repository/ledger"
    (project / "migrations").mkdir(parents=True)
    (project / "Procfile").write_text("web: python3 app.py\n")
    (project / "app.py").write_text(LEDGER % "memo")
    (project / "requirements.txt").write_text("paper==1\n")
    (project / "migrations/1.sql").write_text("CREATE TABLE entries (id integer PRIMARY KEY, memo text)")
    (project / ".gitignore").write_text("polyarch.yaml\nledger.db\n")
    commit(project.parent)
    (project / "polyarch.yaml").write_text(
        "setup: [{service: web, command: python3 app.py migrate}]\njourney: [POST /entries]\n"
    )
    return project


@pytest.mark.further
def test_both_versions_share_a_database_in_the_project(ledger):
    (ledger / "app.py").write_text(LEDGER % "note")
    (ledger / "migrations/2.sql").write_text("ALTER TABLE entries RENAME memo TO note")
    found = upgrade(ledger)
    assert verdicts(found) == ["yes", "no", "untried", "no"], found.text()
    assert "has no column named memo" in found.findings[0].evidence
    assert str(found.findings[0].locations[0]) == "app.py:11 do_POST"


@pytest.mark.parametrize(
    ("files", "reason"),
    [
        ({}, "both versions run the same code"),
        ({"requirements.txt": "paper==2"}, "ledger/requirements.txt has changed, but the old web runs with"),
        ({"notes.txt": "", "ledger.db": ""}, "the project holds ledger.db"),
    ],
)
def test_an_old_version_that_may_be_the_new_one_is_no_pass(ledger, files, reason):
    for name, text in files.items():
        (ledger / name).write_text(text)
    found = upgrade(ledger)
    assert (found.exit_code, verdicts(found)) == (3, ["unknown"] * 4), found.text()
    assert found.moves[0].because.startswith(reason)


@pytest.mark.further
def test_the_example_is_found_and_its_repair_replays(tmp_path):
    project = shutil.copytree(Path(__file__).parents[2] / "examples/suppliers", tmp_path / "suppliers")
    found = pa.break_(project, on="local", since=project / "before")
    assert [str(finding.locations[0]) for finding in found.findings] == ["web.py:16 show"], found.text()
    (project / "migrations/2-no-fax.sql").unlink()
    (saved,) = project.glob(".polyarch/old-code-*.json")
    assert pa.replay(saved, since=project / "before").exit_code == 0


def test_a_database_in_the_project_is_noticed_whatever_its_name(ledger):
    program = ledger / "app.py"
    program.write_text(program.read_text().replace("ledger.db", "ledger.log"))
    (ledger / "ledger.log").write_text("")
    found = upgrade(ledger)
    assert (found.exit_code, verdicts(found)) == (3, ["unknown"] * 4), found.text()
    assert found.moves[0].because.startswith("the project holds ledger.log")


@pytest.mark.further
def test_a_mistyped_migration_is_not_a_failed_upgrade(ledger):
    command = "python3 ap.py migrate"
    (ledger / "app.py").write_text(LEDGER % "memo" + "\n")
    with (ledger / "polyarch.yaml").open("a") as settings:
        settings.write(f"migration: {{service: web, command: {command}}}\n")
    with pytest.raises(ValueError, match=f"even without an upgrade, the command {command} ends with"):
        upgrade(ledger)


def test_a_changed_pin_is_named_before_the_journey(ledger, capsys):
    class Left(Exception):
        pass

    def browse(*_):
        raise Left

    (ledger / "requirements.txt").write_text("paper==2\n")
    with pytest.raises(Left):
        pa.break_(ledger, on="local", since="HEAD", browse=browse)
    assert "cannot clear the change: ledger/requirements.txt has changed" in capsys.readouterr().err


def test_a_migration_that_empties_a_table_is_not_cleared(ledger):
    (ledger / "migrations/2.sql").write_text("DELETE FROM entries")
    found = upgrade(ledger)
    assert found.exit_code != 0
    assert "leaves 0 of 1 row in entries" in found.moves[0].gaps[0], found.text()
