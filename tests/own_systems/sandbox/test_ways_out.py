"""Nothing outside a run is reached without consent."""

import socket
import sys
from pathlib import Path

import pytest
from labs import service

from polyarch.own_systems.description.model import Project
from polyarch.own_systems.readers.consent import hazards_of
from polyarch.own_systems.sandbox.plain_copies import copy_folder
from polyarch.own_systems.system import OwnSystem


@pytest.mark.parametrize(
    ("name", "text"), [("Procfile", "web: sleep 1"), ("compose.yaml", "services: {web: {command: sleep 1}}")]
)
def test_consent_comes_from_the_settings_and_the_option(tmp_path, name, text):
    (tmp_path / name).write_text(text)
    (tmp_path / "polyarch.yaml").write_text("allow: network")
    assert OwnSystem(file=str(tmp_path / name), allow="socket").description.allow == ("network", "socket")


def test_no_write_through_a_link_leaves_the_copy(tmp_path):
    project, data, copy = (tmp_path / name for name in ("project", "data", "copy"))
    project.mkdir()
    data.mkdir()
    for file in data / "rows", tmp_path / "single":
        file.write_text("real")
    (data / "back").symlink_to(project)
    links = {"data": "../data", "single": tmp_path / "single", "new": tmp_path / "new", "py": sys.executable}
    for name, there in links.items():
        (project / name).symlink_to(there)
    copy_folder(project, copy, ())
    assert (copy / "data/rows").read_text() == (copy / "single").read_text() == "real"
    for name in "data/rows", "single", "new", "data/back/more":
        (copy / name).write_text("test")
    assert (data / "rows").read_text() == (tmp_path / "single").read_text() == "real"
    assert not (tmp_path / "new").exists()
    assert (copy / "more").exists()
    assert (copy / "py").resolve() == Path(sys.executable).resolve()


def test_a_socket_inside_a_mounted_folder_needs_consent(tmp_path, monkeypatch):
    mount = {"type": "bind", "source": str(tmp_path), "read_only": True}
    web, project = service("web", container={"volumes": [mount]}), Project(resources={})
    (tmp_path / "run").mkdir()
    assert not hazards_of(web, project, str(tmp_path))
    monkeypatch.chdir(tmp_path)
    with socket.socket(socket.AF_UNIX) as server:
        server.bind("run/.s.PGSQL.5432")
    assert [hazard.kind for hazard in hazards_of(web, project, str(tmp_path))] == ["socket"]
