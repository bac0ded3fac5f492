"""Drafts a description from a tenth of a million spans and from a million, and shows the time and the memory.

The traces are generated OTLP, both in lines as a collector writes them, and as one document.  For comparison,
Python's json module parses the same lines, and keeps nothing.

    python benchmarks/traces.py --json out/benchmarks/traces.json
"""

from __future__ import annotations

import json
import os
import random
import subprocess
import sys
import tempfile
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from common import arguments, emit, environment

SPANS, BATCH, ROUTES = 10, 50, 20
"""The spans of a trace, the traces of a line, and the kinds of request."""
PARSE = "import json, sys\nfor line in open(sys.argv[1]): json.loads(line)"


def attributes(values: dict[str, str]) -> list[dict[str, Any]]:
    """In the form of OTLP."""
    return [{"key": key, "value": {"stringValue": value}} for key, value in values.items()]


def trace(number: int, chance: random.Random) -> Iterator[tuple[str, dict[str, Any]]]:
    """A request to web, which calls back, which makes queries.  Each span comes with its service."""
    route, ids = f"/{chr(97 + number % ROUTES)}s/", [chance.randbytes(8).hex() for _ in range(SPANS)]
    http = {"http.request.method": "GET", "url.path": f"{route}{number}", "http.route": f"{route}:id"}
    spans = [("web", 2, "", 0, 40, http), ("web", 3, ids[0], 2, 36, http), ("back", 2, ids[1], 3, 34, http)]
    for at in range(SPANS - 3):
        query = {
            "db.system": "postgresql",
            "db.statement": f"SELECT * FROM stock WHERE id = {10 * number + at}",
        }
        spans.append(("back", 3, ids[2], 4 + 4 * at, 5 + 4 * at, query))
    begin = 1_700_000_000 * 10**9 + number * 10**7
    for own, (service, kind, parent, start, end, tags) in zip(ids, spans):
        yield service, {
            "traceId": f"{number + 1:032x}", "spanId": own, "parentSpanId": parent, "kind": kind,
            "name": "GET" if tags is http else "SELECT", "attributes": attributes(tags),
            "startTimeUnixNano": str(begin + start * 10**6),
            "endTimeUnixNano": str(begin + end * 10**6 + chance.randrange(10**6)),
        }  # fmt: skip


def write(spans: int, lines: Path, whole: Path) -> None:
    """The same spans in both forms."""
    chance = random.Random(0)
    with lines.open("w") as in_lines, whole.open("w") as in_one:
        for first in range(0, spans // SPANS, BATCH):
            by_service = defaultdict(list)
            for number in range(first, first + BATCH):
                for service, span in trace(number, chance):
                    by_service[service].append(span)
            groups = [
                {
                    "resource": {"attributes": attributes({"service.name": name})},
                    "scopeSpans": [{"spans": own}],
                }
                for name, own in by_service.items()
            ]
            text = json.dumps(groups, separators=(",", ":"))
            in_lines.write(f'{{"resourceSpans":{text}}}\n')
            in_one.write(("," if first else '{"resourceSpans":[') + text[1:-1])
        in_one.write("]}")


def measured(*words: str | Path) -> tuple[float, float]:
    """The processor seconds of a Python command, and its peak memory in MB."""
    with subprocess.Popen([sys.executable, *words], stdout=subprocess.DEVNULL) as process:
        _, status, used = os.wait4(process.pid, 0)
    if status:
        sys.exit(f"{words} failed")
    return used.ru_utime + used.ru_stime, used.ru_maxrss * (1 if sys.platform == "darwin" else 1024) / 1e6


def main() -> None:
    """Measure, show, write."""
    options, found = arguments(__doc__ or "", runs=1).parse_args(), []
    for spans in (10_000,) if options.quick else (100_000, 1_000_000):
        with tempfile.TemporaryDirectory() as folder:
            write(spans, lines := Path(folder, "lines.json"), whole := Path(folder, "document.json"))
            parsing, _ = measured("-c", PARSE, lines)
            for file in lines, whole:
                seconds, memory = measured("-m", "polyarch", "calibrate", file, "--describe", f"{file}.yaml")
                found.append({
                    "form": file.stem, "spans": spans, "file_mb": round(file.stat().st_size / 1e6),
                    "processor_s": round(seconds, 1), "times_json": round(seconds / parsing, 1),
                    "memory_mb": round(memory),
                })  # fmt: skip
    rows = [[str(value) for value in one.values()] for one in found]
    emit(options, {"environment": environment("polyarch"), "drafts": found}, "Traces", list(found[0]), rows)


if __name__ == "__main__":
    main()
