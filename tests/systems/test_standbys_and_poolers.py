"""``break --as read-replica`` and ``pooler``, with the real servers."""

import os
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
