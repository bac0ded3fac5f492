"""One job sends the welcome mail and then reports to an analytics host.  When that host refuses, the whole
job is tried again, with another mail each time.

Assumed: PostgreSQL.  The twin has a job for each, as in the report, and also an outbox and idempotency keys.
"""

import kit
from kit import FIXED, route

REPORT = kit.Report(
    47, "https://github.com/empirical-org/Empirical-Core/issues/924", needs="repeat", at=r"mail\.example"
)
SHOWN_BY = "error"
db = kit.Postgres("CREATE TABLE users (id serial PRIMARY KEY, email text UNIQUE);" + kit.OUTBOX)
broker = kit.Broker(outbox=db if FIXED else None)


@route("POST /accounts")
def sign_up(email):
    with db.transaction(FIXED):
        user = db.one("INSERT INTO users (email) VALUES (?) ON CONFLICT DO NOTHING RETURNING id", email)
        if not user:
            return 409
        broker.send("account_creation", user=user)
        if FIXED:
            broker.send("welcome", user=user)
    return {"id": user}


@route("GET /accounts/*")
def show(user):
    return {"email": db.one("SELECT email FROM users WHERE id = ?", user)}


def welcome(user):
    letter = {"to": show(user)["email"], "subject": "Welcome"}
    kit.outside("https://mail.example.com/messages", letter, FIXED and f"welcome-{user}")


if FIXED:
    broker.consumer("welcome")(welcome)


@broker.consumer("account_creation")
def created(user):
    if not FIXED:
        welcome(user)
    kit.outside("https://analytics.example.com/events", {"signed_up": user}, FIXED and f"sign-up-{user}")


def journey(ask):
    user = ask("POST /accounts", email="ada@example.com")["id"]
    ask.pause()
    ask.pause()
    ask(f"GET /accounts/{user}")


def is_right(sent):
    mails = sum("to" in body for body in sent)
    return mails <= 1 and (not FIXED or mails == db.one("SELECT count(*) FROM users"))
