"""What ``replay`` says of a saved finding, without any process."""

import pytest

from polyarch.api import repeating
from polyarch.diagnosis.findings.record import Diagnosis, Finding
from polyarch.diagnosis.findings.saved import SavedFinding
from polyarch.diagnosis.oracle import call_records
from polyarch.diagnosis.oracle.call_records import Calls, Gap
from polyarch.report.own_system import closing

ORDER = "POST /orders"
SAVED = SavedFinding(
    polyarch="finding 1", system="compose.yaml", on="local", kind="partial", fault="refused", request=ORDER,
    cause="ignored-refusal", service="payments",
)  # fmt: skip
TESTED = Calls(tested=(call_records.Tested(ORDER, 3, 0),))


def half_done(cause, service):
    return Finding(
        kind="partial", part="db", fault="refused", request=ORDER, call="any", cause=cause, service=service,
        evidence="", repeat="", advice="",
    )  # fmt: skip


@pytest.mark.parametrize(
    ("findings", "calls", "met", "words"),
    [
        ([], TESTED, True, "no longer shows."),
        ([half_done("ignored-refusal", "payments")], TESTED, False, "is still there."),
        ([half_done("late-arrival", "orders")], TESTED, False, "of this kind, with another cause."),
        ([], TESTED.with_gaps([Gap(ORDER, ("partial",), "")]), None, "has a ? under partial."),
        ([], Calls(), None, "could not be tested again."),
    ],
)
def test_the_answer_says_what_was_seen(monkeypatch, findings, calls, met, words):
    monkeypatch.setattr(repeating, "diagnosed", lambda record: record)
    found = Diagnosis(system="", front="", requests=(), parts=(), run=None, findings=findings, calls=calls)
    judged = repeating._judged(found, SAVED, "polyarch replay")
    assert judged.expected[0].met is met
    assert closing._of_a_replay(judged).endswith(words)
