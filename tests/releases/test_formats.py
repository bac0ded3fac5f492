"""Every stored format has a version: older files open whole, and newer ones are refused by name."""

import gzip
import importlib
import json
import shutil
from pathlib import Path

import pytest

import polyarch as pa
from polyarch.checking.loop import examples
from polyarch.diagnosis.findings.saved import read_finding
from polyarch.diagnosis.findings.scenario_files import read_scenario
from polyarch.experiment import catalogue
from polyarch.experiment.recording.format import load_recording
from polyarch.experiment.results import profile, run, stored
from polyarch.runtimes import saved_modules

STORED = Path(__file__).with_name("stored")

RECORDS = {
    "first/run.json": pa.RunRecord,
    "first/comparison.json": pa.Comparison,
    "first/scale.json": pa.Scale,
    "first/check.json": pa.CheckRecord,
    "first/verify.json": pa.Verified,
    "run-local.json": pa.RunRecord,
    "comparison.json": pa.Comparison,
    "diagnosis.json": pa.Diagnosis,
    "marked/record-2.json": pa.RunRecord,
    "dca4b5b4/records/as.json": pa.Diagnosis,
    "dca4b5b4/records/checkout.json": pa.Diagnosis,
    "dca4b5b4/records/since.json": pa.Diagnosis,
    "ebd8828f/records/as.json": pa.Diagnosis,
    "ebd8828f/records/explored.json": pa.Diagnosis,
}

NEWEST = {
    stored.FINDING: ("marked/finding-3.json", read_finding),
    stored.RECORD: ("marked/record-2.json", lambda file: run.load(file, pa.RunRecord)),
    stored.PROFILE: ("marked/profile-1.json", profile.read),
    stored.RECORDING: ("recording.json.gz", load_recording),
    stored.SCHEDULE: ("marked/check-2.json", examples.load),
}


def document(name):
    data = (STORED / name).read_bytes()
    return json.loads(gzip.decompress(data) if name.endswith(".gz") else data)


def lost(saved, read, path=""):
    """The values of a file that its record lacks."""
    if isinstance(saved, dict | list):
        for key in saved if isinstance(saved, dict) else range(len(saved)):
            part = read.get(key) if isinstance(read, dict) else read[key] if read else None
            yield from lost(saved[key], part, f"{path}/{key}")
    elif saved != read and (saved or read is not None):  # defaults are left out
        yield path


@pytest.mark.parametrize("name", RECORDS)
def test_a_record_of_any_release_opens_whole(name):
    record = run.load(STORED / name, RECORDS[name])
    saved, read = document(name), record.to_dict()
    for finding, written in zip(getattr(record, "findings", None) or (), read.get("findings") or ()):
        written["severity"] = finding.severity  # the only default that is not empty
    assert set(lost(saved, read)) <= {"/polyarch"}
    assert record.text(full=True)


@pytest.mark.parametrize("kind", stored.FORMATS, ids=lambda kind: kind.name)
def test_the_newest_version_has_a_sample_and_the_next_is_refused_by_name(kind, tmp_path):
    name, read = NEWEST[kind]
    assert document(name)["polyarch"] == kind.mark, "add a sample of the new version, and keep the old one"
    assert read(STORED / name)
    other = stored.PROFILE if kind is stored.RECORD else stored.RECORD
    for mark, why in (f"{kind.name} 9", f"'{kind.name} 9', which is newer"), (other.mark, other.limit.what):
        (tmp_path / "file.json").write_text(json.dumps({**document(name), "polyarch": mark}))
        with pytest.raises(ValueError, match=why):
            read(tmp_path / "file.json")


def test_findings_and_scenarios_of_any_release_name_their_requests():
    assert read_finding(STORED / "marked/finding-2.json").request == "REDIS /xadd/announced"
    assert read_finding(STORED / "marked/finding-3.json").other == "POST /locker"
    assert read_scenario(STORED / "marked/scenario-1.yaml").written.call == "SET locker"


@pytest.mark.parametrize("name", ["first/schedule.json", "schedule-raft.json", "marked/check-2.json"])
def test_a_schedule_of_any_release_is_replayed(name):
    assert pa.replay(STORED / name).architecture == "raft"


def test_a_new_schedule_names_the_catalogues_classes_by_name(tmp_path):
    example = examples.load(STORED / "marked/check-2.json")
    file = examples.save(example, tmp_path)
    schedule = json.loads(file.read_text())["schedule"]
    assert [(schedule[part]["name"], len(schedule[part])) for part in ("architecture", "job")] == [
        ("raft", 2),
        ("kv", 2),
    ]
    assert examples.load(file) == example
    assert type(examples.remake(example)[0]) is catalogue.architecture("raft")


def test_a_new_schedule_of_an_own_file_moves_with_its_project(tmp_path):
    (tmp_path / "here").mkdir()
    own = shutil.copy(STORED / "store.py", tmp_path / "here" / "moving_store.py")
    found = pa.check(own, seeds=50, workers=1, folder=tmp_path / "here" / "failing")
    file = Path(found.violation.file)
    assert str(tmp_path) not in file.read_text()
    there = (tmp_path / "here").rename(tmp_path / "there")
    assert examples.load(there / "failing" / file.name).schedule.architecture.file == str(there / own.name)
    assert pa.replay(there / "failing" / file.name, there / own.name).exact


def test_a_stored_file_may_name_the_module_that_a_class_had_then():
    assert len(saved_modules._MODULES) == 54
    for saved in saved_modules._MODULES:
        module = importlib.import_module(saved_modules.present_module(f"polyarch.{saved}"))
        assert catalogue.defined_in(module, pa.Architecture), saved
    assert saved_modules.present_module("architectures.raft") == "architectures.raft"
