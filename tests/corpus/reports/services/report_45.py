"""The master notes a worker's result in memory, and then fails to store it.  The result is sent again, but is
now taken for a repeat and acknowledged, so the task stays running in the database.

Assumed: that the note in memory is what drops the second event, and that a queue brings tasks to the worker.
Both versions have an outbox.  As in the report, the twin takes the note back after an error.
"""

import threading

import kit
from kit import FIXED, route

REPORT = kit.Report(
    45,
    "https://github.com/apache/dolphinscheduler/pull/10866",
    needs="fault",
    at="task_instances",
    also=("stuck",),
)
SHOWN_BY = "error"
db = kit.Postgres(
    "CREATE TABLE task_instances (id serial PRIMARY KEY, command text, state text);" + kit.OUTBOX
)
broker, master = kit.Broker(outbox=db), kit.Service("master")
finished, one_at_a_time = kit.MEMORY, threading.Lock()


@route("POST /tasks")
def start(command):
    with db.transaction():
        task = db.one("INSERT INTO task_instances VALUES (DEFAULT, ?, 'running') RETURNING id", command)
        broker.send("tasks", task=task)
    return {"id": task}


@route("GET /tasks/*")
def show(task):
    return {"state": db.one("SELECT state FROM task_instances WHERE id = ?", task)}


@route("POST /results")
def record(task, state):
    with one_at_a_time:
        if task in finished:
            return
        finished[task] = state
        try:
            db("UPDATE task_instances SET state = ? WHERE id = ?", state, task)
        except Exception:
            if FIXED:
                del finished[task]
            raise


@broker.consumer("tasks")
def run(task):
    master("POST /results", task=task, state="success")


def journey(ask):
    task = ask("POST /tasks", command="echo ready")["id"]
    ask.until(f"GET /tasks/{task}", state="success")


def is_right(sent):
    return not db("SELECT id FROM task_instances WHERE state != 'success'")
