"""Usage errors: one line, with flags on the command line and keywords in Python."""

from __future__ import annotations

import re


class BadUse(ValueError):
    """A usage error; one line says what was wrong and what to write instead."""

    def __init__(self, line: str) -> None:
        super().__init__(line)
        self.line = line
        """As on the command line: ``--per-process takes an integer of at least 1, not 0``."""

    def __str__(self) -> str:
        """The same with Python's keywords: ``per_process takes …``  A suggested command stays as it is."""
        sentence, *command = re.split(r"(?=[:;] (?:see )?polyarch [a-z])", self.line, maxsplit=1)
        return _OPTION.sub(_keyword, sentence) + "".join(command)

    def __repr__(self) -> str:
        return f"BadUse({str(self)!r})"

    def _render_traceback_(self) -> list[str]:
        """Called by IPython: show one line, because a traceback into Polyarch would not help."""
        return [f"ValueError: {self}"]


_OPTION = re.compile(r"--([a-z0-9][a-z0-9-]*)(?: (sim|local|converged|[A-Z]+|[0-9][0-9.,]*)\b)?")
"""An option, and its value if the sentence contains one."""


def _keyword(option: re.Match[str]) -> str:
    name, value = option[1].replace("-", "_"), option[2]
    name = "faults" if name == "fault" else name
    return name if value is None else f"{name}={repr(value) if value.islower() else value}"
