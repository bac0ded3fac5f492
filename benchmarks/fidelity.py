"""How far simulated figures are from live ones, for arrangements that were never measured.

One arrangement of each family is calibrated (``polyarch calibrate``).  Others, with more or fewer servers,
are then simulated with its costs, and run live twice.  The last columns tell what
the two live runs differ by, and which error the prediction stated.

    python benchmarks/fidelity.py --json out/benchmarks/fidelity.json
    python benchmarks/fidelity.py --only raft,chain

``predictions.py`` does the same for users' own systems.

The model was developed without ``quorum`` and ``session_store``.  Throughput is that of 32 clients, and
latency is measured at 30 % of it.
"""

from __future__ import annotations

import statistics
import tempfile
from pathlib import Path
from typing import Any

import polyarch as pa
from common import arguments, emit, environment
from polyarch.report.figures import number

FAMILIES: dict[tuple[str, str | None], list[tuple[str, dict[str, Any]]]] = {
    ("raft", "kv"): [("raft", {"servers": 3}), ("raft", {"servers": 7})],
    ("chain", "kv"): [("chain", {"servers": 2}), ("chain", {"servers": 5})],
    ("sharded", "kv"): [("sharded", {"shards": 2}), ("sharded", {"shards": 6})],
    ("replicated", "shop"): [("replicated", {"servers": 2})],
    ("microservices", "shop"): [("microservices", {"instances": 2})],
    ("quorum", "kv"): [("quorum", {"servers": 3}), ("quorum", {"servers": 9})],
    ("session_store", "session"): [("session_store", {"servers": 6})],
}
"""What is calibrated, and which other arrangements are predicted from that.  The model was developed on the
first five; the others validate it, so never adjust it to them."""
CLIENTS = 32
"""Of a closed loop that shows the capacity."""
LIGHT = 0.3
"""Of the capacity: the load under which latency is measured."""


def measured(
    name: str, job: str | None, values: dict[str, Any], seconds: float, rate: float, **where: Any
) -> dict[str, float]:
    """Capacity (operations per second) and median latency (ms) of an arrangement."""
    full = pa.run(name, job, clients=CLIENTS, duration=seconds, **where, **values)
    light = pa.run(name, job, rate=rate or LIGHT * full.throughput_per_s, duration=seconds, **where, **values)
    found = {"capacity": full.throughput_per_s, "p50": light.latency_ms.p50, "rate": light.rate_per_s}
    if full.predicted is not None:
        found |= {f"{figure} within": error for figure, error in full.predicted.errors.items()}
    return found


def main() -> None:
    """Measure, show, write."""
    parser = arguments(__doc__ or "", runs=1)
    parser.add_argument("--only", help="those of which costs are measured, separated by commas")
    parser.add_argument("--busy", action="store_true", help="measure although other programs run")
    options = parser.parse_args()
    seconds = 1.0 if options.quick else 4.0
    found: list[dict[str, Any]] = []
    chosen = [one for one in FAMILIES if not options.only or one[0] in options.only.split(",")]
    with tempfile.TemporaryDirectory() as folder:
        file = Path(folder) / "profile.json"
        for learned, job in chosen[: 1 if options.quick else None]:
            pa.calibrate(learned, job, busy=options.busy).save(file)
            for name, values in FAMILIES[learned, job]:
                asked = (name, job, values, seconds)
                first = measured(*asked, 0.0, on="local")
                second = measured(*asked, first["rate"], on="local")
                simulated = measured(*asked, first["rate"], on="sim", profile=file)
                called = ":".join([name, *(f"{key}={value}" for key, value in values.items())])
                for figure in ("capacity", "p50"):
                    live = (first[figure] + second[figure]) / 2
                    found.append({
                        "arrangement": called, "learned_from": learned, "figure": figure, "live": live,
                        "simulated": simulated[figure], "error": simulated[figure] / live - 1,
                        "live_runs_differ_by": abs(second[figure] / first[figure] - 1),
                        "stated": simulated.get(f"{figure} within"),
                    })  # fmt: skip
    errors = [abs(one["error"]) for one in found]
    summary = {
        "median_error": statistics.median(errors),
        "median_live_difference": statistics.median(one["live_runs_differ_by"] for one in found),
        "stated": sum(one["stated"] is not None for one in found),
        "stated_held": sum(error <= (one["stated"] or -1) for error, one in zip(errors, found)),
    }
    rows = [
        [
            one["arrangement"], one["learned_from"], one["figure"], number(one["simulated"]),
            number(one["live"]), f"{one['error']:+.0%}", f"{one['live_runs_differ_by']:.0%}",
            "not known" if one["stated"] is None else f"{one['stated']:.0%}",
        ]
        for one in found
    ]  # fmt: skip
    title = (
        f"median error {summary['median_error']:.0%}, two live runs differ by "
        f"{summary['median_live_difference']:.0%}; the stated error held {summary['stated_held']} of "
        f"{summary['stated']} times"
    )
    columns = ["arrangement", "costs of", "figure", "simulated", "live", "error", "live runs", "stated"]
    emit(options, {"environment": environment("polyarch"), "figures": found, **summary}, title, columns, rows)


if __name__ == "__main__":
    main()
