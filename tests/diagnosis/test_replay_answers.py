"""What ``replay`` says of a saved finding, without any process."""

import pytest
from msgspec.structs import replace

from polyarch.api import repeating
from polyarch.diagnosis.findings.record import Diagnosis, Finding, Reached
from polyarch.diagnosis.findings.saved import SavedFinding
from polyarch.diagnosis.oracle import call_records
from polyarch.diagnosis.oracle.call_records import Calls, Gap
from polyarch.experiment.results.targets import Judged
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
    judged = repeating.judged_finding(found, SAVED, "polyarch replay")
    assert judged.expected[0].met is met
    assert closing._of_a_replay(judged).endswith(words)


SECOND, THIRD = f"{ORDER} (2)", f"{ORDER} (3)"


@pytest.mark.parametrize(
    ("name", "kinds", "writes", "met", "is_sought"),
    [
        (SECOND, 2, [ORDER, SECOND], True, False),
        (SECOND, 2, [ORDER], None, True),
        (SECOND, 3, [ORDER, SECOND], True, True),
        (SECOND, 3, [ORDER, SECOND], False, False),
        (SECOND, 2, [ORDER, SECOND, THIRD], True, True),
        (SECOND, None, [ORDER, SECOND], True, True),  # an older file does not say how many there were
        (ORDER, None, [ORDER, SECOND], True, False),
        (ORDER, 2, [ORDER], True, True),  # the first may be the one that has stopped writing
        ("GET /orders", None, [ORDER], True, False),
        ("POST /graphql (addItem)", None, ["POST /graphql"], None, False),
    ],
)
def test_a_name_that_may_have_moved_is_sought_among_all_its_requests(name, kinds, writes, met, is_sought):
    saved = replace(SAVED, request=name, kinds={name: kinds} if kinds else {})
    found = Diagnosis(
        system="", front="", requests=(), parts=(), run=None, reached=Reached(writes=tuple(writes)),
        expected=(Judged("findings.partial=0", met),),
    )  # fmt: skip
    assert (name in repeating.renamed_requests(saved, found)) == is_sought
