"""No export hands out real data: a plan shares nothing with the user's project, and Git gets no marker."""

import base64
import contextlib
import json
import os
import shlex
import sqlite3
import subprocess
from pathlib import Path

import pytest

import polyarch as pa
from polyarch.diagnosis.findings.record import Diagnosis, Part
from polyarch.own_systems.readers.engine import compose_program

MARKER = "k3Vq9Lp2Xw7Zt5RbYb6Nc2Md"
COMPOSE = """
name: shop-plan
services:
  web:
    image: python:3-slim
    command: python3 -m http.server
    container_name: real-web
    environment: {API_TOKEN: "${API_TOKEN}"}
    ports: ["8000:8000"]
    networks: [default, proxy]
    volumes:
      [".:/app", "./one.db:/one.db", "./local.ini:/local.ini", "./uploads:/uploads", "../elsewhere:/far"]
  db:
    image: postgres:17
    container_name: real-db
    environment: {POSTGRES_HOST_AUTH_METHOD: trust}
    ports: ["5432:5432"]
    volumes: ["./rows:/var/lib/postgresql/data", "named:/a", "outer:/b", "bound:/c"]
  backup:
    image: backup:1
    profiles: [nightly]
    volumes: ["./rows:/rows:ro", "plain:/backups"]
volumes:
  plain: {}
  named: {name: real-named}
  outer: {external: true, name: real-outer}
  bound: {driver_opts: {type: none, o: bind, device: /srv/real}}
networks:
  proxy: {external: true, name: real-proxy}
"""


def git(*words):
    return subprocess.run(["git", *words], capture_output=True, text=True, check=True).stdout


@pytest.fixture
def shop(tmp_path, monkeypatch):
    for folder in "shop/rows", "shop/uploads", "elsewhere":
        (tmp_path / folder).mkdir(parents=True)
        (tmp_path / folder / "real").write_text(MARKER)
    monkeypatch.chdir(tmp_path / "shop")
    Path("compose.yaml").write_text(COMPOSE)
    Path("local.ini").write_text("greeting " + MARKER[::-1])
    Path(".env").write_text(f"API_TOKEN={MARKER}\nCOMPOSE_PROJECT_NAME=real\n")
    for file in "one.db", "inner.sqlite3":
        with contextlib.closing(sqlite3.connect(file)) as database:
            database.execute(f"CREATE TABLE {MARKER} (word)")
    Path(".gitignore").write_text(".env\nrows\nuploads\nlocal.ini\n*.db\n*.sqlite3\n")
    git("init", "--quiet")
    return tmp_path / "shop"


def what_git_takes():
    git("add", "--all")
    return "".join(Path(file).read_text() for file in git("ls-files").split() if "/image/" not in file)


@pytest.mark.docker
@pytest.mark.parametrize("with_git", [True, False])
def test_a_plan_shares_nothing_with_the_project(shop, with_git):
    if not with_git:
        Path(".git").rename("../git")
    Path("../application.yaml").write_text(
        "application: shop\nrate: 5\nrequests: {add: {steps: [web 1ms, write db 1ms]}}\n"
    )
    pa.choose("../application.yaml", "replicated", survive="any", workers=1).save("../plan.json")
    [start] = pa.export("compose.yaml", measured="../plan.json", output="out").start
    command = [
        *compose_program(),
        *shlex.split(start)[2:-2],
        "--profile",
        "nightly",
        "config",
        "--format=json",
    ]
    plan = json.loads(subprocess.run(command, capture_output=True, check=True).stdout)

    assert plan["name"] not in ("shop-plan", "real")
    for resource in (*plan["volumes"].values(), *plan["networks"].values()):
        assert resource["name"].startswith(f"{plan['name']}_")
        assert not resource.keys() & {"external", "driver_opts"}
    copier = plan["services"].pop("plan-files")
    for name, service in plan["services"].items():
        assert "container_name" not in service
        is_closed = all(plan["networks"][one].get("internal") for one in service["networks"])
        assert (is_closed and "ports" not in service) != (name == "web-balancer")
        for mount in (one for one in service["volumes"] if one["type"] == "bind"):
            source = Path(mount["source"])
            assert mount.get("read_only") or source.is_relative_to(shop / "out")
            assert MARKER not in source.read_text()
    mounts = {name: {m["target"]: m["source"] for m in s["volumes"]} for name, s in plan["services"].items()}
    assert mounts["backup"]["/rows"] == mounts["db"]["/var/lib/postgresql/data"] == mounts["web"]["/app/rows"]
    read = {m["source"]: m["read_only"] for m in copier["volumes"] if m["target"].startswith("/from")}
    assert read == dict.fromkeys([str(shop)] if with_git else [str(shop), str(shop / "uploads")], True)
    left_out = {os.path.basename(path) for path in copier["entrypoint"][2:]}
    assert left_out == {"rows", "uploads", "one.db", "inner.sqlite3"}
    if with_git:
        assert MARKER not in what_git_takes()
        assert "out/data" not in git("ls-files")


def test_git_gets_no_secret_and_no_data_from_an_export_to_kubernetes(shop):
    run = pa.run("single_server", "kv", duration=0.1)
    parts = tuple(Part(name=name, processes=1, ports=(80,), start_s=0.1) for name in ("web", "db"))
    Diagnosis(system="compose.yaml", front="web", requests=(), parts=parts, run=run).save("../run.json")
    made = pa.export("compose.yaml", to="kubernetes", measured="../run.json", output="out")
    assert any("secret.yaml holds secrets" in note for note in made.notes)
    assert MARKER in Path("out/secret.yaml").read_text()
    taken = what_git_takes()
    assert "kind: Deployment" in taken or "kind: StatefulSet" in taken
    assert MARKER not in taken
    assert MARKER[::-1] not in taken
    database = base64.b64encode(b"SQLite format 3").decode()
    assert all(database not in file.read_text() for file in Path("out").iterdir())

    git("add", "--force", "out/secret.yaml")
    with pytest.raises(pa.BadUse, match="untrack it first"):
        pa.export("compose.yaml", to="kubernetes", measured="../run.json", output="out", force=True)


@pytest.mark.parametrize(("to", "secret"), [("compose", ".env"), ("kubernetes", "secret.yaml")])
def test_git_gets_no_token_of_an_architecture(tmp_path, monkeypatch, to, secret):
    monkeypatch.chdir(tmp_path)
    git("init", "--quiet")
    Path("shop.yaml").write_text("application: shop\nrate: 5\nrequests: {add: {steps: [web 1ms]}}\n")
    pa.export("one_server", "shop.yaml", to=to, output="out")
    assert git("ls-files", "--others", "--ignored", "--exclude-standard").split() == [f"out/{secret}"]
