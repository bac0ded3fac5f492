"""``break --as failover`` with the real servers: two bugs and their twin, on PostgreSQL and MariaDB."""

import os
import re
import sys

import pytest

import polyarch as pa
from polyarch.diagnosis.checks.architectures.kinds import failover
from polyarch.own_systems.products.programs import installed

pytestmark = [
    pytest.mark.systems,
    pytest.mark.usefixtures("namespaces", "without_lines"),
    pytest.mark.parametrize("project", ["kept_connection"], indirect=True),
]
STAYS = "stays-with-the-old-primary"
MARIADB = [
    pytest.mark.further,
    pytest.mark.skipif(not installed(os.environ["PATH"], "mariadbd"), reason="mariadbd is not installed"),
]


@pytest.fixture(autouse=True)
def impatience(monkeypatch):
    monkeypatch.setattr(failover, "ALLOWANCE", 2.0)


def configure(project, image, **variables):
    if image == "mariadb":
        variables["PYTHON"] = sys.executable
    lines = (f"{name}={value}\n" for name, value in {"IMAGE": image, **variables}.items())
    (project / ".env").write_text("".join(lines))


@pytest.mark.parametrize(
    ("image", "discards", "works", "causes"),
    [
        ("postgres", "none", "no", ["never-reconnects"]),
        ("postgres", "any", "yes", []),
        pytest.param("postgres", "closed", "if", [STAYS], marks=pytest.mark.further),
        pytest.param("mariadb", "none", "no", ["never-reconnects"], marks=MARIADB),
        pytest.param("mariadb", "closed", "no", [STAYS], marks=MARIADB),
        pytest.param("mariadb", "any", "yes", [], marks=MARIADB),
    ],
)
def test_a_connection_must_be_replaced_when_its_server_has_lost_its_role(
    project, image, discards, works, causes
):
    configure(project, image, DISCARDS=discards)
    found = pa.break_(project, on="local", as_="failover")
    [row] = found.moves
    assert (row.works, [finding.cause for finding in found.findings]) == (works, causes), found.text()
    assert "lacked 0 confirmed writes" in row.remarks[0]
    if works == "yes":
        assert float(re.search(r"back after ([\d.]+) s", row.remarks[0])[1]) >= 1.8


@pytest.mark.further
@pytest.mark.parametrize("image", ["postgres", pytest.param("mariadb", marks=MARIADB)])
def test_a_write_that_the_old_primary_still_confirms_is_counted(project, image):
    configure(project, image, OVERRIDES="yes")
    found = pa.break_(project, on="local", as_="failover")
    assert [finding.cause for finding in found.findings] == [STAYS], found.text()
    assert "1 confirmed write went there" in found.findings[0].evidence
    assert ("The account root may write" in found.findings[0].evidence) == (image == "mariadb")
    assert "Discard" not in found.findings[0].advice, "the application never saw an error"


@pytest.mark.further
@pytest.mark.parametrize(("discards", "works", "code"), [("any", "yes", 0), ("none", "no", 1)])
def test_choose_ends_with_a_failover(project, discards, works, code):
    configure(project, "postgres", DISCARDS=discards)
    choice = pa.choose(project, "replicated", on="local", rate=50, survive="any")
    assert (choice.checked, choice.exit_code) == ({"replicas": "yes", "failover": works}, code), choice.text()
    assert "A failover was tried. When the primary died" in " ".join(choice.text().split())
