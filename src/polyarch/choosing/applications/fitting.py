"""Fits kinds of request to observed ones, whether they come from traces or from a running system."""

from __future__ import annotations

import statistics
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from polyarch.choosing.applications.description import RequestKind, Step, leaves, repeated
from polyarch.choosing.applications.reader import MOST
from polyarch.jobs.workload.durations import Distribution

_WAYS, _RARE = 4, 0.01
"""A request is split into at most so many kinds, each with at least this part of its samples."""
_SLOW = 4.0
"""Requests that take this many times the median are a kind of their own, so that the tail is kept."""
_FOR_A_SHAPE = 5
_SHAPES: tuple[tuple[float, Distribution], ...] = (
    (0.25, "deterministic"), (0.75, "erlang"), (1.5, "exponential"),
)  # fmt: skip
"""By the greatest coefficient of variation."""
_DEEPEST = 3
"""The levels of parallel steps that a description can hold."""


class Sample(NamedTuple):
    """One request, with the time that each step took."""

    steps: tuple[Step, ...]
    later: tuple[Step, ...] = ()


class Observed(NamedTuple):
    """The requests of one name."""

    name: str
    weight: float
    samples: Sequence[Sample]
    size: int | None = None
    upload: int = 0
    """The bytes of its response, if they are known, and of its body."""


def in_parallel(branches: Iterable[Sequence[Step]]) -> list[Step]:
    """Steps that run the branches at once.  Their order does not depend on which began first."""
    found = sorted(map(tuple, filter(None, branches)), key=_subjects)
    return [Step("parallel", "", 0.0, branches=tuple(found))] if len(found) > 1 else list(*found)


def kinds_of(observed: Observed, room: int) -> Iterator[tuple[RequestKind, bool]]:
    """A kind for each common way that the request takes, such as a cache miss, but no more than ``room``.
    With each comes whether it had to be shortened."""
    usual = statistics.median(_elapsed(one.steps) for one in observed.samples)
    ways: dict[object, list[Sample]] = defaultdict(list)
    for one in observed.samples:
        ways[_subjects(one.steps + one.later), _elapsed(one.steps) > _SLOW * usual].append(one)
    kept: list[list[Sample]] = []
    for way in sorted(ways.values(), key=len, reverse=True):
        if not kept or (len(kept) < min(room, _WAYS) and len(way) >= _RARE * len(observed.samples)):
            kept.append([])
        kept[-1] += way
    for way in kept:
        for repeats in (MOST + 1, 16, 8, 4, 2, 1):
            steps = _averaged([one.steps for one in way], repeats)
            later = _averaged([tuple(leaves(one.later)) for one in way], repeats)
            if len(every := list(leaves(steps + later))) <= MOST:
                break
        longest = Counter(sorted(every, key=lambda step: -step.mean)[:MOST])
        share = observed.weight * len(way) / len(observed.samples)
        kind = RequestKind(observed.name, share, _only(steps, longest), _only(later, longest))
        yield replace(kind, size=observed.size, upload=observed.upload), repeats <= MOST


def _subjects(steps: Iterable[Step]) -> tuple[tuple[str, str], ...]:
    return tuple(sorted({(step.action, step.subject) for step in leaves(steps) if step.subject}))


def _elapsed(steps: Iterable[Step]) -> float:
    return sum(max(map(_elapsed, step.branches), default=step.mean) for step in steps)


def _averaged(samples: Sequence[Sequence[Step]], repeats: int, depth: int = 0) -> tuple[Step, ...]:
    """The n-th occurrences of a step are averaged, and become a rare step if some samples lack them.
    Occurrences beyond ``repeats`` become repetitions of the last."""
    runs: Counter[tuple[str, str, int]] = Counter()
    found: dict[tuple[str, str, int], list[list[Step]]] = defaultdict(lambda: [[] for _ in samples])
    places: dict[tuple[str, str, int], list[int]] = defaultdict(list)
    for number, steps in enumerate(samples):
        seen: Counter[tuple[str, str]] = Counter()
        previous = None
        for step in steps if depth < _DEEPEST else leaves(steps):
            what: tuple[str, str] = step.action, step.subject
            if what != previous or step.action not in ("compute", "wait"):
                seen[what] += 1
                runs[*what, min(seen[what], repeats)] += 1
            previous, key = what, (*what, min(seen[what], repeats))
            if not found[key][number]:
                places[key].append(seen.total())
            found[key][number].append(step)
    averaged = []
    for key in sorted(found, key=lambda key: statistics.fmean(places[key])):
        every = [step for some in found[key] for step in some]
        branches = []
        for at in range(min(MOST + 1, max(len(step.branches) for step in every))):
            lanes = [
                [s for step in some for b in step.branches[at : at + 1] for s in b] for some in found[key]
            ]
            branches.append(_averaged(lanes, repeats, depth + 1))
        times = [sum(step.mean for step in some) for some in found[key] if some]
        step = replace(
            every[0],
            mean=sum(times) / runs[key],
            distribution=_shape(times) or every[0].distribution,
            branches=tuple(branches),
        )
        is_plain = branches or runs[key] == len(samples)
        averaged.append(step if is_plain else repeated(runs[key] / len(samples), step))
    return tuple(averaged)


def _shape(times: Sequence[float]) -> Distribution | None:
    if len(times) < _FOR_A_SHAPE or not (mean := statistics.fmean(times)):
        return None
    variation = statistics.fmean((time / mean - 1) ** 2 for time in times) ** 0.5
    return next((shape for most, shape in _SHAPES if variation < most), "hyperexponential")


def _only(steps: Iterable[Step], allowed: Counter[Step]) -> tuple[Step, ...]:
    kept = []
    for step in steps:
        if step.action == "repeat":
            if _only(step.branches[0], allowed):
                kept.append(step)
        elif step.action == "transaction":
            inner = _only(step.branches[0], allowed)
            is_whole = any(one.action in ("read", "write") for one in leaves(inner))
            kept += [replace(step, branches=(inner,))] if is_whole else inner
        elif step.branches:
            kept += in_parallel(_only(branch, allowed) for branch in step.branches)
        elif allowed[step]:
            allowed[step] -= 1
            kept.append(step)
    return tuple(kept)
