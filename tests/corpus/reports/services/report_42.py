"""The queue delivers a settlement file's event at least once, and each delivery applies its payments again.

Assumed: PostgreSQL, what a line of the file does, and that the event carries the lines.
"""

import kit
from kit import FIXED, route

REPORT = kit.Report(
    42, "https://github.com/bcgov/entity/issues/11055", needs="repeat", at="invoices|receipts"
)
SHOWN_BY = "crash"
db = kit.Postgres("""
CREATE TABLE invoices (id serial PRIMARY KEY, total int, paid int);
CREATE TABLE receipts (id serial PRIMARY KEY, invoice int REFERENCES invoices, amount int);
CREATE TABLE settlement_files (name text PRIMARY KEY);
""")
broker = kit.Broker()


@route("POST /invoices")
def bill(total):
    return {"id": db.one("INSERT INTO invoices VALUES (DEFAULT, ?, 0) RETURNING id", total)}


@route("GET /invoices/*")
def show(invoice):
    return {"paid": db.one("SELECT paid FROM invoices WHERE id = ?", invoice)}


@route("POST /settlements")
def announce(file, lines):
    broker.send("reconciliation", file=file, lines=lines)


@broker.consumer("reconciliation")
def reconcile(file, lines):
    with db.transaction():
        if FIXED and not db(
            "INSERT INTO settlement_files VALUES (?) ON CONFLICT DO NOTHING RETURNING 1", file
        ):
            return
        for line in lines:
            invoice, amount = line["invoice"], line["amount"]
            if db("UPDATE invoices SET paid = paid + ? WHERE id = ? RETURNING id", amount, invoice):
                db("INSERT INTO receipts VALUES (DEFAULT, ?, ?)", invoice, amount)


def journey(ask):
    invoice = ask("POST /invoices", total=130)["id"]
    ask("POST /settlements", file="settlement-0412.csv", lines=[{"invoice": invoice, "amount": 130}])
    ask.until(f"GET /invoices/{invoice}", paid=130)


def is_right(sent):
    return not db("SELECT id FROM invoices WHERE paid > total")
