"""The commands for programs that speak Maelstrom's protocol."""

from __future__ import annotations

import contextlib
import json
import re
import shlex
import shutil
import subprocess
import sys
import time
from pathlib import Path

import msgspec
import psutil
import pytest

from polyarch.checking.foreign.records import Account, ProgramReplay
from polyarch.checking.foreign.tracer.process import obstacle
from polyarch.checking.simulated.execute import SIMULATOR
from polyarch.experiment.recording.format import load_recording
from polyarch.experiment.results.base import as_text
from polyarch.report.view.page import page_of
from polyarch.runtimes.faults.spec import Fault

NODES = Path(__file__).parent.parent / "checking/foreign" / "nodes"
NODE = (sys.executable, "-S", NODES / "node.py")
SMALL = ("--nodes", 2, "--duration", 1, "--workers", 1)

traced = pytest.mark.skipif(bool(obstacle()), reason=obstacle())


def answering(reply: str) -> tuple[str, ...]:
    """A node that answers init, and runs a line of Python for every other message."""
    Path("tiny.py").write_text(f"""
import json, os, sys, time
def answer(**body):
    body = {{"type": m["body"]["type"] + "_ok", "in_reply_to": m["body"]["msg_id"], **body}}
    print(json.dumps({{"src": m["dest"], "dest": m["src"], "body": body}}), flush=True)
for m in map(json.loads, sys.stdin):
    if m["body"]["type"] == "init":
        answer()
    else:
        {reply}
""")
    return sys.executable, "-S", "tiny.py"


@pytest.mark.slow
@traced
def test_a_failure_is_shrunk_told_saved_and_replayed(polyarch):
    broken = (*NODE, "broadcast", "broken")
    options = (*SMALL, "--rate", 20, "--fault", "partition:n0|n1@0-1", "--random", "none", "--shrink", 12)
    code, out, _ = polyarch("check", "--workload", "broadcast", *options, "--report", "page", "--", *broken)
    assert code == 1
    assert "LOST gossip" in out
    assert "stderr: stored" in out
    assert "Reduced from 21 operations and faults to" in out
    assert "stderr: stored" in Path("page/index.html").read_text()
    (file,) = Path("failing").iterdir()
    assert str(NODES) not in file.read_text()
    assert "-- COMMAND" in polyarch.complaint("replay", file)
    (again,) = (shlex.split(line)[5:] for line in out.splitlines() if line.startswith("To see it again"))
    code, out, _ = polyarch(*again)
    assert (code, "Reproduced exactly" in out) == (1, True)
    code, out, _ = polyarch("replay", file, "--", *NODE, "broadcast")
    assert (code, "The program has changed" in out) == (0, True)


@pytest.mark.slow
@traced
def test_check_and_replay_record_the_run_that_failed(polyarch):
    broken = (*NODE, "lin-kv", "broken")
    options = ("-w", "lin-kv", "--nodes", 3, "--duration", 2, "--rate", 30, "--shrink", 0, "--workers", 1)
    found = json.loads(polyarch("check", *options, "--record", "check.json", "--json", "-", "--", *broken)[1])
    file = found["violation"]["file"]
    assert polyarch("replay", file, "--record", "replay.json", "--", *broken)[0] == 1
    (run,) = load_recording("replay.json").runs
    assert (run,) == load_recording("check.json").runs
    assert run.duration == round(found["account"]["end"] * 1e6)
    assert polyarch("view", "replay.json", "--no-browser")[0] == 0
    assert polyarch("replay", file, "--record", "fixed.json", "--", *NODE, "lin-kv")[0] == 0
    assert load_recording("fixed.json").runs[0].violated is None
    live = ("replay", file, "--on", "local", "--record", "live.json", "--", *broken)
    assert "--record needs virtual time" in polyarch.complaint(*live)
    saved = json.loads(Path(file).read_text())
    assert saved["simulator"] == SIMULATOR
    Path(file).write_text(json.dumps(saved | {"simulator": 1}))  # as programs' schedules once were saved
    assert json.loads(polyarch("replay", file, "--json", "-", "--", *broken)[1])["exact"]
    Path(file).write_text(json.dumps(saved | {"simulator": SIMULATOR + 1}))
    assert "upgrade Polyarch" in polyarch.complaint("replay", file, "--", *broken)


@traced
def test_a_failure_that_does_not_repeat_is_not_shrunk(polyarch, tmp_path):
    node = answering(
        f"print(end='x', file=open('{tmp_path}/f', 'a')); answer(echo=os.stat('{tmp_path}/f').st_size)"
    )
    code, out, _ = polyarch("check", "-w", "echo", *SMALL, "--", *node)
    assert (code, "does not repeat" in out, "Reduced" in out) == (1, True, False)


@traced
@pytest.mark.parametrize(
    ("reply", "sentence"),
    [
        ("raise KeyError('oops')", "exited with status 1 (stderr: KeyError: 'oops')"),
        ("print('hello \\x1b[2J', flush=True)", "which is not JSON"),
        ("answer(type='echo')", "the type must be echo_ok"),
        ("answer()", "the field echo is missing"),
        ("m['src'] = 'n9'; answer()", "unknown dest 'n9'"),
        ("pass", "echo never succeeded"),
    ],
)
def test_a_node_that_breaks_the_protocol_fails(polyarch, reply, sentence):
    options = ("--nodes", 1, "--duration", 1, "--seeds", 1, "--shrink", 0)
    code, out, _ = polyarch("check", "-w", "echo", *options, "--", *answering(reply))
    assert (code, sentence in " ".join(out.split()), "\x1b" in out) == (1, True, False)


@traced
def test_a_storm_is_told_with_its_faults_so_far_and_the_last_words_of_its_node(polyarch):
    storm = """json.dumps({"src": "n0", "dest": "n1", "body": {"type": "spin", "msg_id": 0}})"""
    words = r"'noise\n' * 300 + 'TypeError: [bold]oops\nagain \x1b[2J'"
    node = answering(
        f"if m['dest'] == 'n0': print({words}, file=sys.stderr); print(({storm} + '\\n') * 45_000)"
    )
    faults = ("delay:1ms@0.002-9", "loss:0.1@9.5-9.6", "partition:n0|n1@0.001-9")
    options = ("--nodes", 2, "--seeds", 1, "--rate", 50, "--random", "none", "--report", "page")
    code, out, _ = polyarch("check", "-w", "echo", *options, *(f"--fault={f}" for f in faults), "--", *node)
    assert code == 1
    assert re.findall(r"fault at (\S+) s", out) == ["0.0010", "0.0020"]
    assert "One node is enough for this: n0 " in out
    assert "the last a spin (stderr: TypeError: [bold]oops)" in " ".join(out.split())
    last = out.partition("The last lines of n0's standard error:\n")[2].partition("\n\n")[0].splitlines()
    assert last == [*["  noise"] * 8, "  TypeError: [bold]oops", r"  again \x1b[2J"]
    assert "<li>TypeError: [bold]oops</li>" in Path("page/index.html").read_text()


def test_a_fault_that_never_found_its_node_is_not_told():
    cut = Fault("partition", ("node-1",), ("node-0",), True, 1.0, 0.1, 0.2, "")
    unaimed = msgspec.structs.replace(cut, sources=("leader",))
    waiting = msgspec.structs.replace(cut, text="once another leads+0")
    account = Account(1.0, "1ms", (unaimed, waiting, cut), (), (), "a promise", "a detail", 0.5)
    told = as_text(ProgramReplay("file", "tiny.py", "echo", True, "", "", (), account=account))
    assert re.findall("fault at .*", told) == ["fault at 0.1000 s: n1 is cut off from n0 for 0.10 s"]
    assert "leader" not in told


@traced
def test_a_folder_survives_a_crash_but_memory_does_not(polyarch):
    options = ("-w", "unique-ids", "--nodes", 1, "--duration", 2, "--seeds", 1, "--shrink", 0)
    options += ("--random", "none", "--fault", "crash:n0@1-1.01", "--rate", 50)
    node = answering("print(end='x', file=open('count', 'a')); answer(id=os.stat('count').st_size)")
    assert polyarch("check", *options, "--", *node)[0] == 0
    assert not Path("count").exists()
    assert polyarch("check", *options, "--", *NODE, "unique-ids")[0] == 1


@traced
def test_skew_moves_the_date_but_not_the_monotonic_clock(polyarch):
    options = (
        "-w",
        "echo",
        "--nodes",
        1,
        "--duration",
        2,
        "--random",
        "none",
        "--fault",
        "skew:n0:-100@1-2",
        "--rate",
        50,
    )
    node = answering("answer(echo=[time.time(), time.monotonic()])")
    record = json.loads(polyarch("check", *options, "--shrink", 0, "--json", "-", "--", *node)[1])
    clocks = [json.loads(line[4][5:]) for line in record["account"]["lines"] if line[3] == "echo_ok"]
    dates, monotonic = zip(*clocks)
    assert 98 < dates[0] - min(dates) < 100
    assert list(monotonic) == sorted(monotonic)


@traced
def test_maelstrom_test_prints_the_graded_figures(polyarch):
    flags = (
        "-w broadcast --node-count 3 --time-limit 4 --rate 20 --latency 100 --concurrency 2n --topology line"
    )
    command = (
        "maelstrom",
        "test",
        *flags.split(),
        "--bin",
        NODE[0],
        "--json",
        "out.json",
        "--",
        *NODE[1:],
        "broadcast",
    )
    code, out, _ = polyarch(*command)
    record = json.loads(Path("out.json").read_text())
    assert (code, "Everything looks good" in out, "stable latency, median" in out) == (0, True, True)
    # One hop of 100 ms to two peers, and a round of six messages every 2 s, until 10 s after the load.
    assert 0 < record["metrics"]["stable_latency_max_ms"] <= 100
    assert 36 <= record["messages"]["servers"] - 2 * record["operations_by_kind"]["broadcast"]["ok"] <= 42


@traced
def test_the_published_command_of_the_last_challenge_has_its_partitions(polyarch):
    flags = "-w txn-rw-register --node-count 2 --concurrency 2n --time-limit 1 --rate 20 "
    flags += "--consistency-models read-committed --availability total \u2013-nemesis partition"
    code, out, err = polyarch("maelstrom", "test", *flags.split(), "--bin", NODE[0], "--", *NODE[1:], "txn")
    assert (code, "1 partition" in out, "reading it as --nemesis" in err) == (0, True, True)


@traced
def test_run_counts_messages_by_their_type(polyarch):
    options = ("--workload", "broadcast", "--nodes", 2, "--duration", 1, "--record", "run.json")
    code, out, _ = polyarch("run", *options, "--", *NODE, "broadcast")
    assert (code, "messages per operation" in " ".join(out.split())) == (0, True)
    assert "gossip" in Path("run.json").read_text()
    recording = load_recording("run.json")
    words = shlex.split(recording.runs[0].command)
    assert polyarch("run", "--record", "again.json", *words[2:])[0] == 0
    assert load_recording("again.json") == recording
    assert "data-takes-faults=" not in page_of(recording)


@traced
def test_a_program_stands_beside_raft(polyarch):
    options = ("--nodes", 2, "--rounds", 1, "--no-kills", "--duration", 1, "--rate", 20, "--keys", 3)
    options += ("--record", "both.json")
    code, out, _ = polyarch("compare", "kv", "raft", *options, "--json", "-", "--", *NODE, "lin-kv")
    runs = json.loads(out)["runs"]
    assert (code, [run["architecture"].partition(":")[0] for run in runs]) == (0, ["node.py", "raft"])
    assert load_recording("both.json").runs[0].command == (
        "polyarch compare kv raft --nodes 2 --duration 1 --rate 20 --rounds 1 --seed 0 --keys 3 -- "
        + shlex.join(map(str, (*NODE, "lin-kv")))
    )


@pytest.mark.slow
@pytest.mark.skipif(bool(obstacle()) or not shutil.which("node"), reason="needs the tracer and Node.js")
def test_node_js_repeats(polyarch):
    command = ("maelstrom", "test", "-w", "broadcast", "--node-count", 2, "--time-limit", 1, "--settle", 2)
    first, second = (
        json.loads(polyarch(*command, "--json", "-", "--bin", "node", NODES / "gossip.js")[1]) for _ in "12"
    )
    assert first["trace_hash"] == second["trace_hash"]
    assert ({verdict["outcome"] for verdict in first["verdicts"]}, first["notes"]) == ({"holds"}, [])


def test_without_the_tracer_it_runs_in_real_time_and_says_so(polyarch, monkeypatch):
    monkeypatch.setattr("polyarch.api.maelstrom.obstacle", lambda: "no ptrace here")
    options = ("check", "-w", "echo", "--nodes", 1, "--duration", 0.3, "--seeds", 1, "--patience", 60)
    options += ("--rate", 50)
    for node, expected in (NODE, 0), ((*NODE, "echo", "broken"), 1):
        code, out, _ = polyarch(*options, "--", *node, "echo")
        assert (code, "real time (no ptrace here)" in out, "Reduced" in out) == (expected, True, False)
    assert "needs virtual time" in polyarch.complaint(*options, "--random", "skew", "--", *NODE, "echo")


@pytest.mark.slow
@pytest.mark.local
@pytest.mark.parametrize("on", ["sim", "local"])
def test_nothing_survives_sigkill(tmp_path, on):
    script = f"sleep 1000 & echo > {tmp_path}/started; while :; do :; done"
    command = [
        sys.executable,
        "-m",
        "polyarch",
        "check",
        "-w",
        "echo",
        "--nodes",
        "1",
        "--on",
        on,
        "--",
        "sh",
        "-c",
        script,
    ]
    with subprocess.Popen(command, cwd=tmp_path) as process:
        while not (tmp_path / "started").exists():
            assert process.poll() is None
            time.sleep(0.01)
        children = psutil.Process(process.pid).children(recursive=True)
        (folder,) = {Path(child.cwd()).parent for child in children if "polyarch-nodes" in child.cwd()}
        process.kill()
    assert len(children) >= 3
    deadline = time.monotonic() + 30
    while folder.exists() or any(map(is_alive, children)):
        assert time.monotonic() < deadline
        time.sleep(0.02)


KILLED_AS_ITS_NODE_STARTS = """
import os, signal, subprocess
from polyarch.checking.foreign.fleet import Fleet
from polyarch.checking.foreign.program import Program

class Fatal(subprocess.Popen):
    def __init__(self, words, **options):
        super().__init__(words, **options)
        if words[0].endswith("sleep"):
            print(self.pid, flush=True)
            os.kill(os.getpid(), signal.SIGKILL)

subprocess.Popen = Fatal
Fleet(Program.of("sleep 60"), ["n0"], traced=False).launch("n0", 0)
"""


def test_a_node_does_not_survive_a_kill_at_the_moment_of_its_start():
    pid = int(subprocess.run([sys.executable, "-c", KILLED_AS_ITS_NODE_STARTS], capture_output=True).stdout)
    deadline = time.monotonic() + 30
    with contextlib.suppress(psutil.NoSuchProcess):
        while is_alive(psutil.Process(pid)):
            assert time.monotonic() < deadline
            time.sleep(0.02)


def is_alive(process):
    try:
        return process.status() != psutil.STATUS_ZOMBIE
    except psutil.NoSuchProcess:
        return False


@pytest.mark.parametrize(
    ("line", "cause"),
    [
        ("check --workload brodcast -- true", "did you mean broadcast?"),
        ("check --workload echo", "after --"),
        ("check -- true", "--workload"),
        ("check --workload echo -- ./absent", "no such program"),
        ("check --workload echo --nodes 1 -- false", "n0 exited with status 1"),
        ("check --workload echo --nodes 0 -- true", "--nodes takes"),
        ("check --workload echo --random torn -- true", "--random takes"),
        ("check --workload echo --time 0 -- true", "--time takes"),
        ("check --workload echo --colour red -- true", "unknown option --colour"),
        ("check raft --time -1", "--time takes"),
        ("maelstrom test --bin true -w txn-rw-register --consistency-models repeatable-read", "cannot check"),
        ("maelstrom test --bin true --nemesis kill", "--nemesis takes"),
        ("maelstrom test --bin true --concurrency n2", "--concurrency takes"),
        ("maelstrom test --bin true --nodes 3", "use --node-count"),
        ("maelstrom test --bin true --nodes n1,c2", "a node needs a name such as n1"),
        ("maelstrom test --bin true --nodes n1,n1", "different names"),
        ("maelstrom test --bin true --test-count 0", "--test-count takes"),
        ("maelstrom test --bin true --rate=-1", "--rate takes"),
        ("check --workload echo --strategy best -- true", "unknown strategy"),
        ("compare kv --on local -- true", "needs virtual time"),
        ("run --workload echo --latency 0ms -- true", "--latency takes"),
        ("maelstrom test -w echo", "--bin"),
    ],
)
def test_bad_use_gets_one_line(polyarch, line, cause):
    assert cause in polyarch.complaint(*line.split())


def test_time_limits_the_number_of_schedules(polyarch):
    code, out, _ = polyarch("check", "raft", "--time", 0.001, "--workers", 1, "--json", "-")
    assert (code, json.loads(out)["seeds_tried"]) == (0, 1)


@traced
def test_the_exercise_of_the_lesson_can_be_solved(polyarch):
    assert polyarch("new", "exercise", "rumours")[0] == 0
    judge = ("check", "--workload", "broadcast", "--seeds", 20, "--nodes", 2, "--time", 0.001, "--workers", 1)
    judge += ("--duration", 2, "--shrink", 0, "--fault", "partition:n0|n1@0-2", "--", "python3", "rumours.py")
    code, out, _ = polyarch(*judge)
    assert (code, "NotImplementedError" in out) == (1, True)
    file = Path("rumours.py")
    solution = '[self.send(peer, type="gossip", messages=list(self.messages)) for peer in self.peers]'
    file.write_text(file.read_text().replace("raise NotImplementedError", solution))
    code, out, _ = polyarch(*judge)
    assert (code, "The exercise of lesson 13 is solved" in out) == (0, True)
