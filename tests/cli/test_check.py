"""``polyarch check``: broken architectures are found, made small, told, and replayed exactly; sound ones stay
clean; and nothing is left of it."""

from __future__ import annotations

import json
import os
import re
import signal
import subprocess
import sys
import time
from importlib.metadata import entry_points
from pathlib import Path
from typing import Any

import psutil
import pytest

import polyarch as pa
from polyarch.checking.shrinking import shrink
from polyarch.checking.strategies import presets

EARLY = Path(__file__).parent / "early.py"
FAULT = {"sources": [], "targets": [], "both_ways": False, "start": 0.1, "end": 0.2, "text": ""}
COMMAND = [sys.executable, "-c", "from polyarch.cli.main import main; main()"]


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return tmp_path_factory.mktemp("found")


@pytest.fixture(scope="module")
def found(folder: Path) -> dict[str, Any]:
    """The record of a check that has found that copies answer reads too early."""
    command = [*COMMAND, "check", EARLY, "kv", "--seeds", "50", "--folder", folder / "failing"]
    command += ["--random", "all,-duplicate"]  # a put that comes twice is another of its bugs
    done = subprocess.run([*command, "--json", "-", "--report", folder / "report"], capture_output=True)
    assert done.returncode == 1
    return json.loads(done.stdout)


def test_a_store_that_answers_before_it_replicates_is_found_and_made_small(found: dict[str, Any]) -> None:
    violation = found["violation"]
    assert (found["architecture"], found["job"]) == ("early", "kv")
    assert violation["kind"] == "linearizable"
    assert violation["events"] > 50
    assert violation["shrunk_events"] <= 4  # a write, a read, and perhaps a fault
    assert found["seeds_tried"] == violation["seed"] + 1
    assert found["seeds_per_s"] > 0


def test_another_process_replays_it_exactly_and_tells_who_said_what(found: dict[str, Any]) -> None:
    done = subprocess.run(
        [*COMMAND, "replay", found["violation"]["file"], EARLY],
        capture_output=True, text=True, env={**os.environ, "PYTHONHASHSEED": "7", "COLUMNS": "160"},
    )  # fmt: skip
    assert done.returncode == 1, done.stderr
    assert "Reproduced exactly" in done.stdout
    assert "contradicts" in done.stdout
    assert "these contradict each other" in done.stdout
    assert "put(" in done.stdout
    assert "store " in done.stdout


def test_what_it_saves_says_everything(found: dict[str, Any]) -> None:
    saved = json.loads(Path(found["violation"]["file"]).read_text())
    assert saved["found_with_seed"] == found["violation"]["seed"]
    own = Path(saved["schedule"]["architecture"]["file"])
    assert (own.name, own.is_absolute()) == (EARLY.name, False)
    assert saved["schedule"]["visits"]
    assert saved["violation"]["kind"] == "linearizable"


def changed(found: dict[str, Any], folder: Path, *path: str, to: Any) -> Path:
    """The saved schedule with one thing in it changed."""
    saved = part = json.loads(Path(found["violation"]["file"]).read_text())
    for name in path[:-1]:
        part = part[int(name) if isinstance(part, list) else name]
    part[path[-1]] = to
    other = folder / "other.json"
    other.write_text(json.dumps(saved))
    return other


@pytest.mark.parametrize("what", ["architecture", "job"])
@pytest.mark.parametrize(
    ("module", "name", "values"),
    [
        ("subprocess", "Popen", {"args": ["touch", "TRACE"]}),
        ("builtins", "open", {"file": "TRACE", "mode": "w"}),
        ("os", "mkdir", {"path": "TRACE"}),
        ("polyarch.core.node", "Node", {}),
        ("early", "Early", {}),
        ("evil", "Evil", {}),
    ],
)
def test_a_schedule_makes_nothing_run_that_the_user_has_not_named(
    found: dict[str, Any],
    polyarch: Any,
    tmp_path: Path,
    what: str,
    module: str,
    name: str,
    values: dict[str, Any],
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.delitem(sys.modules, "early", raising=False)  # what a program has imported is trusted
    trace, evil = tmp_path / "trace", tmp_path / "evil.py"
    evil.write_text(f"open({str(trace)!r}, 'w')\nclass Evil: ...")
    values = json.loads(json.dumps(values).replace("TRACE", str(trace)))
    named = {"module": module, "name": name, "file": str(evil), "values": values}
    for own in ((), (EARLY,)):
        if (what, name, own) != ("architecture", "Early", (EARLY,)):
            says = polyarch.complaint("replay", changed(found, tmp_path, "schedule", what, to=named), *own)
            assert "is not in the catalogue; name the file that defines it, if you trust it" in says
    assert not trace.exists()


@pytest.mark.parametrize(
    ("path", "to", "says"),
    [
        (
            "schedule.visits",
            [[0, 0.1, [{"name": "perform", "arguments": [1]}]]],
            "an operation that kv lacks: 'perform'",
        ),
        (
            "schedule.visits",
            [[0, 0.1, [{"name": "put", "arguments": [{}, 1]}]]],
            "an invalid operation: KeyValue.put: argument 'key'",
        ),
        ("schedule.visits", [[99, 0.1, []]], "operations of clients that do not exist"),
        ("schedule.visits", [[0, 0.1, [], "nobody"]], "the unknown server 'nobody'"),
        ("schedule.duration", 1e300, "lasts too long"),
        ("schedule.clients", 10**8, "more than"),
        ("schedule.disk_sync", -1, "a disk whose flush takes -1 s"),
        *(
            ("schedule.faults", [{**FAULT, "kind": kind, "amount": amount}], "an impossible size")
            for kind, amount in [("drift", 0), ("drift", -1), ("drift", 1e9), ("slow_disk", -1)]
        ),
        ("schedule.latency", "soon", "--latency takes a time"),
        ("schedule.architecture.values", {"stores": "many"}, "--stores takes an integer"),
        ("schedule.architecture.values", {"shops": 1}, "no parameter 'shops'"),
    ],
)
def test_a_schedule_that_cannot_be_performed_is_refused(
    found: dict[str, Any], polyarch: Any, tmp_path: Path, path: str, to: Any, says: str
) -> None:
    assert says in polyarch.complaint("replay", changed(found, tmp_path, *path.split("."), to=to), EARLY)


def test_the_story_is_a_page_that_needs_nothing_else(found: dict[str, Any], folder: Path) -> None:
    page = (folder / "report" / "index.html").read_text()
    assert "<svg" in page
    assert f"polyarch replay {found['violation']['file']} {EARLY}" in page
    assert not re.search(r"""<link|<img|<script[^>]* src=|url\(|https?://""", page)


def test_a_schedule_that_is_changed_is_not_said_to_be_the_same(
    found: dict[str, Any], polyarch: Any, tmp_path: Path
) -> None:
    saved = json.loads(Path(found["violation"]["file"]).read_text())
    saved["trace_hash"] = "00000000"
    other = tmp_path / "other.json"
    other.write_text(json.dumps(saved))
    code, out, _ = polyarch("replay", other, EARLY, "--json", "-")
    assert code == 1
    assert json.loads(out)["exact"] is False


def test_a_mended_architecture_does_not_fail_any_more(
    found: dict[str, Any], polyarch: Any, tmp_path: Path
) -> None:
    saved = json.loads(Path(found["violation"]["file"]).read_text())
    saved["schedule"]["architecture"]["values"]["reads_anywhere"] = False
    other = tmp_path / "other.json"
    other.write_text(json.dumps(saved))
    code, out, _ = polyarch("replay", other, EARLY)
    assert code == 0
    assert "does not fail any more" in out


def test_a_lost_update_is_found_without_any_fault(polyarch: Any, tmp_path: Path) -> None:
    code, out, _ = polyarch(
        "check", EARLY, "--reads-anywhere", "false", "--pause", "0.05", "--random", "none", "--seeds", 100,
        "--swaps", 0.8, "--keys", 1, "--folder", tmp_path, "--json", "-",
    )  # fmt: skip
    violation = json.loads(out)["violation"]
    assert code == 1
    assert violation["kind"] == "linearizable"
    assert violation["shrunk_events"] <= 8


def test_one_copy_that_does_not_crash_is_linearizable_however_bad_the_network(
    polyarch: Any, tmp_path: Path
) -> None:
    code, out, _ = polyarch(
        "check", EARLY, "--reads-anywhere", "false", "--random", "pause,partition,loss,delay,skew",
        "--seeds", 60, "--folder", tmp_path / "failing", "--report", tmp_path / "report", "--json", "-",
    )  # fmt: skip
    assert (code, json.loads(out)["violation"]) == (0, None)
    assert list(tmp_path.iterdir()) == []


def test_a_request_that_arrives_twice_and_is_executed_twice_is_found(polyarch: Any, tmp_path: Path) -> None:
    code, out, _ = polyarch(
        "check", EARLY, "--reads-anywhere", "false", "--random", "duplicate", "--keys", 1, "--rate", 40,
        "--folder", tmp_path, "--json", "-",
    )  # fmt: skip
    violation = json.loads(out)["violation"]
    assert code == 1
    assert violation["shrunk_events"] <= 6


def test_invariants_of_the_architecture_are_looked_at_in_the_run(polyarch: Any, tmp_path: Path) -> None:
    code, out, _ = polyarch("check", EARLY, "--raises", "true", "--folder", tmp_path, "--json", "-")
    violation = json.loads(out)["violation"]
    assert code == 1
    assert (violation["kind"], violation["detail"]) == ("only one holds data", "two do")
    assert violation["shrunk_events"] == 1


def test_raft_with_faults_stays_clean(polyarch: Any, tmp_path: Path) -> None:
    code, out, _ = polyarch("check", "raft", "--seeds", 24, "--folder", tmp_path, "--json", "-")
    record = json.loads(out)
    assert (code, record["violation"], record["undecided"]) == (0, None, 0)
    assert record["operations"] > 3 * 50 + 21 * 15  # three long schedules, and short ones


def test_the_first_seed_that_fails_is_the_same_with_any_number_of_workers(
    polyarch: Any, tmp_path: Path
) -> None:
    records = []
    for workers in (1, 2):
        command = ("check", EARLY, "--stores", 3, "--workers", workers, "--folder", tmp_path, "--json", "-")
        records.append(json.loads(polyarch(*command)[1])["violation"])
    assert records[0] == records[1]


@pytest.mark.parametrize(
    ("words", "says"),
    [
        ("check", "needs an ARCHITECTURE"),
        ("check rafft", "did you mean 'raft'"),
        ("check raft --seeds 0", "--seeds takes an integer of at least 1"),
        ("check raft --duration 0", "--duration takes a number above 0"),
        ("check raft --random cras", "--random takes all, none, or some of crash"),
        ("check raft --fault crash:nobody@1-2", "unknown role or process 'nobody'"),
        ("check raft --servres 3", "did you mean --servers"),
        ("replay nothing.json", "no such file: nothing.json"),
        (f"replay {EARLY}", "is not a schedule saved by polyarch check"),
    ],
)
def test_bad_use_is_told_in_one_line(polyarch: Any, words: str, says: str) -> None:
    assert says in polyarch.complaint(*words.split())


def test_ctrl_c_leaves_nothing(tmp_path: Path) -> None:
    process = subprocess.Popen(
        [*COMMAND, "check", "raft", "--seeds", "100000", "--workers", "2", "--folder", str(tmp_path)],
        stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True, start_new_session=True,
    )  # fmt: skip
    parent = psutil.Process(process.pid)
    deadline = time.monotonic() + 20
    while len(workers := parent.children(recursive=True)) < 2 and time.monotonic() < deadline:
        time.sleep(0.05)
    assert len(workers) == 2
    process.send_signal(signal.SIGINT)
    _, err = process.communicate(timeout=20)
    assert process.returncode == 130
    assert err.startswith("polyarch: interrupted")
    _, alive = psutil.wait_procs(workers, timeout=5)
    assert alive == []


def interrupt_after(monkeypatch: pytest.MonkeyPatch, module: Any, runs: int) -> None:
    """Ctrl-C when a module has performed so many schedules."""
    perform, left = module.perform, [runs]

    def counted(*arguments: Any, **more: Any) -> Any:
        if not left[0]:
            left[0] = -1
            signal.raise_signal(signal.SIGINT)
        left[0] -= 1
        return perform(*arguments, **more)

    monkeypatch.setattr(module, "perform", counted)


@pytest.mark.parametrize("option", ["--record", "--report"])
def test_a_clean_search_says_what_it_did_not_write(polyarch: Any, option: str) -> None:
    code, _, err = polyarch("check", "raft", "--workers", 1, "--seeds", 2, "--duration", 1, option, "out")
    assert (code, err) == (0, f"polyarch: {option}: no schedule failed, so out was not written\n")
    assert not Path("out").exists()


@pytest.mark.parametrize("how", [{"seeds": 2, "duration": 1}, {"exhaustive": True, "deviations": 0}])
def test_a_clean_search_from_python_says_that_it_recorded_nothing(
    capsys: pytest.CaptureFixture[str], tmp_path: Path, how: dict[str, Any]
) -> None:
    file = tmp_path / "out"
    assert pa.check("raft", workers=1, record=file, **how).violation is None
    assert capsys.readouterr().err == f"polyarch: --record: no schedule failed, so {file} was not written\n"
    assert not file.exists()


@pytest.mark.parametrize("option", ["--record", "--json", "--report", "--folder"])
def test_a_file_in_place_of_a_folder_is_named(polyarch: Any, option: str) -> None:
    Path("plain").touch()
    assert "plain' is not a folder" in polyarch.complaint("check", "raft", option, "plain/out")


def test_ctrl_c_shows_what_was_explored(
    polyarch: Any, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    interrupt_after(monkeypatch, presets, 3)
    code, out, err = polyarch(
        "check", "raft", "--workers", 1, "--duration", 1, "--json", tmp_path / "record.json"
    )
    assert (code, err) == (130, "polyarch: interrupted; this is what was found so far\n")
    assert "No violation in 3 schedules" in out
    record = json.loads((tmp_path / "record.json").read_text())
    assert (record["seeds_tried"], record["interrupted"]) == (3, True)


def test_ctrl_c_while_it_is_made_small_shows_and_saves_the_violation(
    polyarch: Any, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    interrupt_after(monkeypatch, shrink, 4)
    code, out, err = polyarch("check", EARLY, "--workers", 1, "--folder", tmp_path, "--record", "r.json")
    assert code == 130
    assert "--record: the search was interrupted, so r.json was not written" in err
    assert "Found with seed" in out
    (file,) = tmp_path.iterdir()
    assert f"polyarch replay {file}" in out.replace("\n", "")
    assert polyarch("replay", file, EARLY)[0] == 1


def test_a_violation_that_cannot_be_saved_is_shown_all_the_same(
    polyarch: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    def full(*_: object) -> None:
        raise OSError(28, "No space left on device")

    monkeypatch.setattr("polyarch.checking.loop.examples.write_file", full)
    code, out, _ = polyarch("check", EARLY, "--workers", 1)
    assert code == 1
    assert "Found with seed" in out
    assert "It could not be saved: failing: No space left on device" in out


@pytest.mark.slow
def test_workers_end_when_their_parent_is_killed(tmp_path: Path) -> None:
    process = subprocess.Popen(
        [*COMMAND, "check", "raft", "--seeds", "100000", "--workers", "2", "--folder", str(tmp_path)],
        stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL,
    )  # fmt: skip
    parent = psutil.Process(process.pid)
    deadline = time.monotonic() + 20
    while len(workers := parent.children(recursive=True)) < 2 and time.monotonic() < deadline:
        time.sleep(0.05)
    process.kill()
    assert process.wait() == -signal.SIGKILL, "it was still exploring"
    assert len(workers) >= 2
    _, alive = psutil.wait_procs(workers, timeout=10)
    assert alive == []


@pytest.mark.slow
def test_a_failing_test_tells_the_seed_and_the_command_and_tries_that_seed_first(tmp_path: Path) -> None:
    test = tmp_path / "test_mine.py"
    text = f"""
import sys
sys.path.insert(0, {str(EARLY.parent)!r})
from early import Early

def test_early(polyarch_check):
    polyarch_check(Early(reads_anywhere=ANYWHERE), seeds=12, first=FIRST, workers=1, random=["partition"])
"""

    def pytest_(anywhere: bool, first: int) -> tuple[int, str]:
        test.write_text(text.replace("ANYWHERE", str(anywhere)).replace("FIRST", str(first)))
        installed = any(e.name == "polyarch" for e in entry_points(group="pytest11"))
        plugin = [] if installed else ["-p", "pytest_polyarch"]
        command = [sys.executable, "-m", "pytest", *plugin, "-p", "no:cacheprovider", "-s", "-q", str(test)]
        done = subprocess.run(command, capture_output=True, text=True, cwd=tmp_path)
        return done.returncode, done.stdout

    code, out = pytest_(True, 0)
    assert code == 1
    assert "polyarch replay" in out
    seed = int(out.partition("\nseed ")[2].partition(";")[0])
    code, out = pytest_(True, 500)  # other seeds: but the one that has failed comes first
    assert (code, f"seed {seed};" in out) == (1, True)
    assert pytest_(False, 0)[0] == 0
    assert list((tmp_path / ".polyarch" / "failing").rglob("*.json")) == []


def test_the_heading_names_a_job_that_shares_the_file_of_its_architecture(polyarch):
    Path("mine.py").write_text((Path(__file__).parents[1] / "releases" / "stored" / "stuck.py").read_text())
    assert polyarch("check", "mine.py", "--workers", 1)[1].startswith("mine · Adding: ")
