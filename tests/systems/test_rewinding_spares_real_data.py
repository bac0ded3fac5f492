"""A rewind never removes a marker from data that is not the run's own."""

import subprocess

import pytest
import redis

from polyarch.own_systems.instruments.operations import FORWARDED
from polyarch.runtimes.supervise.ports import free_port
from rewinding import MARIADB, POSTGRESQL, require, running

pytestmark = [pytest.mark.systems, pytest.mark.slow, pytest.mark.usefixtures("namespaces")]

PROXY = """import asyncio, sys
async def copy(reader, writer):
    while data := await reader.read(65536):
        writer.write(data)
async def serve(reader, writer):
    theirs = await asyncio.open_connection(sys.argv[2], {port})
    await asyncio.gather(copy(reader, theirs[1]), copy(theirs[0], writer))
async def main():
    await (await asyncio.start_server(serve, "0.0.0.0", sys.argv[1])).serve_forever()
asyncio.run(main())
"""


def check_markers(system, reason):
    """The marker stays in ``db``, while the run's own ``cache`` is rewound."""
    real, own = (redis.Redis(unix_socket_path=system.socket(name)) for name in ("db", "cache"))
    mark = system.open()
    for server in real, own:
        server.set("marker", 1)
    assert system.rewind(mark) == system.changes.shared == {"db": reason}
    assert (real.get("marker"), own.get("marker")) == (b"1", None)


@pytest.mark.parametrize("mode", ["namespaces", "ports"])
def test_a_port_that_leads_to_an_outside_server(tmp_path, mode):
    require("redis-server")
    port = free_port()
    (tmp_path / "proxy.py").write_text(PROXY.format(port=port))
    host = "10.201.0.3" if mode == "namespaces" else "127.0.0.1"  # the laboratory's address for it
    proxy = {"image": "redis", "command": f"python /app/proxy.py 6379 {host}", "volumes": [".:/app"]}
    services = {"db": proxy, "cache": {"image": "redis", "command": "redis-server --port 6379"}}
    command = ["redis-server", "--bind", "127.0.0.1", "--port", str(port), "--save", ""]
    with subprocess.Popen(command, cwd=tmp_path, stdout=subprocess.DEVNULL) as real:
        try:
            outside = (f"127.0.0.1:{port}",)
            with running(tmp_path, services, mode, outside=outside, allow="network", resend=True) as system:
                check_markers(system, FORWARDED)
        finally:
            real.kill()


def test_a_real_folder_without_namespaces(tmp_path, tmp_path_factory):
    require("redis-server")
    real, command = tmp_path_factory.mktemp("real"), "redis-server --port 6379"
    services = {
        "db": {"image": "redis", "command": f"{command} --dir {real}"},
        "cache": {"image": "redis", "command": command},
    }
    with running(tmp_path, services, "ports", allow="files") as system:
        check_markers(system, f"it uses {real}, which is outside the run")


def test_a_replica_is_never_written(tmp_path):
    require("redis-server")
    replica = {"image": "redis", "command": "redis-server --replicaof db 1 --replica-read-only no"}
    with running(tmp_path, {"db": {"image": "redis"}, "copy": replica}) as system:
        server, mark = redis.Redis(unix_socket_path=system.socket("copy")), system.open()
        server.set("marker", 1)
        system.rewind(mark)
        assert server.get("marker") == b"1"


def test_a_foreign_partition_of_postgresql(tmp_path):
    """No feed watches ``template1``, so it stands for another server."""
    with running(tmp_path, {"db": POSTGRESQL}) as system:
        run = system.postgresql()
        if not run("SELECT FROM pg_available_extensions WHERE name = 'postgres_fdw'"):
            pytest.skip("postgres_fdw is not installed")
        system.postgresql("template1")("CREATE TABLE far (n int)")
        run("""CREATE EXTENSION postgres_fdw;
        CREATE SERVER other FOREIGN DATA WRAPPER postgres_fdw OPTIONS (dbname 'template1');
        CREATE USER MAPPING FOR postgres SERVER other OPTIONS (user 'postgres');
        CREATE TABLE parts (n int) PARTITION BY LIST (n);
        CREATE TABLE near PARTITION OF parts DEFAULT;
        CREATE FOREIGN TABLE far PARTITION OF parts FOR VALUES IN (7) SERVER other;
        CREATE RULE spread AS ON DELETE TO near DO ALSO DELETE FROM far;
        ALTER TABLE near ENABLE ALWAYS RULE spread""")
        mark = system.open()
        run("INSERT INTO parts VALUES (1), (7)")
        assert system.rewind(mark) == {}
        assert run("SELECT * FROM parts") == [(7,)]


def test_a_federated_table_of_mariadb(tmp_path):
    """No feed watches the database ``mysql``, so it stands for another server."""
    require("mysqld")
    with running(tmp_path, {"db": MARIADB}) as system:
        run = system.mysql()
        run("""INSTALL SONAME 'ha_federatedx';
        CREATE TABLE mysql.far (n int);
        CREATE DATABASE shop;
        CREATE TABLE shop.far (n int) ENGINE FEDERATED CONNECTION 'mysql://root:pw-1@127.0.0.1/mysql/far'""")
        mark = system.open()
        run("INSERT INTO shop.far VALUES (7)")
        assert "may be outside the run" in system.rewind(mark)["db"]
        assert run("SELECT * FROM mysql.far") == ((7,),)
