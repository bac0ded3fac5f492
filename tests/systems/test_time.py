"""``break`` lets time pass."""

import shutil
from pathlib import Path

import pytest
from msgspec.structs import replace

import polyarch as pa
from passing_time import ORDER, PAYMENT, SCENES, broken, causes
from polyarch.diagnosis.checks.repairs import is_gone
from polyarch.diagnosis.findings.record import Finding

pytestmark = [pytest.mark.systems, pytest.mark.usefixtures("namespaces")]

IN_CI = "fee", "overlap"
EACH = [pytest.param(scene, marks=() if scene in IN_CI else pytest.mark.further) for scene in SCENES]


@pytest.mark.parametrize("scene", EACH)
def test_a_bug_that_needs_time_is_found(tmp_path, monkeypatch, scene):
    found = broken(tmp_path, monkeypatch, scene)
    assert causes(found) == [SCENES[scene][2]], found.text()


@pytest.mark.parametrize("scene", EACH)
def test_its_twin_is_not_blamed(tmp_path, monkeypatch, scene):
    found = broken(tmp_path, monkeypatch, scene, sound=True)
    assert causes(found) == [], found.text()
    if found.moves:
        assert found.moves[0].works == "yes" or found.findings, found.text()
    else:
        assert "timers" in found.calls.made
        assert not any("unknown" in sentence or "not " in sentence for sentence in found.calls.timers)


@pytest.mark.parametrize("sound", [False, True], ids=["bug", "twin"])
def test_the_work_of_a_poller_belongs_to_the_request_that_fed_it(tmp_path, monkeypatch, sound):
    journey = [ORDER, PAYMENT, "GET /me", "GET /me"]
    found = broken(tmp_path, monkeypatch, "poller", sound=sound, journey=journey)
    errors = [(finding.kind, finding.request) for finding in found.findings if finding.severity == "error"]
    assert errors == ([] if sound else [("twice", PAYMENT)]), found.text()
    assert [write.request for write in found.calls.tested] == [ORDER, PAYMENT]
    assert found.exit_code == (0 if sound else 1), found.text()


@pytest.mark.further
def test_the_rows_of_a_timer_that_never_rests_belong_to_no_request(tmp_path):
    folder = shutil.copytree(Path(__file__).with_name("projects") / "effects", tmp_path / "effects")
    ask = ["POST /sqlite/{unique}", "POST /voucher/{unique}"]
    found = pa.break_(folder, on="local", ask=ask, fault_kinds="race", workers=1)
    assert sorted(table for table, writes in found.reached.tables.items() if writes) == ["points", "vouchers"]
    assert [found.verdict(request, "race") for request in ask] == ["ok", "found"], found.text()


@pytest.mark.further
def test_a_slow_timer_never_runs_in_a_function(tmp_path, monkeypatch):
    found = broken(tmp_path, monkeypatch, "fee", sound=True, as_="functions")
    assert found.moves[0].because == "a timer never runs", found.text()


def test_the_clock_stays_where_it_is_if_real_data_may_be_reached(tmp_path, monkeypatch):
    found = broken(tmp_path, monkeypatch, "fee", as_=None, resend=True)
    why = "The slow timers of web were not tested, because it may reach data outside the run."
    assert found.calls.timers == (why,)
    assert "timers" in found.calls.not_made
    old = Finding(
        kind="race", part="web", fault="race", cause="expiry-error", request="POST /order", call="any",
        evidence="", repeat="", advice="",
    )  # fmt: skip
    found = replace(found, findings=())
    assert not is_gone(old, found)
    assert is_gone(old, replace(found, calls=replace(found.calls, made=("timers",))))


@pytest.mark.further
def test_without_a_clock_replicas_get_no_plain_yes(tmp_path, monkeypatch):
    monkeypatch.setenv("POLYARCH_CLOCK", "off")
    (row,) = broken(tmp_path, monkeypatch, "fee").moves
    assert (row.works, row.because) == ("if", "web has no timer slower than 6 s")
