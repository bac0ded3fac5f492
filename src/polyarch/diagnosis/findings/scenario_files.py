"""Reads a scenario from its file.  Like a saved finding, that holds neither a command nor a permission."""

import re
from pathlib import Path
from typing import NamedTuple

from polyarch.core.limits import SCENARIO
from polyarch.diagnosis.findings.saved import is_name_of_a_system
from polyarch.diagnosis.findings.written import Written, written_in
from polyarch.own_systems.description.located_yaml import Map, documents

MARK = "scenario 1"
_OF_THE_FILE = "polyarch", "system", "on", "journey"


class ScenarioFile(NamedTuple):
    """A scenario, and the system that it is for."""

    written: Written
    system: str
    """The name of the system's file; empty for the usual names."""
    on: str
    """The sandbox; empty for the usual one."""
    journey: Map | None
    """The whole file, if it has a journey of its own."""


def read_scenario(file: Path) -> ScenarioFile:
    """``ValueError`` names the line of a mistake."""
    given, *further = documents(file, limit=SCENARIO, holding="a scenario, such as send: POST /pay")
    if further:
        raise ValueError(f"{further[0].place}: a file holds one scenario")
    if (mark := given.get("polyarch", MARK)) != MARK:
        raise ValueError(
            f"{given.at('polyarch')}: this release reads the format {MARK!r}, and not {str(mark)[:40]!r}"
        )
    system, on = given.get("system", ""), given.get("on", "")
    if not isinstance(system, str) or (system and not is_name_of_a_system(system)):
        raise ValueError(f"{given.at('system')}: system takes a name such as compose.yaml, without a folder")
    if on not in ("", "local", "docker"):
        raise ValueError(f"{given.at('on')}: on takes local or docker")
    fields = {field: value for field, value in given.items() if field not in _OF_THE_FILE}
    written = written_in(fields, given.at)
    place = given.at(written.field_of_the_call)
    line = SCENARIO.text(file).splitlines()[place.line - 1]
    if re.search(rf"{re.escape(written.call)} +#\d+(\s|$)", line):
        raise ValueError(f"{place}: put the call in quotes, because # begins a comment")
    return ScenarioFile(written, str(system), str(on), given if given.get("journey") else None)
