"""Files and programs of a release, kept in ``stored/``, still open and run."""

from __future__ import annotations

import os
import re
import shlex
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

STORED = Path(__file__).with_name("stored")
OLDER = [
    pytest.param(release, marks=pytest.mark.further)
    for release in ("43c6957", "fac4880", "3ebcbcd", "975eb9f", "dca4b5b4")
]

CASES = {
    "schedule of an own file": ("replay schedule.json store.py", 1, "Reproduced exactly"),
    "schedule of the catalogue": ("replay schedule-raft.json", 1, "Reproduced exactly"),
    "schedule whose audit times out": ("replay schedule-stuck.json stuck.py", 1, "Reproduced exactly"),
    **{
        f"exhaustive schedule of simulator {n}": (f"replay exhaustive-{n}.json", 1, "Reproduced exactly")
        for n in (6, 7, 8)
    },
    "recording": (
        "view recording.json.gz --no-browser --output out/page.html", 0, r"no operation succeeded for 0\.40 s"
    ),
    "run record": (
        "export single_server kv --to kubernetes --from run-local.json --output out", 0,
        r"kind: StatefulSet.*memory: \d+M",
    ),
    "comparison record": (
        "export chain kv --to compose --from comparison.json --output out", 2, "was on sim"
    ),
    "record of an own system": (
        "export site/compose.yaml --to compose --from diagnosis.json --output out", 0,
        r"web:.*reservations:.*memory: \d+M",
    ),
    "profile": (
        "run single_server kv --profile profile.json --duration 1 --json -", 0, '"measured": ?"single_server"'
    ),
    "polyarch.yaml": (
        "run site/compose.yaml --on local --duration 0.5 --json -", 0, r"GET /products/\{1-500\}"
    ),
    "law cache": ("laws CH-02 --n 64", 0, "1 of 1 laws hold"),
    "history": ("verify history.jsonl --model kv --json -", 1, '"verdict": ?"false".*"operations": ?2'),
    "flags": (
        "run raft kv --servers 3 --duration 1 --rate 50 --seed 1 --latency 1ms "
        "--fault crash:any:server@0.3-0.6 --expect p50<500ms --json -", 0, '"trace_hash".*"environment"',
    ),
    "missed target": ("run store.py --duration 1 --expect p50<1us", 1, "p50"),
}  # fmt: skip


@pytest.fixture
def python(tmp_path):
    folder = shutil.copytree(STORED, tmp_path / "stored")
    (folder / "out").mkdir()
    environment = {**os.environ, "NO_COLOR": "1", "COLUMNS": "200", "XDG_CACHE_HOME": str(folder / "cache")}

    def run(*words):
        done = subprocess.run(
            [sys.executable, *words], cwd=folder, env=environment, capture_output=True, text=True, timeout=120
        )
        written = [file.read_text() for file in sorted((folder / "out").iterdir()) if file.is_file()]
        return done.returncode, " ".join(" ".join([done.stdout, done.stderr, *written]).split())

    return run


@pytest.mark.slow
@pytest.mark.parametrize("case", CASES)
def test_a_stored_file_opens(python, case):
    command, wanted, pattern = CASES[case]
    code, said = python("-m", "polyarch", *shlex.split(command))
    assert code == wanted, said[:1000]
    assert re.search(pattern, said), said[:1000]


@pytest.mark.slow
@pytest.mark.parametrize("program", ["run_api.py", "compare_api.py", "own_node.py"])
def test_a_program_runs(python, program):
    code, said = python(f"programs/{program}", "failing")
    assert code == 0, said


@pytest.mark.systems
@pytest.mark.parametrize("release", [*OLDER, "ebd8828f"])
def test_the_files_and_programs_of_a_release_work(release):
    file = STORED / release / "check.sh"
    script = file.read_text().replace("--traffic", "--tests")  # an upgrade step of 0.7.0
    path = f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"
    done = subprocess.run(
        ["bash", "-c", script, file],
        env=os.environ | {"PATH": path},
        capture_output=True,
        text=True,
    )
    assert done.returncode == 0, done.stdout + done.stderr
