"""Reach, costs and spans follow from the same plain observations, without any process."""

import msgspec
import pytest
from msgspec.structs import replace

from polyarch.core import Done
from polyarch.diagnosis.oracle.observation import Observation, Undisturbed
from polyarch.diagnosis.oracle.usual.spans import spans_in
from polyarch.diagnosis.oracle.usual.system import UsualSystem
from polyarch.runtimes.links.ledger import Exchange

EPOCH = 1000.0


def call(source, target, what, start, seconds=0.002):
    return Exchange(source, target, 1, what, EPOCH + start, EPOCH + start + seconds, 9, 9, 0, "", "", 1)


def heartbeat(start):
    return call("web-0", "metrics-0", "POST /beat", start)


def orders(times):
    """A worker stores each order after the answer.  A timer fires during every third."""
    history, exchanges = [], []
    for at in times:
        answer = {"status": 200, "seconds": 0.02}
        history.append(Done(0, "POST /", ("POST", "/", {}, "", {}), at, at, at + 0.02, "ok", answer))
        exchanges += [
            call("client", "web-0", "POST /", at + 0.001, 0.018),
            call("web-0", "queue-0", "LPUSH jobs", at + 0.002),
            *[heartbeat(at + 0.01)] * (at % 3 == 0),
            call("worker-0", "queue-0", "BRPOP jobs", at + 0.03),
            call("worker-0", "db-0", "INSERT INTO orders", at + 0.04),
        ]
    return Observation(history=tuple(history), exchanges=tuple(exchanges), epoch=EPOCH, seconds=len(times))


IDLE = Observation(exchanges=(heartbeat(-3),), seconds=3)
SEEN = Undisturbed(
    idle=(IDLE,), single=(orders(range(9)),), load=orders(range(9, 19)), kinds=("POST /",), members=("web",)
)
PARTS = ["web", "queue", "worker", "db", "metrics"]


@pytest.mark.parametrize("seen", [SEEN, replace(SEEN, single=(), kinds=())], ids=["scripts", "traffic"])
def test_saved_observations_give_reach_and_costs(seen):
    usual = UsualSystem(msgspec.json.decode(msgspec.json.encode(seen), type=Undisturbed))
    proof = usual.proof(PARTS, PARTS)
    assert proof.asked[0].reaches == ("web", "queue")
    assert (proof.indirect, proof.unreached) == ({"worker": "queue", "db": "worker"}, ("metrics",))
    assert [(cost.round_trips, cost.latency_ms) for cost in usual.costs] == [(2, 20)]
    assert not usual.unsteady


def test_the_spans_for_predictions_leave_the_same_timer_out():
    spans = spans_in(IDLE, [orders([at]) for at in range(9)], (), ["queue"])["POST /"]
    assert [[one.service for one in span.walk()] for span in spans] == [["client", "web", "queue"]] * 9
    assert [any(one.connects for one in span.walk()) for span in spans] == [True] + [False] * 8


def test_a_load_that_fails_by_itself_allows_no_verdict():
    failed = [replace(done, outcome="info", code="timeout") for done in SEEN.load.history]
    usual = UsualSystem(replace(SEEN, load=replace(SEEN.load, history=tuple(failed))))
    assert usual.unsteady == "10 of 10 requests fail without any fault"
