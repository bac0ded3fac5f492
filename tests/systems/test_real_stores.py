"""What is known about real stores: one short run of each; ``benchmarks/stores.py`` repeats them."""

import shutil
import sys

import pytest

import polyarch as pa

pytestmark = pytest.mark.systems


def check(project, **options):
    return pa.check(project / "compose.yaml", on="local", folder=project / "failing", **options)


def verdicts(found):
    return {verdict.name: verdict.holds for verdict in found.verdicts}


@pytest.mark.parametrize("project", ["etcd"], indirect=True)
def test_serializable_reads_of_etcd_are_stale(project):
    found = check(project, adapter=project / "client.py", time=20)
    assert verdicts(found) == {"no-lost-writes": True, "linearizable": False}
    assert "already been overwritten" in found.violation.headline


@pytest.mark.parametrize("project", ["etcd"], indirect=True)
def test_default_reads_of_etcd_are_linearizable(project):
    found = check(project, seeds=2)
    assert found.exit_code == 0, found.text()
    assert found.failover_s is not None


@pytest.mark.parametrize("project", ["sentinel"], indirect=True)
@pytest.mark.further
def test_a_failover_of_sentinel_loses_writes(project):
    found = check(project, time=60, promises="no-lost-writes")
    assert found.violation.headline.startswith("A failover lost "), found.text()


@pytest.mark.further
def test_a_failover_of_a_redis_cluster_is_measured(tmp_path):
    nodes = [f"n{number}" for number in range(6)]
    server = "{image: redis, command: redis-server --cluster-enabled yes --cluster-node-timeout 3000}"
    create = f"redis-cli --cluster create {':6379 '.join(nodes)}:6379 --cluster-replicas 1 --cluster-yes"
    (tmp_path / "compose.yaml").write_text(
        "".join(["services:\n", *(f"  {name}: {server}\n" for name in nodes)])
        + f"  create: {{image: redis, depends_on: [{', '.join(nodes)}], command: '{create}'}}\n"
    )
    found = check(tmp_path, seeds=1, promises="no-lost-writes")
    assert found.members == tuple(nodes)
    assert found.failover_s >= 3, found.text()


@pytest.mark.parametrize("project", ["redis"], indirect=True)
def test_a_single_redis_that_flushes_every_write_loses_none(project):
    found = check(project, seeds=2)
    assert found.exit_code == 0, found.text()


@pytest.mark.parametrize("project", ["isolation"], indirect=True)
@pytest.mark.parametrize(
    ("level", "anomaly", "snapshots"),
    [
        ("read committed", "G-single", False),
        ("repeatable read", "G2-item", True),
        ("serializable", None, True),
    ],
)
def test_postgresql_allows_what_its_manual_says(project, level, anomaly, snapshots):
    (project / ".env").write_text(f"ISOLATION={level}\n")
    promises = "no-lost-writes,linearizable,snapshot-isolation,serializable"
    found = check(project, **({"random": "none", "promises": promises} if anomaly else {"seeds": 1}))
    assert (found.violation.anomalies[0].name if found.violation else None) == anomaly, found.text()
    assert verdicts(found) == {
        "no-lost-writes": True, "linearizable": True, "snapshot-isolation": snapshots,
        "serializable": not anomaly,
    }  # fmt: skip


def test_ports_and_settings_are_asked_for_when_the_store_answers(tmp_path):
    listen = "python3 -c 'import socket,time; s=socket.create_server((\"127.0.0.1\", {})); time.sleep({})'"
    (tmp_path / "agent.sh").write_text(
        f"{listen.format(8008, 600)} &\nsleep 2\n{listen.format(5432, 12)}\n"
        "exec docker-entrypoint.sh postgres"
    )
    (tmp_path / "compose.yaml").write_text(
        "services: {db: {image: 'postgres:16', environment: {POSTGRES_PASSWORD: example},"
        " volumes: ['./agent.sh:/agent.sh'], command: sh /agent.sh}}"
    )
    found = check(tmp_path, random="none", seeds=1)
    assert verdicts(found) == {"no-lost-writes": True, "linearizable": True, "read-committed": True}


@pytest.mark.skipif(not shutil.which("mongod"), reason="mongod is not installed")
def test_mongodb_with_an_arbiter_is_shown_with_its_own_write_concern(tmp_path):
    members = [{"_id": n, "host": f"m{n}", "arbiterOnly": n == 2} for n in range(3)]
    config = {"_id": "rs", "members": members, "settings": {"electionTimeoutMillis": 3000}}
    (tmp_path / "init.py").write_text(
        "import pymongo\n"
        f"pymongo.MongoClient('m0', directConnection=True).admin.command('replSetInitiate', {config})"
    )
    (tmp_path / "compose.yaml").write_text(
        "services:\n  m0: &m {image: mongo, command: --replSet rs}\n  m1: *m\n  m2: *m\n"
        f"  init: {{command: {sys.executable} init.py, depends_on: [m0, m1, m2]}}"
    )
    found = check(tmp_path, random="none", seeds=1)
    assert found.settings[0].startswith("Settings of m0, m1: w=1,")
    assert "linearizable" not in verdicts(found)
