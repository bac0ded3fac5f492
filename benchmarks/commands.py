"""How long each command and its function in the API take, on a small and a large input.

The busy time is that of all the machine's cores, so use an idle machine.  A command whose seconds are far
above its busy time is waiting for something.  Names choose the commands; ``--quick`` takes the small inputs.

    python benchmarks/commands.py --json docs/figures/commands.json
"""

from __future__ import annotations

import json
import random
import shlex
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import NamedTuple

import psutil

from common import arguments, emit, environment

POLYARCH = [sys.executable, "-m", "polyarch"]
ANSWERED = 0, 1, 3
"""The exit codes of a command that has done its work."""


class Use(NamedTuple):
    """One input of a command."""

    words: str
    call: str = ""
    """The same in Python, if the API has it."""
    example: str = ""
    """The example that it needs."""
    preparation: str = ""
    """A command that writes its input."""


SMALL = [
    Use("list"),
    Use("answer kademlia"),
    Use("run quorum kv", "run('quorum', 'kv')"),
    Use("compare broadcast", "compare('broadcast')"),
    Use("scale sharded kv --nodes 1,2,4", "scale('sharded', 'kv', nodes=[1, 2, 4])"),
    Use("choose tool.yaml", "choose('tool.yaml')", "tool"),
    Use("place edges", "place('edges')"),
    Use("transparency kv raft", "transparency('kv', ['raft'])"),
    Use("check store.py", "check('store.py')", "store"),
    Use("verify 1000.jsonl", "verify('1000.jsonl')"),
    Use("view run.recording --no-browser", preparation="run chord lookup --record run.recording"),
    Use("export three_tier", "export('three_tier')"),
    Use("calibrate client_server", "calibrate('client_server')"),
    Use("init checkout -o draft.yaml", example="checkout"),
    Use("break checkout", "break_('checkout')", "checkout"),
    Use("break gallery --as replicas", "break_('gallery', as_='replicas')", "gallery"),
]
LARGE = [
    Use("run kademlia lookup --nodes 2000", "run('kademlia', 'lookup', nodes=2000)"),
    Use("compare kv", "compare('kv')"),
    Use("scale sharded kv --nodes 4,16,64", "scale('sharded', 'kv', nodes=[4, 16, 64])"),
    Use("choose chat.yaml", "choose('chat.yaml')", "chat"),
    Use("place three_tier", "place('three_tier')"),
    Use("transparency kv", "transparency('kv')"),
    Use("check multi_paxos kv", "check('multi_paxos', 'kv')"),
    Use("verify 200000.jsonl", "verify('200000.jsonl')"),
    Use("view 300.recording --no-browser", preparation="run chord lookup --nodes 300 --record 300.recording"),
    Use("export microservices", "export('microservices')"),
    Use("calibrate three_tier", "calibrate('three_tier')"),
    Use("init shop -o draft.yaml", example="shop"),
    Use("break orders", "break_('orders')", "orders"),
    Use("break gallery --as all", "break_('gallery', as_='all')", "gallery"),
]


def write_history(file: Path) -> None:
    """Overlapping operations on a correct store.  The file's name is their number."""
    chance, values = random.Random(0), dict[str, int]()
    with file.open("w") as lines:
        for number in range(int(file.stem)):
            key = f"key-{chance.randrange(20)}"
            operation = {"name": "get", "arguments": [key], "value": values.get(key)}
            if chance.random() < 0.5:
                values[key] = number
                operation = {"name": "put", "arguments": [key, number], "value": None}
            times = {"start": number - 2 * chance.random(), "end": number + 2 * chance.random()}
            print(json.dumps({"client": number % 5, "outcome": "ok", **times, **operation}), file=lines)


def run(words: list[str], folder: str) -> None:
    """Run a command, and end the benchmark if it gives no answer."""
    done = subprocess.run(words, cwd=folder, stdin=subprocess.DEVNULL, capture_output=True, text=True)
    if done.returncode not in ANSWERED or "Traceback" in done.stderr:
        sys.exit(f"{shlex.join(words)} has failed:\n{done.stderr}")


def busy_seconds() -> float:
    """The time for which the machine's cores have worked."""
    times = psutil.cpu_times()
    return float(times.user + times.nice + times.system)


def measure(use: Use, words: list[str]) -> tuple[float, float]:
    """The elapsed and the busy seconds, in a new folder."""
    with tempfile.TemporaryDirectory() as folder:
        if use.example:
            run([*POLYARCH, "new", "example", use.example], folder)
        if use.preparation:
            run([*POLYARCH, *use.preparation.split()], folder)
        if use.words.startswith("verify"):
            write_history(Path(folder, use.words.split()[1]))
        began, busy = time.monotonic(), busy_seconds()
        run(words, folder)
        return round(time.monotonic() - began, 1), round(busy_seconds() - busy, 1)


def row(use: Use) -> dict[str, str | float]:
    """The figures of one input."""
    seconds, busy = measure(use, [*POLYARCH, *use.words.split()])
    program = [sys.executable, "-c", f"import polyarch; polyarch.{use.call}"]
    in_python = measure(use, program)[0] if use.call else ""
    found = {"command": f"`{use.words}`", "seconds": seconds, "busy": busy, "in Python": in_python}
    print(*found.values(), file=sys.stderr, flush=True)
    return found


def main() -> None:
    """Measure, show, write."""
    parser = arguments(__doc__ or "", runs=1)
    parser.add_argument("commands", nargs="*", help="such as break; by default all")
    options = parser.parse_args()
    uses = SMALL if options.quick else SMALL + LARGE
    names = options.commands or list(dict.fromkeys(use.words.split()[0] for use in uses))
    rows = [row(use) for name in names for use in uses if use.words.split()[0] == name]
    record = {"environment": environment(), "note": "Each figure is one run.", "rows": rows}
    emit(options, record, "Seconds", list(rows[0]), [[*map(str, one.values())] for one in rows])


if __name__ == "__main__":
    main()
