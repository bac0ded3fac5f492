"""No write of a service reaches the user's files, wherever they are."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest
from labs import Here, description, script
from msgspec.structs import replace

from polyarch.own_systems.description.model import Volume
from polyarch.own_systems.sandbox.local.client import Lab
from polyarch.runtimes.component import ComponentError

pytestmark = pytest.mark.local

WRITES = """
import os
for path in ("data.db", "link.db", os.environ["APP"] + "/data.db", os.environ["OUTER"] + "/file"):
    with open(path, "r+") as file:
        file.write("changed")
    assert open(path).read(7) == "changed"
assert open(os.environ["WORD"]).read() == "secret"
assert sorted(os.listdir(os.environ["APP"] + "/inner")) == ["seen"]
"""


@pytest.fixture
def root(tmp_path: Path) -> Path:
    root = tmp_path / "project"
    for name in "project/inner/seen", "project/inner/.env", "outer/file":
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text("kept")
    (root / "data.db").write_text("kept" * 500_000)
    (root / "link.db").symlink_to(root / "data.db")
    return root


@pytest.mark.parametrize("mode", [(), ("ports",)], ids=["namespaces", "ports"])
def test_files_stay_untouched_if_the_temporary_folder_is_in_the_project(here: Here, root: Path, mode) -> None:
    volumes = (
        Volume(source=str(root), target="/app", hidden=("inner/.env",)),
        Volume(source=str(root.parent / "outer"), target="/outer"),
        Volume(source="", target="/run/secrets/word", content="secret"),
    )
    paths = {"APP": "/app", "OUTER": "/outer", "WORD": "/run/secrets/word"}
    writer = replace(script("writer", WRITES, volumes=volumes), folder=str(root), environment=paths)
    lab = here.run(Lab.open(here.janitor, root / "t", description(writer, root=root), *mode))
    try:
        assert here.run(lab.start("writer-0")).completed
    finally:
        here.run(lab.close())
    assert (root / "data.db").read_text().startswith("kept")
    assert (root.parent / "outer/file").read_text() == "kept"


@pytest.mark.slow
@pytest.mark.parametrize("mode", [(), ("ports",)], ids=["namespaces", "ports"])
def test_a_project_of_which_no_copy_can_be_made_is_refused(here: Here, root: Path, mode) -> None:
    with (root / "huge.db").open("w") as file:
        file.truncate(2 << 30)
    with pytest.raises(ComponentError, match=r"1 GB.*--on docker"):
        here.run(Lab.open(here.janitor, root / "t", description(script("idle", ""), root=root), *mode))


@pytest.mark.parametrize("mode", [(), ("ports",)], ids=["namespaces", "ports"])
def test_a_working_dir_outside_the_project_stays_untouched(here: Here, root: Path, mode) -> None:
    writer = script("writer", "open('file', 'w').close()", places={"": "f:1", "working_dir": "f:2"})
    lab = here.open(
        f"outer{len(mode)}", replace(writer, folder=str(root.parent / "outer")), root=root, mode=mode
    )
    try:
        assert here.run(lab.start("writer-0")).completed
    finally:
        here.run(lab.close())
    assert (root.parent / "outer/file").read_text() == "kept"


@pytest.mark.slow
@pytest.mark.skipif(os.geteuid() != 0, reason="only root can give files to others")
def test_a_user_can_write_below_the_folders_and_to_the_files_of_a_team(root: Path, namespaces) -> None:
    writes = f"touch new && echo changed | tee inner/seen /app/inner/seen && {sys.executable} -m http.server"
    (root / "compose.yaml").write_text(
        f"services: {{web: {{command: '{writes} -b 127.0.0.1', volumes: ['.:/app'], ports: [8000]}}}}"
    )
    root.parent.chmod(0o755)
    os.chown(root.parent, 4242, 4242)
    for path in root / "inner", root / "inner/seen":
        os.chown(path, 0, 4242)
    user = ["unshare", "--map-user=1000", "--map-group=1000", sys.executable, "-m", "polyarch"]
    run = ["run", "compose.yaml", "--on", "local", "--duration", "0.3", "--ask", "GET /new"]
    subprocess.run([*user, *run], cwd=root, check=True)
    assert ((root / "inner/seen").read_text(), (root / "new").exists()) == ("kept", False)
