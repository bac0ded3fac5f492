"""The search follows acknowledged values on the disks, and crashes their holders when there are too few."""

import sys
from pathlib import Path

import pytest

from polyarch.core import Operation
from polyarch.core.wire import encode
from polyarch.experiment.check.simulated.execute import perform
from polyarch.experiment.check.simulated.schedule import Setting
from polyarch.experiment.check.strategies import custody
from polyarch.experiment.check.strategies.copies import Marks, contains
from polyarch.experiment.check.strategies.presets import attempt
from polyarch.experiment.check.strategies.support.profile import routine

sys.path.append(str(Path(__file__).parents[2] / "benchmarks"))
from planted.commit import Commit
from planted.failover import Failover
from planted.journal import Journal
from planted.raft import Raft
from planted.register import Register


def setting(architecture, **more):
    job = architecture.jobs[0]
    return Setting(architecture, job(**job.small | architecture.load), **more)


@pytest.fixture
def trials(monkeypatch):
    """The holders that were crashed in each trial."""
    made, trial = [], custody.Custody.trial

    def noted(self, name, names):
        made.append(names)
        return trial(self, name, names)

    monkeypatch.setattr(custody.Custody, "trial", noted)
    return made


def test_a_mark_is_a_value_that_no_earlier_visit_has():
    marks = Marks()
    visits = [("key-1", 5), ("key-1", 300), ("key-1", 300, 301), ("key-1", 301), ("key-2", "some text")]
    found = [marks.of((Operation("put", arguments),)) for arguments in visits]
    assert found == [b"", encode(300), encode(301), b"", encode("some text")]


def test_a_mark_is_found_in_a_value_and_in_a_log():
    state = {"value": encode({"key": 300}), "log": [encode(("key", 301)), encode(("key", 302))]}
    assert [contains(state, [encode(number)]) for number in range(300, 304)] == [True, True, True, False]


@pytest.mark.parametrize(("kind", "copies"), [(Journal, 1), (Failover, 2), (Raft, 3), (Commit, 0)])
def test_the_usual_copies_are_counted_before_the_search(kind, copies):
    assert routine(setting(kind())).copies == copies


def test_a_read_that_leaves_its_value_on_one_disk_is_followed_by_a_crash_of_that_one(trials):
    made = setting(Register(bug="repair_in_background"))
    for seed in range(60):
        trials.clear()
        if (result := attempt(made, seed)).violations and trials:
            break
    assert result.violations
    assert len(trials[0]) == 1
    assert any(f.kind == "crash" and f.sources == tuple(trials[0]) for f in result.schedule.faults)
    assert perform(result.schedule, made=(made.architecture, made.job)).violations == result.violations


def test_a_trial_is_no_verdict(trials):
    made = setting(Failover())  # its primary goes on alone, with a single copy
    assert not any(attempt(made, seed).violations for seed in range(30))
    assert trials


def test_nothing_is_tried_without_crashes(trials):
    made = setting(Register(bug="repair_in_background"), kinds=("loss", "delay", "reorder"))
    for seed in range(30):
        attempt(made, seed)
    assert not trials
