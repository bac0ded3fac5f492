"""The experiments of ``read-replica`` and ``pooler``, and what they mean for setups, without any server."""

import asyncio
from types import SimpleNamespace

import pytest
from msgspec.structs import replace
from paper_moves import PaperMoves

from polyarch.diagnosis.capacity.setups import Checked, verdict_of
from polyarch.diagnosis.checks.architectures.databases import attached_poolers
from polyarch.diagnosis.checks.architectures.findings import finding
from polyarch.diagnosis.copy import scenario as steps
from polyarch.diagnosis.findings.record import Moved
from polyarch.own_systems.products.catalogue.postgresql.session_state import SessionState
from polyarch.own_systems.products.catalogue.postgresql.wire import Message, query


class Database(PaperMoves):
    """It is its own standby and its own pooler.  ``handle`` gets it before the request."""

    store, others, is_used, name = "db", (), True, "PgBouncer 1.0"
    held, mode, is_on_standby = None, "", False

    def __init__(self, handle, *lines, is_routed=True):
        self.is_routed, self.sessions = is_routed, SessionState()
        super().__init__(lambda request: handle(self, request), *lines)

    @property
    def standby(self):
        return self.rows if self.held is None else self.held

    def catch_up(self):
        self.held = None

    def stay_here(self):
        self.held = list(self.rows)

    def use_standby(self):
        self.is_on_standby = True

    def use_primary(self):
        self.is_on_standby = False

    def execute(self, text):
        self.sessions.hear_client(query(text))

    def complain(self, kind, fields):
        self.sessions.hear_server(Message(kind, fields))

    def perform(self, step):
        match step:
            case steps.Attach(component) if component.args[1:]:
                self.mode, self.sessions = component.args[1], SessionState()
                return SimpleNamespace(name=self.name, state=self.sessions)
            case steps.Attach():
                return self
            case steps.Detach():
                self.held, self.mode = None, ""
                return None
            case steps.Operate(action):
                return action()
        return super().perform(step)

    def result(self, move):
        verdict = self.verdict(move)
        return verdict.record.works, {found.cause: found.pages for found in verdict.findings}


def notes(db, request):
    match request.line:
        case "POST /notes":
            request.rows.append("milk")
        case "POST /copies":
            request.rows.extend(db.standby)
        case "POST /checked":
            request.rows.append("tea")
            return 200 if "tea" in db.standby else 500
        case "GET /standby":
            return " ".join(db.standby)
        case "GET /primary":
            return " ".join(request.rows)
        case "GET /notes":
            return " ".join(db.standby if db.is_on_standby else request.rows)
        case "GET /counted" if not db.is_on_standby:
            request.rows.append("visit")
    return None


@pytest.mark.parametrize(
    ("lines", "works", "causes"),
    [
        ("POST /notes, GET /primary", "yes", {}),
        ("POST /notes, GET /standby", "no", {"own-write-missing": ("GET /standby",)}),
        ("POST /notes, POST /notes, GET /standby", "no", {"own-write-missing": ("GET /standby",)}),
        ("POST /notes, POST /copies", "no", {"write-from-old-data": ("POST /copies",)}),
        ("POST /checked", "no", {"fails-without-lag": ("POST /checked",)}),
        ("GET /standby", "unknown", {}),
    ],
)
def test_an_applications_own_routing_meets_the_lag_after_every_write(lines, works, causes):
    assert Database(notes, *lines.split(", ")).result("read-replica") == (works, causes)


def test_another_persons_late_view_is_only_a_warning():
    db = Database(notes, "POST /notes", "GET /standby")
    db.known.steps[1].person = "bob"
    assert db.result("read-replica") == ("yes", {"other-write-missing": ("GET /standby",)})


def test_a_standby_that_nobody_uses_clears_nothing():
    db = Database(notes, "POST /notes", "GET /primary")
    db.is_used = False
    assert db.result("read-replica") == ("unknown", {})


def test_using_the_primary_for_a_while_after_a_write_is_not_blamed():
    def pinned(db, request):
        age = request.memory["age"] = 0 if request.line == "POST /notes" else request.memory["age"] + 1
        return notes(db, request) or " ".join(request.rows if age < 2 else db.standby)

    assert Database(pinned, "POST /notes", "GET /a", "GET /b").result("read-replica") == ("if", {})


def test_without_routing_the_pages_that_need_the_primary_are_listed():
    db = Database(notes, "POST /notes", "GET /notes", "GET /about", "GET /counted", is_routed=False)
    expected = {"primary-always": ("GET /counted",), "primary-after-a-write": ("GET /notes",)}
    assert db.result("read-replica") == ("if", expected)
    assert db.verdict("read-replica").record.because == (
        "the primary always serves GET /counted, and the primary serves GET /notes after a write"
    )


def test_the_age_of_a_row_is_no_difference():
    def aged(db, request):
        return notes(db, request) or ("Added 2\xa0seconds ago" if db.is_on_standby else "Added now")

    assert Database(aged, "POST /notes", "GET /age", is_routed=False).result("read-replica") == ("yes", {})


def test_nothing_is_attached_to_a_database_that_may_be_real():
    async def reader(_):
        return SimpleNamespace(may_instrument=False, why_shared="it may be real")

    known = PaperMoves(lambda _: None, "POST /notes", job=lambda _: ["milk"]).known
    subject = SimpleNamespace(services={"db": SimpleNamespace(what="PostgreSQL")})
    stores = SimpleNamespace(names=["db"], subject=subject, reader=reader)
    with pytest.raises(steps.CannotTry, match="db is left alone, because it may be real"):
        asyncio.run(attached_poolers(known, "transaction", stores).__aenter__())


def test_rows_that_vary_by_chance_are_not_blamed_on_the_pooler():
    counts = iter([1] * 5)

    def linked(db, request):
        db.execute("SELECT 1")
        request.rows.extend(["link"] * (2 if db.mode == "transaction" else next(counts, 2)))

    assert Database(linked, "POST /rooms").result("pooler") == ("unknown", {})


def sessions(db, request):
    is_pooled = db.mode == "transaction"
    match request.line:
        case "GET /tenant":
            db.execute("SET app.tenant = 'north'")
            return "south" if is_pooled else "north"
        case "GET /export":
            db.execute("DECLARE c NO SCROLL CURSOR WITH HOLD FOR SELECT 1")
            if is_pooled:
                db.complain(b"E", b"C34000\0")
                return 500
        case "GET /go" if is_pooled:
            db.complain(b"E", b"C26000\0Munnamed prepared statement does not exist\0")
            return 500
        case "GET /lock":
            db.execute("SELECT pg_advisory_lock(1)")
            if is_pooled:
                db.complain(b"N", b"Myou don't own a lock of type ExclusiveLock\0")
        case "GET /timeout":
            db.execute("SET statement_timeout = 5000")
        case "GET /local":
            db.execute("SET TimeZone = 'UTC'; BEGIN; SET LOCAL search_path = north; COMMIT")
        case "GET /tls":
            return 500 if db.mode else 200
    return None


@pytest.mark.parametrize(
    ("paths", "works", "causes"),
    [
        ("/local", "yes", {}),
        ("/tenant /export", "no", {"session setting": ("GET /tenant",), "session cursor": ("GET /export",)}),
        ("/go", "no", {"session unnamed": ("GET /go",)}),
        ("/lock", "no", {"session lock": ()}),
        ("/timeout", "if", {"session setting": ()}),
        ("/local /tls", "unknown", {}),
        ("/static", "unknown", {}),
    ],
)
def test_only_what_transaction_mode_breaks_is_blamed_on_the_pooler(paths, works, causes):
    assert Database(sessions, *(f"GET {path}" for path in paths.split())).result("pooler") == (works, causes)


@pytest.mark.parametrize(
    ("setup", "move", "cause", "breaks"),
    [
        ("replicas", "replicas", "own-files", True),
        ("workers", "replicas", "own-files", False),
        ("workers", "replicas", "logins-in-memory", True),
        ("cache", "cdn", "shared cookie", False),
        ("cache", "cdn", "may-be-shared accept-language", True),
    ],
)
def test_a_setup_is_blamed_only_for_causes_that_it_has(setup, move, cause, breaks):
    found = replace(finding((), cause=cause, title="Bad", evidence="", advice="", service="web"), move=move)
    assert bool(verdict_of(setup, [Moved(name=move, works="no", because="bad")], [found]).breakage) == breaks


def test_an_undecided_architecture_does_not_clear_its_setup():
    row = Moved(name="replicas", works="unknown", because="the time ran out")
    assert verdict_of("workers", [row], []) == Checked(doubt="the time ran out")
