"""Each event of a worker but ``progress`` sets the run's status, so a late one reopens a completed run.

Assumed: PostgreSQL, that a queue brings runs to the worker, and that it sends an event again after
two seconds without an answer.  Both versions have an outbox.
"""

import kit
from kit import FIXED, route

REPORT = kit.Report(
    46,
    "https://github.com/hurttlocker/o8/issues/561",
    needs="overlap",
    at="worker_runs",
    also=("twice", "lost", "partial", "stuck"),
)
SHOWN_BY = "late"
STATUSES = {"progress": "running", "branch_pushed": "pushed", "completed": "completed"}
db = kit.Postgres("CREATE TABLE worker_runs (id serial PRIMARY KEY, task text, status text);" + kit.OUTBOX)
broker, server = kit.Broker(outbox=db), kit.Service("web", timeout=2, attempts=3)


@route("POST /runs")
def start(task):
    with db.transaction():
        run = db.one("INSERT INTO worker_runs VALUES (DEFAULT, ?, 'queued') RETURNING id", task)
        broker.send("runs", run=run)
    return {"id": run}


@route("GET /runs/*")
def show(run):
    return {"status": db.one("SELECT status FROM worker_runs WHERE id = ?", run)}


@route("POST /worker/event")
def record(run, event):
    guard = ""
    if event == "progress":
        guard = " AND status = 'queued'"
    elif FIXED:
        guard = " AND status != 'completed'"
    db("UPDATE worker_runs SET status = ? WHERE id = ?" + guard, STATUSES[event], run)


@broker.consumer("runs")
def work(run):
    for event in STATUSES:
        server("POST /worker/event", run=run, event=event)


def journey(ask):
    run = ask("POST /runs", task="update the changelog")["id"]
    ask.until(f"GET /runs/{run}", status="completed")


def is_right(sent):
    return not db("SELECT id FROM worker_runs WHERE status != 'completed'")
