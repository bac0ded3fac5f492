"""``break --as read-replica`` and ``pooler``, with the real servers."""

import os
import re
import subprocess
import sys

import pytest

import polyarch as pa
from polyarch.own_systems.products.programs import installed

pytestmark = [
    pytest.mark.systems,
    pytest.mark.usefixtures("namespaces", "without_lines"),
    pytest.mark.parametrize("project", ["sessions"], indirect=True),
]


def needs(program):
    return pytest.mark.skipif(
        not installed(os.environ["PATH"], program), reason=f"{program} is not installed"
    )


@needs("pgbouncer")
def test_a_kept_session_follows_gets_to_a_standby_but_breaks_behind_a_pooler(project):
    found = pa.break_(project, on="local", as_="read-replica,pooler")
    assert [row.works for row in found.moves] == ["if", "no"], found.text()
    pages = {finding.cause: finding.pages for finding in found.findings}
    assert pages["primary-after-a-write"] == ("GET /notes",)
    assert pages["primary-always"] == ("GET /welcome",)
    assert "POST /notes" in pages["session setting"]


@needs("mariadbd")
def test_the_applications_own_setting_leads_to_a_replica_of_mariadb(project):
    (project / ".env").write_text(f"IMAGE=mariadb\nPYTHON={sys.executable}\n")
    with (project / "polyarch.yaml").open("a") as settings:
        settings.write("read_replica: REPLICA\n")
    found = pa.break_(project, on="local", as_="read-replica")
    pages = {finding.cause: finding.pages for finding in found.findings}
    assert pages == {"own-write-missing": ("GET /notes",), "fails-without-lag": ("GET /welcome",)}, (
        found.text()
    )


def append(file, text):
    file.write_text(file.read_text() + text)


BUG_AND_TWIN = pytest.mark.parametrize("sound", ["", "yes"], ids=["bug", "twin"])
OPENINGS = """
CREATE TABLE office.openings (opens timestamp NULL);
SET time_zone = '+00:00';
INSERT INTO office.openings VALUES ('2031-03-04 19:00:00');
"""
VISIT = """
import json, os
from urllib.request import ProxyHandler, build_opener

def ask(path, body=None):
    return json.load(build_opener(ProxyHandler({})).open(os.environ["POLYARCH_URL"] + path, body))["words"]

ask("/notes", b"")
assert ask("/notes") == ["milk"]
assert ask("/opening") == [9]
"""


@pytest.mark.further
@needs("mariadbd")
@BUG_AND_TWIN
def test_a_standby_has_the_time_zone_of_its_primary(project, sound):
    """Both read the local hour from the standby.  Only the bug also reads its own note there."""
    (project / ".env").write_text(f"IMAGE=mariadb\nPYTHON={sys.executable}\nSOUND={sound}\n")
    (project / "compose.override.yaml").write_text("services: {db: {command: --default-time-zone=-10:00}}")
    (project / "polyarch.yaml").write_text("read_replica: REPLICA\n")
    (project / "visit.py").write_text(VISIT)
    append(project / "mariadb.sql", OPENINGS)
    found = pa.break_(project, on="local", tests=f"python3 {project}/visit.py", as_="read-replica")
    pages = {finding.cause: finding.pages for finding in found.findings}
    assert pages == ({} if sound else {"own-write-missing": ("GET /notes",)}), found.text()
    assert [row.works for row in found.moves] == ["yes" if sound else "no"], found.text()


@pytest.mark.further
@needs("pgbouncer")
@BUG_AND_TWIN
def test_each_answer_about_a_pooler_says_what_its_version_does(project, sound):
    """The bug sets its search path in the session, and the twin gets it from its role."""
    (project / ".env").write_text(f"SOUND={sound}\n")
    if sound:
        append(project / "postgres.sql", "ALTER ROLE clerk SET search_path = office;\n")
    found = pa.break_(project, on="local", as_="pooler")
    assert [row.works for row in found.moves] == ["yes" if sound else "no"], found.text()
    causes = {finding.cause for finding in found.findings}
    assert not causes if sound else "session setting" in causes, found.text()

    said = subprocess.check_output([installed(os.environ["PATH"], "pgbouncer"), "--version"], text=True)
    version = re.match(r"PgBouncer (\d+)\.(\d+)\.\d+", said)
    carries = (int(version[1]), int(version[2])) >= (1, 21)
    sentence = "It carried prepared statements" if carries else "It cannot carry prepared statements"
    assert f"This was {version[0]}. {sentence}" in " ".join(found.text().split())
