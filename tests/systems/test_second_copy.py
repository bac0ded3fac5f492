"""``break``: a second copy shares the experiments, and the first does whatever that one does not."""

import json
import os
import shutil
from pathlib import Path

import pytest

import polyarch as pa
from polyarch.diagnosis.checks.writes.kinds import faults
from polyarch.diagnosis.copy.scenario import Unreadable
from polyarch.diagnosis.engine.copies import Share
from polyarch.own_systems.description.outside import OutsideHost

pytestmark = [pytest.mark.systems, pytest.mark.usefixtures("namespaces")]

BUGS = {("race", "POST /locker"), ("partial", "DELETE /members/me")}
TESTS = {"on": "local", "tests": "python use.py", "workers": 2}


@pytest.fixture(autouse=True)
def _in_the_project(tmp_path, monkeypatch):
    monkeypatch.chdir(shutil.copytree(Path(__file__).with_name("projects") / "club", tmp_path / "club"))


def assert_complete(found, copies):
    assert {(finding.kind, finding.request) for finding in found.findings} == BUGS, found.text()
    assert (found.copies, found.calls.gaps) == (copies, ()), found.text()
    assert all(write.faults and write.races for write in found.calls.tested)


def instead_of_its_faults(monkeypatch, action):
    break_call = faults._break_call
    first = os.getpid()

    def changed(*arguments):
        return break_call(*arguments) if os.getpid() == first else action()

    monkeypatch.setattr(faults, "_break_call", changed)


def test_two_copies_give_the_answer_of_one(monkeypatch):
    early = []
    found = pa.break_(**TESTS, confirmed=early.append)
    assert_complete(found, copies=2)
    assert {(finding.kind, finding.request) for finding in early} == BUGS
    assert all(finding.locations for finding in found.findings)
    assert all(any(call.struck for call in write.calls) for write in found.calls.requests)

    shutil.copy(".polyarch/polyarch.yaml", ".")
    alone = pa.break_(on="local", workers=1)
    assert_complete(alone, copies=1)
    for saved in found, pa.break_(on="local", workers=2):
        assert (saved.copies, saved.calls.tested, saved.calls.hit) == (2, alone.calls.tested, alone.calls.hit)


def test_the_first_copy_does_the_work_of_a_second_that_dies(monkeypatch):
    instead_of_its_faults(monkeypatch, lambda: os._exit(1))
    assert_complete(pa.break_(**TESTS), copies=1)


def test_what_the_second_copy_leaves_undone_is_not_cleared(monkeypatch):
    def fail():
        raise Unreadable("db is away")

    instead_of_its_faults(monkeypatch, fail)
    contribute, host = Share.contribute, OutsideHost(name="bank.example", process="web-0", stopped=1)
    monkeypatch.setattr(
        Share,
        "contribute",
        lambda self, entries, part: contribute(self, entries, part._replace(hosts=[host], undecided=["why"])),
    )
    found = pa.break_(**TESTS)
    assert found.copies == 2
    assert "why" in found.undecided
    reason = "web was kept from reaching bank.example, so that work was not seen."
    assert reason in [gap.reason for gap in found.calls.gaps]
    undone = {gap.request for gap in found.calls.gaps if "db is away" in gap.reason}
    assert {found.verdict(request, "partial") for request in undone} == {"open"}


def only_in_the_second_copy(monkeypatch, line):
    join = Share.join

    def changed(self):
        web = Path("web.py")  # the first copy has read its program
        web.write_text(web.read_text().replace("app.run(", f"{line}\napp.run("))
        join(self)

    monkeypatch.setattr(Share, "join", changed)


@pytest.mark.further
def test_a_write_that_works_differently_there_stays_with_the_first_copy(monkeypatch):
    only_in_the_second_copy(monkeypatch, "SOUND = True")
    assert_complete(pa.break_(**TESTS), copies=2)


def test_a_copy_that_answers_differently_takes_nothing(monkeypatch):
    refuses = "app.register_error_handler(409, lambda _: ({}, 403))"
    sent = "(flask.request.get_json(silent=True) or {}).values()"
    logs = f"app.before_request(lambda: print('got', *{sent}, flush=True))"
    only_in_the_second_copy(monkeypatch, f"{refuses}\n{logs}")
    found = pa.break_(**TESTS)
    assert_complete(found, copies=1)
    assert "got ada ***" in Path(found.logs, "copy-2/web-0.log").read_text()


def test_a_system_that_reaches_outside_gets_no_second_copy():
    Path("polyarch.yaml").write_text(json.dumps({"outside": ["bank.example:443"]}))
    found = pa.break_(**TESTS)
    assert_complete(found, copies=1)
    assert not Path(found.logs, "copy-2").exists()


@pytest.mark.further
def test_two_copies_share_the_architectures():
    found = pa.break_(**TESTS, as_="cdn,replicas")
    assert (found.copies, [row.works for row in found.moves]) == (2, ["yes", "untried"]), found.text()
