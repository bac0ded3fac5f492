"""Finds the requests and the calls that a written scenario names."""

from collections.abc import Sequence

from polyarch.diagnosis.checks.writes.calls.pairs import Pair
from polyarch.diagnosis.copy.journey import Request, Shown
from polyarch.diagnosis.copy.scenario import Send
from polyarch.diagnosis.findings.written import WAYS, Written
from polyarch.diagnosis.oracle.aims import RACE, Call

_LISTED = 12
"""Names in the message about a mistake."""


class Mistake(ValueError):
    """A name in a scenario that means nothing in this system."""


def with_named_pairs(written: Written, first: Request, likely: Sequence[Pair]) -> list[Pair]:
    """The races that hold this request.  One that is written is made, however unlikely it seems, and with
    each step that has the name of its second request."""
    others = (step for step in first.route.requests if written.sends_meanwhile(step.name) and step.samples)
    seconds = [Send(step) for step in others] if written.meanwhile else [None]
    possible = (Pair(first, second, holds_worker=held) for second in seconds for held in (False, True))
    named = [pair for pair in possible if named_points(written, pair)]
    if written.is_exact:
        return named
    if any(named_points(written, pair) for pair in likely):
        return sorted(likely, key=lambda pair: not named_points(written, pair))
    return [*named, *likely]


def named_points(written: Written, pair: Pair) -> list[Call]:
    """The calls at which the scenario holds the first of these requests."""
    usual = pair.first.usual
    if pair.second:
        is_the_pair = written.sends_meanwhile(pair.second.request.name)
    else:
        is_the_pair = not written.meanwhile and bool(usual.workers)
    if not (is_the_pair and written.way == RACE and written.sends(pair.first.name)):
        return []
    asked = [call for call, timed in usual.calls.items() if timed.asked]
    own = [call for call in asked if call.caller not in usual.workers]
    of_workers = [call for call in asked if call not in own]
    held = of_workers if pair.holds_worker else own or of_workers  # a message has only its consumer's calls
    return [call for call in held if written.names(str(call))]


def check_the_requests(written: Written, steps: Sequence[Shown]) -> None:
    """``Mistake`` if the journey lacks one."""
    names = [step.name for step in sorted(steps, key=lambda step: step.is_read)]
    for field, name, means in (
        ("send", written.send, written.sends),
        ("meanwhile", written.meanwhile, written.sends_meanwhile),
    ):
        if name and not any(map(means, names)):
            cause = f"{name} is not the name of a request; the journey has {_listed(names)}"
            raise Mistake(f"{written.place_of(field)}: {cause}")


def check_the_call(written: Written, steps: Sequence[Shown]) -> None:
    """``Mistake`` if the request works, and never makes it.  Only its controls show all of its calls."""
    sent = [step for step in steps if written.sends(step.name) and step.works and step.samples]
    calls = [str(call) for step in sent for call in step.calls]
    place = written.place_of(written.field_of_the_call)
    if calls and not any(map(written.names, calls)):
        names = [call.partition(": ")[2].partition(" ")[2] for call in calls]
        raise Mistake(f"{place}: {written.send} makes no call {written.call}, but {_listed(names)}")
    ways = {
        way
        for step in sent
        for call, timed in step.calls.items()
        if written.names(str(call))
        for way in timed.ways
    }
    if ways and written.way not in (*ways, RACE):
        possible = " or ".join(field for field, way in WAYS.items() if way in ways)
        raise Mistake(f"{place}: {written.field_of_the_call} does not apply to that call; use {possible}")
    is_alone = not written.meanwhile and not any(step.usual.workers for step in sent)
    if sent and written.way == RACE and is_alone:
        raise Mistake(f"{place}: {written.send} starts no job, so name a request under meanwhile")


def _listed(names: Sequence[str]) -> str:
    distinct = [*dict.fromkeys(names)]
    more = f" and {len(distinct) - _LISTED} more" if len(distinct) > _LISTED else ""
    return ", ".join(distinct[:_LISTED]) + more
