"""The explorer on applications that run inside the test."""

import asyncio
import json
import re
import sqlite3

import pytest
from msgspec.structs import replace
from reading_club import TABLES, answer, digest, rows_of

from polyarch.core import Response
from polyarch.own_systems.description.outside import MAILBOX
from polyarch.own_systems.instruments.feeds.feed import Change
from polyarch.own_systems.journeys.exploring import trail
from polyarch.own_systems.journeys.exploring.addresses import route_of
from polyarch.own_systems.journeys.exploring.explorer import explore
from polyarch.own_systems.journeys.exploring.values import Account


class Club:
    """A copy of the reading club."""

    def __init__(self, is_open=True):
        self.db, self.is_open = sqlite3.connect(":memory:"), is_open
        self.db.executescript(TABLES)
        self.rows, self.mails, self.sent = {}, {}, []

    def origin(self, service):
        return "http://localhost"

    async def send(self, service, request):
        self.sent.append(f"{request.method} {request.target} {request.body.decode()}")
        if request.target.startswith(MAILBOX):
            return Response(200, self.mails[request.target.removeprefix(MAILBOX)].encode(), "text/plain")
        with self.db:
            return self.respond(request)

    def respond(self, request):
        line, cookie = f"{request.method} {request.target}", request.headers.get("cookie", "")
        status, page, *cookies = answer(
            self.db, line, request.body.decode(), cookie, self.mails.__setitem__, self.is_open
        )
        return Response(
            status, page.encode(), "text/html", {"location": page} if status == 303 else {}, (*cookies,)
        )

    async def changes(self, after_a_write):
        old, self.rows = self.rows, rows_of(self.db)
        keys = (key for key in old | self.rows if old.get(key) != self.rows.get(key))
        return [Change("db", key[0], "row", str(key[1]), old.get(key), self.rows.get(key)) for key in keys]

    async def tables(self):
        return re.findall(r"EXISTS (\w+)", TABLES)

    async def mark(self):
        return self.db.serialize()

    async def rewind(self, mark):
        self.db.deserialize(mark)
        self.rows = rows_of(self.db)
        return True


def explored(copy, logins=(), seed=0):
    try:
        return asyncio.run(explore(copy, [], {}, logins, [], seed, lambda _: None))
    finally:
        copy.db.close()


def writes_of(found, person="person-1"):
    return [f"{one.method} {one.path}" for one in found.steps if one.writes and one.sender == person]


@pytest.fixture(scope="module")
def club():
    copy = Club()
    return copy, explored(copy)


def test_it_signs_up_by_mail_repairs_fields_and_deletes_last(club):
    assert writes_of(club[1]) == [
        "POST /signup", "POST /login", "POST /books/new", "POST /books/1/lend", "POST /books/2/cover",
        "POST /books/2/drop",
    ]  # fmt: skip
    assert not club[1].obstacle
    assert not club[1].has_one_account


def test_a_second_person_makes_the_same_writes(club):
    assert {"POST /signup", "POST /books/new", "POST /books/1/lend"} <= {*writes_of(club[1], "person-2")}


def test_what_it_has_not_reached_has_a_reason(club):
    assert club[1].missed == {
        "POST /language": "it would lock the explorer out",
        "POST /books/*/touch": "it was accepted, but changed no data",
        "/books/*/like": "only a script sends it",
    }


def test_a_setting_that_changes_the_site_is_undone(club):
    assert any(line.startswith("POST /language to=id") for line in club[0].sent)
    assert not any('"language": "id"' in row for row in club[0].rows.values())


def test_it_names_no_real_host_and_stays_logged_in(club):
    assert not [line for line in club[0].sent if re.search(r"\.example\b|logout", line)]
    assert any(".invalid" in line for line in club[0].sent if "/cover" in line)


def test_the_seed_decides_the_values():
    def bodies(seed):
        return [one.body for one in explored(Club(), seed=seed).steps]

    assert bodies(1) == bodies(1) != bodies(2)


def test_without_a_sign_up_it_guesses_no_login_and_asks_for_one():
    found = explored(copy := Club(is_open=False))
    assert not [line for line in copy.sent if line.startswith("POST")]
    assert "under login in polyarch.yaml" in found.obstacle


@pytest.mark.parametrize(("password", "gets_in"), [("right", True), ("wrong", False)])
def test_a_given_login_is_the_only_one_that_it_tries(password, gets_in):
    copy = Club(is_open=False)
    copy.db.execute("INSERT INTO members (name, password) VALUES ('ada', ?)", [digest("right")])
    found = explored(copy, [Account("ada", "ada", password)])
    assert {line for line in copy.sent if "/login " in line and line.startswith("POST")} == {
        f"POST /login username=ada&password={password}"
    }
    assert ("POST /books/new" in writes_of(found), not found.obstacle) == (gets_in, gets_in)
    assert found.has_one_account == gets_in


class Staff(Club):
    """Its login is on a page to which nothing links."""

    def __init__(self):
        super().__init__(is_open=False)
        self.db.execute("INSERT INTO members (name, password) VALUES ('ada', ?)", [digest("right")])

    def respond(self, request):
        if "cookie" in request.headers or request.method == "POST" or request.target == "/staff":
            return super().respond(request)
        return Response(200, b"<p>Welcome</p>", "text/html")


def test_a_login_without_a_form_is_an_obstacle_until_its_page_is_named():
    assert "add its path as page" in explored(Staff(), [Account("ada", "ada", "right")]).obstacle
    found = explored(Staff(), [Account("ada", "ada", "right", "/staff")])
    assert ("POST /books/new" in writes_of(found), found.obstacle) == (True, "")


def test_a_wrong_second_login_is_an_obstacle():
    logins = [Account("ada", "ada", "right", "/staff"), Account("bob", "bob", "wrong")]
    assert "could not log in as bob; check the user" in explored(Staff(), logins).obstacle


class Tree(Club):
    """Every page has a form that creates a page below it."""

    def respond(self, request):
        if request.method == "GET":
            action = f"{request.target.rstrip('/')}/create"
            page = f"<form method=post action={action}><input name=slug><button>Create</button></form>"
            return Response(200, page.encode(), "text/html")
        path = request.target.removesuffix("create") + request.body.decode().removeprefix("slug=")
        self.db.execute("INSERT INTO books (title) VALUES (?)", [path])
        return Response(303, headers={"location": path})


def test_a_tree_of_pages_is_not_descended_without_end():
    assert {write.count("heron") for write in writes_of(explored(Tree()))} == {0, 1, 2, 3}


def test_a_post_below_its_date_is_not_the_archive_of_that_day():
    assert route_of("/2026/01/09/heronmade/") == "/*/*/*/*/"
    assert route_of("/2026/01/09/") == "/*/*/*/"


class OneCopy(Club):
    """A book can be lent only once."""

    def __init__(self, refusal):
        super().__init__()
        self.refusal = refusal

    def respond(self, request):
        if request.target.endswith("/lend") and self.db.execute("SELECT 1 FROM loans").fetchone():
            return Response(self.refusal, b'<p class="error">It is lent.</p>', "text/html")
        return super().respond(request)


@pytest.mark.parametrize("refusal", [409, 200])
def test_a_write_that_comes_too_late_stays_for_a_race(refusal):
    loans = [one for one in explored(OneCopy(refusal)).steps if one.path.endswith("/lend")]
    assert [(one.sender, one.response.status) for one in loans] == [("person-1", 303), ("person-2", refusal)]


class SoldOut(OneCopy):
    """A book that is lent has no form for that."""

    def respond(self, request):
        response = super().respond(request)
        if self.db.execute("SELECT 1 FROM loans").fetchone():
            return replace(response, body=re.sub(rb"<form[^>]*/lend>.*?</form>", b"", response.body))
        return response


def test_the_second_person_opens_a_form_before_it_is_gone():
    loans = [one for one in explored(SoldOut(409)).steps if one.path.endswith("/lend")]
    assert [(one.sender, one.response.status) for one in loans] == [("person-1", 303), ("person-2", 409)]


class Busy(Club):
    """It refuses each loan with a redirect.  During the first, an earlier job happens to write."""

    has_a_job = True

    def respond(self, request):
        if request.target == "/refused":
            return Response(200, b'<p class="error">The library is closed.</p>', "text/html")
        if not request.target.endswith("/lend"):
            return super().respond(request)
        if self.has_a_job:
            self.db.execute("INSERT INTO fines (amount) VALUES (5)")
            self.has_a_job = False
        return Response(303, headers={"location": "/refused"})


def test_late_work_does_not_turn_a_refusal_into_a_write():
    found = explored(Busy())
    assert not [one for one in found.steps if one.path.endswith("/lend")]
    assert found.missed["POST /books/*/lend"] == "it was refused: The library is closed."


class Counting(Club):
    """A loan does nothing, and leads to a page that notes its visitor."""

    def respond(self, request):
        if request.target == "/thanks":
            self.db.execute("INSERT INTO fines (amount) VALUES (0)")
            return Response(200, b"<p>Thanks</p>", "text/html")
        if request.target.endswith("/lend"):
            return Response(303, headers={"location": "/thanks"})
        return super().respond(request)


def test_the_work_of_the_next_page_is_not_that_of_the_form():
    assert not [one for one in explored(Counting()).steps if one.path.endswith("/lend") and one.changes_data]


class Fragile(Club):
    """A second loan takes the whole site down."""

    def respond(self, request):
        if self.db.execute("SELECT count(*) FROM loans").fetchone()[0] > 1:
            return Response(500)
        return super().respond(request)


def test_a_second_persons_write_that_spoils_the_site_is_undone():
    found = explored(Fragile())
    assert "POST /books/1/lend" not in writes_of(found, "person-2")
    assert "POST /books/2/drop" in writes_of(found)


def test_it_keeps_to_its_bound(monkeypatch):
    monkeypatch.setattr(trail, "REQUESTS", 30)
    assert explored(Club()).requests <= 40  # one that has begun follows its redirects


def takes(**properties):
    schema = {
        "required": [*properties],
        "properties": {name: {"type": kind} for name, kind in properties.items()},
    }
    return {"requestBody": {"content": {"application/json": {"schema": schema}}}}


class Api(Club):
    """The same tables behind JSON, with ids that nobody could guess."""

    account = takes(username="string", password="string")
    paths = {
        "/loans": {"post": takes(book_id="integer")},
        "/books/{id}": {"delete": {}, "patch": takes(title="string")},
        "/books": {"post": takes(title="string", cover_url="string")},
        "/fines": {"post": takes(amount="integer")},
        "/register": {"post": account},
        "/login": {"post": account},
    }

    def respond(self, request):
        status, value = self.perform(request, json.loads(request.body or "{}"))
        return Response(status, json.dumps(value).encode())

    def perform(self, request, sent):
        run, line = self.db.execute, f"{request.method} {request.target}"
        if line == "GET /openapi.json":
            return 200, {"paths": self.paths}
        if line == "POST /register":
            return 201, {"id": run("INSERT INTO members (name) VALUES (?)", [sent["username"]]).lastrowid}
        if line == "POST /login":
            return 200, {"token": "opaque"}
        if request.headers.get("authorization") != "Bearer opaque":
            return 401, {}
        if line == "POST /books":
            number = 7000 + run("SELECT count(*) FROM books").fetchone()[0]
            run(
                "INSERT INTO books (id, title, cover_url) VALUES (?, ?, ?)",
                [number, sent["title"], sent["cover_url"]],
            )
            return 201, {"data": {"id": number}}
        if line == "POST /loans" and sent["book_id"] == 7000:
            return 201, {"id": run("INSERT INTO loans (book) VALUES (7000)").lastrowid}
        if line == "PATCH /books/7000":
            return 200, run("UPDATE books SET title = ?", [sent["title"]]).rowcount
        if line == "DELETE /books/7000":
            return 200, run("DELETE FROM books WHERE id = 7000").rowcount
        return (403, {"message": "Only for staff"}) if line == "POST /fines" else (404, {})


def test_an_api_gets_its_token_and_the_ids_of_earlier_answers():
    found = explored(copy := Api())
    assert writes_of(found) == [
        "POST /register", "POST /login", "POST /books", "PATCH /books/7000", "POST /loans",
        "DELETE /books/7000",
    ]  # fmt: skip
    assert ([*found.missed], len(found.routes), found.obstacle) == (["POST /fines"], 7, "")
    assert all(".invalid" in line for line in copy.sent if line.startswith("POST /books "))


class Bank(Api):
    """Its accounts hold money, and only one can be opened."""

    paths = {"/accounts": {"post": takes(amount="integer")}, **Api.paths}

    def perform(self, request, sent):
        if request.target != "/accounts":
            return super().perform(request, sent)
        if self.db.execute("SELECT 1 FROM fines").fetchone():
            return 409, {}
        return 201, {"id": self.db.execute("INSERT INTO fines (amount) VALUES (5)").lastrowid}


def test_accounts_that_take_no_password_are_ordinary_data():
    steps = [one for one in explored(Bank()).steps if one.path == "/accounts"]
    assert [(one.sender, one.response.status) for one in steps] == [("person-1", 201), ("person-2", 409)]
    assert all("authorization" in one.headers for one in steps)


def test_an_api_gets_a_given_login_without_a_sign_up():
    writes = writes_of(explored(Api(), [Account("ada", "ada", "right")]))
    assert writes[:2] == ["POST /login", "POST /books"]


class Wiki(Club):
    """It has tables, and keeps its pages in files."""

    def respond(self, request):
        self.saved = request.target == "/save"
        return Response(
            200, b"<form method=post action=/save><textarea name=text></textarea></form>", "text/html"
        )

    async def changes(self, after_a_write):
        return (
            [Change("web", "/data/home.md", "file", "", "old", "new")] if after_a_write and self.saved else []
        )


def test_a_write_to_a_file_counts_beside_a_database():
    assert writes_of(explored(Wiki())) == ["POST /save"]


class Surveys(Club):
    """Each survey has its own questions, and all store their answers alike."""

    def __init__(self, *surveys, closed=0):
        super().__init__()
        self.surveys, self.closed = dict(enumerate(surveys, 1)), closed

    def respond(self, request):
        number = int(re.sub(r"\D", "", request.target) or 0)
        if request.method == "GET":
            return Response(200, self.page(number).encode(), "text/html")
        if number == self.closed:
            return Response(403)
        self.db.execute("INSERT INTO fines (amount) VALUES (?)", [number])
        return Response(303, headers={"location": "/"})

    def page(self, number):
        if number:
            return self.form(number)
        return "".join(f"<a href=/survey/{number}/>Answer</a>" for number in self.surveys)

    def form(self, number):
        fields = "".join(f"<input name={field}>" for field in self.surveys[number])
        return f"<form method=post action=/survey/{number}/>{fields}</form>"


class SurveysOnOnePage(Surveys):
    def page(self, number):
        return "".join(map(self.form, self.surveys))


NUMBERED = ["question_1", "question_2"], ["question_3"], ["question_4", "question_5"]
NAMED = ["town"], ["bird"], ["weather"]
TICKED = ["town"], ["town", "'rain' type=checkbox"], ["town", "'snow' type=checkbox"]


@pytest.mark.parametrize("site", [Surveys, SurveysOnOnePage])
@pytest.mark.parametrize("surveys", [NUMBERED, NAMED, TICKED])
def test_each_form_of_a_route_is_sent(site, surveys):
    found = explored(site(*surveys))
    assert sorted(writes_of(found)) == ["POST /survey/1/", "POST /survey/2/", "POST /survey/3/"]
    assert not found.missed


def test_one_form_of_a_route_does_not_hide_the_refusal_of_another():
    found = explored(Surveys(*NUMBERED, closed=2))
    assert found.missed == {"POST /survey/*/ with question_3": "it was refused with 403"}


@pytest.mark.parametrize("site", [Surveys, SurveysOnOnePage])
def test_the_forms_of_a_route_beyond_the_bound_are_not_reached(site):
    found = explored(site(*([f"question_{number}"] for number in range(30))))
    assert len(writes_of(found)) == 6
    assert found.missed == {"POST /survey/*/ with other fields": "only 6 forms of its kind are tried"}


def test_pages_with_the_same_form_are_not_all_read():
    found = explored(copy := Surveys(*[["town"]] * 30))
    assert (len(writes_of(found)), found.missed) == (1, {})
    assert len({line for line in copy.sent if line.startswith("GET /survey/")}) <= 4


class GrowingSurvey(Surveys):
    """Each answer adds a row to its form."""

    def form(self, number):
        rows = self.db.execute("SELECT count(*) FROM fines").fetchone()[0]
        self.surveys[number] = [f"row-{row}" for row in range(rows + 1)]
        return super().form(number)


def test_a_form_that_gains_rows_is_still_the_same():
    found = explored(GrowingSurvey([]))
    assert (writes_of(found), found.missed) == (["POST /survey/1/"], {})
