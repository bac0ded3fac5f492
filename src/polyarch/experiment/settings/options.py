"""The options that every run has, and the checks of their values."""

from __future__ import annotations

import dataclasses
import importlib.util
import re
from collections.abc import Iterable, Sequence
from numbers import Real
from pathlib import Path
from typing import Any

import msgspec

from polyarch.core import Architecture, Job
from polyarch.core.limits import TRACE
from polyarch.core.placement import ISOLATION, Placement
from polyarch.experiment.errors import BadUse
from polyarch.experiment.results.profile import Profile, read
from polyarch.experiment.settings.checks import MOST_OF_ANYTHING, integer
from polyarch.experiment.settings.paths import check_readable
from polyarch.runtimes import RUNTIMES
from polyarch.runtimes.hints import say
from polyarch.runtimes.sim.costs import default_costs
from polyarch.runtimes.sim.network import Network
from polyarch.runtimes.sim.options import parse_bandwidth, parse_latency, parse_seconds

MOST_CLIENTS = 100_000


@dataclasses.dataclass(frozen=True, kw_only=True)
class Conditions:
    """Settings that every run has, named as on the command line; ``None``: the default."""

    on: str | None = None
    seed: int = 0
    duration: float | None = None
    rate: float | None = None
    clients: int | None = None
    faults: str | Sequence[str] = ()
    churn: str | Sequence[str] = ()
    trace: str | Path | None = None
    speedup: float | None = None
    latency: str | None = None
    bandwidth: float | str | None = None
    handler_cost: str | None = None
    disk_sync: str | None = None
    per_process: int = 1
    place: str | None = None
    isolation: str | None = None
    profile: str | Path | None = None

    def __post_init__(self) -> None:
        """Check ranges and combinations."""
        if self.on not in (None, *RUNTIMES):
            *others, last = RUNTIMES
            raise BadUse(f"--on takes {', '.join(others)} or {last}, not {self.on!r}")
        if self.on == "cluster":
            _check_ray("--on cluster")
        if self.isolation is not None:
            if self.isolation not in ISOLATION:
                raise BadUse(f"--isolation takes one of {', '.join(ISOLATION)}, not {self.isolation!r}")
            if self.on == "sim":
                raise BadUse("--isolation requires real processes: use --on local")
            object.__setattr__(self, "on", self.on or "local")
        checked: dict[str, Any] = {
            "faults": _words("fault", self.faults),
            "churn": _words("churn", self.churn),
        }
        for name, most in (
            ("seed", 2**63 - 1),
            ("clients", MOST_CLIENTS),
            ("per_process", MOST_OF_ANYTHING),
        ):
            if (value := getattr(self, name)) is None:
                checked[name] = getattr(Conditions, name)
            else:
                checked[name] = integer(name.replace("_", "-"), value, 0 if name == "seed" else 1, most)
        for name in ("duration", "rate", "speedup"):
            if (value := getattr(self, name)) is not None:
                checked[name] = positive(name, value)
        for name, value in checked.items():
            object.__setattr__(self, name, value)
        if self.speedup is not None and self.trace is None:
            raise BadUse("--speedup requires --trace FILE")
        if self.trace is not None:
            check_readable(self.trace, "--trace: ", again=True)
            TRACE.check_size(Path(self.trace).stat().st_size, f"--trace {self.trace}")

    def runtime(self, job: type[Job], made: Iterable[Architecture]) -> str:
        """The runtime, if none is given: live, if it cannot be simulated.  A profile implies a simulation."""
        if self.profile is not None:
            return self.on or "sim"
        return self.on or ("local" if any(one.only_live for one in made) else job.runtime)

    def session(self, runtime: str, job: type[Job]) -> dict[str, Any]:
        """The options of a session for this job."""
        options: dict[str, Any] = {"per_process": self.per_process}
        latency = job.latency if self.latency is None and runtime == "sim" else self.latency
        simulated = {
            "latency": latency, "handler-cost": self.handler_cost, "disk-sync": self.disk_sync,
        }  # fmt: skip
        bandwidth = None if self.bandwidth is None else parse_bandwidth(str(self.bandwidth))
        given = {name: value for name, value in simulated.items() if value is not None}
        if self.place is not None:
            placement = options["placement"] = Placement.parse(str(self.place))
            if runtime in ("local", "docker") and self.place == "each":
                raise BadUse(f"--place each needs several machines, and {runtime} has one: use --on sim")
            if placement.places and runtime == "sim" and not str(latency or "regions").startswith("regions"):
                raise BadUse(f"--place {self.place} names regions: give --latency regions, or none")
            if placement.places and runtime == "sim":
                given.setdefault("latency", "regions")
        if self.isolation is not None:
            placement = options.get("placement", Placement())
            options["placement"] = msgspec.structs.replace(placement, isolation=self.isolation)
        if self.profile is not None:
            given["profile"] = str(self.profile)
        if runtime != "sim":
            if given:
                raise BadUse(f"--{next(iter(given))} applies only to simulations: use --on sim")
            return {**options, "bandwidth": bandwidth}
        network = options["network"] = Network(bandwidth=bandwidth)
        if self.profile is not None:
            measured = profile(given.pop("profile"))
            for name in ("handler-cost",) if measured.work else ("handler-cost", "disk-sync"):
                if name in given:
                    raise BadUse(f"--{name} cannot be combined with --profile, which already sets it")
            if measured.work:
                options.update(costs=measured.work, disk_sync=measured.machine.flush)
            else:
                options["profile"] = measured
                if self.place is None and self.latency is None:  # as it was measured
                    options["placement"] = Placement("one", together=True)
        elif self.handler_cost is None:
            options["costs"] = default_costs()
        for name, value in given.items():
            text = str(value)
            if name == "latency":
                network.latency = parse_latency(text)
            else:
                options[name.replace("-", "_")] = parse_seconds(text, f"--{name}")
            hint_at_unit(f"--{name}", text)
        return options


def profile(file: str | Path) -> Profile:
    """Read a profile written by ``polyarch calibrate``."""
    check_readable(file, "--profile: ")
    return read(file)


def workers(given: Any) -> int | str | None:
    """The value of ``--workers``, for ``forks.spread_over``."""
    if not isinstance(given, str) or given.isdigit():
        return None if given is None else integer("workers", int(given) if isinstance(given, str) else given)
    if given != "ray" and not re.fullmatch(r"ray://[^/\s]+:\d+", given):
        raise BadUse(f"--workers takes a number, ray or ray://HOST:PORT, not {given!r}")
    _check_ray(f"--workers {given}")
    return given


def _check_ray(option: str) -> None:
    if importlib.util.find_spec("ray") is None or importlib.util.find_spec("cryptography") is None:
        raise BadUse(f"{option} needs Ray: pip install 'polyarch[cluster]'")


def positive(name: str, value: Any, unit: str = "a number") -> float:
    """The positive number given for an option."""
    if isinstance(value, bool) or not isinstance(value, Real) or not 0 < float(value) < 1e9:
        given = f"{value:g}" if isinstance(value, Real) else repr(value)
        most = " and below 1,000,000,000" if isinstance(value, Real) and float(value) >= 1e9 else ""
        raise BadUse(f"--{name} takes {unit} above 0{most}, not {given}")
    return float(value)


def _words(name: str, value: Any) -> tuple[str, ...]:
    """Faults and churn can be given as one string or several."""
    if value is None:
        return ()
    several = tuple(value) if isinstance(value, Sequence) and not isinstance(value, str) else (value,)
    for one in several:
        if not isinstance(one, str):
            raise BadUse(f"--{name} takes words such as {_SUCH_AS[name]!r}, not {one!r}")
    return several


_SUCH_AS = {"fault": "crash:server-0@2-4", "churn": "poisson:1"}


def hint_at_unit(option: str, word: str) -> None:
    """Warn if a time without a unit, which means seconds, was probably meant as milliseconds."""
    bare = re.match(r"(?:exp:|lognormal:|delay:|)([0-9.]+)(?:$|[:-])", word)
    if bare and float(bare[1]) >= 1:
        say(f"{option} {word}: {bare[1]} means {bare[1]} s; write {bare[1]}ms for milliseconds")
