"""The answers of ``polyarch choose`` for fifteen published accounts of real systems, in ``accounts/``.

Each description begins with the real design, the published figures and the assumptions.  The sources and the
comparison are in ``accounts/README.md``.
"""

from __future__ import annotations

import time
from pathlib import Path

import polyarch as pa
from common import arguments, emit, environment


def main() -> int:
    options, folder = arguments(__doc__, runs=1).parse_args(), Path(__file__).with_name("accounts")
    results = {}
    for file in sorted(folder.glob("shifts.yaml" if options.quick else "*.yaml")):
        real = file.read_text().splitlines()[0].removeprefix("# Real design: ")
        began, choice = time.monotonic(), pa.choose(file)
        seconds = f"{time.monotonic() - began:.0f}"
        results[file.stem] = {"real design": real, "answer": " ".join(choice.answer[:2]), "seconds": seconds}
    rows = [[name, *result.values()] for name, result in results.items()]
    columns = ["system", "real design", "answer", "seconds"]
    emit(options, {"environment": environment(), "accounts": results}, "Published accounts", columns, rows)
    return 0


if __name__ == "__main__":
    raise SystemExit(main())
