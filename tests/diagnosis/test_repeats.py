"""No name clears a request that does its work again."""

import pytest
from msgspec.structs import replace
from paper_system import PaperSystem

from polyarch.diagnosis.checks.repairs import is_gone
from polyarch.diagnosis.checks.writes.kinds import repeats
from polyarch.diagnosis.findings.baseline import is_new, judged
from polyarch.diagnosis.findings.merging import ranked
from polyarch.diagnosis.findings.request_names import is_listed


def verdict(serve, line, fields=None, once=(), **headers):
    system = PaperSystem(lambda *asked: serve(*asked) if asked[1] != "/" else order(asked[0]), once=once)
    system.show("POST /")
    write = system.show(line, fields, **headers)
    return system.test().record.verdict(write.name, *repeats.KIND.decides)


def repeated(serve):
    system = PaperSystem(serve)
    system.show("POST /gifts")
    return system.test().record


def gives(**row):
    return lambda system, *_: system.write("gifts", **row)


def raises_the_balance(system, *_):
    system.write("purses", "ada", balance=20 + sum(row["balance"] for row in system.table("purses")))


@pytest.mark.parametrize("serve", [gives(worth=12.5), gives(amount=5), raises_the_balance])
def test_a_repeat_that_moves_an_amount_is_a_warning_and_misses_its_target(serve):
    found = replace(repeated(serve), is_gate=True)
    (warning,) = found.findings
    assert (warning.kind, warning.severity, found.fails_for(warning)) == ("twice", "warning", False)
    assert found.verdict("POST /gifts", "twice") == "again"
    assert judged(["twice=0"], found.findings)[0].met is False
    assert not is_new(warning, False, replace(found, findings=()))
    assert is_gone(replace(warning, cause="retry", severity="error"), found)
    assert not is_gone(warning, found)


def test_that_warning_neither_hides_nor_accepts_an_error():
    found = repeated(gives(amount=5))
    (warning,) = found.findings
    at_a_call = replace(warning, cause="retry", severity="error")
    under_load = replace(at_a_call, cause="totals", call="", request="", damage=())
    assert ranked([warning, at_a_call]) == (at_a_call,)
    assert ranked([warning, under_load]) == (under_load, warning)
    assert is_new(at_a_call, False, found)
    assert is_new(under_load, False, found)


@pytest.mark.parametrize("serve", [gives(text="hello"), gives(price_id=5)])
def test_a_second_post_is_no_warning(serve):
    assert repeated(serve).findings == ()


def order(system):
    system.write("orders", "7", state="new", version=1)


def ships_to(table):
    return lambda system, *_: [
        system.write("orders", "7", state="paid", version=1),
        system.write(table, of=7),
    ]


@pytest.mark.parametrize(
    ("table", "wanted"), [("shipments", "found"), ("deliveries", "found"), ("audit_log", "open")]
)
def test_the_name_of_a_table_at_most_withholds_a_finding(table, wanted):
    assert verdict(ships_to(table), "POST /orders/7/confirm") == wanted


@pytest.mark.parametrize(
    "serve",
    [
        ships_to("history"),
        lambda system, *_: system.write(
            "orders", "7", state="new", version=system.table("orders")[0]["version"] + 1
        ),
        lambda system, *_: system.write(
            "totals", "ada", n=5 + sum(row["n"] for row in system.table("totals"))
        ),
        lambda system, *_: system.write("refunds", cents=5) or (409 if system.table("refunds")[1:] else 200),
        lambda system, *_: system.write(
            "orders", "7", state=system.table("orders")[0]["state"][::-1], version=1
        ),
    ],
    ids=["history", "version", "upsert", "refused", "toggle"],
)
@pytest.mark.parametrize("line", ["POST /refunds", "GET /refunds?now=1"])
def test_work_that_is_done_again_is_a_finding_if_the_user_says_once(serve, line):
    assert verdict(serve, line, {"password": "secret"}) == "again"
    assert verdict(serve, line, once=(line.partition("?")[0],)) == "found"


@pytest.mark.parametrize(
    ("line", "fields", "headers"),
    [
        ("POST /credits/evt_81", {}, {}),
        ("POST /credits?beleg=evt_81", {}, {}),
        ("POST /credits", {"data": {"beleg": "evt_81"}}, {}),
        ("POST /credits", {}, {"beleg": "evt_81"}),
    ],
)
def test_an_id_that_is_stored_only_once_says_once(line, fields, headers):
    def serve(system, *_, **reference):
        system.write("seen", "evt_81", id="evt_81")
        system.write("credits", cents=700, **reference)

    fields = {**fields, "cents": 700}
    assert verdict(serve, line, fields, **headers) == "found"
    assert verdict(lambda *asked: serve(*asked, basket="evt_81"), line, fields, **headers) == "again"


@pytest.mark.parametrize("entry", ["*", "{id}", ":id", "<int:id>", "7"])
def test_once_takes_the_usual_placeholders(entry):
    assert is_listed("POST /orders/7/pay/?next=/ (2)", [f"POST /orders/{entry}/pay"])
    assert not is_listed("POST /orders/7/payments", [f"POST /orders/{entry}/pay"])
