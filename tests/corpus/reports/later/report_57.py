"""A release fails after some of its services have been deployed, and they keep the new version.

Assumed: a worker deploys one service after the other, and a small service stands in for the cluster.
"""

import kit
from kit import FIXED, every, route

REPORT = kit.Report(
    57, "https://github.com/codeamp/circuit/issues/369", needs="fault", at="deployments|/services"
)
SHOWN_BY = "error"
db = kit.Postgres("""
CREATE TABLE releases (version int PRIMARY KEY, state text DEFAULT 'waiting');
CREATE TABLE deployments (service text PRIMARY KEY, version int);
INSERT INTO releases VALUES (1, 'complete');
INSERT INTO deployments VALUES ('api', 1), ('www', 1);
""")
cluster = kit.Service("cluster")


@route("PUT /deployments/*")
def apply(service, version):
    db("UPDATE deployments SET version = ? WHERE service = ?", version, service)


@route("GET /deployments")
def running():
    return dict(db("SELECT service, version FROM deployments ORDER BY service"))


@route("GET /services")
def services():
    return cluster("GET /deployments")


@route("POST /releases")
def release(version):
    db("INSERT INTO releases (version) VALUES (?) ON CONFLICT DO NOTHING", version)


@route("GET /releases/*")
def show(version):
    state = db.one("SELECT state FROM releases WHERE version = ?", version)
    return {"state": state, "finished": state != "waiting"} if state else 404


def deploy(version):
    for service in "api", "www":
        cluster(f"PUT /deployments/{service}", version=version)


@every(1)
def roll_out():
    for (version,) in db("SELECT version FROM releases WHERE state = 'waiting' ORDER BY version"):
        state = "complete"
        try:
            deploy(version)
        except OSError:
            state = "failed"
            if FIXED:
                deploy(db.one("SELECT max(version) FROM releases WHERE state = 'complete'"))
        db("UPDATE releases SET state = ? WHERE version = ?", state, version)


def journey(ask):
    ask("POST /releases", version=2)
    ask.until("GET /releases/2", finished=True)
    ask("GET /services")


def is_right(sent):
    return len(set(running().values())) == 1
