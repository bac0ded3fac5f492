"""A background job whose worker dies never records its end, so it is shown as running for ever.

Assumed: Celery's default, which takes a job off the queue before it runs, and that the job filters variants.
Both versions have an outbox.  The twin acknowledges afterwards, where the report proposes a time limit.
"""

import kit
from kit import FIXED, route

REPORT = kit.Report(
    41,
    "https://github.com/varfish-org/varfish-server/issues/21",
    needs="fault",
    at="jobs|results",
    also=("stuck",),
)
db = kit.Postgres(
    """
CREATE TABLE variants (id serial PRIMARY KEY, gene text);
CREATE TABLE jobs (id serial PRIMARY KEY, gene text, status text);
CREATE TABLE results (job int REFERENCES jobs, variant int REFERENCES variants);
INSERT INTO variants (gene) VALUES ('TTN'), ('TTN'), ('CFTR');
"""
    + kit.OUTBOX
)
broker = kit.Broker(outbox=db)


@route("POST /filters")
def start(gene):
    with db.transaction():
        job = db.one("INSERT INTO jobs VALUES (DEFAULT, ?, 'initial') RETURNING id", gene)
        broker.send("filters", job=job)
    return {"id": job}


@route("GET /filters/*")
def show(job):
    return {"status": db.one("SELECT status FROM jobs WHERE id = ?", job)}


@broker.consumer("filters", acknowledges=FIXED)
def run(job):
    db("UPDATE jobs SET status = 'running' WHERE id = ? AND status = 'initial'", job)
    with db.transaction():
        gene = db.one("SELECT gene FROM jobs WHERE id = ? AND status = 'running' FOR UPDATE", job)
        if gene:
            db("INSERT INTO results SELECT ?, id FROM variants WHERE gene = ?", job, gene)
            db("UPDATE jobs SET status = 'done' WHERE id = ?", job)


def journey(ask):
    job = ask("POST /filters", gene="TTN")["id"]
    ask.until(f"GET /filters/{job}", status="done")


def is_right(sent):
    return db.one("SELECT count(*) FROM results") == 2 * db.one("SELECT count(*) FROM jobs")
