"""No file that people commit or publish holds a random value or a typed password, and all of them work."""

import itertools
import json
import random
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from planted_secrets import ORDINARY, PLACES, leaked, post, random_values

pytestmark = [pytest.mark.systems, pytest.mark.usefixtures("namespaces")]

OUTPUTS = ["--json=record.json", "--junit=junit.xml", "--sarif=found.sarif", "--summary=summary.md"]
TESTS = "--tests=python3 use.py ../sent.json"
GRANT = "wqzkxjvbnhtgmfpd"


@pytest.fixture(autouse=True)
def project(tmp_path, monkeypatch):
    monkeypatch.chdir(shutil.copytree(Path(__file__).with_name("projects") / "talkative", tmp_path / "shop"))
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))


def polyarch(status, *words):
    done = subprocess.run([sys.executable, "-m", "polyarch", *words], capture_output=True, text=True)
    assert done.returncode == status, done.stdout + done.stderr
    return done.stdout + done.stderr


def plant(*others):
    """Let the tests send a random value in each place, and then these requests."""
    dice = random.Random(0)
    values = [random_values(dice)[at % 11] for at in range(len(PLACES))]
    send(*(place(value) for place, value in zip(PLACES, values)), post({"plain": ORDINARY}), *others)
    return [*values, GRANT]


def send(*requests):
    Path("../sent.json").write_text(json.dumps([(r.target, r.headers, r.body.decode()) for r in requests]))


def door(password):
    return post({"password": password, "grant": GRANT}, target=f"/doors/{password}")


def shared_texts(printed):
    files = itertools.chain(Path().rglob("*"), Path("../cache/polyarch").rglob("*"))
    shared = [file for file in files if file.is_file() and file.name != "secrets.env"]
    assert any(file.name == "web-0.log" for file in shared)
    return {"terminal": printed} | {str(file): f"{file} {file.read_text()}" for file in shared}


def leaks_in(texts, values, pattern):
    found = [(name, value) for name, text in texts.items() for value in values if leaked(value, text)]
    return found + [(name, seen) for name, text in texts.items() for seen in re.findall(pattern, text)]


@pytest.mark.parametrize(
    ("password", "pattern"),
    [
        ("sunflower", ".{0,30}sunflower"),
        pytest.param("race", r".{0,30}(?:door:|doors/|opened with )race\b", marks=pytest.mark.further),
    ],
)
def test_break_shares_no_secret(password, pattern):
    values = plant(post({"password": password}), door(password))
    printed = polyarch(1, "break", "--on=local", TESTS, "--full", "--report=report", *OUTPUTS)
    (finding,) = Path(".polyarch").glob("race-*.json")
    printed += polyarch(1, "replay", str(finding))
    assert not leaks_in(shared_texts(printed), values, pattern)
    assert "race  An overlap leaves wrong data" in printed
    assert all(value in finding.read_text() for value in ORDINARY)
    subprocess.run(["cp", "-r", ".polyarch/polyarch.yaml", ".polyarch/polyarch-journey", "."], check=True)
    polyarch(0, "break", "--on=local", "--baseline=record.json")


def test_init_shares_no_secret():
    values = plant(door("sunflower"))
    printed = polyarch(0, "init", "compose.yaml", "--on=local", TESTS)
    assert not leaks_in(shared_texts(printed), values, ".{0,30}sunflower")
    Path(".polyarch/secrets.env").unlink()
    (line,) = polyarch(2, "break", "--on=local").splitlines()
    assert "a request needs the variables POLYARCH_" in line


@pytest.mark.further
def test_a_journey_with_ids_of_the_client_works_without_its_variables():
    send(post({"password": "sunflower", "grant": GRANT}, target="/doors"))
    polyarch(0, "init", "compose.yaml", "--on=local", TESTS)
    polyarch(1, "break", "--on=local", "--json=record.json")
    Path(".polyarch/secrets.env").unlink()
    assert "made-up ids replace" in polyarch(0, "break", "--on=local", "--baseline=record.json")


@pytest.mark.further
def test_init_names_an_id_that_the_application_knows():
    send(post({"product": "3b241101-e2bb-4255-8caf-4136c566a962"}, target="/orders"))
    printed = polyarch(0, "init", "compose.yaml", "--on=local", TESTS)
    assert "On other machines, set POLYARCH_PRODUCT" in " ".join(printed.split())
    assert "POLYARCH_ANY_" not in Path("polyarch.yaml").read_text()
