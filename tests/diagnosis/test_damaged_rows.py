"""A baseline accepts the damage to one row of a request, and not that to its whole table."""

import pytest

from polyarch.diagnosis.findings.baseline import is_new
from polyarch.diagnosis.findings.damage import damage_of, merged_by, pieces_of
from polyarch.diagnosis.findings.record import Diagnosis, Finding
from polyarch.diagnosis.oracle.checkers.differences import Item
from polyarch.diagnosis.oracle.usual.effects import Effect
from polyarch.diagnosis.oracle.usual.facts import Fact, Kind, Place

LEDGER = Kind(Place("db", "ledger"), "insert", "", "row")
GREETING, BONUS = {"what": "greeting", "cents": 0.0}, {"what": "bonus", "cents": 5000.0}


def facts(rows, owner):
    numbered = ({"id": float(number), "owner": owner, **row} for number, row in enumerate(rows))
    return [Fact(LEDGER, frozenset(row.items())) for row in numbered]


def race(usual, observed, owner="first"):
    compared = Effect([facts(usual, owner)]).compare(facts(observed, owner))
    wrong = [Item("repeated", LEDGER, "")]
    return Finding(
        kind="race", part="db", fault="race", cause="race", evidence="", repeat="", advice="",
        damage=damage_of(wrong, compared), pieces=pieces_of(wrong, compared),
    )  # fmt: skip


def having(*findings):
    return Diagnosis(system="", front="", requests=(), parts=(), run=None, findings=findings)


@pytest.mark.parametrize("then", [[GREETING, BONUS], [GREETING]], ids=["known row", "new row"])
@pytest.mark.parametrize("now", [[GREETING, BONUS], [BONUS, GREETING]], ids=["same order", "other order"])
def test_a_doubled_greeting_does_not_hide_a_doubled_bonus(then, now):
    baseline = having(race(then, [GREETING, *then]))
    assert is_new(race(now, [*now, BONUS], "another run's"), False, baseline)
    assert not is_new(race(now, [GREETING, *now], "another run's"), False, baseline)


def test_merged_findings_accept_the_rows_of_both():
    usual = [GREETING, BONUS]
    both = [race(usual, [*usual, row]) for row in usual]
    baseline = having(*merged_by(lambda finding: finding.cause, both))
    assert [is_new(finding, False, baseline) for finding in both] == [False, False]


def test_no_value_of_a_row_is_stored():
    assert "bonus" not in str(race([BONUS], [BONUS, BONUS]).pieces)
