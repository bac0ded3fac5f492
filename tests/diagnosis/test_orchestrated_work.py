"""Orders that an orchestrator hands from worker to worker."""

import asyncio
import json
from collections import Counter

import pytest
from msgspec.structs import replace
from paper_system import PaperSystem

from polyarch.diagnosis.copy.controls import Controls
from polyarch.diagnosis.copy.scenario import Trace
from polyarch.diagnosis.oracle.aims import Aim, Call
from polyarch.diagnosis.oracle.checkers.accounting import account
from polyarch.diagnosis.oracle.checkers.sagas import has_turned_back, passes_jobs_on
from polyarch.diagnosis.oracle.checkers.work import judge
from polyarch.diagnosis.oracle.observation import Answer, Context, Observation, Timed
from polyarch.diagnosis.oracle.usual.requests import Usual
from polyarch.own_systems.instruments.feeds.feed import Change

CONTEXT = Context(
    products={"web": "", "boss": "", "pay": "", "stock": "", "db": "PostgreSQL", "bus": "Kafka"},
    feeds=("db", "bus"),
)
START = "web INSERT INTO orders, web Produce start, boss delivery, boss Produce pay, pay delivery"
PAY = "pay INSERT INTO payments, pay Produce done, boss delivery"
RESERVE = "boss Produce reserve, stock delivery, stock INSERT INTO holds, stock Produce done, boss delivery"
END = "boss Produce end, web delivery, web INSERT INTO endings"


def row(table, number=1, **cells):
    return Change("db", table, "row", str(number), None, json.dumps({"id": number, **cells}))


def run(steps, *changes, struck=""):
    calls, times = [], Counter()
    for at, step in enumerate(", ".join(steps).split(", ")):
        caller, name = step.split(" ", 1)
        times[step] += 1
        call = Call("POST /", caller, "db" if "INSERT" in name else "bus", name, times[step])
        calls.append(Timed(call, at, at, asked=name != "delivery", struck=step == struck))
    return Observation(
        aims=tuple(Aim(timed.call, "partition") for timed in calls if timed.struck),
        answers=(Answer("POST /", "accepted", "200", 1.5),),
        calls=tuple(calls),
        changes=changes,
        rewound=True,
    )


ENDS = row("orders", cents=700), row("endings", cents=700)
PAID = run([START, PAY, RESERVE, END], *ENDS, row("payments", state="paid"), row("holds", units=3))
USUAL = Usual(CONTEXT, [PAID] * 2)


@pytest.mark.parametrize(
    ("steps", "changes", "outcome"),
    [
        ([START, PAY, END], ENDS, "unclear"),
        ([START, PAY, RESERVE, END], (*ENDS, row("holds", units=3)), "partial"),
        ([START, PAY], ENDS[:1], "partial"),
    ],
    ids=["it is called off", "the error is swallowed", "it never ends"],
)
def test_a_saga_whose_payment_fails(steps, changes, outcome):
    assert judge(USUAL, run(steps, *changes, struck="pay INSERT INTO payments")).outcome == outcome


@pytest.mark.parametrize(
    ("steps", "struck"),
    [
        ([START, PAY, END], "web INSERT INTO orders"),
        ([START, PAY, END], "pay delivery"),
        ([START, "pay INSERT INTO payments", END], "pay INSERT INTO payments"),
        ([START, "pay Produce done, pay INSERT INTO payments", END], "pay INSERT INTO payments"),
    ],
    ids=[
        "no job has failed",
        "only a delivery has failed",
        "it tells nobody",
        "it has told before its fault",
    ],
)
def test_what_is_no_saga_that_was_called_off(steps, struck):
    assert not has_turned_back(USUAL, run(steps, *ENDS, struck=struck))


def test_a_message_that_never_arrived_has_called_nothing_off():
    observed = run([START, PAY, END], *ENDS, struck="pay INSERT INTO payments")
    calls = tuple(replace(timed, arrived=timed.call.caller != "pay") for timed in observed.calls)
    assert not has_turned_back(USUAL, replace(observed, calls=calls))


def test_an_id_that_a_rollback_has_skipped_is_not_doubled_work():
    changes = *ENDS, row("payments", 2, state="failed"), row("holds", units=3)
    found = judge(USUAL, run([START, PAY, RESERVE, END], *changes, struck="pay INSERT INTO payments"))
    assert found.outcome == "partial"
    assert [item.clause for item in found.wrong] == ['payments.state is "failed" instead of "paid"']


@pytest.mark.parametrize(("end", "hidden"), [([END], []), ([], ["boss"])])
def test_an_orchestrator_shows_its_work_by_passing_each_job_on(end, hidden):
    sample = run([START, PAY, RESERVE, *end], *PAID.changes)
    writes = account(Usual(CONTEXT, [sample] * 2))
    assert [write.service for write in writes if write.state == "hidden"] == hidden


@pytest.mark.parametrize(("table", "is_stubborn"), [("endings", False), ("views", True)])
def test_a_page_that_was_polled_while_its_server_ended_a_saga(table, is_stubborn):
    system = PaperSystem(lambda *_: None)
    system.observer.context = CONTEXT
    write, page = system.show("POST /"), system.show("GET /state")
    write.note(replace(PAID, changes=PAID.changes[:1]))
    ending = Timed(Call(page.name, "web", "db", f"INSERT INTO {table}"), 0.0, 0.0)
    page.note(replace(page.seen, calls=(ending,), changes=(row(table, cents=700),)))
    idle = replace(page.seen, calls=(), changes=())

    async def attempt(scenario):
        return Trace(PAID if scenario.first is write else idle)

    system.copy.health.attempt = attempt
    system.observer.subject.workers = ["worker"]
    controls = Controls(system.copy.health, system.journey.shown)
    assert [asyncio.run(controls.is_steady(step)) for step in (page, write)] == [
        not is_stubborn,
        True,
    ]


@pytest.mark.parametrize(
    "steps",
    [
        ["web Produce start, boss delivery, stock delivery, stock INSERT INTO holds"],
        ["web Produce start, boss delivery, boss Produce pay, stock INSERT INTO holds"],
        ["web Produce start, stock delivery, stock INSERT INTO holds, boss delivery, boss Produce end"],
        ["web Produce start, boss delivery, boss OffsetCommit, stock delivery, stock INSERT INTO holds"],
    ],
    ids=["it sends nothing", "nobody gets its message", "the work came before", "it only acknowledges"],
)
def test_a_worker_gets_no_credit_for_the_work_of_others(steps):
    assert not passes_jobs_on(Usual(CONTEXT, [run(steps, row("holds", units=3))] * 2), "boss")


BOOKED = "web Produce start, pay delivery, pay INSERT INTO payments"


@pytest.mark.parametrize(
    ("rest", "unconsumed"), [([], ()), (["pay Produce next, stock delivery"], (("bus", "results"),))]
)
def test_a_message_without_a_consumer_is_work_of_its_own(rest, unconsumed):
    paid = row("payments", state="paid")
    sample = run([BOOKED, "pay Produce results", *rest], paid)
    usual = Usual(replace(CONTEXT, unconsumed=unconsumed), [sample] * 2)
    assert judge(usual, run([BOOKED, *rest], paid, struck="pay INSERT INTO payments")).outcome == "partial"
