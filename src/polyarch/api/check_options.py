"""The options of ``check`` as records, and the files that it writes beside its result."""

from __future__ import annotations

import contextlib
import dataclasses
import math
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

from polyarch.core.durations import parse_duration
from polyarch.experiment.errors import BadUse
from polyarch.experiment.interrupts import naming_the_schedule
from polyarch.experiment.results import outputs
from polyarch.experiment.settings.checks import integer
from polyarch.experiment.settings.paths import check_file, check_folder
from polyarch.runtimes.hints import say


@dataclasses.dataclass(frozen=True, kw_only=True)
class SearchOptions:
    """The options that every target takes."""

    seeds: int
    seed: int
    seconds: float | None
    faults: str | Sequence[str]
    random: str | Sequence[str]
    strategies: tuple[str, ...]
    folder: str | Path
    record: str | Path | None
    junit: str | Path | None

    def __post_init__(self) -> None:
        integer("seeds", self.seeds)
        check_folder("--folder", self.folder)
        check_file("--record", self.record, outputs.RECORDING)
        check_file("--junit", self.junit, outputs.JUNIT)
        if str(self.junit) == "-":
            raise BadUse("--junit takes a file, not -")


@dataclasses.dataclass(frozen=True, kw_only=True)
class SimulationOptions:
    """The options for a simulated architecture.  An application takes ``rate`` too."""

    duration: float = 10.0
    clients: int = 5
    rate: float = 10.0
    waivers: bool = True
    exhaustive: bool = False
    deviations: int | None = None
    operations: int | None = None
    workers: int | str | None = None

    def changed(self) -> dict[str, Any]:
        """The options that differ from their defaults."""
        return {name: value for name, value in vars(self).items() if value != getattr(type(self), name)}


def seconds_of(time: float | str | None) -> float | None:
    """The value of ``--time``; ``BadUse`` if it is invalid."""
    if time is None:
        return None
    with contextlib.suppress(TypeError, ValueError, OverflowError):
        if 0 < (seconds := parse_duration(time) if isinstance(time, str) else float(time)) < math.inf:
            return seconds
    raise BadUse(f"--time takes a positive number of seconds, or a duration such as 2min, not {time!r}")


@contextlib.contextmanager
def writing(option: str, found: Any) -> Iterator[None]:
    """Write the file of an option.  If that fails after a violation, the violation is still the answer."""
    try:
        with naming_the_schedule(found):
            yield
    except OSError as error:
        if found.exit_code != 1:
            raise
        say(f"{option}: the file could not be written: {error.strerror}")


def say_unrecorded(record: str | Path) -> None:
    """Tell the user that a search had nothing to record."""
    say(f"--record: no schedule failed, so {record} was not written")
