"""How long the diagnosis of the example shop takes, and whether several copies find what one does.

    python benchmarks/diagnosis.py [--quick] [--against COMMIT] [--file COMPOSE] [--runs N] [--json FILE|-]

It compares the default number of copies with one copy, or with the code of an earlier commit.  --quick is
that of polyarch run.  The shop needs Redis and nginx.
"""

from __future__ import annotations

import json
import os
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import NamedTuple

from common import arguments, emit, environment, paired_ratio, shown, spread

ROOT = Path(__file__).resolve().parents[1]


class Run(NamedTuple):
    """One diagnosis."""

    seconds: float
    copies: int
    findings: set[str]


def run(source: Path, words: list[str], scratch: str) -> Run:
    """Diagnose with the code in a folder."""
    command = [sys.executable, "-m", "polyarch", "run", *words, "--on", "local", "--json", "-"]
    variables, begin = os.environ | {"PYTHONPATH": str(source), "POLYARCH_KERNEL": "python"}, time.monotonic()
    done = subprocess.run(command, cwd=scratch, env=variables, capture_output=True, text=True, check=False)
    if done.returncode not in (0, 1):
        sys.exit(done.stderr)
    seconds, record = time.monotonic() - begin, json.loads(done.stdout)
    fields = "kind", "part", "fault", "cause", "call"
    findings = {" ".join(one.get(name, "") for name in fields).strip() for one in record["findings"]}
    return Run(seconds, record.get("copies", 1), findings)


def main() -> None:
    """Run both in turn, and name the findings that differ."""
    parser = arguments("The time of a diagnosis on several copies.", runs=1)
    parser.add_argument("--against", metavar="COMMIT")
    parser.add_argument("--file", type=Path, default=ROOT / "examples/shop/compose.yaml")
    options, machine = parser.parse_args(), environment()
    words = [str(options.file.resolve()), *["--quick"] * options.quick]
    with tempfile.TemporaryDirectory() as scratch:
        other = ROOT / "src", [*words, "--workers", "1"]
        if options.against:
            archive = subprocess.check_output(["git", "-C", ROOT, "archive", options.against, "src"])
            subprocess.run(["tar", "-x", "-C", scratch], input=archive, check=True)
            subprocess.run([sys.executable, "-m", "compileall", "-q", scratch], check=True)
            other = Path(scratch, "src"), words
        pairs = [(run(ROOT / "src", words, scratch), run(*other, scratch)) for _ in range(options.runs)]
    sides = dict(zip(("default", options.against or "one copy"), zip(*pairs)))
    seconds = {name: [one.seconds for one in runs] for name, runs in sides.items()}
    ratio = paired_ratio(*seconds.values())
    different = [f"only by default: {one}" for a, b in pairs for one in sorted(a.findings - b.findings)]
    different += [f"not by default: {one}" for a, b in pairs for one in sorted(b.findings - a.findings)]
    rows = [
        (name, str(runs[0].copies), str(len(runs[0].findings)), shown(spread(seconds[name]), 0))
        for name, runs in sides.items()
    ]
    record = {"environment": machine, "seconds": seconds, "ratio": ratio.to_dict(), "different": different}
    emit(
        options, record, f"Ratio of the times: {shown(ratio, 2)}", ("", "copies", "findings", "seconds"), rows
    )
    print("\n".join(different) or "The findings are the same.", file=sys.stderr)


if __name__ == "__main__":
    main()
