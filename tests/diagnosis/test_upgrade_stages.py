"""What ``--since`` finds, excuses and leaves undecided, without any process."""

import itertools
from collections import Counter
from types import SimpleNamespace

import paper_versions
import pytest
from msgspec.structs import replace
from paper_versions import Copy, Version, upgrade

from polyarch.core import Request, Response
from polyarch.diagnosis.checks.upgrades.forms import without_fields
from polyarch.diagnosis.checks.upgrades.references import value_of
from polyarch.diagnosis.checks.upgrades.stages import rows_of
from polyarch.diagnosis.copy import versions
from polyarch.diagnosis.copy.observing.changes import Changes
from polyarch.diagnosis.copy.scenario import Restore, Unreadable
from polyarch.diagnosis.engine.ledger import Ledger
from polyarch.own_systems.journeys.recording.substitutes import with_substitutes
from polyarch.own_systems.products.catalogue.mongodb.feed import MongoDb
from polyarch.own_systems.products.feeds.sql import Sql, Table
from polyarch.own_systems.sandbox.versions.migration import Task
from polyarch.report.own_system.moves import upgrade_sentence

ADD, SHOW, EDIT = 'POST /mill {"city": "Leeds"}', "GET /mill", 'PUT /mill {"city": "Hull"}'
REMOVE = "DELETE /mill"
YES, UNKNOWN = ["yes"] * 4, ["unknown"] * 4


def verdicts(found):
    return [row.works for row in found.rows]


def suppliers(writes=("city",), reads=("city",), field="city", **more):
    """It writes some columns, and shows the first of ``reads`` that has a value."""

    def handle(request):
        if request.line in (ADD[:10], EDIT[:9]):
            row = request.rows.setdefault("suppliers mill", {})
            row |= dict.fromkeys(writes, request.fields["city"])
        elif request.line == REMOVE:
            request.rows.pop("suppliers mill", None)
        elif request.line == SHOW:
            request.calls.append("SELECT FROM suppliers")
            if "suppliers mill" not in request.rows:
                return 404
            return {field: next(filter(None, map(request.rows["suppliers mill"].get, reads)), None)}
        else:
            return 404

    return Version(handle, **more)


def copy_the_city(rows):
    for row in (row for key, row in rows.items() if key.startswith("suppliers")):
        row.setdefault("town", row.get("city"))


def nothing(rows):
    pass


def with_a_task(version, task):
    """The old version has the same task, with less to do."""
    version.tasks["migrate"] = task
    return version


def upgraded(old, new, migration, *lines):
    return upgrade(with_a_task(old, nothing), with_a_task(new, migration), *lines)


def charging(lock):
    def timer(rows, locks):
        if lock not in locks:
            locks.add(lock)
            rows[f"fees {len(rows)}"] = {"amount": 5}

    return suppliers(timer=timer)


@pytest.mark.parametrize(
    ("new", "works", "titles"),
    [
        (charging("fees"), "yes", []),
        (charging("billing"), "no", ["A timer runs in both versions"]),
        (suppliers(), "unknown", []),
    ],
)
def test_a_job_is_done_once_during_an_upgrade(new, works, titles):
    found = upgrade(charging("fees"), new, ADD, SHOW)
    assert [finding.title for finding in found.findings] == titles
    assert Counter(verdicts(found)) == Counter(["yes"] * 3 + [works])


def test_a_renamed_field_is_no_finding():
    assert verdicts(upgrade(suppliers(), suppliers(field="town"), ADD, SHOW, EDIT, SHOW)) == YES


def test_a_migration_that_forgets_the_rows_fails_although_the_journey_deletes_them():
    new = suppliers(writes=("city", "town"), reads=("town",), field="town")
    found = upgraded(suppliers(), new, nothing, ADD, SHOW, REMOVE)
    assert verdicts(found) == ["no", "untried", "untried", "untried"]
    assert found.findings[0].evidence == 'After the upgrade, the new version\'s GET /mill lacks "Leeds".'


def migrated(change, column="city"):
    """The journey adds a supplier, and never shows it."""

    def migration(rows):
        for key, row in rows.items():
            if key.startswith("suppliers"):
                change(row)

    old, new = with_a_task(suppliers(), nothing), with_a_task(suppliers(writes=(column,)), migration)
    return upgrade(old, new, ADD, named=[Task("migrate")])


@pytest.mark.parametrize(
    ("column", "change", "is_lost"),
    [
        ("city", lambda row: row.update(city=None), True),
        ("city", lambda row: row.update(city="unknown"), True),
        ("town", lambda row: row.update(town=row.pop("city", None) and None), True),
        ("town", lambda row: row.update(town=row.pop("city", row.get("town"))), False),
    ],
    ids=["emptied", "overwritten", "dropped", "renamed"],
)
def test_a_value_that_no_page_shows_must_outlive_the_migration(column, change, is_lost):
    found = migrated(change, column)
    lost = [finding.evidence for finding in found.findings if finding.cause == "loses-values"]
    assert (found.rows[0].works, len(lost)) == (("no", 1) if is_lost else ("yes", 0))
    assert all("in suppliers.city." in evidence for evidence in lost)


def test_a_deliberate_loss_can_be_ignored(monkeypatch):
    context = replace(paper_versions.CONTEXT, ignored=("suppliers.city",))
    monkeypatch.setattr(paper_versions, "CONTEXT", context)
    assert verdicts(migrated(lambda row: row.update(city=None))) == YES


@pytest.mark.parametrize(("stored", "works"), [(100, "no"), (1, "yes")])
def test_each_version_must_show_a_converted_value_as_it_does_alone(stored, works):
    def version(factor, field, shown):
        def handle(request):
            if request.line == "PUT /tea":
                request.rows["prices tea"] = {"price": request.fields["euros"] * factor}
            return {field: request.rows["prices tea"]["price"] * shown // factor}

        return Version(handle)

    found = upgrade(
        version(1, "euros", 1), version(stored, "cents", 100), 'PUT /tea {"euros": 12}', "GET /tea"
    )
    assert found.rows[0].works == works


def priced(column, factor, form):
    def handle(request):
        if request.line == "POST /tea":
            request.rows["items tea"] = {"euros": 12, column: 12 * factor}
        return {"price": form.format(request.rows["items tea"].get(column, 0) / factor)}

    return Version(handle)


def test_a_price_is_compared_however_it_is_written():
    old, journey = priced("euros", 1, "{:g}"), ("POST /tea", "GET /tea")
    assert verdicts(upgrade(old, priced("cents", 100, "${:.2f}"), *journey))[0] == "no"
    assert verdicts(upgrade(old, priced("euros", 1, "${:.2f}"), *journey)) == YES


@pytest.mark.parametrize(
    ("word", "value"),
    [("a=12.50", "12.5"), ("1,200.00", "1200"), ("0.00", "0"), ("100", "100"), ("v1.0", "v1.0")],
)
def test_the_value_of_a_word(word, value):
    assert value_of(word) == value


def test_a_value_that_only_the_new_version_shows_must_survive_too():
    old = suppliers(reads=())
    assert verdicts(upgraded(old, suppliers(("town",), ("town",)), nothing, ADD, SHOW))[0] == "no"
    assert verdicts(upgraded(old, suppliers(), nothing, ADD, SHOW)) == YES


def test_the_new_version_must_read_what_the_old_one_writes_after_the_migration():
    found = upgraded(suppliers(), suppliers(("city", "town"), ("town",)), copy_the_city, ADD, SHOW)
    assert verdicts(found) == ["yes", "yes", "no", "yes"]
    assert found.findings[0].title == "The new version fails on what the old one writes"


def test_a_row_that_both_change_in_turn():
    falls_back = suppliers(("city", "town"), ("town", "city"))
    found = upgraded(suppliers(), falls_back, copy_the_city, ADD, EDIT, SHOW)
    assert [finding.title for finding in found.findings] == ["The versions spoil each other's changes"]
    assert verdicts(upgraded(suppliers(), suppliers(("city", "town")), copy_the_city, ADD, EDIT, SHOW)) == YES


def test_an_old_version_shows_what_the_new_one_has_only_marked_as_deleted():
    def listing(is_soft):
        def handle(request):
            if request.line == ADD[:10]:
                request.rows["suppliers mill"] = request.fields
            elif request.line == REMOVE and "suppliers mill" not in request.rows:
                return 404
            elif request.line == REMOVE and is_soft:
                request.rows["suppliers mill"]["gone"] = True
            elif request.line == REMOVE:
                del request.rows["suppliers mill"]
            else:
                return {
                    "all": [row["city"] for row in request.rows.values() if not (is_soft and "gone" in row)]
                }

        return Version(handle)

    found = upgrade(listing(False), listing(True), ADD, REMOVE, "GET /")
    assert verdicts(found)[2] == "no"
    assert 'also shows "Leeds"' in found.findings[0].evidence


def test_all_errors_about_one_column_are_one_finding():
    def handle(request):
        request.calls.append("SELECT FROM suppliers")
        if "fax" not in request.rows["schema"]:
            raise LookupError(
                "no such column: fax" if request.line == SHOW else "cannot flush fax\nError: wrapped"
            )
        return suppliers().handle(request)

    old = with_a_task(Version(handle), lambda rows: rows.update(schema=("city", "fax")))
    new = with_a_task(suppliers(), lambda rows: rows.update(schema=("city",)))
    (finding,) = upgrade(old, new, ADD, SHOW).findings
    assert (finding.cause, {*finding.pages}) == ("schema fax", {"POST /mill", SHOW})
    assert finding.advice == "Stop using fax in one release, and drop it in the next."


def test_a_rollback_also_tries_what_the_existing_rows_would_refuse():
    def handle(request):
        if request.line == ADD[:10] and "suppliers mill" in request.rows:
            return 409
        return (
            500 if request.line == ADD[:10] and "marks done" in request.rows else suppliers().handle(request)
        )

    assert verdicts(upgraded(Version(handle), suppliers(), mark, ADD, SHOW)) == ["yes", "no", "untried", "no"]


def with_a_form(*names, required):
    def handle(request):
        request.calls.append("SELECT FROM suppliers")
        if request.line == "GET /new":
            return "<form>" + "".join(f"<input name={name}>" for name in names)
        request.rows["suppliers mill"] = {}
        return 200 if request.fields.keys() >= {*required} else 400

    return Version(handle)


def test_each_version_must_accept_the_form_of_the_other():
    old, journey = with_a_form("city", required=["city"]), ("GET /new", "POST /new city=Leeds&zip=LS1")
    assert verdicts(upgrade(old, with_a_form("city", "zip", required=["city"]), *journey)) == YES
    found = upgrade(old, with_a_form("city", "zip", required=["zip"]), *journey)
    assert verdicts(found) == ["yes", "yes", "no", "yes"]
    assert found.findings[0].advice == "Let the new version do without zip for one release."
    found = upgrade(old, with_a_form("town", required=[]), "GET /new", "POST /new town=Leeds")
    assert found.findings[0].evidence.startswith("The new form lacks city, so the old version's POST /new")
    assert verdicts(found)[2] == "no"


def test_a_field_is_left_out_of_an_upload():
    parts = (f'--x\r\nContent-Disposition: form-data; name="{name}"\r\n\r\n1\r\n' for name in ("zip", "city"))
    first, second = (part.encode() for part in parts)
    sent = Request(
        "POST", "/", first + second + b"--x--", {"content-type": "multipart/form-data; boundary=x"}
    )
    assert without_fields({"zip"}, sent).body == second + b"--x--"


def cached(key, form, read):
    def handle(request):
        request.calls.append("GET page")
        return {"plans": read(request.cache.setdefault(key, form))}

    return Version(handle)


def test_a_cached_value_in_another_form():
    old = cached("plans", "3", int)
    found = upgrade(old, cached("plans", [3], lambda value: value[0] + 0), "GET /plans")
    assert verdicts(found) == ["unknown", "yes", "no", "no"]
    assert "empty the cache" in found.findings[0].advice
    tolerant = cached("plans", [3], lambda value: int(value[0]))
    found = upgrade(old, tolerant, "GET /plans")
    assert verdicts(found) == ["yes", "yes", "no", "no"]
    assert "The old web logs: TypeError" in found.findings[0].evidence
    assert verdicts(upgrade(old, cached("plans:2", [3], lambda value: value[0]), "GET /plans")) == YES


def queued(job, work):
    return Version(lambda request: request.jobs.append(job) or request.calls.append("LPUSH jobs"), work=work)


def mail(rows, job):
    rows["letters ada"] = {"to": job["name"]}


def mail_or_log(rows, job):
    rows["letters ada" if "name" in job else "audit ada"] = {"to": "ada"}


def test_a_job_that_waits_for_a_new_worker_is_not_lost():
    def other_queue(rows, job):
        return mail(rows, job) if "name" in job else "waits"

    def both(rows, job):
        mail(rows, {"name": "ada"})

    new = queued({"user": "ada"}, both)
    assert verdicts(upgrade(queued({"name": "ada"}, other_queue), new, "POST /signup")) == YES
    found = upgrade(queued({"name": "ada"}, mail), new, "POST /signup")
    assert [(finding.service, finding.move) for finding in found.findings] == [("worker", "both-versions")]


def test_an_old_worker_need_not_do_new_work_but_must_not_fail_at_it():
    new = Version(
        lambda request: request.jobs.extend([{"name": "ada"}, {}]) or request.calls.append("LPUSH jobs"),
        work=mail_or_log,
    )
    ignoring = queued({"name": "ada"}, lambda rows, job: job and mail(rows, job))
    assert verdicts(upgrade(ignoring, new, "POST /signup")) == YES
    assert (
        "audit gains no row"
        in upgrade(queued({"name": "ada"}, mail), new, "POST /signup").findings[0].evidence
    )


# -- what withholds a verdict -----------------------------------------------------------------------------


def answering(line, status, calls=()):
    usual = suppliers()
    return Version(lambda r: r.calls.extend(calls) or status if r.line == line else usual.handle(r))


def test_a_route_that_only_the_new_version_has_is_left_out_and_named():
    found = upgrade(suppliers(), answering("GET /cities", 200), ADD, SHOW, "GET /cities")
    assert verdicts(found) == YES
    assert found.rows[0].remarks == ("Left out, because only the new version has them: GET /cities.",)


@pytest.mark.parametrize(("status", "calls"), [(400, ()), (401, ()), (404, ["SELECT FROM suppliers"])])
def test_a_route_that_the_old_version_has_but_refuses_is_not_cleared(status, calls):
    found = upgrade(answering(EDIT[:9], status, calls), suppliers(), ADD, SHOW, EDIT)
    assert verdicts(found) == UNKNOWN
    assert found.rows[0].because.startswith(f"the old version alone refuses PUT /mill ({status})")


def test_an_old_version_that_serves_nothing_is_not_cleared():
    found = upgrade(Version(lambda request: 404), suppliers(), ADD, SHOW)
    assert found.rows[0].because == "the old version alone fails at POST /mill and GET /mill"
    assert verdicts(found) == UNKNOWN


def test_state_in_one_instance_is_neither_blamed_on_the_change_nor_cleared():
    tokens = itertools.count()

    def handle(request):
        request.calls.append("SELECT FROM users")
        if request.line == "POST /login":
            request.memory["user"] = request.rows["logins ada"] = {"token": next(tokens)}
        return 200 if request.memory.get("user") == request.rows["logins ada"] else 401

    found = upgrade(Version(handle), Version(handle), "POST /login", "GET /me")
    assert not found.findings
    assert verdicts(found) == UNKNOWN
    assert found.rows[0].because.startswith("any new instance loses what GET /me needs")
    assert "even two instances of the new version disagree on GET /me" in found.rows[2].gaps[1]


def test_a_difference_that_does_not_repeat_is_neither_a_finding_nor_a_pass():
    usual, failures = suppliers(), itertools.count()

    def handle(request):
        is_migrated = "marks done" in request.rows
        return 500 if request.line == SHOW and is_migrated and not next(failures) else usual.handle(request)

    found = upgraded(Version(handle), suppliers(), lambda rows: rows.update({"marks done": {}}), ADD, SHOW)
    assert not found.findings
    assert found.rows[1].because == "GET /mill differed once, but not again"


def mark(rows):
    rows["marks done"] = {}


def once_migrated(trouble):
    """The old version, which has some trouble with its page after the migration."""

    def handle(request):
        is_due = request.line == SHOW and "marks done" in request.rows
        return (is_due and trouble(request)) or suppliers().handle(request)

    return upgraded(Version(handle), suppliers(), mark, ADD, SHOW)


def test_a_stores_error_counts_even_if_the_driver_recovers():
    errors = ["cached plan must not change result type"]
    found = once_migrated(lambda request: errors and (request.refusals.append(errors.pop()) or 500))
    assert verdicts(found)[1] == "no"
    assert found.findings[0].advice.startswith("Name the columns in place of SELECT *")


def test_an_incomplete_observation_clears_nothing():
    found = once_migrated(lambda request: setattr(request, "gap", "db could not be read"))
    assert (found.rows[1].works, found.rows[1].because) == ("unknown", "GET /mill: db could not be read")


def test_a_step_that_the_new_version_does_not_repeat_clears_nothing():
    successes = iter([200, 200])  # while it is shown
    new = Version(lambda r: next(successes, 410) if r.line == "POST /once" else suppliers().handle(r))
    found = upgrade(suppliers(), new, ADD, SHOW, "POST /once")
    assert verdicts(found) == UNKNOWN
    assert found.rows[0].because == "even the unchanged system does not repeat POST /once"


def test_an_old_version_that_fails_in_its_second_copy_clears_nothing():
    installations = []

    def handle(request):
        return 401 if installations[1:] else suppliers().handle(request)

    old = with_a_task(Version(handle), installations.append)
    found = upgrade(old, with_a_task(suppliers(), nothing), ADD, SHOW)
    assert found.rows[1].because == "the old version alone does not repeat POST /mill"


def test_a_failure_of_the_old_version_is_no_excuse_for_the_new():
    def handle(request):
        return (
            {"zip": request.rows["suppliers mill"]["zip"]}
            if request.line == EDIT[:9]
            else new.handle(request)
        )

    new = suppliers(writes=("city", "zip"))
    assert verdicts(upgrade(answering(EDIT[:9], 500), Version(handle), ADD, SHOW, EDIT))[0] == "no"


def test_stages_that_have_not_ended_are_undecided():
    assert {(row.works, row.because) for row in rows_of(Ledger())} == {("unknown", "the run ended early")}


@pytest.mark.parametrize(
    ("cells", "undecided", "sentence"),
    [
        ("yes yes yes yes", (), "As far as this journey shows, the change can be rolled out ("),
        (
            "yes yes yes unknown",
            ("rollback: why",),
            "the change can be rolled out; the rollback is undecided",
        ),
        ("yes yes yes yes", ("your tests failed",), "The upgrade is undecided"),
        ("yes yes unknown yes", (), "The upgrade is undecided"),
        ("unknown no untried no", (), "must stop first; whether the upgrade works then is undecided"),
        ("no no untried untried", (), "The upgrade fails"),
    ],
)
def test_the_last_line_says_no_more_than_was_shown(cells, undecided, sentence):
    rows = [SimpleNamespace(works=works) for works in cells.split()]
    found = SimpleNamespace(moves=rows, undecided=undecided, interrupted=False, calls=None)
    assert sentence in upgrade_sentence(found)


def test_a_new_version_that_starts_only_alone():
    new = suppliers(start=lambda rows, others: "the queue is locked" if others else "")
    found = upgrade(suppliers(), new, ADD, SHOW)
    assert verdicts(found) == ["yes", "untried", "no", "yes"]
    assert "the new web does not start: the queue is locked" in found.findings[0].evidence


# -- migration and seeding --------------------------------------------------------------------------------


def seed(rows):
    rows[f"plans {len(rows)}"] = {}


def install(*columns):
    def install(rows):
        rows["schema"] = columns
        seed(rows)

    return install


def test_seeding_is_not_repeated():
    calls = []

    def seed(rows):
        calls.append("suppliers mill" in rows)
        rows.pop("suppliers mill", None)

    found = upgrade(suppliers(tasks=[seed]), suppliers(tasks=[seed]), ADD, SHOW)
    assert verdicts(found) == YES
    assert calls == [False, True, False, False], "three installations, and the trial"


@pytest.mark.parametrize(
    ("old", "new", "evidence"),
    [
        ([install("city")], [install("city")], {"builders": ["install"]}),
        ([install("city")], [install("city")], {"unseen": ["install"]}),
        ([install("city"), nothing], [install("city", "town"), nothing], {"unseen": ["install", "nothing"]}),
        ([], [seed], {}),
    ],
    ids=["it creates tables", "nothing else can have", "the schema falls short without it", "it is new"],
)
def test_a_task_that_may_do_both_is_asked_about(old, new, evidence):
    found = upgrade(suppliers(tasks=old), suppliers(tasks=new), ADD, SHOW, **evidence)
    assert verdicts(found) == UNKNOWN
    assert f'as in "migration: {new[0].__name__}"' in found.rows[0].because
    named = [Task(new[0].__name__)]
    assert verdicts(upgrade(suppliers(tasks=old), suppliers(tasks=new), ADD, SHOW, named=named)) == YES


def test_a_page_that_counts_its_views_is_not_counted_twice():
    def handle(request):
        request.calls.append("SELECT FROM topics")
        topic = request.rows.setdefault("topics first", {"views": 0})
        if request.line == "GET /topic":
            topic["views"] += 1
            return {"title": "Herons"}
        return topic

    assert verdicts(upgrade(Version(handle), Version(handle), "GET /topic", "GET /forum")) == YES


def test_a_task_that_creates_its_tables_again_is_asked_about(monkeypatch):
    def recreate(rows):
        rows["schema"] = (*rows.get("schema", ()), "city")

    def perform(copy, step, usual=Copy.perform):
        if isinstance(step, Restore) and copy.states[step.state.stores][0]["schema"] != copy.rows["schema"]:
            raise Unreadable("db could not be rewound")
        return usual(copy, step)

    monkeypatch.setattr(Copy, "perform", perform)
    found = upgrade(suppliers(tasks=[recreate, nothing]), suppliers(tasks=[recreate, nothing]), ADD, SHOW)
    assert verdicts(found) == UNKNOWN
    assert found.rows[0].because.startswith("the service recreate may migrate or seed. Name what")


@pytest.mark.parametrize(
    ("cookies", "sent"),
    [(["sid=bbbbbbbb; Path=/"], "sid=bbbbbbbb"), (["sid=bbbbbbbb", "other=cccccccc"], "forum=aaaaaaaa")],
    ids=["renamed", "ambiguous"],
)
def test_the_old_version_gets_its_own_cookie_back(cookies, sent):
    stage = SimpleNamespace(
        subject=SimpleNamespace(description=SimpleNamespace(old_tree="old")), varying=set()
    )
    shown, answer = (Response(200, cookies=tuple(own)) for own in (["forum=aaaaaaaa; Path=/"], cookies))
    request = Request("GET", "/", headers={"cookie": "forum=aaaaaaaa"})
    assert (
        with_substitutes(request, versions.Versions._new_tokens(stage, shown, answer)).headers["cookie"]
        == sent
    )


def only_added_and_migrated(migration):
    old, new = with_a_task(suppliers(), nothing), with_a_task(suppliers(), migration)
    return upgrade(old, new, ADD, named=[Task("migrate")])


def empty_the_table(rows):
    for key in [key for key in rows if key.startswith("suppliers")]:
        del rows[key]


def test_a_migration_that_removes_rows_is_not_cleared_although_no_page_shows_them():
    found = only_added_and_migrated(empty_the_table)
    assert verdicts(found) == ["unknown", "yes", "yes", "yes"]
    assert found.rows[0].because.startswith("it leaves 0 of 1 row in suppliers; if that is intended")


def test_the_user_may_intend_that_rows_are_removed(monkeypatch):
    monkeypatch.setattr(paper_versions, "CONTEXT", replace(paper_versions.CONTEXT, ignored=("suppliers",)))
    assert verdicts(only_added_and_migrated(empty_the_table)) == YES


def test_the_rows_of_a_renamed_table_are_not_removed():
    def rename(rows):
        if "suppliers mill" in rows:
            rows["vendors mill"] = rows.pop("suppliers mill")

    found = only_added_and_migrated(rename)
    assert verdicts(found)[0] == "yes"
    assert "seem to have moved to vendors" in found.rows[0].remarks[-1]


def test_rows_are_counted_in_each_kind_of_store():
    sql, mongo = Sql("db", "", ("", "")), MongoDb("mongo", "", ("", ""))
    table = Table("shop", '"orders"', "orders", ())
    sql.tables[table.place], sql.copies[table.place] = table, Counter(["a", "a", "b"])
    mongo.copies["shop", "carts"] = Counter(["a", "b"])
    changes = SimpleNamespace(feeds={"db": sql, "mongo": mongo})
    assert Changes._count_rows(changes, [("notes", 1), ("empty", 0)]) == {"orders": 3, "carts": 2, "notes": 1}
