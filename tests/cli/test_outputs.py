"""No output replaces a file of the user's, an input, or an output of another format."""

import json
import os
import shutil
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

import polyarch as pa
from polyarch.cli.main import app
from polyarch.experiment.results import outputs
from polyarch.experiment.results.files import is_ours, write_file
from polyarch.own_systems.description.logs import log_folder
from polyarch.report.deploy.folder import write_export

STORED = Path(__file__).parents[1] / "releases" / "stored"
MARKER = '{"mine": "keep this"}\n'
RUN = "run", "single_server", "kv", "--duration", "0.2"
PROGRAM = "--workload", "echo", "--", "cat"
ARGUMENTS = {
    "show": ["raft"],
    "answer": ["raft"],
    "break": ["Procfile", "--on", "local"],
    "run": ["Procfile", "--on", "local"],
    "init": ["Procfile", "--on", "local"],
    "compare": ["kv"],
    "choose": ["kv"],
    "scale": ["sharded"],
    "place": ["raft"],
    "transparency": ["kv"],
    "export": ["raft"],
    "calibrate": ["Procfile", "--on", "local"],
    "check": ["raft"],
    "replay": [STORED / "schedule-raft.json"],
    "verify": [STORED / "history.jsonl"],
    "view": [STORED / "recording.json.gz"],
    "maelstrom test": ["--workload", "echo", "--bin", shutil.which("cat")],
    "maelstrom check": PROGRAM,
    "maelstrom replay": [STORED / "schedule.json", "--", "cat"],
    "maelstrom run": PROGRAM,
    "maelstrom compare": ["--workload", "lin-kv", "--", "cat"],
}
NOT_OUTPUTS = {
    "--architectures", "--ask", "--audit", "--bin", "--expect", "--fault", "--initial", "--latency",
    "--nodes", "--parts", "--tests", "--trace", "--words", "--workload",
}  # fmt: skip
"""With these, a command may begin its work.  Every other option is tried, so a new one is covered too."""


def options_with_text(commands=app, words=()):
    for name in commands:
        if name.startswith("-"):
            continue
        yield from options_with_text(commands[name], (*words, name))
        for option in commands[name].assemble_argument_collection() if commands[name].default_command else ():
            takes_text = any(kind in str(option.hint) for kind in ("str", "Path"))
            is_option = option.name.startswith("--") and option.name != "--[KEYWORD]"
            if takes_text and is_option and option.name not in NOT_OUTPUTS:
                yield " ".join((*words, name)), option.name


@pytest.mark.parametrize(("command", "option"), [*options_with_text()])
def test_no_option_changes_a_file_of_the_users(polyarch, command, option):
    Path("Procfile").write_text("web: touch started\n")
    Path("marker.yaml").write_text(MARKER)
    said = polyarch.complaint(*command.split(), option, "marker.yaml", *ARGUMENTS.get(command, ()))
    assert "marker.yaml" in said or option in said, "it was refused for another reason"
    assert Path("marker.yaml").read_text() == MARKER


@pytest.mark.parametrize("command", [name for name, option in options_with_text() if option == "--report"])
def test_no_report_replaces_the_users_page(polyarch, command):
    Path("Procfile").write_text("web: touch started\n")
    Path("index.html").write_text(MARKER)
    said = polyarch.complaint(*command.split(), "--report", ".", *ARGUMENTS[command])
    assert "'index.html' cannot be written: it is not a page that Polyarch wrote" in said
    assert Path("index.html").read_text() == MARKER


@pytest.mark.parametrize(
    ("command", "file"),
    [
        ("view r.json.gz", "r.html"),
        ("view r.json.gz --export otel", "r.otel.json"),
        ("view r.json.gz --export perfetto", "r.perfetto.json"),
        ("calibrate", "costs.profile.json"),
        ("lesson 1 --browser", "lesson-1.html"),
        ("lesson 1 --browser", "lesson-1-run-1.html"),
        ("export raft --output . --force", "compose.yaml"),
        ("export raft --output . --force", ".env"),
        ("export raft --output . --force", "image/Dockerfile"),
        ("export raft --output . --force --to kubernetes", "secret.yaml"),
    ],
)
def test_a_name_that_polyarch_chooses_is_guarded_too(polyarch, command, file):
    shutil.copy(STORED / "recording.json.gz", "r.json.gz")
    Path(file).parent.mkdir(exist_ok=True)
    Path(file).write_text(MARKER)
    assert "left unchanged" in polyarch.complaint(*command.split())
    assert Path(file).read_text() == MARKER


def test_the_api_guards_files_too(tmp_path):
    (mine := tmp_path / "index.html").write_text(MARKER)
    record = pa.run("single_server", "kv", duration=0.2)
    for write in lambda: record.save(mine), lambda: record.report(tmp_path):
        with pytest.raises(FileExistsError, match="left unchanged"):
            write()
    for option in {"json": mine}, {"record": mine}, {"report": tmp_path}:
        with pytest.raises(pa.BadUse, match="left unchanged"):
            pa.run("single_server", "kv", **option)
    assert mine.read_text() == MARKER


@pytest.mark.parametrize(
    "command",
    [
        "run single_server kv --duration 0.2 --json {} --seed {seed}",
        "run single_server kv --duration 0.2 --record {}.gz --seed {seed}",
        "run single_server kv --duration 0.2 --report {} --seed {seed}",
        "check single_server kv --seeds 1 --random none --workers 1 --junit {} --seed {seed}",
        "view {seed}.json --no-browser --output {}",
        "view {seed}.json --export otel --output {}",
        "view {seed}.json --export perfetto --output {}",
        "show {architecture} --svg {}",
    ],
)
def test_an_output_replaces_its_own_format(polyarch, command):
    for seed, architecture in enumerate(["raft", "chain"]):
        if command.startswith("view"):
            polyarch(*RUN, "--seed", seed, "--record", f"{seed}.json")
        code, _, err = polyarch(*command.format("out", seed=seed, architecture=architecture).split())
        assert code == 0, err


def test_an_output_replaces_no_other_format_no_input_and_no_other_output(polyarch):
    polyarch(*RUN, "--json", "record", "--record", "recording")
    Path("Procfile").write_text("web: touch started\n")
    Path("link").symlink_to("record")
    before = Path("record").read_bytes(), Path("recording").read_bytes()
    assert "not a record that" in polyarch.complaint(*RUN, "--json", "recording")
    assert "not a recording that" in polyarch.complaint(*RUN, "--record", "record")
    assert "reads it" in polyarch.complaint("view", "recording", "--output", "recording")
    assert "reads it" in polyarch.complaint("break", "--baseline", "record", "--json", "link")
    assert "reads it" in polyarch.complaint("export", "raft", "--from", "record", "--json", "./record")
    assert "--json names it too" in polyarch.complaint(*RUN, "--json", "new", "--record", "new")
    with pytest.raises(pa.BadUse, match="reads it"):
        pa.break_(baseline="record", json="record")
    assert before == (Path("record").read_bytes(), Path("recording").read_bytes())


@pytest.mark.parametrize(
    ("pattern", "output"),
    [
        ("first/[cv][!o]*.json", outputs.RECORD),
        ("first/scale.json", outputs.RECORD),
        ("**/run*.json", outputs.RECORD),
        ("**/comparison.json", outputs.RECORD),
        ("**/diagnosis.json", outputs.RECORD),
        ("**/profile.json", outputs.PROFILE),
        ("**/recording.json.gz", outputs.RECORDING),
        ("**/junit.xml", outputs.JUNIT),
        ("**/*.sarif", outputs.SARIF),
        ("**/summary.md", outputs.SUMMARY),
    ],
)
def test_the_files_of_earlier_releases_are_recognised(pattern, output):
    formats = [one for one in vars(outputs).values() if isinstance(one, outputs.Output)]
    formats = [one for one in formats if one not in (outputs.INTERNAL, outputs.EXPORTED_IMAGE)]
    files = [*STORED.glob(pattern)]
    assert files
    for file in files:
        assert [one for one in formats if is_ours(file, one)] == [output], file


def test_an_export_of_an_earlier_release_is_replaced(tmp_path):
    manifests = "apiVersion: v1\ncommand:\n- python\n- -m\n- polyarch.runtimes.local.deployed\n"
    (tmp_path / "kubernetes.yaml").write_text(manifests)
    (tmp_path / "secret.yaml").write_text("apiVersion: v1\nkind: Secret\nmetadata:\n  name: raft-token\n")
    for text in "first", "second":
        write_export(tmp_path, {"kubernetes.yaml": text, "secret.yaml": text}, private="secret.yaml")
        assert [file.read_text() for file in tmp_path.iterdir()] == [outputs.EXPORT_MARK + text] * 2


def test_a_passing_check_removes_the_page_of_an_earlier_failure(polyarch):
    polyarch("replay", STORED / "schedule-raft.json", "--report", "out")
    assert Path("out/index.html").exists()
    Path("out/mine.html").write_text(MARKER)
    passing = "check", "single_server", "kv", "--seeds", "1", "--random", "none", "--workers", "1"
    assert polyarch(*passing, "--report", "out")[0] == 0
    assert os.listdir("out") == ["mine.html"]


def test_an_empty_file_and_a_named_pipe_are_written(polyarch):
    Path("empty").touch()
    os.mkfifo("pipe")
    with ThreadPoolExecutor(1) as pool:
        piped = pool.submit(Path("pipe").read_text)
        assert polyarch(*RUN, "--record", "empty", "--json", "pipe")[0] == 0
    assert json.loads(piped.result())["job"] == "kv"
    assert is_ours(Path("empty"), outputs.RECORDING)


@pytest.mark.parametrize("redirection", [">>log", "| cat >>log"])
def test_standard_output_keeps_what_it_has(tmp_path, redirection):
    (tmp_path / "log").write_text(MARKER)
    line = f'"$0" -m polyarch show raft --svg /dev/stdout {redirection}'
    subprocess.run(["sh", "-c", line, sys.executable], cwd=tmp_path, check=True)
    assert (tmp_path / "log").read_text().startswith(MARKER + "<svg")


def test_a_summary_is_appended_to_another_or_to_githubs(tmp_path, monkeypatch):
    summary, ours, githubs = "## Polyarch: shop\n", tmp_path / "ours", tmp_path / "githubs"
    githubs.write_text(MARKER)
    monkeypatch.setenv("GITHUB_STEP_SUMMARY", str(githubs))
    for file in ours, ours, githubs:
        write_file(file, summary, outputs.SUMMARY)
    assert (ours.read_text(), githubs.read_text()) == (2 * summary, MARKER + summary)


def test_logs_keep_away_from_the_users_logs(tmp_path):
    (log_folder("shop", str(tmp_path / "new")) / "web-0.log").touch()
    assert log_folder("shop", str(tmp_path / "new")) == tmp_path / "new"
    (tmp_path / "web-0.log").write_text(MARKER)
    assert log_folder("shop", str(tmp_path)) == tmp_path / "polyarch-logs"
