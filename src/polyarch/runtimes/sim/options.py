"""Parses command-line options for the links of a simulation."""

from __future__ import annotations

import re

from polyarch.core.durations import parse_duration, split_range
from polyarch.runtimes.base import Rates
from polyarch.runtimes.sim.network import Constant, Exponential, Latency, LogNormal, Regional, Uniform


def parse_seconds(word: str, what: str) -> float:
    """``250us``, ``1.5ms``, ``0.2s`` or plain seconds; ``ValueError`` describes the valid formats."""
    try:
        return parse_duration(word)
    except ValueError:
        raise ValueError(f"{what} takes a time such as 250us, 1.5ms or 0.2s, not {word!r}") from None


def parse_bandwidth(word: str) -> dict[str, Rates]:
    """The bandwidth of links by role, in megabytes per second: ``10`` (outgoing, for each process), ``1/8``
    (outgoing and incoming), ``origin=10,peer=1/8`` (by role; a value without a role applies to all
    others)."""
    found: dict[str, Rates] = {}
    for part in word.split(","):
        role, _, rates = part.strip().rpartition("=")
        up, slash, down = rates.partition("/")
        if role in found:
            raise ValueError(f"--bandwidth {word}: {role or 'the rate of all others'} is given twice")
        found[role] = Rates(_megabytes(up, word), _megabytes(down, word) if slash else None)
    return found


def _megabytes(rate: str, word: str) -> float:
    match = re.fullmatch(r"\s*(\d+(?:\.\d*)?(?:e-?\d+)?|\.\d+)\s*", rate)
    if match is None or not 0 < float(match[1]) < 1e9:
        raise ValueError(
            "--bandwidth takes megabytes per second above 0: 10 (out of each process), 1/8 (out and in) or "
            f"origin=10,peer=1/8 (by role), not {word!r}"
        )
    return 1e6 * float(match[1])


def parse_latency(word: str) -> Latency:
    """One-way latency: ``1ms`` (constant), ``1ms-5ms`` (uniform), ``exp:2ms``, ``lognormal:1ms:0.5`` (median
    and sigma), ``regions`` (ten measured cloud regions), ``regions:0.1`` (with jitter)."""
    what = "--latency"
    kind, _, rest = word.partition(":")
    if kind == "regions":
        try:
            return Regional(_spread(rest) if rest else 0.0)
        except ValueError:
            raise ValueError(f"{what} regions:JITTER takes a number such as 0.1, not {rest!r}") from None
    if kind == "exp":
        return Exponential(parse_seconds(rest, what))
    if kind == "lognormal":
        median, _, sigma = rest.partition(":")
        try:
            return LogNormal(parse_seconds(median, what), _spread(sigma or "0.3"))
        except ValueError:
            wanted = "lognormal:MEDIAN:SIGMA such as lognormal:1ms:0.5"
            raise ValueError(f"{what} is {wanted}, not {word!r}") from None
    low, high = split_range(word)
    if high is not None:
        a, b = parse_seconds(low, what), parse_seconds(high, what)
        if b < a:
            raise ValueError(f"{what} {word}: the range ends before it starts")
        return Uniform(a, b)
    try:
        return Constant(parse_seconds(word, what))
    except ValueError:
        raise ValueError(
            f"{what} takes a time (1ms), a range (1ms-5ms), "
            f"exp:2ms, lognormal:1ms:0.5 or regions, not {word!r}"
        ) from None


def _spread(word: str) -> float:
    value = float(word)
    if not 0 <= value <= 10:
        raise ValueError(word)
    return value
