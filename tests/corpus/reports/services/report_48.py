"""Cron starts a run of the mail queue while the last one is still sending, so a mail is sent several times.

Assumed: PostgreSQL, and that a mail is marked after it is sent.  The period is shortened to two seconds.
"""

import kit
from kit import FIXED, every, route

REPORT = kit.Report(
    48,
    "https://github.com/CroceRossaItaliana/jorvik/issues/81",
    needs="overlap",
    at=r"mail\.example",
    also=("twice",),
)
db = kit.Postgres(
    "CREATE TABLE messages (id serial PRIMARY KEY, recipient text, subject text, sent boolean);"
)


@route("POST /messages")
def write(recipient, subject):
    return {
        "id": db.one("INSERT INTO messages VALUES (DEFAULT, ?, ?, false) RETURNING id", recipient, subject)
    }


@route("GET /messages/*")
def show(message):
    return {"sent": db.one("SELECT sent FROM messages WHERE id = ?", message)}


def send_queue():
    lock = " FOR UPDATE SKIP LOCKED" if FIXED else ""
    with db.transaction(FIXED):
        for message, recipient, subject in db(
            "SELECT id, recipient, subject FROM messages WHERE NOT sent" + lock
        ):
            letter = {"id": message, "to": recipient, "subject": subject}
            kit.outside("https://mail.example.com/messages", letter, FIXED and f"message-{message}")
            db("UPDATE messages SET sent = true WHERE id = ?", message)


@every(2)
def cron():
    kit.later(send_queue)


def journey(ask):
    message = ask("POST /messages", recipient="ada@example.com", subject="Your shift on Monday")["id"]
    ask.until(f"GET /messages/{message}", sent=True)


def is_right(sent):
    return len(sent) == db.one("SELECT count(*) FROM messages")
