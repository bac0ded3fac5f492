"""Exit code 0 and ``yes`` claim only what was tried, and a line is shown only if it is the cause."""

import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

import polyarch as pa

TESTS = Path(__file__).parents[1]
RESTRICTED = {"PYTHONPATH": str(TESTS / "platforms/imitations/restricted")}
pytestmark = [pytest.mark.systems, pytest.mark.usefixtures("namespaces")]


@pytest.fixture
def project(tmp_path, monkeypatch):
    def make(scene, *journey):
        folder = shutil.copytree(TESTS / "systems/projects/untried", tmp_path / "untried")
        if journey:
            steps = [{"user": "ada", "ask": step} for step in journey]
            (folder / "polyarch.yaml").write_text(json.dumps({"journey": steps}))
        monkeypatch.setenv("SCENE", scene)
        return folder

    return make


def behind_the_fence(folder, *words):
    command = [sys.executable, "-m", "polyarch", "break", folder, "--on", "local", "--json", "-", *words]
    return json.loads(subprocess.run(command, env=os.environ | RESTRICTED, stdout=subprocess.PIPE).stdout)


@pytest.mark.parametrize(("scene", "questions"), [("form", ["POST /payouts"]), ("none", [])])
def test_a_form_that_could_not_be_sent_is_an_open_question(project, scene, questions):
    folder = project(scene)
    for _ in "explored", "saved":
        found = pa.break_(folder, on="local")
        assert ([*found.unjudged], found.exit_code) == (questions, 3 if questions else 0), found.text()
        shutil.copy(folder / ".polyarch/explored.yaml", folder / "polyarch.yaml")


@pytest.mark.parametrize(("scene", "questions"), [("memory", ["POST /theme"]), ("none", [])])
def test_so_is_a_request_that_changes_a_page_and_no_store(project, scene, questions):
    found = pa.break_(project(scene, "POST /login", "POST /notes", "POST /theme", "GET /"), on="local")
    assert ([*found.unjudged], found.exit_code) == (questions, 3 if questions else 0), found.text()


@pytest.mark.parametrize(("scene", "causes"), [("key", ["files-of-the-first-start"]), ("unused key", [])])
def test_a_second_instance_makes_its_own_key(project, scene, causes):
    found = pa.break_(project(scene, "POST /login", "POST /notes"), on="local", as_="replicas")
    assert [finding.cause for finding in found.findings] == causes, found.text()
    assert found.moves[0].works == ("no" if causes else "yes")


@pytest.mark.further
def test_it_does_so_behind_the_fence_too(project):
    found = behind_the_fence(project("key", "POST /login", "POST /notes"), "--as", "replicas")
    assert [finding["cause"] for finding in found["findings"]] == ["files-of-the-first-start"]


@pytest.mark.further
def test_a_lost_login_and_a_missing_file_blame_no_statement(tmp_path):
    gallery = shutil.copytree(TESTS.parent / "examples/gallery", tmp_path / "gallery")
    found = pa.break_(gallery, on="local", as_="replicas")
    assert [(finding.story, finding.locations) for finding in found.findings] == [((), ())] * 2
