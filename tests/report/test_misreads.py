"""A headline claims no more about a store than the operations show."""

from types import SimpleNamespace

import pytest

from polyarch.experiment.recording.format import ANSWER, Disturbance, Messages, Operations
from polyarch.report.view.misreads import misread

GONE, MISSING = "A confirmed write is gone.", "A confirmed write is missing from the final audit."
MISSED, OLD = "A read missed a confirmed write.", "A read returned an old value."
BACK = "An overwritten value came back."
ONE, TWO = ("put", "'k', 1", "None", 0), ("put", "'k', 2", "None", 0)
DOUBTFUL = ("put", "'k', 1", "timeout", 0)


def get(value, client=1):
    return "get", "'k'", str(value), client


def final(value):
    return get(value, client=-1)


def swap(old, new, got):
    return "compare_and_set", f"'k', {old}, {new}", str(got), 0


@pytest.mark.parametrize(
    ("operations", "claim"),
    [
        ([ONE, final(None)], GONE),
        ([ONE, get(None)], MISSED),
        ([ONE, TWO, get(1)], OLD),
        ([ONE, swap(1, 2, True), final(1)], MISSING),
        ([DOUBTFUL, get(1), final(None)], "A previously read value is missing from the final audit."),
        ([ONE, TWO, get(2), final(1)], BACK),
        ([ONE, swap(1, 2, False), get(2)], "A change that was reported as not made took effect."),
    ],
)
def test_what_is_said_of_operations_in_a_row(operations, claim):
    assert said(operations, restart=7) == claim


@pytest.mark.parametrize(
    "operations",
    [
        [("put", "'other', 7", "None", 0), ONE, get(7)],
        [swap(None, 2, False), final(None)],
        [ONE, TWO],
        [DOUBTFUL, TWO, get(1)],
        [ONE, TWO, get(1), get(2)],
        [ONE, TWO, ONE, get(2)],
        [ONE, ("delete", "'k'", "None", 0), final(None)],
        [("put", "'k', 'a, b'", "None", 0), final(None)],
    ],
)
def test_nothing_is_said_without_proof(operations):
    assert said(operations, restart=7) is None


def test_a_crash_before_a_write_is_not_said_to_have_lost_it():
    operations = [get(None), ONE, final(None)]
    assert said(operations, restart=7) == MISSING
    assert said(operations, restart=17) == GONE


@pytest.mark.parametrize("later", [get(1), swap(1, 2, True)])
def test_a_read_is_stale_if_a_later_operation_finds_the_write(later):
    stale = f"{MISSED} The read was stale: a later operation finds the write."
    assert said([ONE, get(None), later], restart=7, conflict=[0, 1]) == stale


@pytest.mark.parametrize(
    ("audited", "claim"),
    [
        ("1", f"{MISSED} The read was stale: the final audit finds the write."),
        ("None", GONE),
        ("2", f"{MISSED} The history does not show whether the write was lost."),
    ],
)
def test_the_audit_tells_a_stale_read_from_a_lost_write(audited, claim):
    assert said([ONE, get(None), TWO], restart=7, conflict=[0, 1], audit={"'k'": audited}) == claim


@pytest.mark.parametrize("crashed", [(), (0,), (1, 2)])
def test_a_write_is_not_said_to_be_gone_if_the_audit_may_have_asked_a_stale_replica(crashed):
    assert said([ONE, final(None)], restart=7, crashed=crashed) == MISSING


@pytest.mark.parametrize(
    ("audited", "claim"),
    [
        ("None", "A previously read value is gone."),
        ("1", "A read missed a previously read value. The final audit finds the value again."),
    ],
)
def test_a_value_that_was_read_vanishes(audited, claim):
    assert said([DOUBTFUL, get(1), get(None)], restart=17, audit={"'k'": audited}) == claim


def test_a_write_that_may_have_been_retried_brings_its_value_back():
    operations = [DOUBTFUL, get(1), TWO, get(1)]
    evidence = "Its write had taken effect, but was not yet confirmed when it was overwritten."
    assert said(operations, restart=7) == f"{BACK} {evidence}"
    stale = f"{OLD} The read was stale: the final audit finds the newer write."
    assert said(operations, restart=7, audit={"'k'": "2"}) == stale


def said(operations, restart, crashed=(0, 1), conflict=(), audit=()):
    names, asked, got, clients = map(list, zip(*operations))
    places = list(range(len(names)))
    run = SimpleNamespace(
        names=names,
        parts=[SimpleNamespace(role=role) for role in ("server", "server", "server", "client")],
        messages=Messages(sent=[100], source=[0], target=[3], kind=[ANSWER]),
        texts=asked + got,
        disturbances=[Disturbance("crash", crashed, start=restart - 1, end=restart)],
        operations=Operations(
            begin=[10 * i for i in places], end=[10 * i + 5 for i in places], name=places, client=clients,
            outcome=[2 * (text == "timeout") for text in got], asked=places,
            got=[len(places) + i for i in places],
        ),
    )  # fmt: skip
    found = misread(run, conflict or places, dict(audit))
    return found and found.told()
