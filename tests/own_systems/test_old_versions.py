"""Where the old version of ``--since`` comes from, what it sees, and when it may really be the new one."""

import contextlib
import os
import signal
import subprocess
import sys
import time
from pathlib import Path

import pytest

import polyarch as pa
from polyarch.api.examining import system_in
from polyarch.own_systems.readers.detect import read
from polyarch.own_systems.sandbox.versions.covers import in_place
from polyarch.own_systems.sandbox.versions.merging import both_versions
from polyarch.own_systems.sandbox.versions.migration import Task, migration_in
from polyarch.own_systems.sandbox.versions.older import older_version
from polyarch.own_systems.sandbox.versions.sameness import doubts
from polyarch.runtimes.links.protocols.refusals import refusal_in
from upgrades import commit, contents, git

COMPOSE = """services:
  web: {image: 'python:3-slim', command: %s, working_dir: /app, volumes: ['.:/app'], ports: ['8000:8000']}
"""
APP = {"compose.yaml": COMPOSE % "python app.py", "app.py": "old", ".gitignore": ".venv\ndist\n.env\n"}


def write(folder, files):
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)
        if name.startswith((".venv/bin", "dist/")):
            (folder / name).chmod(0o755)


@pytest.fixture
def versions(tmp_path):
    """Commits some files, and writes others over them."""
    project = tmp_path / "project"

    def make(old, new, since="HEAD"):
        write(project, APP | old)
        commit(project)
        write(project, new)
        description = read(project / "compose.yaml")
        return stack.enter_context(older_version(since, description, (), system_in)), description

    make.project = project
    with contextlib.ExitStack() as stack:
        yield make


def mounts(older, new, data=()):
    (web,) = in_place(older, new, [Path(new.root, path) for path in data]).services
    trees = {str(older.tree): "old", new.root: "new", str(older.empty): "empty"}
    found = {}
    for volume in (volume for volume in web.volumes if volume.target.startswith("/app")):
        tree = next(path for path in trees if volume.source.startswith(path))
        found[volume.target] = trees[tree] + volume.source.removeprefix(tree)
    return found


def test_the_revision_has_its_own_files_and_borrows_the_ignored_ones(versions):
    new = {"app.py": "new", "migrations/2.sql": "", ".env": "A=1", ".venv/bin/tool": "", "polyarch.yaml": ""}
    older, description = versions({"migrations/1.sql": ""}, new)
    assert (older.tree / "app.py").read_text() == "old"
    assert os.listdir(older.tree / "migrations") == ["1.sql"]
    assert (older.tree / ".env").read_text() == "A=1"
    assert older.changed == ["app.py", "migrations/2.sql"]
    assert mounts(older, description) == {"/app": "old", "/app/.venv": "new/.venv"}


def test_neither_the_tree_nor_the_repository_changes(tmp_path):
    write(tmp_path, APP)
    commit(tmp_path)
    os.utime(tmp_path / "app.py", (0, 0))  # most commands of Git would now refresh the index
    before = contents(tmp_path)
    with older_version("HEAD", read(tmp_path / "compose.yaml"), (), system_in) as older:
        assert older.changed == []
    assert contents(tmp_path) == before
    assert not older.tree.exists()


def test_a_folder_with_data_stays_shared(versions):
    older, new = versions(
        {"lib/a.py": "", "same/b.py": ""}, {"app.py": "new", "lib/c.py": "", "more/d.py": ""}
    )
    assert mounts(older, new, ["app.db"]) == {
        "/app": "new", "/app/app.py": "old/app.py", "/app/lib": "old/lib", "/app/more": "empty",
    }  # fmt: skip


def test_the_old_version_sees_itself_at_the_path_of_the_project(versions):
    """A package that was installed in place names that path."""
    older, new = versions({}, {"app.py": "new"})
    (web,) = in_place(older, new, ()).services
    assert web.here(f"{new.root}/app.py").read_text() == "old"


def test_each_version_starts_only_its_own_services(versions):
    more = "  %s: {image: 'python:3-slim', command: python3 -m http.server}\n"
    old, new = ({"compose.yaml": APP["compose.yaml"] + more % name} for name in ("gone", "added"))
    older, description = versions(old, new)
    web, gone, added = both_versions(in_place(older, description, ()), description, "web", ()).services
    assert [web.is_spare(f"web-{number}") for number in range(web.replicas)] == [False, True, True]
    assert [web.of_instance(number).is_older for number in range(3)] == [True, False, False]
    assert (gone.replicas, gone.is_spare("gone-0"), added.is_spare("added-0")) == (1, False, True)


@pytest.mark.parametrize(
    ("old", "new", "doubt"),
    [
        (
            {"requirements.txt": "django==5.1\n"},
            {"requirements.txt": "django==5.2\n"},
            "requirements.txt has changed",
        ),
        (
            {"package.json": '{"dependencies": {"pg": "7"}}'},
            {"package.json": '{"dependencies": {"pg": "8"}}'},
            "package.json has changed",
        ),
        (
            {"Dockerfile": "RUN pip install wiki==1\n"},
            {"Dockerfile": "RUN pip install wiki==2\n"},
            "Dockerfile has",
        ),
        (
            {},
            {"compose.yaml": APP["compose.yaml"].replace("python:3-slim", "wiki:2")},
            "needs the image python:3-slim",
        ),
        (
            {"compose.yaml": COMPOSE % "dist/server"},
            {"dist/server": "", "server.zig": "new"},
            "runs dist/server, which was not built from the old sources",
        ),
        (
            {"compose.yaml": COMPOSE % "env", "main.go": "old"},
            {"main.go": "new"},
            "runs env, which was not built",
        ),
        (
            {"compose.yaml": COMPOSE % "serve", "src/shop/web.py": "old"},
            {
                ".venv/bin/serve": "",
                "src/shop/web.py": "new",
                ".venv/lib/python3.12/site-packages/shop/web.py": "new",
            },
            "may import the new code",
        ),
        (  # the PATH has another python too, which neither version runs
            {"requirements.txt": "django==5.1\n"},
            {"requirements.txt": "django==5.2\n", ".venv/bin/python": ""},
            "requirements.txt has changed",
        ),
        ({"requirements.txt": "django==5.1\n"}, {"requirements.txt": "django==5.1\nredis\n"}, ""),
        ({"package.json": '{"version": "1"}'}, {"package.json": '{"version": "2"}'}, ""),
        ({"page.ts": "old"}, {"page.ts": "new", "app.py": "new"}, ""),
    ],
)
def test_the_new_code_is_never_run_twice_unnoticed(versions, old, new, doubt):
    found = doubts(*versions(old, new), ["web"])
    assert len(found) == bool(doubt)
    assert doubt in "".join(found)


def test_a_folder_with_its_own_packages_is_not_doubted(versions, tmp_path):
    write(tmp_path / "old", APP | {"requirements.txt": "wiki==1", ".venv/bin/python": ""})
    new = {"requirements.txt": "wiki==2", ".venv/bin/python": ""}
    assert not doubts(*versions({}, new, str(tmp_path / "old")), ["web"])


def refusal(project, since, **options):
    with pytest.raises(pa.BadUse) as refused:
        pa.break_(project, on="local", since=since, **options)
    assert "\n" not in str(refused.value)
    return str(refused.value)


@pytest.mark.local
def test_a_wrong_version_gets_one_line(tmp_path):
    project = tmp_path / "project"
    write(project, APP)
    assert refusal(project, "main").endswith("is not in a Git repository")
    commit(project)
    assert refusal(project, "mian") == "since mian: unknown revision"
    assert refusal(project, "--output=x").endswith("unknown revision")
    assert refusal(project, "./gone") == "since ./gone: no such file or folder"
    assert refusal(project, " ").startswith("since takes a Git revision")
    assert refusal(project, "HEAD", as_="cdn").startswith("since makes its own experiments")
    write(project, {"app.py": "new"})
    commit(project)
    git(tmp_path, "clone", "--quiet", "--depth=1", project.as_uri(), "shallow")
    assert "this shallow clone lacks that revision" in refusal(tmp_path / "shallow", "HEAD~1")


@pytest.mark.parametrize(
    ("line", "tasks"),
    [
        ("", None),
        ("migration: start", []),
        ("migration: web", [Task("web")]),
        ("migration: {service: web, command: app migrate}", [Task("web", ("app", "migrate"))]),
    ],
)
def test_the_settings_may_name_the_migration(tmp_path, line, tasks):
    write(tmp_path, APP | {"polyarch.yaml": line})
    assert migration_in(read(tmp_path / "compose.yaml")) == tasks


def test_an_unknown_migration_names_its_line(tmp_path):
    write(tmp_path, APP | {"polyarch.yaml": "\nmigration: migrat"})
    with pytest.raises(ValueError, match=r"polyarch\.yaml:2: .* unknown service 'migrat'"):
        migration_in(read(tmp_path / "compose.yaml"))


@pytest.mark.parametrize(
    ("reply", "text"),
    [
        (
            b'1\0\0\0\4E\0\0\0\x44SERROR\0VERROR\0C42703\0Mcolumn "fax" does not exist\0P8\0\0',
            'column "fax" does not exist',
        ),
        (b"\x2a\0\0\1\xff\x1e\x04#42S22Unknown column 'fax'", "Unknown column 'fax'"),
        (b"+OK\r\n-WRONGTYPE Operation against a key\r\n", "WRONGTYPE Operation against a key"),
        (b"\0\x02errmsg\0\x0b\0\0\0not a list\0", "not a list"),
        (b"HTTP/1.1 404 Not Found\r\n\r\n", "404 Not Found"),
        (b"N\0\0\0\x20SNOTICE\0C00000\0Mskipping\0\0", ""),
        (b"HTTP/1.1 200 OK\r\n\r\n", ""),
        (b":-1\r\n", ""),
    ],
)
def test_a_servers_error_is_read_from_its_reply(reply, text):
    assert refusal_in(reply) == text


KILLED = """
import os, signal, sys
from pathlib import Path
from polyarch.own_systems.readers.detect import read
from polyarch.own_systems.sandbox.versions.older import older_version

with older_version("HEAD", read(Path(sys.argv[1])), (), str) as older:
    print(older.tree, (older.tree / "app.py").read_text(), flush=True)
    os.kill(os.getpid(), signal.SIGKILL)
"""


def test_the_old_tree_is_removed_even_after_a_kill(tmp_path):
    write(tmp_path, APP)
    commit(tmp_path)
    done = subprocess.run([sys.executable, "-c", KILLED, tmp_path / "compose.yaml"], stdout=subprocess.PIPE)
    tree, code = done.stdout.decode().split()
    assert (done.returncode, code) == (-signal.SIGKILL, "old")
    for _ in range(600):
        if not Path(tree).exists():
            break
        time.sleep(0.05)
    assert not Path(tree).exists()
