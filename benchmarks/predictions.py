"""Predicts the capacity and the median latency of users' own systems after a change, and then measures them.

The changes are a second replica, and the dependency in another city, 12 ms away.  Each small application has
one kind of limit, which must be named rightly.  It takes about two minutes each, and needs an idle machine.

    python benchmarks/predictions.py --json out/benchmarks/predictions.json
    python benchmarks/predictions.py --only lock,pool
    python benchmarks/predictions.py out/real/*/compose.yaml    # those of make real too, if on the PATH

``calibrate`` checks its model against similar changes, without fitting it to them, and refuses if it is far
off.  So read the errors together with the number of refusals.
"""

from __future__ import annotations

import statistics
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import polyarch as pa
from common import arguments, emit, environment
from limited.projects import PROJECTS, written
from polyarch.components.base import ComponentError
from polyarch.report.figures import number
from polyarch.runtimes.base import SessionError

LIGHT = 0.3
"""Of the capacity: the load under which latency is measured."""


def changes(profile: Any) -> Iterator[tuple[str, dict[str, Any]]]:
    """The name and the options of each change."""
    reached = list(dict.fromkeys(callee for _, callee in profile.capacity.calls if callee in profile.nodes))
    service = next((one.replicated for one in profile.checked if one.replicated), reached[0])
    yield f"2 x {service}", {"replicas": 2, "replicated": service}
    if len(reached) > 1:
        far = "db" if "db" in reached else reached[-1]
        places = (f"{name}={'frankfurt' if name == far else 'london'}" for name in ("client", *profile.nodes))
        yield f"{far} 12 ms away", {"place": ",".join(places)}


def compared(file: Path, profile: Path, seconds: float, **options: Any) -> dict[str, Any]:
    """One figure, predicted and then measured.  A figure without an error bar counts as refused."""
    figure = "p50" if "rate" in options else "capacity"

    def value(run: Any) -> float | None:
        return run.throughput_per_s if figure == "capacity" else run.latency_ms and run.latency_ms.p50

    simulated: Any = pa.run(file, profile=profile, duration=3 * seconds, **options)
    live = value(pa.run(file, on="local", duration=seconds, **options))
    stated = simulated.predicted.errors.get(figure)
    predicted = value(simulated) if stated else None
    return {
        "figure": figure, "predicted": predicted, "live": live, "stated": stated,
        "error": predicted / live - 1 if predicted and live else None, "doubt": simulated.predicted.doubt,
    }  # fmt: skip


def main() -> int:
    """Measure, show, write."""
    parser = arguments(__doc__ or "", runs=1)
    parser.add_argument("files", nargs="*", type=Path, help="further Compose files, with their polyarch.yaml")
    parser.add_argument("--only", help=f"some of {','.join(PROJECTS)}, or none")
    parser.add_argument("--busy", action="store_true", help="measure although other programs run")
    options = parser.parse_args()
    small = [name for name in PROJECTS if not options.only or name in options.only.split(",")]
    seconds, found, limits = 4.0 if options.quick else 10.0, [], {}
    with tempfile.TemporaryDirectory() as folder:
        files = {name: written(name, Path(folder, name)) for name in small}
        for name, file in (files | {file.absolute().parent.name: file for file in options.files}).items():
            asked: dict[str, Any] = {"ask": "GET /"} if name in small else {}
            profile: Any = pa.calibrate(file, on="local", busy=options.busy, **asked)
            profile.save(saved := Path(folder, "profile.json"))
            limits[name] = (limit := profile.capacity.limit) and (limit.service, limit.kind, limit.slots)
            print(f"{name}: the limit is {limits[name]}", file=sys.stderr)
            for change, values in changes(profile):
                try:
                    most = compared(
                        file, saved, seconds, clients=2 * profile.capacity.clients, **asked, **values
                    )
                    rate = LIGHT * (most["live"] or profile.capacity.per_s)
                    light = compared(file, saved, max(seconds, 40 / rate), rate=rate, **asked, **values)
                except (SessionError, ComponentError) as error:
                    print(f"{name}: {change} does not run: {error}", file=sys.stderr)
                    continue
                found += [{"application": name, "change": change, **one} for one in (most, light)]
    made = [one for one in found if one["error"] is not None]
    errors = [abs(one["error"]) for one in made if one["figure"] == "capacity"]
    named = sum(limits[name] == PROJECTS[name][2] for name in small)
    held = sum(abs(one["live"] / one["predicted"] - 1) <= one["stated"] for one in made)
    title = f"{named} of {len(small)} limits named rightly; {len(found) - len(made)} of {len(found)} refused"
    if errors:
        title += f"; capacity: median error {statistics.median(errors):.0%}, worst {max(errors):.0%}"
    rows = [
        [one["application"], one["change"], one["figure"], number(one["live"] or 0)]
        + (
            [number(one["predicted"]), f"{one['error']:+.0%}", f"{one['stated']:.0%}"]
            if one in made
            else ["-"] * 3
        )
        for one in found
    ]
    emit(
        options,
        {"environment": environment("polyarch"), "figures": found, "limits": limits},
        f"{title}; {held} of {len(made)} within the stated error",
        ["application", "change", "figure", "live", "predicted", "error", "stated"],
        rows,
    )
    is_close = errors and statistics.median(errors) <= 0.2 and len(made) >= 0.75 * len(found)
    return 0 if is_close and named == len(small) else 1


if __name__ == "__main__":
    sys.exit(main())
