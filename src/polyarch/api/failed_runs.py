"""The files for a CI when a command ends with an error, and so has no record."""

from __future__ import annotations

import contextlib
import functools
from collections.abc import Callable
from pathlib import Path
from typing import ParamSpec, TypeVar

from polyarch.core.redaction import redacted
from polyarch.experiment.errors import BadUse

P = ParamSpec("P")
T = TypeVar("T")


def with_errors_in_junit(verb: Callable[P, T]) -> Callable[P, T]:
    """A function of the API that writes its ``junit`` file also if it raises an error."""

    @functools.wraps(verb)
    def reporting(*arguments: P.args, **keywords: P.kwargs) -> T:
        try:
            return verb(*arguments, **keywords)
        except Exception as error:
            if isinstance(file := keywords.get("junit"), str | Path) and str(file) not in ("", "-"):
                with contextlib.suppress(OSError, ValueError):  # the first error matters more
                    _write(file, verb.__name__, error)
            raise

    return reporting


def _write(file: str | Path, title: str, error: Exception) -> None:
    from polyarch.experiment.results import outputs
    from polyarch.experiment.results.files import write_file
    from polyarch.report.junit import suite_xml, whole_run

    said = redacted(error.line if isinstance(error, BadUse) else str(error) or type(error).__name__)
    write_file(
        file, suite_xml(title, [whole_run(title, 2, " ".join(said.split()), said)], 0.0), outputs.JUNIT
    )
