"""The counts of routes and tables are true."""

from types import SimpleNamespace

from msgspec.structs import replace

from polyarch.diagnosis.checks.journey_record import _reached
from polyarch.diagnosis.findings.gate import gated
from polyarch.diagnosis.findings.record import Diagnosis, Reached
from polyarch.diagnosis.oracle import call_records
from polyarch.diagnosis.oracle.aims import Call
from polyarch.diagnosis.oracle.observation import Observation, Timed
from polyarch.report.own_system.reach import reach_sentences


def test_a_write_counts_for_one_route():
    reached = Reached(routes=("PATCH /users/{id}", "PATCH /users/me", "POST /users"))
    calls = call_records.Calls(tested=(call_records.Tested("PATCH /users/me", 1, 1),))
    found = Diagnosis(system="", front="", requests=(), parts=(), run=None, reached=reached, calls=calls)
    assert reach_sentences(found) == ["Tested 1 kind of write, which uses 1 of the API's 3 writing routes."]


def test_a_queue_that_is_filled_and_emptied_is_reached():
    names = "INSERT INTO jobs", "SELECT FROM users", "DELETE FROM jobs"
    seen = Observation(calls=tuple(Timed(Call("POST /a", "web", "db", name), 0, 0) for name in names))
    write = SimpleNamespace(name="POST /a", seen=seen, samples=[])
    lab = SimpleNamespace(tables=["jobs", "users"], writes=[write])
    assert _reached(lab).tables == {"jobs": ("POST /a",), "users": ()}


def test_a_replay_is_not_about_the_writes_that_the_journey_lacks():
    reached = Reached(missed={"POST /payouts": "it was refused"})
    found = Diagnosis(system="", front="", requests=(), parts=(), run=None, reached=reached)
    assert [*gated(found, ()).unjudged] == ["POST /payouts"]
    assert not gated(replace(found, is_replay=True), ()).unjudged
