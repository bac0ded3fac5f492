"""A group's page refreshes the status of each job and saves the job.  If a background task deletes the job
meanwhile, that save brings it back.

Assumed: MariaDB, Django's way of saving a whole row, and that the status follows from the job's records.
"""

import kit
from kit import FIXED, route

REPORT = kit.Report(49, "https://github.com/MI-DPLA/combine/issues/98", needs="overlap", at="jobs")
db = kit.MariaDb(
    """
CREATE TABLE jobs (id serial PRIMARY KEY, record_group int, name text, status text, deleted boolean);
CREATE TABLE records (id serial PRIMARY KEY, job int, document text);
"""
    + kit.OUTBOX
)
broker = kit.Broker(outbox=db if FIXED else None)


@route("POST /groups/*/jobs")
def harvest(group, name, document):
    with db.transaction():
        job = db.one("INSERT INTO jobs VALUES (NULL, ?, ?, 'running', false) RETURNING id", group, name)
        db("INSERT INTO records VALUES (NULL, ?, ?)", job, document)
    return {"id": job}


def save(job, group, name, status, deleted):
    """As in Django, an update that has matched no row is followed by an insert."""
    columns = "id = last_insert_id(id), name = ?, status = ?, deleted = ?"
    db(f"UPDATE jobs SET {columns} WHERE id = ?", name, status, deleted, job)
    if db.one("SELECT last_insert_id()") != job:
        db("INSERT INTO jobs VALUES (?, ?, ?, ?, ?)", job, group, name, status, deleted)


@route("GET /groups/*")
def page(group):
    shown = []
    for job, name, deleted in db("SELECT id, name, deleted FROM jobs WHERE record_group = ?", group):
        status = "available" if db.one("SELECT count(*) FROM records WHERE job = ?", job) else "gone"
        if FIXED:
            db("UPDATE jobs SET status = ? WHERE id = ? AND NOT deleted", status, job)
        else:
            save(job, group, name, status, deleted)
        shown.append({"name": name, "status": "deleting" if deleted else status})
    return {"jobs": shown}


@route("GET /jobs/*")
def show(job):
    return {"name": db.one("SELECT name FROM jobs WHERE id = ?", job)}


@route("POST /jobs/*/delete")
def delete(job):
    with db.transaction(FIXED):
        db("UPDATE jobs SET deleted = true WHERE id = ?", job)
        broker.send("deletions", job=job)


@broker.consumer("deletions")
def purge(job):
    with db.transaction():
        db("DELETE FROM records WHERE job = ?", job)
        db("DELETE FROM jobs WHERE id = ?", job)


def journey(ask):
    job = ask("POST /groups/1/jobs", name="March harvest", document="<record/>")["id"]
    ask("GET /groups/1")
    ask(f"POST /jobs/{job}/delete")
    ask.until(f"GET /jobs/{job}", name=None)
    ask("GET /groups/1")


def clash(ask):
    job = ask("POST /groups/1/jobs", name="March harvest", document="<record/>")["id"]
    ask(f"POST /jobs/{job}/delete")
    ask.overlap(lambda: page(1), kit.run_worker_once)


def is_right(sent):
    return not db("SELECT id FROM jobs WHERE deleted")
