"""What counts as evidence: of reach, of lost data, and of a new finding."""

from __future__ import annotations

import time
from collections import Counter
from types import SimpleNamespace

import pytest

from polyarch.core import Done
from polyarch.diagnosis.copy.observing.stores import loss_of
from polyarch.diagnosis.findings.baseline import expectations, is_new, judged, unmeasured
from polyarch.diagnosis.findings.needs import needs_of
from polyarch.diagnosis.findings.of_outages import Findings
from polyarch.diagnosis.findings.record import Finding
from polyarch.diagnosis.oracle.outages import Observed
from polyarch.diagnosis.oracle.usual.reach import Reach
from polyarch.experiment.probes.outage import Outage
from polyarch.own_systems.products.product import Contents
from polyarch.runtimes.links.ledger import Exchange, told


def call(source, target, what=""):
    return Exchange(source, target, 1, what, 0.0, 0.1, 1, 1, 0, "", "", 0)


REQUEST, PUSH = call("client", "web-0", "POST /jobs"), call("web-0", "redis-0", "LPUSH jobs")
POLL, PING = call("worker-0", "redis-0", "BRPOP jobs"), call("web-0", "db-0", "SELECT 1")


def reach_of(load, links=()):
    reach = Reach([POLL, POLL, PING], 1.5)
    own = reach.own([[REQUEST, PUSH, POLL, PING]] * 2 + [[REQUEST, PUSH]] * 8)
    assert own == [[REQUEST, PUSH]] * 10, "polls and health checks are no part of a request"
    reach.learn("POST /jobs", own)
    reach.follow(load, 6.0, from_all=True, links=links)
    return reach


def test_a_worker_that_only_polls_is_not_exercised():
    assert reach_of([POLL] * 8 + [PING] * 4 + [PUSH] * 100).services == {"web", "redis"}


def test_a_worker_and_its_database_are_exercised_through_the_queue():
    insert = call("worker-0", "db-0", "INSERT INTO jobs")
    reach = reach_of([POLL, insert, PUSH] * 100)
    assert reach.indirect == {"worker": "redis", "db": "worker"}
    assert reach.consumers(["web", "worker"]) == ["worker"]
    assert reach.careless("worker") == "removes jobs from redis with BRPOP before it does them"
    assert reach_of([call("worker-0", "redis-0", "BLMOVE jobs"), PUSH] * 100).careless("worker") == ""
    assert (reach.consumes("worker", [POLL] * 9), reach.consumes("worker", [POLL, insert])) == (False, True)


def test_an_acknowledgement_is_work_although_nothing_answers_it():
    ack, heartbeat = (
        Exchange("listener-0", "redis-0", 1, "AMQP message", 0.0, 0.0, size, 0, 0, "", "", 0, "AMQP")
        for size in (21, 8)
    )
    reach = reach_of([ack, PUSH] * 100)
    assert [reach.consumes("listener", [one], ["redis"]) for one in (ack, heartbeat)] == [True, False]


@pytest.mark.parametrize(("timer", "reached"), [(False, True), (True, False)])
def test_rare_work_is_told_from_a_timer_by_a_longer_rest(timer, reached):
    done = call("worker-0", "redis-0", "LREM storing")
    reach = reach_of(load := [done, PUSH] * 4)
    assert "worker" not in reach.services
    seconds = reach.doubt(load, 6.0)
    reach.rested([done] * int(timer * seconds / 1.5), seconds)
    reach.follow(load, 6.0, from_all=True)
    assert ("worker" in reach.services) == reached


def test_a_worker_that_waits_without_a_timeout_gets_its_work_from_the_queue():
    reach, insert = Reach([], 1.5), call("worker-0", "db-0", "INSERT INTO jobs")
    reach.learn("POST /jobs", [[REQUEST, PING, PUSH]] * 5)
    reach.follow([insert, POLL] * 100, 6.0, from_all=True)
    assert reach.indirect == {"worker": "redis"}


def test_a_subscriber_is_exercised_if_the_load_makes_it_work():
    insert, links = call("mailer-0", "db-0", "INSERT INTO mails"), {("mailer", "redis"), ("idler", "redis")}
    reach = reach_of([insert, PUSH] * 100, links)
    assert reach.indirect == {"mailer": "redis", "db": "mailer"}
    assert reach.consumers(["web", "mailer"]) == ["mailer"]
    assert reach.careless("mailer") == "gets jobs from redis and never acknowledges them"
    assert reach_of([insert, PUSH] * 100).services == {"web", "redis"}, "without a link it works on its own"


def test_keys_that_are_gone_are_lost_unless_they_were_about_to_expire():
    sizes, expires = {"0 sold": 41, "0 user:17": 1, "0 lock": 1}, {"0 lock": time.monotonic()}
    before = Contents("key", sizes, expires=expires, forgets={"": "no-append-only-file"})
    loss = loss_of(before, Contents("key", {"0 sold": 1}), ())
    assert loss.words == "1 of 3 keys is gone (user:*), and sold fell from 41 to 1"


def test_what_the_application_removes_from_a_durable_store_is_not_lost():
    before = Contents("key", {"0 jobs": 9, "0 user:1": 1}, queues={"0 jobs"})
    assert loss_of(before, Contents("key", {"0 user:1": 1}), ()) is None
    assert loss_of(before, Contents("key"), ()).cause == "came-back-empty"
    tables, after = (
        Contents("row", {"db jobs": 30, "db carts": 30}),
        Contents("row", {"db jobs": 0, "db carts": 29}),
    )
    assert loss_of(tables, after, {"db jobs"}) is None
    assert loss_of(tables, after, ()).words == "jobs has 0 of 30 rows"


def finding(kind, part="db"):
    return Finding(kind=kind, part=part, fault="crash", evidence="", repeat="", advice="")


@pytest.mark.parametrize(
    ("before", "failed", "now", "stopped", "new"),
    [
        ("down", 20, "down", True, False),
        ("down", 20, "slow", False, False),
        ("down", 20, "lost", True, True),
        ("lost", 20, "lost", True, False),
        ("lost", 20, "stuck", True, True),
        ("slow", 0, "down", False, True),
        ("", 2, "down", False, False),
        ("", 2, "down", True, True),
    ],
)
def test_only_a_new_or_worse_kind_is_new(before, failed, now, stopped, new):
    card = SimpleNamespace(role="db", way="crash", lost=failed, unknown=0, recovery_s=1.0, stopped=failed > 2)
    baseline = SimpleNamespace(findings=[finding(before)] if before else [], failures=[card])
    assert is_new(finding(now), stopped, baseline) is new
    assert is_new(finding(now, "other"), stopped, baseline)


@pytest.mark.parametrize(("before", "now", "new"), [(0, 78, True), (0, 2, False), (5, 78, False)])
def test_many_lost_writes_are_worse_than_lost_sessions(before, now, new):
    card = SimpleNamespace(role="db", way="crash", consequences=SimpleNamespace(lost=before))
    baseline = SimpleNamespace(findings=[finding("lost")], failures=[card])
    assert is_new(finding("lost"), False, baseline, now) == new


def test_a_target_for_writes_that_were_not_checked_is_undecided():
    proof = SimpleNamespace(asked=[SimpleNamespace(request="POST /pastes", no_verdict="")])
    found = SimpleNamespace(
        moves=(), calls=None, failures=[1], proof=proof, writes_checked=None, stores_checked={"db": "3 rows"}
    )
    assert [one.met for one in judged(["lost=0", "twice=0"], [], unmeasured(found))] == [True, None]
    found.stores_checked = {}
    assert [one.met for one in judged(["lost=0", "stuck=0"], [], unmeasured(found))] == [None, True]


def test_targets_count_findings():
    ours, others = expectations(["lost=0", "findings.down<=1", "p99<50ms"])
    assert others == ["lost=0", "p99<50ms"]
    assert [one.met for one in judged(ours, [finding("lost"), finding("down")])] == [False, True]


def failed_after(seconds, **reaches):
    done = Done(0, "pay", (), 1.0, 1.0, 1.0 + seconds, "fail", None, "http-502", "")
    outage = Outage(frozenset(), {"pay": 0.01}, restart=34.0, back=34.0, end=35.0, hit=[done])
    return Observed("db", "db-0", "pause", outage, reaches=reaches)


def test_an_error_after_users_have_given_up_is_a_hang():
    assert [need.effect for n in (2, 30) for need in needs_of(failed_after(n))] == ["fails", "hangs"]


@pytest.mark.parametrize(("needed", "what"), [("db", "the site is"), ("stock", "pay is")])
def test_the_site_is_not_down_if_an_untried_step_does_without_the_part(needed, what):
    findings = Findings(SimpleNamespace(name=str, services={}), lambda *_: "", ["web"], set())
    (found,) = findings.of(failed_after(2, pay=["db"], browse=[needed]), Counter(), 0)
    assert what in found.evidence


def test_a_statement_that_erases_a_table_is_recognised():
    head = b"P\0\0\0\x1cs1\0\nDROP TABLE orders\0\0\0"
    assert told(["web-0", "db-0", 5432, head, 0.0, 0.1, 29, 5, b"", 1]).what == "DROP TABLE orders"
