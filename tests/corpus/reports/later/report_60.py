"""A daily task is skipped while an earlier run is active.  It keeps its old time, and never runs again.

Assumed: SQLite in place of files, and a run that only notes its end.
"""

import kit
from kit import FIXED, every, route

REPORT = kit.Report(
    60, "https://github.com/Albert-Weasker/niubigeo/issues/71", needs="overlap", at="next_run_at|skipped"
)
DAY = 86400
db = kit.Sqlite("""
CREATE TABLE IF NOT EXISTS tasks (name text PRIMARY KEY, next_run_at real);
CREATE TABLE IF NOT EXISTS occurrences (task text, due real, state text, PRIMARY KEY (task, due));
""")


@route("POST /tasks")
def create(name):
    db("INSERT OR IGNORE INTO tasks VALUES (?, ?)", name, kit.now())


@route("GET /tasks/*")
def show(name):
    return {"runs": db.one("SELECT count(*) FROM occurrences WHERE task = ? AND state = 'done'", name)}


@every(1)
def start_due():
    for task, due in db("SELECT name, next_run_at FROM tasks WHERE next_run_at <= ?", kit.now()):
        with db.transaction():
            if db("SELECT state FROM occurrences WHERE task = ? AND due = ?", task, due):
                continue
            is_busy = db("SELECT task FROM occurrences WHERE state = 'active'")
            db("INSERT INTO occurrences VALUES (?, ?, ?)", task, due, "skipped" if is_busy else "active")
            if FIXED or not is_busy:
                db("UPDATE tasks SET next_run_at = ? WHERE name = ?", due + DAY, task)


@every(2)
def measure():
    for task, due in db("SELECT task, due FROM occurrences WHERE state = 'active'"):
        db("UPDATE occurrences SET state = 'done' WHERE task = ? AND due = ?", task, due)


def journey(ask):
    ask("POST /tasks", name="visibility")
    ask.until("GET /tasks/visibility", runs=1)


def clash(trial):
    trial("POST /tasks", name="visibility")
    start_due()
    trial.clock += DAY
    start_due()
    measure()
    trial.clock += DAY
    trial.pause()
    return show("visibility") == {"runs": 2}


def is_right(sent):
    return not db("SELECT name FROM tasks WHERE next_run_at <= ?", kit.now())
