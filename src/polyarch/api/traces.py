"""``calibrate`` for distributed traces."""

from __future__ import annotations

import contextlib
from collections.abc import Mapping
from pathlib import Path

from polyarch.experiment.results import outputs
from polyarch.experiment.results.files import write_file
from polyarch.experiment.results.traced import Traced
from polyarch.experiment.settings.checks import one_line
from polyarch.experiment.settings.resolve import architecture
from polyarch.own_systems.readers.detect import is_system


def traces_in(*given: object) -> list[Path]:
    """The files and folders of traces that the arguments name; empty if they name a system."""
    from polyarch.choosing.traces.files import files_in

    named = [one for some in given for one in (some if isinstance(some, list | tuple) else [some]) if one]
    if not named or not isinstance(named[0], str | Path) or is_system(str(named[0])):
        return []
    first = Path(named[0])
    if first.is_file() and first.suffix.lower() in (".py", ".yaml", ".yml"):
        return []
    if first.is_dir() or str(named[0]).isidentifier():  # it may happen to have the name of an architecture
        with contextlib.suppress(ValueError, LookupError):
            architecture(named[0])
            return []
    return [Path(str(one)) for one in named] if first.exists() or files_in(first) else []


def describe_traces(paths: list[Path], file: str | Path | None, others: Mapping[str, object]) -> Traced:
    """Write the description.  ``others``: further options, none of which applies."""
    from polyarch.choosing.traces.draft import drafted
    from polyarch.diagnosis.capacity.describe import check_describable

    with one_line():
        if others:
            raise ValueError(f"--{next(iter(others))} does not apply to traces")
        if file is None:
            raise ValueError("traces give a description, not a profile: add --describe app.yaml")
        check_describable(file, is_own=True)
        record, text = drafted(paths, Path(file))
    write_file(file, text, outputs.NEW)
    return record
