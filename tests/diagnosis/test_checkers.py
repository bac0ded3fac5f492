"""The checkers, on observations that are written out here."""

import json

import pytest
from msgspec.structs import replace

from polyarch.diagnosis.checks.writes.calls.stories import clauses
from polyarch.diagnosis.oracle.aims import Aim, Call
from polyarch.diagnosis.oracle.checkers.accounting import account
from polyarch.diagnosis.oracle.checkers.loads import LoadChecker, why_incomparable
from polyarch.diagnosis.oracle.checkers.races import judge_race, repeated_work
from polyarch.diagnosis.oracle.checkers.totals import Rates, Step
from polyarch.diagnosis.oracle.checkers.work import judge
from polyarch.diagnosis.oracle.observation import Answer, Context, Http, Observation, Timed
from polyarch.diagnosis.oracle.outages import LiveOutage, Observed
from polyarch.diagnosis.oracle.usual.facts import Place, facts_of
from polyarch.diagnosis.oracle.usual.requests import Usual
from polyarch.own_systems.instruments.feeds.feed import WAITING, Change

CALLS = ["INSERT INTO orders", "UPDATE users", "UPDATE orders"]


def new(table, **row):
    return Change("db", table, "row", str(row["id"]), None, json.dumps(row))


def update(table, key=1, **pairs):
    before, after = (json.dumps({name: pair[at] for name, pair in pairs.items()}) for at in (0, 1))
    return Change("db", table, "row", str(key), before, after)


def order(status, number=9):
    return new("orders", id=number, status=status, at=1_800_000_000 + number // 5)


def debit(amount=5, column="credit"):
    return update("users", **{column: (100, 100 - amount)})


def seen(*changes, told="accepted", calls=CALLS, struck=1, callee="db", http=None):
    made = [Call("POST /", "web", callee, name, calls[: at + 1].count(name)) for at, name in enumerate(calls)]
    return Observation(
        aims=tuple(Aim(call, "mute") for call in made[struck : struck + 1]), changes=changes,
        answers=(Answer("POST /", told, seconds=1.0),),
        calls=tuple(Timed(c, at / 9, at / 9, struck=at == struck, http=http) for at, c in enumerate(made)),
    )  # fmt: skip


def usual(sample=lambda n: seen(order("paid", n), debit()), **context):
    known = Context(products={"web": "", "bank": "", "db": "PostgreSQL"}, feeds=("db",), **context)
    return Usual(known, [sample(n) for n in (2, 3, 4)])


@pytest.mark.parametrize(
    ("observed", "outcome", "unknown"),
    [
        (seen(order("paid"), debit(), told="error"), "once", ""),
        (seen(order("paid"), debit(), told="none"), "stuck", ""),
        (seen(told="error"), "nothing", ""),
        (seen(), "lost", ""),
        (seen(order("paid"), debit(10)), "twice", ""),
        (seen(order("pending"), told="error", calls=CALLS[:2]), "partial", ""),
        (seen(order("failed"), debit(), told="error"), "partial", ""),
        (seen(new("errors", id=1), debit(), told="error"), "partial", ""),
        (seen(order("cancelled"), told="error"), "nothing", ""),
        (seen(order("cancelled")), "unclear", "lost partial"),
        (seen(order("failed", 8), order("paid"), debit()), "unclear", "twice"),
        (seen(new("avoirs", id=1, amount=5), debit(), told="error"), "unclear", "lost partial twice"),
        (seen(order("new"), Change("db", "jobs", WAITING, after="{}")), "late", "lost partial twice"),
    ],
)
def test_the_outcome_follows_from_the_rows_and_the_answer(observed, outcome, unknown):
    found = judge(usual(), observed)
    assert (found.outcome, sorted(found.unknown)) == (outcome, unknown.split())


@pytest.mark.parametrize("column", ["tokens", "attempts", "duration", "version", "user_id", "secret"])
def test_a_double_debit_is_found_under_any_name(column):
    assert judge(usual(lambda _: seen(debit(5, column))), seen(debit(10, column))).outcome == "twice"


def test_the_printed_entry_of_ignore_settles_a_doubt_but_hides_no_debit():
    observed = order_with_its_line("cancelled", told="error")
    (doubt,) = judge(usual(lambda _: order_with_its_line("paid", debit())), observed).doubts
    settled = usual(ignored=(doubt.ignore,))
    assert doubt.ignore == "orders.status=cancelled"
    assert judge(settled, seen(order("cancelled"), told="error")).doubts == ()
    assert judge(settled, seen(order("cancelled"), debit(), told="error")).outcome == "partial"


def order_with_its_line(status, *more, told="accepted", begin="BEGIN"):
    calls = [begin, "INSERT INTO orders", "INSERT INTO lines", "COMMIT", "UPDATE users", "UPDATE orders"]
    return seen(order(status), new("lines", id=1, item="tea"), *more, told=told, calls=calls, struck=4)


@pytest.mark.parametrize(
    ("begin", "more", "outcome"),
    [("BEGIN", (), "unclear"), ("BEGIN", (debit(),), "partial"), ("SELECT FROM users", (), "partial")],
    ids=["its own lines", "a debit stays", "another transaction"],
)
def test_what_a_cancelled_order_may_keep(begin, more, outcome):
    paid = usual(lambda _: order_with_its_line("paid", debit(), begin=begin))
    assert judge(paid, order_with_its_line("cancelled", *more, told="error", begin=begin)).outcome == outcome


def test_rows_are_compared_and_not_sums():
    def transfer(to):
        return seen(update("accounts", 1, balance=(50, 45)), update("accounts", to, balance=(50, 55)))

    assert judge(usual(lambda _: transfer(2)), transfer(3)).outcome == "partial"


def test_a_replaced_text_or_date_is_work_but_a_timestamp_is_not():
    def renewal(until, mail="c@d.org"):
        touched = update("log", at=("2027-01-01 10:00:00", "2027-01-01 10:00:01"))
        return seen(
            update("users", email=("a@b.org", mail)), update("plans", until=("2027-01-01", until)), touched
        )

    learned = usual(lambda n: renewal("2027-01-31", f"{n}@d.org"))
    assert {place.table for place in learned.effect.places} == {"users", "plans"}
    outcomes = [judge(learned, renewal(day)).outcome for day in ("2027-01-01", "2027-01-31", "2027-03-02")]
    assert outcomes == ["partial", "once", "twice"]


def test_a_random_value_is_not_compared():
    learned = usual(lambda n: seen(new("posts", id=n, tag="abcde"[n])))
    assert judge(learned, seen(new("posts", id=9, tag="pink"))).outcome == "once"


def test_work_that_was_undone_and_leaves_a_new_tag_is_not_blamed():
    learned = usual(lambda n: seen(update("orders", left=(5, 4), etag=("a", f"b{n}"))))
    assert judge(learned, seen(update("orders", etag=("a", "c")), told="error")).outcome == "unclear"


@pytest.mark.parametrize("pair", [("$1,002.50", "$997.50"), ("$2.00", "-$3.00"), ("7.25", "2.25")])
def test_money_in_a_text_is_a_number(pair):
    (fact,) = facts_of([update("t", cash=pair)], (), ())
    assert (fact.kind.verb, fact.amount) == ("fall", 5)


@pytest.mark.parametrize(
    ("name", "http", "outcome"),
    [
        ("POST /pay", Http("a", status=201), "twice"),
        ("POST /pay", Http("a", key="k", status=201), "once"),
        ("PUT /pay", Http("a", status=200), "once"),
        ("POST /pay", Http("a", may_have_key=True, status=201), "unclear"),
        ("POST /quote", Http("a", status=200, reply="the same"), "unclear"),
        ("TLS message", None, "unclear"),
    ],
)
def test_a_write_to_a_service_without_a_readable_store_is_work(name, http, outcome):
    learned = usual(lambda _: seen(calls=[name], callee="bank", http=http))
    assert judge(learned, seen(calls=[name, name], struck=0, callee="bank", http=http)).outcome == outcome


@pytest.mark.parametrize(
    ("calls", "context", "states"),
    [
        (["UPDATE public.plans", "UPDATE users"], {}, "hidden compared"),
        (["UPDATE Plan"], {"ignored": ("Plan",)}, "ignored"),
        (["UPDATE plans"], {"ignored": ("plans.seen_at",)}, "ignored"),
        (["INSERT INTO jobs", "DELETE FROM jobs", "COMMIT of DELETE FROM jobs"], {}, "compared compared"),
        (["UPDATE users"], {"background": (debit(),)}, "hidden"),
        (["UPDATE users"], {"hidden": {"db users": "it is large"}}, "hidden"),
        ([], {"idle": (("web", "db", "UPDATE users"),)}, "hidden"),
    ],
)
def test_every_write_is_accounted_for(calls, context, states):
    assert [
        one.state for one in account(usual(lambda _: seen(debit(), calls=calls), **context))
    ] == states.split()


def test_a_write_that_changes_nothing_readable_is_a_gap():
    assert [one.state for one in account(usual(lambda _: seen(calls=[])))] == ["hidden"]


@pytest.mark.parametrize(
    ("failed", "orders", "cost", "kinds"),
    [
        (0, 22, 110, []),
        (0, 22, 115, ["twice"]),
        (0, 21, 110, ["lost"]),
        (1, 23, 115, []),
        (1, 22, 115, ["partial"]),
    ],
)
def test_totals_lie_between_the_confirmed_and_the_attempted_requests(failed, orders, cost, kinds):
    answers = [Answer("POST /", "accepted")] * 22 + [Answer("POST /", "error")] * failed
    load = Observation(answers=(*answers,), changes=(*(order("paid", n) for n in range(orders)), debit(cost)))
    assert sorted({one.kind for one in Rates({"POST /": Step(usual(), False)}).breaches(load)}) == kinds


@pytest.mark.parametrize(("told", "kind"), [("error", "unclear"), ("accepted", "twice")])
def test_what_a_failed_request_leaves_behind_is_not_the_repeat_of_another(told, kind):
    undoing = usual(lambda n: seen(calls=["INSERT INTO orders", "DELETE FROM orders"]))
    rates = Rates({"POST /": Step(usual(), False), "POST /declined": Step(undoing, False)})
    answers = Answer("POST /", "accepted"), Answer("POST /declined", told)
    load = Observation(answers=answers, changes=(order("paid", 1), order("paid", 2), debit()))
    assert {one.kind for one in rates.breaches(load)} == {kind}


def mark(n):
    return str(10**15 + n)


@pytest.mark.parametrize(
    ("rows", "kinds"), [([0, 1], []), ([0, 1, 2], []), ([0, 0, 1], ["twice"]), ([0, 2], ["lost"])]
)
def test_under_load_a_failed_request_hides_no_lost_or_repeated_one(rows, kinds):
    learned = usual(lambda n: replace(seen(new("orders", id=n, name=mark(n))), marks=(mark(n),)))
    load = Observation(
        answers=tuple(Answer("POST /", "accepted" if n < 2 else "error", mark=mark(n)) for n in range(4)),
        changes=tuple(new("orders", id=at, name=mark(n)) for at, n in enumerate(rows)),
    )
    assert [one.kind for one in Rates({"POST /": Step(learned, False)}).breaches(load)] == kinds


@pytest.mark.parametrize(
    ("charges", "kinds"),
    [
        ([Http("a", status=200)] * 2, []),
        ([Http("a", status=200)] * 3, ["twice"]),
        ([Http("a", key, status=200) for key in "xxy"], []),
        ([Http("a", may_have_key=True, status=200)] * 3, ["unclear"]),
        ([*[Http("a", status=200)] * 2, Http("a")], ["unclear"]),
        ([Http("a", status=200)], ["unclear"]),
    ],
)
def test_under_load_the_charges_at_an_outside_host_are_counted(charges, kinds):
    def charged(http):
        return seen(calls=["POST /charges"], callee="pay.example", http=http)

    rates = Rates({"POST /": Step(usual(lambda n: charged(Http(str(n), status=200))), False)})
    load = Observation(
        answers=(Answer("POST /", "accepted"),) * 2, calls=tuple(charged(one).calls[0] for one in charges)
    )
    assert [one.kind for one in rates.breaches(load)] == kinds


def test_a_load_whose_totals_could_not_be_compared_leaves_a_doubt():
    outage = Observed("db", "db-0", "crash", LiveOutage(frozenset(), {}), recovered=False)
    loads = [seen(order("paid"), debit()), Observation(gap=why_incomparable(outage), outage=outage)]
    totals = LoadChecker(Rates({"POST /": Step(usual(), False)}), loads)
    assert not totals.doubt(usual(), [0])
    assert "did not recover" in totals.doubt(usual(), [0, 1])


def test_ignore_names_stores_tables_columns_and_keys():
    table, key = Place("db", "users"), Place("redis", "stats:*")
    assert all(table.matches(one, "views") for one in ["db", "users", "users.views", "db.users", "*.views"])
    assert all(map(key.matches, ["stats:*", "stats:7", "stat*"]))
    assert not any(table.matches(one, "views") for one in ["users.credit", "user", "redis"])


def test_the_work_of_the_page_after_a_redirection_is_not_missed_after_an_error():
    def sample(n):
        whole = seen(order("paid", n), debit(1, "views"), calls=CALLS[:2])
        return replace(whole, calls=(whole.calls[0], replace(whole.calls[1], redirected=True)))

    assert (
        judge(usual(sample), seen(order("paid"), told="error", calls=CALLS[:1], struck=0)).outcome
        == "unclear"
    )


@pytest.mark.parametrize(
    "values", [(2_000_000_000, 1_999_999_960, 1_999_999_920), [f"2027-01-01 10:{n}0:00" for n in "012"]]
)
def test_a_large_balance_and_a_short_extension_are_not_taken_for_the_clock(values):
    old, once, twice = values
    assert (
        judge(usual(lambda _: seen(update("t", n=(old, once)))), seen(update("t", n=(old, twice)))).outcome
        == "twice"
    )


def test_a_counter_that_keeps_in_step_with_the_ids_of_another_store_is_work():
    def sold(n):
        return Change("redis", "sold", "key", "", str(n - 1), str(n))

    assert judge(usual(lambda n: seen(order("paid", n), sold(n))), seen(order("paid"))).outcome == "partial"


def test_a_log_that_every_repetition_writes_hides_no_unsafe_retry():
    logs = new("log", id=1), new("log", id=2)
    once = usual(lambda n: seen(debit(), new("log", id=n)))
    retried = once.without(repeated_work(once, usual(lambda _: seen(debit(), *logs))))
    assert [judge(retried, seen(debit(n), *logs)).outcome for n in (5, 10)] == ["once", "twice"]


def test_an_expiry_that_is_set_from_the_clock_is_not_cleared():
    calls = ["UPDATE users", "UPDATE plans"]
    expiry = update("plans", until=("2027-01-31 10:00:00", "2027-01-31 10:00:01"))
    learned = usual(lambda _: seen(debit(), expiry, calls=calls))
    assert judge(learned, seen(debit(), told="error", calls=calls[:1], struck=0)).unknown == {"partial"}
    assert judge(learned, seen(debit(), told="error", calls=calls)).outcome == "once"  # in the same second


def test_two_rows_with_one_invoice_number_are_a_race():
    def invoices(*numbers):
        rows = (new("invoices", id=at + 1, number=n) for at, n in enumerate(numbers))
        return replace(seen(*rows), rewound=True)

    serial = [usual(lambda _: invoices(20, 21))]
    assert [judge_race(serial, (), invoices(20, n)).outcome for n in (21, 20)] == ["serial", "race"]


def test_an_unused_token_is_no_half_done_work():
    def outcome(other, told="error", **values):
        def login(n, *more, **how):
            return replace(
                seen(new("t", id="abcde"[n], at="2027-01-01", **values), *more, **how), rewound=True
            )

        return judge(usual(lambda n: login(n, other)), login(0, told=told)).outcome

    stamp = update("users", came=(None, "2027-01-01"))
    assert outcome(stamp) == "nothing"
    assert outcome(debit()) == outcome(stamp, user=1) == outcome(stamp, "accepted") == "partial"


def test_the_evidence_names_a_changed_state_and_no_code_rises():
    changes = new("a", id=1), update("b", status=(1, 3)), update("users", closed=(False, True))
    wrong = judge(usual(lambda _: seen(*changes)), seen()).wrong
    assert clauses(wrong, seen().aims[0].call) == (
        'users.closed does not become "true", a gains no row and b.status does not get its new value'
    )


@pytest.mark.parametrize(("user", "outcome"), [(1, "serial"), (2, "race")])
def test_a_row_that_stays_is_as_good_as_an_equal_new_one(user, outcome):
    gone = Change("db", "editors", "row", "1", '{"id": 1, "user": 1}', None)
    orders = [usual(lambda _: seen(gone)), usual(lambda _: seen(gone, new("editors", id=2, user=user)))]
    assert judge_race(orders, (), seen()).outcome == outcome
