"""How reliably ``polyarch check`` finds what is known about real stores, and raises no false alarm.

    python benchmarks/stores.py [--runs N] [--rounds N] [--jobs N] [--only WORDS] [--json FILE]

Each known flaw is searched for in ``--runs`` runs with different seeds, and each sound configuration gets
``--rounds`` rounds; run it beside other work to see a busy machine.  Times count from the start of the
command.  It needs etcd, Redis and PostgreSQL.  The row "checker" times ``polyarch verify`` on 100,000
generated transactions.
"""

from __future__ import annotations

import json
import random
import re
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from subprocess import PIPE, STDOUT
from typing import Any

import polyarch as pa
from common import arguments, emit, environment, positive

PROJECTS = Path(__file__).parent.parent / "tests" / "systems" / "projects"
ANNOUNCEMENT = re.compile(r"polyarch: (\S+) is broken: ")
Flaw = tuple[str, str, str, str, int]
FLAWS = {
    "etcd, serializable reads": ("etcd", "", "linearizable", "stale", 20),
    "Redis with Sentinel": ("sentinel", "", "no-lost-writes", "lost", 60),
    "PostgreSQL, read committed": ("isolation", "read committed", "snapshot-isolation", "G-single", 60),
    "PostgreSQL, repeatable read": ("isolation", "repeatable read", "serializable", "G2-item", 60),
}
"""Project, isolation, the promise that breaks, a word of its evidence, and the seconds to find it in."""
SOUND = {
    "etcd, default reads": ("etcd", ""),
    "one Redis, appendfsync always": ("redis", ""),
    "PostgreSQL, serializable": ("isolation", "serializable"),
}


def checked(project: str, isolation: str, *options: str) -> tuple[dict[str, Any], dict[str, float], float]:
    """Run the command.  Returns its record, the seconds until it announced each broken promise, and the
    seconds until it ended."""
    with tempfile.TemporaryDirectory() as scratch:
        folder = Path(shutil.copytree(PROJECTS / project, Path(scratch, project)))
        (folder / ".env").write_text(f"ISOLATION={isolation}\n")
        command = [sys.executable, "-m", "polyarch", "check", "compose.yaml", "--on", "local", *options]
        began, announced, lines = time.monotonic(), dict[str, float](), []
        with subprocess.Popen(
            [*command, "--json", "record.json"], cwd=folder, stdout=PIPE, stderr=STDOUT, text=True
        ) as process:
            for line in process.stdout or ():
                lines.append(line)
                if broken := ANNOUNCEMENT.match(line):
                    announced.setdefault(broken[1], time.monotonic() - began)
        seconds, file = time.monotonic() - began, folder / "record.json"
        record = json.loads(file.read_bytes()) if file.exists() else {}
    return record | {"exit_code": process.returncode, "text": "".join(lines)}, announced, seconds


def timed_search(flaw: Flaw, run: int) -> tuple[float, float] | None:
    """Seconds from the command to the finding, and to the end of shrinking; None if the flaw was missed."""
    project, isolation, promise, word, limit = flaw
    adapter = ("--adapter", "client.py") if project == "etcd" else ()
    beyond = (
        ("--promises", "no-lost-writes,linearizable,snapshot-isolation,serializable") if isolation else ()
    )
    found, announced, seconds = checked(
        project, isolation, *adapter, *beyond, "--seed", str(1000 * run), "--time", str(limit)
    )
    verdicts = found.get("verdicts", ())
    if any(v["name"] == promise and v["outcome"] == "violated" and word in v["detail"] for v in verdicts):
        return announced.get(promise, seconds), seconds
    print(found["text"], file=sys.stderr)
    return None


def searched(flaw: Flaw, runs: int, jobs: int) -> str:
    """How often and how fast a flaw is found."""
    with ThreadPoolExecutor(jobs) as pool:
        took, limit = list(filter(None, pool.map(timed_search, [flaw] * runs, range(runs)))), flaw[-1]
    in_time = sum(finding <= limit for finding, _ in took)
    times = (
        f"; to the {what}: median {statistics.median(seconds):.1f} s, longest {max(seconds):.1f} s"
        for what, seconds in zip(("finding", "end"), zip(*took))
    )
    return f"found in {len(took)} of {runs} runs, in {in_time} within {limit} s{''.join(times)}"


def tried(project: str, isolation: str, rounds: int) -> str:
    """What many rounds on a sound configuration show."""
    found, _, _ = checked(project, isolation, "--seeds", str(rounds), "--time", "1000000")
    if found["exit_code"]:
        print(found["text"], file=sys.stderr)
    if "rounds" not in found:
        return f"exit code {found['exit_code']} before any round"
    return (
        f"exit code {found['exit_code']} after {found['rounds']} rounds with {found['operations']:,} "
        f"operations and {sum(found['faults'].values())} faults, of which {found['noticed']} had an effect"
    )


def generated(count: int) -> str:
    """A history of ten clients under snapshot isolation, as Jepsen writes it."""
    dice, lists, lines, value = random.Random(0), dict[int, list[int]](), [], 0
    for batch in range(count // 10):
        snapshot = {key: list(lists.setdefault(key, [])) for key in range(batch // 2, batch // 2 + 10)}
        ends = []
        for process in range(10):
            seen, asked, done = {key: list(values) for key, values in snapshot.items()}, [], []
            for key in dice.choices(list(snapshot), k=4):
                appends, value = dice.random() < 0.3, value + 1
                seen[key] += [value] * appends
                asked.append(f"[:append {key} {value}]" if appends else f"[:r {key} nil]")
                done.append(asked[-1] if appends else f"[:r {key} [{' '.join(map(str, seen[key]))}]]")
            changed = {key: values for key, values in seen.items() if values != snapshot[key]}
            commits = all(lists[key] == snapshot[key] for key in changed)
            lists.update(changed if commits else {})
            event = "{{:type :{}, :f :txn, :value [{}], :process {}}}"
            lines.append(event.format("invoke", " ".join(asked), process))
            ends.append(
                event.format("ok" if commits else "fail", " ".join(done if commits else asked), process)
            )
        lines += ends
    return "\n".join(f"{{:index {at}, :time {10**9 + 5003 * at}, {line[1:]}" for at, line in enumerate(lines))


def main() -> None:
    parser = arguments(__doc__ or "", runs=20)
    parser.add_argument("--rounds", type=positive, default=200)
    parser.add_argument("--jobs", type=positive, default=1, help="runs at a time")
    parser.add_argument("--only", default="", help="rows whose names contain these words")
    options = parser.parse_args()
    if options.quick:
        options.runs, options.rounds = 1, 2
    rows: dict[str, str] = {}
    if options.only in "checker":
        with tempfile.TemporaryDirectory() as scratch:
            (file := Path(scratch, "history.edn")).write_text(generated(100_000))
            began = time.process_time()
            levels = pa.verify(file, "list-append").to_dict()["levels"]
            seconds = time.process_time() - began
        rows["checker"] = (
            f"{seconds:.1f} s of processor time; snapshot isolation: {levels['snapshot-isolation']}"
        )
    for name, flaw in FLAWS.items():
        if options.only in name:
            rows[name] = searched(flaw, options.runs, options.jobs)
    for name, (project, isolation) in SOUND.items():
        if options.only in name:
            rows[name] = tried(project, isolation, options.rounds)
    record = {"environment": environment(), "results": rows}
    emit(options, record, "Real stores", ["what", "result"], list(rows.items()))


if __name__ == "__main__":
    main()
