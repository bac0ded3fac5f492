"""Predicts the capacity and the median latency of users' own systems after a change, and then measures them.

The changes are a second replica of web, and 10 ms more for each round trip to the database (or to the only
dependency).  Each small application has one kind of limit, which must be named rightly.  The released ones
are those of ``make real``.  It needs an idle machine.

    make predictions                    # installs the released applications, and runs all
    make predictions ONLY=lock,kinto
    python benchmarks/predictions.py --only none my/compose.yaml

``calibrate`` never sees these setups.  It checks its model against three replicas and 5 ms, without fitting
it to them, and refuses if it is far off.  So read the errors together with the number of refusals.  A figure
that could not be measured counts as refused.
"""

from __future__ import annotations

import contextlib
import statistics
import sys
import tempfile
import time
import traceback
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import polyarch as pa
from common import arguments, emit, environment
from limited.projects import PROJECTS, RELEASED, released, written
from polyarch.diagnosis.capacity.limits.figures import capacity_in, delay_of, median_in
from polyarch.diagnosis.capacity.limits.loading import warm_up
from polyarch.experiment.settings import resolve
from polyarch.experiment.settings.options import Conditions
from polyarch.experiment.trial.prediction import keep_delays
from polyarch.experiment.trial.trial import Trial
from polyarch.report.figures import number

LIGHT = 0.3
"""Of the capacity: the load under which latency is measured."""
FIGURES = 4
"""For each application."""
SIMULATED = 600
"""Requests."""


def changes(profile: Any) -> Iterator[tuple[str, dict[str, Any], list[str]]]:
    """The name, the parameters and the delays of each change."""
    reached = list(dict.fromkeys(callee for _, callee in profile.capacity.calls if callee in profile.nodes))
    service = next((one.replicated for one in profile.checked if one.replicated), reached[0])
    far = "db" if "db" in reached else reached[-1]
    yield f"{far} + 10 ms", {}, [delay_of(far, profile.capacity, 0.010)]
    yield f"2 x {service}", {"replicas": 2, "replicated": service}, []


def compared(figure: str, live: float, simulated: Any) -> dict[str, Any]:
    """A prediction beside the truth.  A figure without an error bar counts as refused."""
    stated = simulated.predicted.errors.get(figure)
    predicted = stated and (simulated.throughput_per_s if figure == "capacity" else simulated.latency_ms.p50)
    return {
        "figure": figure, "predicted": predicted, "live": live, "stated": stated,
        "error": predicted / live - 1 if predicted and live else None, "doubt": simulated.predicted.doubt,
    }  # fmt: skip


def figures(file: Path, profile: Any, saved: Path, seconds: float) -> Iterator[dict[str, Any]]:
    """Both figures after both changes, each change on a fresh copy of the system."""
    profile.save(saved)
    for change, values, delays in changes(profile):
        question = resolve.question(file, None, Conditions(on="local", seed=1), dict(values))
        with contextlib.closing(Trial(question)) as trial:
            warm_up(trial, 0.5)
            keep_delays(trial, delays)
            clients, per_s = capacity_in(trial, profile.capacity, seconds)
            most = per_s or profile.capacity.per_s
            median = median_in(trial, LIGHT * most, seconds)
        loads: dict[str, dict[str, Any]] = {
            "capacity": {"clients": clients, "duration": max(SIMULATED, 30 * clients) / most},
            "p50": {"rate": LIGHT * most, "duration": SIMULATED / (LIGHT * most)},
        }
        for figure, live in ("capacity", per_s), ("p50", median):
            simulated = pa.run(file, profile=saved, faults=delays, **values, **loads[figure])
            busy = trial.elsewhere.percent
            yield {"change": change, "other_programs_percent": busy, **compared(figure, live, simulated)}


def row(one: dict[str, Any]) -> list[str]:
    """A figure as the table shows it."""
    known = [one["application"], one["change"], one["figure"], number(one["live"])]
    if one["error"] is None:
        return [*known, "-", "-", "-"]
    return [*known, number(one["predicted"]), f"{one['error']:+.0%}", f"{one['stated']:.0%}"]


def main() -> int:
    """Measure, show, write."""
    parser, known = arguments(__doc__ or "", runs=1), [*PROJECTS, *RELEASED]
    parser.add_argument("files", nargs="*", type=Path, help="further Compose files, with their polyarch.yaml")
    parser.add_argument("--only", help=f"some of {','.join(known)}, or none")
    parser.add_argument("--busy", action="store_true", help="measure although other programs run")
    parser.add_argument("--keep", type=Path, help="a folder in which the profiles are kept")
    options = parser.parse_args()
    names = [name for name in options.only.split(",") if name != "none"] if options.only else known
    if unknown := [name for name in names if name not in known]:
        parser.error(f"--only takes some of {','.join(known)}, not {unknown[0]!r}")
    small, found, limits, failed = [name for name in names if name in PROJECTS], [], {}, {}
    with tempfile.TemporaryDirectory() as folder:
        (kept := options.keep or Path(folder)).mkdir(parents=True, exist_ok=True)
        files = {
            name: (written if name in small else released)(name, Path(folder, name))
            for name in dict.fromkeys(names)
        }
        files |= {f.absolute().parent.name: f for f in options.files}
        for name, file in files.items():
            begin = time.monotonic()
            try:
                profile: Any = pa.calibrate(file, on="local", busy=options.busy or bool(limits))
                limits[name] = (limit := profile.capacity.limit) and (limit.service, limit.kind, limit.slots)
                checks = ", ".join(f"{one.error:+.0%}" for one in profile.checked)
                print(f"{name}: the limit is {limits[name]}; its checks: {checks}", file=sys.stderr)
                for one in figures(
                    file, profile, kept / f"{name}.profile.json", 2.0 if options.quick else 4.0
                ):
                    found.append({"application": name, **one})
                    print(*row(found[-1]), one["doubt"], sep="  ", file=sys.stderr)
            except Exception as error:  # the other applications are still worth their time
                failed[name] = traceback.format_exc()
                print(f"{name} failed: {error}", file=sys.stderr)
            print(f"{name} took {time.monotonic() - begin:.0f} s", file=sys.stderr)
    made, wanted = [one for one in found if one["error"] is not None], FIGURES * len(files)
    errors = [abs(one["error"]) for one in made if one["figure"] == "capacity"]
    named = sum(limits.get(name) == PROJECTS[name][2] for name in small)
    held = sum(abs(one["live"] / one["predicted"] - 1) <= one["stated"] for one in made)
    title = f"{named} of {len(small)} limits named rightly; {wanted - len(made)} of {wanted} refused"
    for figure in ("capacity", "p50"):
        if some := [abs(one["error"]) for one in made if one["figure"] == figure]:
            title += f"; {figure}: median error {statistics.median(some):.0%}, worst {max(some):.0%}"
    emit(
        options,
        {"environment": environment("polyarch"), "figures": found, "limits": limits, "failed": failed},
        f"{title}; {held} of {len(made)} within the stated error",
        ["application", "change", "figure", "live", "predicted", "error", "stated"],
        [row(one) for one in found],
    )
    is_close = errors and statistics.median(errors) <= 0.2 and len(made) >= 0.75 * wanted
    return 0 if is_close and named == len(small) else 1


if __name__ == "__main__":
    sys.exit(main())
