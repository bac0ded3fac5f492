"""The choice of experiments for a diagnosis."""

from __future__ import annotations

import dataclasses
import math
import os
from collections.abc import Callable, Sequence

from polyarch.core.durations import parse_duration
from polyarch.diagnosis.copy.journey import Request
from polyarch.diagnosis.findings.of_outages import Repeat
from polyarch.diagnosis.findings.record import Diagnosis
from polyarch.diagnosis.findings.request_names import is_called
from polyarch.diagnosis.findings.written import Written
from polyarch.diagnosis.oracle.aims import (
    AT_A_CALL,
    BETWEEN_SERVICES,
    LOST_REPLY,
    LOST_REQUEST,
    Aim,
    parse_call,
)
from polyarch.diagnosis.oracle.ways import USUAL
from polyarch.own_systems.sandbox.versions.older import Older

_VARIABLE, _MOST = "POLYARCH_LONGEST_TIMEOUT", 240.0


def longest_timeout() -> float:
    """The seconds for which a timeout is awaited."""
    given = os.environ.get(_VARIABLE) or "30s"
    try:
        seconds = parse_duration(given)
    except ValueError:
        seconds = 0.0
    if not 1 <= seconds <= _MOST:
        raise ValueError(f"{_VARIABLE} takes a duration from 1s to {_MOST:g}s, not {given!r}")
    return seconds


@dataclasses.dataclass(frozen=True, kw_only=True)
class Scope:
    """What a diagnosis does."""

    parts: Sequence[str] = ()
    """The services to break; none: all."""
    ways: Sequence[str] = USUAL
    quick: bool = False
    """Whether the user has asked for the quick diagnosis."""
    call: str = ""
    """The only call to break; then no part is broken as a whole."""
    only: Sequence[tuple[str, str]] = ()
    """The pairs of part and way, if not all of them."""
    seconds: float = math.inf
    """After which no further experiment begins."""
    longest_timeout: float = dataclasses.field(default_factory=longest_timeout)
    traffic: str = ""
    """The command that sends the requests, in place of the job."""
    baseline: Diagnosis | None = None
    repeat: Repeat = lambda part, way: ""
    races: bool = False
    """Whether requests are also made to overlap."""
    copies: int | None = 1
    """How many copies of the system share the experiments; None: as many as pay off."""
    takes: Callable[[Request], bool] = lambda _: True
    """Whether a request is tested."""
    pair: frozenset[str] = frozenset()
    """The names of the only requests that race, for a saved finding."""
    written: Written | None = None
    """A scenario that is made however unlikely it seems.  It has its own way of naming ``call``."""
    searches: bool = False
    """Whether it is for ``check``, which makes only faults at calls, and combines them."""
    faults: Sequence[Aim] = ()
    """The faults of the only experiment, for a saved schedule."""
    moves: Sequence[str] = ()
    """The names of ``--as``.  With any, only those architectures are tried."""
    older: Older | None = None
    """The version of ``--since``.  With it, only the upgrade is tried."""

    @property
    def ways_at_calls(self) -> list[str]:
        """The faults that strike single calls."""
        if self.quick and self.ways:
            return [LOST_REPLY, LOST_REQUEST, *BETWEEN_SERVICES]
        if tuple(self.ways) == USUAL:
            return [*AT_A_CALL]
        return [way for way in AT_A_CALL if way in self.ways]

    @property
    def has_extras(self) -> bool:
        """Whether a journey gets more experiments than in a plain ``break``, although the user named none."""
        return tuple(self.ways) == USUAL and not (self.quick or self.call or self.pair)

    @property
    def is_thorough(self) -> bool:
        """Whether there is time to compare the later pages even for what is an error anyway."""
        return not self.quick or bool(self.pair)

    def must_reach(self, program: str) -> bool:
        """Whether a run that never reaches this program has left something unjudged."""
        return not self.call and (not self.parts or program in self.parts)

    def is_the_call(self, name: str) -> bool:
        """Whether ``call`` means this one."""
        if self.written:
            return self.written.names(name)
        return bool(self.call) and is_called(name, str(parse_call(self.call)))

    def is_the_pair(self, names: Sequence[str]) -> bool:
        """Whether ``pair`` means just these requests."""
        matches = [{stored for stored in self.pair if is_called(name, stored)} for name in names]
        return all(matches) and set().union(*matches) == self.pair
