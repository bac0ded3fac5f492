"""Fixes the random values of a visit, because other values may lead to other writes."""

from __future__ import annotations

import re
from collections.abc import Iterator

from msgspec.structs import replace

from polyarch.core import Random
from polyarch.own_systems.requests.templates import Template
from polyarch.own_systems.requests.visits import Script, Step, label

_DRAWS, _MOST_DRAWS = 8, 50
"""Visits with random values, beyond one for each value of a list; and the most visits in all."""
_RANDOM = re.compile(r"\{(?:\d+-\d+|[\w.@+-]+(?:,[\w.@+-]+)+)\}")


def varies(script: Script) -> bool:
    """Whether a visit has ranges or lists."""
    return any(_RANDOM.search(label(step.request)) for step in script.steps)


def drawn(script: Script, random: Random, turn: int | None = None) -> Script:
    """The visit with one choice of its values, and with its own labels.  ``turn``: which of each list."""

    def value(found: re.Match[str]) -> str:
        listed = found[0][1:-1].split(",")
        if turn is not None and listed[1:]:
            return listed[turn % len(listed)]
        return Template(target=found[0]).concrete(random, "calls").target

    steps = []
    for step in script.steps:
        request = step.request
        if not request.is_literal:
            target = _RANDOM.sub(value, request.target)
            request = replace(
                request, target=target, body=_RANDOM.sub(value, request.body), name=label(request)
            )
        steps.append(replace(step, request=request))
    return replace(script, steps=tuple(steps))


def draws(script: Script, random: Random) -> Iterator[Script]:
    """The visit with each value of its lists, and then with some random choices."""
    texts = " ".join(f"{step.request.target} {step.request.body}" for step in script.steps)
    longest = max((found.count(",") + 1 for found in _RANDOM.findall(texts)), default=0)
    for turn in range(min(_MOST_DRAWS, longest + _DRAWS)):
        yield drawn(script, random, turn if turn < longest else None)


def with_variants(script: Script, random: Random) -> Script:
    """One draw of the visit, which then repeats its writes with other values, so that the two can race."""
    first = drawn(script, random)
    others = [drawn(script, random) for _ in range(_DRAWS)]
    variants = []
    for at, step in enumerate(first.steps):
        candidates = [other.steps[at] for other in others if _is_variant(other.steps[at], step)]
        if step.request.method != "GET":
            variants += candidates[:1]
    return replace(first, steps=(*first.steps, *variants))


def _is_variant(one: Step, other: Step) -> bool:
    """Whether they send different values to the same object, or to parts of the visit's own."""
    if one.request.target == other.request.target:
        return one.request.body != other.request.body
    return "{" in one.request.target
