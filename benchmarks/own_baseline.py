"""Runs the example shop against its own baseline, unchanged and without Redis's persistence.

    python benchmarks/own_baseline.py [--runs 10] [--on docker] [--all-faults]

The unchanged shop must never fail, the changed one always, and the override of ``--fix`` must repair it.
"""

from __future__ import annotations

import argparse
import shutil
import sys
import tempfile
from pathlib import Path
from typing import Any

import polyarch as pa

SHOP = Path(__file__).parent.parent / "examples" / "shop"


def main() -> int:
    """Print each run's exit code; 1 if one is not as it must be."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--runs", type=int, default=10)
    parser.add_argument("--on", choices=("local", "docker"), default="local")
    parser.add_argument("--all-faults", action="store_true")
    given, wrong = parser.parse_args(), 0
    with tempfile.TemporaryDirectory() as folder:
        Path(folder).chmod(0o755)
        file = shutil.copytree(SHOP, Path(folder, "shop")) / "compose.yaml"
        baseline, fix = Path(folder, "baseline.json"), Path(folder, "fix.yaml")
        pa.run(file, on=given.on, quick=not given.all_faults).save(baseline)

        def run(name: str, code: int, **options: Any) -> bool:
            found: Any = pa.run(file, on=given.on, quick=not given.all_faults, baseline=baseline, **options)
            new = [one.evidence for one in found.findings if one.new]
            print(f"{name}: exit {found.exit_code}", *new, *found.undecided, sep="\n  ", flush=True)
            return bool(found.exit_code != code)

        wrong += sum(run("unchanged", 0) for _ in range(given.runs))
        file.write_text(file.read_text().replace(" --appendonly yes", ""))
        wrong += sum(run("no persistence", 1, parts="redis") for _ in range(given.runs - 1))
        wrong += run("no persistence", 1, parts="redis", save_fix=fix)
        wrong += run("with the override", 0, parts="redis", overrides=fix)
    return int(bool(wrong))


if __name__ == "__main__":
    sys.exit(main())
