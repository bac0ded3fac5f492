"""Rewinding on an engine, and the real data that it must spare."""

import pytest
import redis

from polyarch.own_systems.readers.engine import connect, find_engine
from rewinding import POSTGRESQL, WEB, check_files, running

pytestmark = [pytest.mark.docker, pytest.mark.usefixtures("nothing_is_left")]


def test_files_are_rewound_and_the_originals_are_untouched(tmp_path):
    check_files(tmp_path, "docker")


def test_only_the_runs_own_data_is_rewound(tmp_path, tmp_path_factory):
    real, external = tmp_path_factory.mktemp("real"), tmp_path_factory.mktemp("external")
    services = {
        "db": POSTGRESQL | {"image": "postgres:17"},
        "mounted": {"image": "redis:7", "volumes": [f"{real}:/data"]},
        "cache": {"image": "redis:7", "volumes": ["kept:/data"]},
        "web": WEB | {"volumes": [f"{real}:/real", "kept:/kept"]},
    }
    with connect(find_engine()) as client:
        client.create_volume("kept", driver_opts={"type": "none", "o": "bind", "device": str(external)})
        try:
            with running(
                tmp_path, services, "docker", volumes={"kept": {"external": True}}, allow="mounts"
            ) as system:
                servers = [redis.Redis(unix_socket_path=system.socket(name)) for name in ("mounted", "cache")]
                (run := system.postgresql())("CREATE TABLE t (n serial)")
                mark = system.open()
                run("INSERT INTO t DEFAULT VALUES")
                (external / "marker").touch()
                system.shell("touch /real/marker; test ! -e /kept/marker")
                for server in servers:
                    server.set("marker", 1)
                assert system.rewind(mark) == system.changes.shared
                assert system.changes.shared.keys() == {"", "mounted"}
                assert [server.get("marker") for server in servers] == [b"1", None]
                assert run("SELECT * FROM t") == []
        finally:
            client.remove_volume("kept")
    assert (real / "marker").exists()
    assert (external / "marker").exists()
