"""A request to run a workflow fails on a wrong input, but leaves an entry that has only a starting time.

Assumed: PostgreSQL, and that the entry is saved before its inputs are checked.
"""

import kit
from kit import FIXED, route

REPORT = kit.Report(
    53, "https://github.com/StanfordBioinformatics/loom/issues/131", needs="fault", at="run.requests"
)
db = kit.Postgres("""
CREATE TABLE files (id serial PRIMARY KEY, name text UNIQUE);
CREATE TABLE runs (id serial PRIMARY KEY, workflow text, status text);
CREATE TABLE run_requests (id serial PRIMARY KEY, started timestamptz DEFAULT now(), run int REFERENCES runs);
CREATE TABLE inputs (request int REFERENCES run_requests, channel text, file int REFERENCES files);
""")


@route("POST /files")
def add_file(name):
    db("INSERT INTO files (name) VALUES (?) ON CONFLICT DO NOTHING", name)
    return {"id": db.one("SELECT id FROM files WHERE name = ?", name)}


@route("POST /run-requests")
def submit(workflow, inputs):
    with db.transaction(FIXED):
        request = db.one("INSERT INTO run_requests DEFAULT VALUES RETURNING id")
        for channel, file in inputs.items():
            if not db("SELECT id FROM files WHERE id = ?", file):
                raise LookupError(f"no file {file}")
            db("INSERT INTO inputs VALUES (?, ?, ?)", request, channel, file)
        run = db.one("INSERT INTO runs VALUES (DEFAULT, ?, 'waiting') RETURNING id", workflow)
        db("UPDATE run_requests SET run = ? WHERE id = ?", run, request)
    return {"id": request}


@route("GET /run-requests")
def show():
    rows = db("SELECT workflow, status FROM run_requests q LEFT JOIN runs r ON r.id = run ORDER BY q.id")
    return {"requests": [{"workflow": workflow, "status": status} for workflow, status in rows]}


def journey(ask):
    file = ask("POST /files", name="reads.fastq")["id"]
    ask("POST /run-requests", workflow="align", inputs={"reads": file})
    ask("GET /run-requests")


def clash(trial):
    journey(trial)
    try:
        submit("align", {"reads": 99})
    except LookupError:
        db.release()


def is_right(sent):
    return not db("SELECT id FROM run_requests WHERE run IS NULL")
