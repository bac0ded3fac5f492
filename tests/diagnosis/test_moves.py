"""``--as`` finds each cause, blames no sound twin, and says yes only with evidence."""

import itertools
import secrets
from pathlib import Path

import paper_moves
import pytest
from msgspec.structs import replace
from paper_moves import PaperMoves

import polyarch as pa
from polyarch.core import Request, Response
from polyarch.diagnosis.checks.architectures.crossing import Crossed
from polyarch.diagnosis.checks.architectures.http_caching import Reuse, reuse_of
from polyarch.diagnosis.checks.architectures.move import all_moves
from polyarch.diagnosis.copy.observing.visible import page_of, with_embedded_json
from polyarch.diagnosis.findings.baseline_of_rows import beside, is_ruled_out
from polyarch.diagnosis.findings.record import Diagnosis
from polyarch.experiment.errors import BadUse
from polyarch.own_systems.instruments.feeds.feed import Change
from polyarch.own_systems.journeys.recording.substitutes import substitutes

AROUND_A_WRITE = "GET /note", "POST /note", "GET /note"
BOTH = pytest.mark.parametrize("move", ["replicas", "functions"])


def causes(verdict):
    return [(finding.cause, *finding.pages) for finding in verdict.findings]


def notes(request):
    if request.line == "POST /note":
        request.rows.append("heron")
    return " ".join(["notes", *(row for row in request.rows if row == "heron")])


def keeping(place, path):
    def handle(request):
        if request.line == "POST /note":
            getattr(request, place)[path] = "heron"
        return getattr(request, place).get(path, 404)

    return handle


def caching(*, tells_all=False, control="no-store"):
    def handle(request):
        request.out["cache-control"] = control
        if request.line == "POST /note":
            for memory in request.everywhere if tells_all else [request.memory]:
                memory.clear()
        text = request.memory.setdefault("page", notes(request))
        if request.line == "POST /copy":
            request.rows.append(text)
            return "copied"
        return text

    return handle


@BOTH
@pytest.mark.parametrize(
    ("place", "path", "because"),
    [
        ("memory", "note", "state lives in one process"),
        ("files", "/tmp/note", "files lie in /tmp"),
        ("mounted", "/app/media/a/note", "files lie in /app/media"),
    ],
)
def test_the_place_of_local_state_is_found(move, place, path, because):
    row = PaperMoves(keeping(place, path), *AROUND_A_WRITE).verdict(move).record
    assert (row.works, row.because) == ("no", because)


@BOTH
def test_only_a_volume_that_is_needed_is_named(move):
    row = PaperMoves(keeping("mounted", "/data/note"), *AROUND_A_WRITE).verdict(move).record
    assert (row.works, row.shared) == ("if", ("/data",))
    assert row.because == "all instances share the volume /data, which GET /note needs"
    unread = PaperMoves(keeping("mounted", "/data/note"), "POST /note", "POST /note").verdict(move).record
    assert (unread.works, unread.shared) == ("yes", ())


@BOTH
def test_a_page_may_name_its_instance_but_not_sign_with_its_own_key(move):
    def handle(request):
        key = request.memory.setdefault("key", f"session={secrets.token_hex(8)}")
        if request.line == "POST /login":
            request.cookies.append(key)
        is_refused = request.line == "GET /me" and request.headers.get("cookie") != key
        return 401 if is_refused else f"served by web-{request.instance}"

    verdict = PaperMoves(handle, "GET /about", "POST /login", "GET /me").verdict(move)
    assert causes(verdict) == [("logins-in-memory", "GET /me")]
    assert "hides any further cause in GET /me" in verdict.record.gaps[0]


def test_an_outdated_copy_breaks_replicas_and_warm_functions():
    paper = PaperMoves(caching(), *AROUND_A_WRITE)
    replicas, functions = paper.verdict("replicas"), paper.verdict("functions", includes=True)
    assert causes(replicas) == [("stale-copy", "GET /note")]
    assert functions.record.works == "no"


@pytest.mark.parametrize(("is_cached", "works"), [(True, "no"), (False, "yes")])
def test_an_outdated_order_breaks_replicas(is_cached, works):
    def handle(request):
        if request.line == "POST /note":
            request.rows.append("reversed")
            return request.memory.clear()
        ranking = "<li>bob<li>ada" if request.rows else "<li>ada<li>bob"
        return request.memory.setdefault("ranking", ranking) if is_cached else ranking

    assert PaperMoves(handle, *AROUND_A_WRITE).verdict("replicas").record.works == works


def test_a_write_that_starts_from_an_outdated_copy_shows_in_its_rows():
    verdict = PaperMoves(caching(), "GET /note", "POST /note", "POST /copy").verdict("replicas")
    assert causes(verdict) == [("stale-copy", "POST /copy")]


@pytest.mark.parametrize("sound", [{"tells_all": True}, {"control": "max-age=5"}])
def test_a_cache_may_be_invalidated_or_as_old_as_it_says(sound):
    paper = PaperMoves(caching(**sound), "POST /copy", *AROUND_A_WRITE)
    assert paper.verdict("replicas").record.works == "yes"


@pytest.mark.parametrize(
    ("move", "cause"), [("replicas", "both-do-the-job"), ("functions", "work-after-the-answer")]
)
def test_work_after_the_answer(move, cause):
    paper = PaperMoves(notes, "POST /note", job=lambda rows: ["mail"])
    assert causes(paper.verdict(move)) == [(cause, "POST /note")]


def test_rows_that_vary_by_chance_are_not_blamed():
    rows = itertools.chain([1, 1, 1, 1, 2, 2, 2, 2], itertools.cycle([1, 2]))

    def handle(request):
        request.rows += ["link"] * next(rows)

    verdict = PaperMoves(handle, "POST /room").verdict("replicas")
    assert verdict.record.works == "yes", [finding.evidence for finding in verdict.findings]


def test_ids_that_are_handed_out_in_a_random_order_are_not_blamed():
    parents = itertools.cycle([3, 7])

    def handle(request):
        parent = 5 if len(request.everywhere) > 1 else next(parents)
        children = ({"id": child, "parent": parent} for child in range(3, 8) if child != parent)
        request.rows += [{"id": 2, "parent": 1}, {"id": parent, "parent": 2}, *children]

    verdict = PaperMoves(handle, "POST /room").verdict("replicas")
    assert verdict.record.works == "yes", [finding.evidence for finding in verdict.findings]


def test_a_program_whose_clock_has_not_moved_gets_no_plain_yes(monkeypatch):
    monkeypatch.setattr(PaperMoves, "unmoved", [("web", "shop is written in Go")])
    for name in "replicas", "functions":
        row = PaperMoves(notes, "GET /note").verdict(name).record
        assert (row.works, row.because) == ("if", "web has no timer slower than 6 s")


def test_timers():
    paper = PaperMoves(notes, "GET /note", timer=lambda instance: ["digest"])
    assert paper.verdict("replicas").record.because == "a timer runs in each instance"
    assert paper.verdict("functions").record.because == "a timer never runs"
    with_a_leader = PaperMoves(notes, "GET /note", timer=lambda instance: [] if instance else ["digest"])
    assert with_a_leader.verdict("replicas").record.works == "yes"


@pytest.mark.parametrize(("rows", "found"), [(3, []), (6, [("both-start",)])])
def test_both_may_fill_an_empty_database(rows, found):
    paper = PaperMoves(notes, "GET /note")
    paper.known.beginning = {("db", "plans"): 3}
    paper.together = {("db", "plans"): rows}
    assert causes(paper.verdict("replicas")) == found


# -- cdn ---------------------------------------------------------------------------------------------------


def greeting(header, **out):
    def handle(request):
        if request.line == "POST /login":
            request.cookies.append("session=0123456789")
        request.out = {name.replace("_", "-"): value for name, value in out.items()}
        return f"{secrets.token_hex(4)} {'friend' if header in request.headers else 'stranger'}"

    return handle


@pytest.mark.parametrize("header", ["cookie", "accept-language"])
@pytest.mark.parametrize("journey", [("POST /login", "GET /home"), ("GET /home", "POST /login", "POST /x")])
def test_a_stored_page_must_vary_by_what_it_depends_on(header, journey):
    def verdict(**out):
        return PaperMoves(greeting(header, **out), *journey).verdict("cdn")

    assert causes(verdict(cache_control="max-age=9")) == [(f"shared {header}", "GET /home")]
    assert [finding.severity for finding in verdict().findings] == ["warning"]
    assert not verdict(cache_control="max-age=9", vary=header.title()).findings
    assert not verdict(cache_control="private, max-age=9").findings


@pytest.mark.parametrize(
    ("headers", "works", "because"),
    [
        ({"cache_control": "max-age=9", "vary": "Cookie"}, "if", "the CDN obeys Vary: Cookie for GET /home"),
        ({}, "if", "the CDN adds no lifetime of its own"),
        ({"cache_control": "private", "vary": "Cookie"}, "yes", "0 of 1 page may be cached"),
    ],
)
def test_a_personal_page_that_a_cdn_may_store_is_a_condition(headers, works, because):
    row = PaperMoves(greeting("cookie", **headers), "POST /login", "GET /home").verdict("cdn").record
    assert (row.works, row.because) == (works, because)


def test_an_undecided_race_leaves_the_verdict_open():
    paper = PaperMoves(lambda request: request.rows.append("a"), "POST /note")
    paper.crossed = Crossed(1, (), ["POST /note"])
    assert paper.verdict("replicas").record.works == "unknown"


@BOTH
@pytest.mark.parametrize(("store", "works"), [("web", "no"), ("db", "if")])
def test_sqlite_that_the_journey_writes_to_cannot_be_shared(move, store, works, monkeypatch):
    monkeypatch.setattr(paper_moves, "Change", lambda _, *rest: Change(store, *rest))
    paper = PaperMoves(lambda request: request.rows.append("a"), "POST /note")
    paper.known.databases = ["app.db"]
    row = paper.verdict(move).record
    assert row.works == works
    assert row.because.endswith("SQLite (app.db)")


def test_only_a_page_that_is_the_same_for_a_stranger_is_proposed():
    def handle(request):
        if request.line == "POST /login":
            request.cookies.append(f"session={secrets.token_hex(8)}")
        return request.headers.get("cookie", "none") if request.line == "GET /key" else "welcome"

    row = PaperMoves(handle, "POST /login", "GET /key", "GET /home").verdict("cdn").record
    assert row.remarks[0].endswith(": GET /home.")


def test_the_data_from_which_a_browser_builds_a_page_counts():
    page = b'<script>x</script><script id="data" type="application/json">{"cart": ["tea"]}</script>'
    response = Response(200, page, "text/html")
    assert with_embedded_json(page_of("GET /", "", response), response).words == ("cart=tea",)


@pytest.mark.parametrize("header", ["cf-ipcountry", "cloudfront-viewer-country", "user-agent"])
def test_a_stored_page_must_vary_by_the_device_and_the_country(header):
    def verdict(**out):
        return PaperMoves(greeting(header, cache_control="max-age=9", **out), "GET /home").verdict("cdn")

    assert causes(verdict()) == [(f"shared {header}", "GET /home")]
    assert not verdict(vary=header).findings


@pytest.mark.parametrize(
    ("header", "works"), [("x-member", "no"), ("x-timezone", "no"), ("x-ratelimit-limit", "yes")]
)
def test_a_header_can_leak_too(header, works):
    def handle(request):
        request.out = {"cache-control": "public", header: "ada" if "cookie" in request.headers else "nobody"}
        request.cookies += ["session=0123456789"] * (request.line == "POST /login")

    assert PaperMoves(handle, "POST /login", "GET /home").verdict("cdn").record.works == works


def test_a_script_can_leak_too():
    def handle(request):
        return f"Shop<script>{greeting('cookie', cache_control='public')(request)}</script>"

    assert PaperMoves(handle, "POST /login", "GET /home").verdict("cdn").record.works == "no"


@pytest.mark.parametrize(("value", "works"), [(secrets.token_hex, "no"), (lambda: "dark", "if")])
def test_a_stored_cookie_must_be_the_same_for_all(value, works):
    def handle(request):
        request.out, request.cookies = {"cache-control": "public", "vary": "cookie"}, [f"a={value()}"]

    assert PaperMoves(handle, "GET /home").verdict("cdn").record.works == works


@pytest.mark.parametrize(
    ("sent", "status", "headers", "reuse"),
    [
        ({}, 200, {}, Reuse.UNSTATED),
        ({}, 302, {}, Reuse.NEVER),
        ({}, 302, {"cache-control": 'Max-Age="5"'}, Reuse.INVITED),
        ({}, 200, {"cache-control": "max-age=5, s-maxage=0"}, Reuse.NEVER),
        ({}, 200, {"cache-control": "no-cache, max-age=5"}, Reuse.NEVER),
        ({}, 200, {"cache-control": 'private="set-cookie", max-age=5'}, Reuse.INVITED),
        ({}, 200, {"cache-control": "max-age=5", "vary": "*"}, Reuse.NEVER),
        ({}, 200, {"cache-control": "no-cache", "surrogate-control": "max-age=9"}, Reuse.INVITED),
        ({}, 200, {"cache-control": "private", "surrogate-control": "max-age=9"}, Reuse.NEVER),
        ({}, 200, {"expires": "0"}, Reuse.NEVER),
        ({}, 200, {"expires": "Thu, 31 Dec 2037 23:55:55 GMT"}, Reuse.INVITED),
        ({"authorization": "x"}, 200, {"cache-control": "max-age=5"}, Reuse.NEVER),
        ({"authorization": "x"}, 200, {"cache-control": "s-maxage=5"}, Reuse.INVITED),
    ],
)
def test_what_a_shared_cache_may_store(sent, status, headers, reuse):
    assert reuse_of(Request("GET", "/", b"", sent), Response(status, headers=headers)) is reuse


# -- yes needs evidence ------------------------------------------------------------------------------------


def test_a_step_that_cannot_be_repeated_clears_nothing():
    uses = itertools.count()
    row = PaperMoves(lambda request: 410 if next(uses) else 200, "POST /once").verdict("replicas").record
    assert (row.works, row.because) == ("unknown", "even the unchanged system does not repeat POST /once")


def test_an_incomplete_observation_clears_nothing():
    paper = PaperMoves(notes, *AROUND_A_WRITE)
    paper.gap = "it needs a sealed host"
    assert paper.verdict("functions").record.works == "unknown"


def test_data_that_cannot_be_read_clears_nothing():
    paper = PaperMoves(notes, *AROUND_A_WRITE)
    paper.known.context = replace(paper.known.context, hidden={"db": "no password"})
    assert paper.verdict("functions").record.works == "unknown"


def record(handle, *lines):
    verdict = PaperMoves(handle, *lines).verdict("functions")
    return Diagnosis(
        system="", front="", requests=(), parts=(), run=None, moves=(verdict.record,), compared=lines,
        findings=tuple(verdict.findings),
    )  # fmt: skip


def test_a_baseline_accepts_a_cause_only_for_its_pages():
    old = record(keeping("memory", "note"), *AROUND_A_WRITE)
    wider = record(keeping("memory", "note"), *AROUND_A_WRITE, "GET /other")
    elsewhere = record(keeping("files", "/tmp/note"), *AROUND_A_WRITE)
    assert [beside(now, old).findings[0].new for now in (old, wider, elsewhere)] == [False, True, True]
    assert "GET /note was compared" in beside(record(notes, "POST /note"), old).undecided[0]
    assert is_ruled_out(old.findings[0], record(notes, *AROUND_A_WRITE))
    assert not is_ruled_out(old.findings[0], record(notes, "POST /note"))
    assert not is_ruled_out(old.findings[0], elsewhere)


@pytest.mark.parametrize("options", [{"as_": "replica"}, {"as_": " ,"}, {"as_": "cdn", "all": True}])
def test_bad_use_is_refused_before_anything_starts(tmp_path, options):
    (tmp_path / "Procfile").write_text("web: false\n")
    with pytest.raises(BadUse, match=r"^as\b"):
        pa.break_(tmp_path, on="local", **options)


def test_a_token_follows_its_object_in_a_list_of_another_order():
    def page(**tokens):
        link = '<a href="/admin/post.php?post={}&amp;action=trash&amp;nonce={}">Trash</a>'
        return Response(200, "".join(link.format(*pair) for pair in tokens.items()).encode())

    found = substitutes(page(a="11111111", b="22222222"), page(b="44444444", a="33333333"))
    assert found == {"11111111": "33333333", "22222222": "44444444"}


@pytest.mark.parametrize(("handle", "works"), [(notes, "yes"), (keeping("memory", "note"), "no")])
def test_the_check_in_the_guide_to_the_architecture_works(monkeypatch, handle, works):
    guide = Path(__file__).parents[2].joinpath("docs/ARCHITECTURE.md").read_text()
    exec(guide.partition("## Adding a check")[2].split("```")[1].removeprefix("python"), names := {})
    monkeypatch.setitem(all_moves(), "restarts", names["MOVE"])
    assert PaperMoves(handle, "POST /note", "GET /note").verdict("restarts").record.works == works
