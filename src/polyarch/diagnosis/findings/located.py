"""Adds the lines of code that copies have found to the findings of a record."""

from collections.abc import Mapping
from typing import NamedTuple

from msgspec.structs import replace

from polyarch.diagnosis.findings.lines import Lines, telling
from polyarch.diagnosis.findings.record import Diagnosis, Finding
from polyarch.diagnosis.oracle.aims import Call


class Traced(NamedTuple):
    """The stacks of calls, as one copy has found them."""

    stacks: Mapping[Call, Lines] = {}
    obstacle: str = ""
    """Why a call may have got no line; empty if none was sought."""


def with_lines(found: Diagnosis, *traces: Traced) -> Diagnosis:
    """The record with every location that can be shown.  Each stack helps to read the others."""
    stacks = {call: lines for traced in traces for call, lines in traced.stacks.items() if lines}
    if not (why := next((traced.obstacle for traced in traces if traced.obstacle), "")):
        return found
    found = replace(found, findings=tuple(_located(finding, stacks) for finding in found.findings or ()))
    return _without_lines(found, why)


def _without_lines(found: Diagnosis, why: str) -> Diagnosis:
    """The record with a remark about the findings that lack them."""
    told = [finding for finding in found.findings or () if finding.story]
    bare = [finding for finding in told if not finding.locations]
    if not bare:
        return found
    which = "the findings" if bare == told else "some findings"
    return replace(found, remarks=(*found.remarks, f"{which} name no line of code, because {why}"))


def _located(finding: Finding, stacks: dict[Call, Lines]) -> Finding:
    story = tuple(replace(one, locations=telling(one.call, stacks)) for one in finding.story)
    ordered = sorted(story, key=lambda one: str(one.call) != finding.call)
    lines = dict.fromkeys(one.locations[0] for one in ordered if one.locations)
    return replace(finding, story=story, locations=tuple(lines))
