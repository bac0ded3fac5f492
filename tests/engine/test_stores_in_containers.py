"""Data that the names and the volumes of a Compose file do not give away."""

import json
import shutil

import pytest
from images import image, program

from notes import (
    PROJECT,
    check_bug_and_twin,
    check_lines_above_the_compose_file,
    check_one_instance,
    check_rewinding_the_ledger,
    project,
)
from polyarch.own_systems.readers.engine import connect, find_engine
from polyarch.own_systems.sandbox.containers import written
from rewinding import WEB, require, running

pytestmark = [pytest.mark.docker, pytest.mark.usefixtures("nothing_is_left")]

SLOW_ENTRYPOINT = """#!/bin/sh
if [ ! -e /data/loaded ]; then
    end=$(($(date +%s) + 35))
    while [ "$(date +%s)" -lt $end ]; do :; done
    touch /data/loaded
fi
exec "$@" --protected-mode no
"""
"""At its first start it computes, as if it loaded a dump, for longer than a busy worker is awaited."""


@pytest.fixture(autouse=True)
def without_lines(monkeypatch):
    monkeypatch.setenv("POLYARCH_STACKS", "off")


@pytest.fixture(scope="module")
def ledger():
    """The name of an image with a store that nobody knows."""
    with connect(find_engine()) as client:
        source = json.dumps(["python", "-c", (PROJECT / "ledger.py").read_text(), "/var/lib/ledger"])
        made = client.create_container("python:3-slim")
        client.commit(made, "acme/ledger", conf={"Cmd": json.loads(source), "ExposedPorts": {"8100/tcp": {}}})
        client.remove_container(made)
    return "acme/ledger"


def test_an_upload_outside_a_volume_is_compared_although_the_helper_starts_slowly(tmp_path, monkeypatch):
    *python, _, module, scratch = written._FILES
    late = f"import runpy, time; time.sleep(10); runpy.run_module({module!r}, run_name='__main__')"
    monkeypatch.setattr(written, "_FILES", (*python, "-c", late, scratch))
    folder = project(tmp_path, "uploads", "redis://store:6379", {"image": "redis:7"})
    assert "/srv/uploads" in check_bug_and_twin(folder, "docker", "Redis").text()


def test_files_outside_a_volume_are_rewound_across_restarts(tmp_path, tmp_path_factory):
    real = tmp_path_factory.mktemp("real")
    connection = 'sqlite3.connect("/tmp/db", isolation_level=None)'
    sql = f"python -Sc 'import sqlite3, sys; print(*{connection}.execute(sys.argv[1]))'"
    steps = [
        "mkdir -p /srv/up /tmp/uploads; echo a > /srv/up/a; echo b > /tmp/uploads/b; chown 999 /srv/up/a",
        f"{sql} 'INSERT INTO t VALUES (1)'; rm /srv/old; ln -s /real /srv/link",
    ]
    dump = f"{sql} 'SELECT * FROM t'; find /srv /tmp/up* -exec stat -c '%n %u %F' {{}} + 2>/dev/null | sort"
    web = WEB | {"volumes": [f"{real}:/real:ro"]}
    with running(tmp_path, {"web": web}, "docker", allow="mounts") as system:
        system.shell(f"mkdir /srv; echo old > /srv/old; {sql} 'CREATE TABLE t (n)'")
        system.check_rewinding(system.shell, steps, lambda: system.shell(dump))
        mark, before = system.changes.mark(), system.shell(dump)
        system.restart("web")
        (real / "marker").touch()
        system.shell("echo new > /srv/new; echo 1 > /tmp/scratch; echo 1 > /srv/web.pid")
        assert [one.table for one in system.read()] == ["/srv/new"]
        system.shell("rm /srv/web.pid")
        system.wait(system.sandbox.kill("web-0"))
        assert system.rewind(mark) == {}
        system.wait(system.sandbox.start("web-0"))
        assert system.shell(dump) == before
    assert (real / "marker").exists()


@pytest.mark.further
def test_a_container_that_cannot_be_entered_is_not_cleared(tmp_path):
    with running(tmp_path, {"web": WEB | {"pid": "host"}}, "docker", allow="processes") as system:
        system.open()
        assert system.changes.hidden == {" web:/": "its container shares a PID namespace"}


@pytest.mark.further
@pytest.mark.parametrize("volumes", [["data:/var/lib/ledger"], []])
def test_an_unknown_store_is_judged_by_the_writes_that_it_accepted(tmp_path, ledger, volumes):
    folder = project(tmp_path, "ledger", "http://store:8100", {"image": ledger, "volumes": volumes})
    check_bug_and_twin(folder, "docker", "store")


@pytest.mark.further
@pytest.mark.parametrize("volumes", [["data:/var/lib/ledger"], []])
def test_an_unknown_store_is_stopped_while_its_files_are_put_back(tmp_path, ledger, volumes):
    check_rewinding_the_ledger(tmp_path, "docker", {"image": ledger, "volumes": volumes})


@pytest.mark.further
@pytest.mark.parametrize("volumes", [["data:/var/lib/ledger"], []])
def test_an_unknown_store_is_never_doubled(tmp_path, ledger, volumes):
    folder = project(tmp_path, "ledger", "http://store:8100", {"image": ledger, "volumes": volumes})
    check_one_instance(folder, "docker")


@pytest.mark.further
def test_a_store_is_known_by_what_it_speaks(tmp_path):
    command = [program("redis-server"), "--port", "7000", "--protected-mode", "no"]
    with connect(find_engine()) as client:
        image(client, "keeper:1", programs=command[:1], changes=[f"CMD {json.dumps(command)}", "EXPOSE 7000"])
    check_bug_and_twin(
        project(tmp_path, "redis", "tcp://store:7000", {"image": "keeper:1"}), "docker", "Redis"
    )


@pytest.mark.further
def test_a_known_store_is_read_although_its_first_start_is_long(tmp_path):
    changes = [
        'ENTRYPOINT ["/entrypoint"]',
        'CMD ["redis-server"]',
        "WORKDIR /data",
        "VOLUME /data",
        "EXPOSE 6379",
    ]
    with connect(find_engine()) as client:
        image(
            client,
            "redis:slow",
            programs=[program("redis-server")],
            folders=["/data"],
            texts={"/entrypoint": SLOW_ENTRYPOINT},
            changes=changes,
        )
    folder = project(tmp_path, "redis", "redis://store:6379", {"image": "redis:slow"})
    check_bug_and_twin(folder, "docker", "Redis")


@pytest.mark.further
@pytest.mark.parametrize(
    ("name", "arguments", "port", "product"),
    [
        ("meilisearch", "--no-analytics --http-addr 0.0.0.0:7700 --master-key key-1", 7700, "Meilisearch"),
        ("minio", "server /data", 9000, "MinIO"),
    ],
)
def test_a_search_engine_and_an_object_store_are_read_under_any_name(
    tmp_path, name, arguments, port, product
):
    require(name)
    command = [shutil.which(name), *arguments.split()]
    changes = [f"CMD {json.dumps(command)}", f"EXPOSE {port}", "ENV MINIO_UPDATE=off"]
    with connect(find_engine()) as client:
        image(client, f"store-{port}:1", programs=command[:1], changes=changes)
    folder = project(tmp_path, name, f"http://store:{port}", {"image": f"store-{port}:1"})
    check_bug_and_twin(folder, "docker", product)


@pytest.mark.further
@pytest.mark.parametrize("how", ["mount", "build"])
def test_lines_are_found_above_the_compose_file(tmp_path, monkeypatch, how):
    monkeypatch.delenv("POLYARCH_STACKS")
    check_lines_above_the_compose_file(tmp_path, "docker", how)
