"""Power cuts tell the safe settings of real servers from the unsafe ones."""

import asyncio
import shutil
import sys

import pytest

import polyarch as pa
from polyarch.checking.stores.cluster import running
from polyarch.checking.stores.judging import judge, without_early_reads
from polyarch.checking.stores.records import Fault
from polyarch.checking.stores.rounds import Performance
from polyarch.checking.stores.subject import subject_of
from polyarch.own_systems.products.configuration import logins
from polyarch.own_systems.products.known import STORES

pytestmark = [pytest.mark.systems, pytest.mark.usefixtures("namespaces")]

REDIS = "image: redis, command: redis-server --appendonly yes --appendfsync "
POSTGRESQL = "image: 'postgres:15', environment: {POSTGRES_PASSWORD: example}, command: postgres -c fsync="


def compose(project, **services):
    text = "".join(f"  {name}: {{{fields}}}\n" for name, fields in services.items())
    (project / "compose.yaml").write_text(f"services:\n{text}")
    return project / "compose.yaml"


@pytest.mark.parametrize(
    ("service", "unsafe"),
    [
        (REDIS + "no", "appendfsync=no"),
        (REDIS + "always", ""),
        (POSTGRESQL + "off", "fsync=off"),
        (POSTGRESQL + "on", ""),
        ("image: nats, command: -js", "sync_interval=2m"),
        ("image: nats, command: -c /n.conf, volumes: ['./n.conf:/n.conf']", ""),
    ],
)
def test_only_an_unsafe_setting_loses_writes(project, service, unsafe):
    (project / "n.conf").write_text("jetstream {sync_interval: always}\nauthorization {token: example}\n")
    found = pa.check(
        compose(project, db=service), on="local", random="-crash", seeds=1, promises="no-lost-writes",
        folder=project / "failing",
    )  # fmt: skip
    assert found.faults == {"power": 1}
    assert [(v.holds, v.promised) for v in found.verdicts][-1] == (not unsafe, not unsafe), found.text()
    assert bool(found.caveats) == bool(unsafe)
    assert unsafe in " ".join(found.caveats)


@pytest.mark.parametrize(
    ("program", "image", "variables", "table"),
    [
        ("mysqld", "mariadb", "MARIADB_ROOT_PASSWORD: pw-1", "polyarch_values"),
        ("mongod", "mongo", "MONGO_INITDB_ROOT_USERNAME: me, MONGO_INITDB_ROOT_PASSWORD: pw-1", "keys"),
    ],
)
def test_the_adapter_loses_nothing_and_the_reader_counts_its_writes(
    project, program, image, variables, table
):
    if not (shutil.which(program) or shutil.which(program, path="/usr/sbin")):
        pytest.skip(f"{program} is not installed")
    subject = subject_of(compose(project, db=f"image: {image}, environment: {{{variables}}}"))
    (service,) = subject.servers
    product = STORES[service.what]

    async def examine():
        async with running(subject) as cluster:
            (link := cluster.site.folder / product.socket).symlink_to(await cluster.sandbox.door("db"))
            login = logins(product.accounts, service, [service])[0]
            before = product.read(str(link), login, ()).sizes[f"polyarch {table}"]
            with cluster.clients(cluster.hosts) as (client,):
                await client.call("put", "one-more", 1)
            assert product.read(str(link), login, ()).sizes[f"polyarch {table}"] == before + 1
            assert cluster.settings.durable
            done = await Performance(cluster, 0).perform([Fault("power", ("db",), seconds=0.2)])
            assert [cut.untested for cut in done.cuts] == [""]
            return list(judge(without_early_reads(done), cluster.promises, image))

    assert {(bool(one.evidence), one.detail, one.doubt) for one in asyncio.run(examine())} == {(True, "", "")}


WEB = """
import http.server, redis
store = redis.Redis("db")

class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        store.sadd("orders", self.path)
        self.do_GET()

    def do_GET(self):
        self.send_response_only(200 if store.sismember("orders", self.path) else 404)
        self.send_header("Content-Length", "0")
        self.end_headers()

http.server.ThreadingHTTPServer(("", 8000), Handler).serve_forever()
"""


@pytest.mark.parametrize(
    ("options", "kind", "code"), [({"fault_kinds": "power"}, "lost", 1), ({}, "risk", 0)]
)
@pytest.mark.further
def test_a_loss_fails_a_diagnosis_only_if_the_cut_was_asked_for(project, monkeypatch, options, kind, code):
    for module in "api.examining", "diagnosis.outages.diagnose":
        monkeypatch.setattr(f"polyarch.{module}.USUAL", ("crash",))
    (project / "web.py").write_text(WEB)
    (project / "polyarch.yaml").write_text(
        "visits: {order: [{ask: 'POST /{unique}', read_back: 'GET /{unique}'}]}"
    )
    file = compose(project, web=f"command: {sys.executable} web.py, ports: ['8000']", db=REDIS + "no")
    found = pa.run(str(file), on="local", parts="db", **options)
    loss = next(one for one in found.findings if one.cause == "unsynced")
    assert (loss.kind, loss.fault, found.exit_code) == (kind, "power", code), found.text()
    assert "confirmed writes are lost" in loss.evidence
    assert "appendfsync=no" in found.power_cuts["db"]


def test_a_standby_script_finds_an_empty_folder_and_needs_no_password(project):
    (project / "standby.sh").write_text(
        'set -e; test -z "$(ls -A $PGDATA)"\n'
        "until pg_basebackup -h db -U postgres -D $PGDATA -R -N -c fast; do sleep 0.2; done\n"
        "chown -R postgres:postgres $PGDATA\nexec gosu postgres docker-entrypoint.sh postgres -c fsync=off\n"
    )
    standby = (
        "image: 'postgres:15', command: sh /standby.sh, volumes: ['./standby.sh:/standby.sh'], "
        "environment: {PGPASSWORD: example}, ports: ['5432']"
    )
    file = compose(project, db=POSTGRESQL + "off", standby=standby)
    found = pa.check(file, on="local", random="none", seeds=1, folder=project / "failing")
    assert (found.exit_code, found.verdicts[-1].name) == (0, "read-committed"), found.text()
    assert found.settings[0].startswith("Settings of db, standby: fsync=off")
