"""The results of faults at single calls."""

from __future__ import annotations

from typing import Literal

from polyarch.core.records import Record
from polyarch.diagnosis.calls.aims import Call

Outcome = Literal["nothing", "once", "twice", "lost", "partial", "stuck", "late", "unclear", "missed"]
WRONG = ("lost", "twice", "partial", "stuck")
UNJUDGED = ("late", "unclear", "missed")


class Difference(Record, frozen=True):
    """How a figure of a store changes with a request."""

    figure: str
    usual: float
    observed: float


class Struck(Record, frozen=True, kw_only=True, omit_defaults=True):
    """The result of one fault at a call."""

    fault: str
    outcome: Outcome
    confirmed: bool
    """Whether the user was told that the request succeeded."""
    changes: tuple[Difference, ...] = ()
    """Only for an outcome other than ``nothing`` and ``once``."""
    note: str = ""
    """Why it shows less than it should."""


class CallResult(Record, frozen=True, kw_only=True, omit_defaults=True):
    """A call, its place in the waterfall, and the faults that were aimed at it."""

    call: Call
    begin_ms: float
    end_ms: float
    struck: tuple[Struck, ...] = ()


class RequestCalls(Record, frozen=True, kw_only=True):
    """The calls of a request, in order."""

    request: str
    calls: tuple[CallResult, ...]
    effect: dict[str, float]
    """The change in the stores without any fault."""


class Calls(Record, frozen=True, kw_only=True, omit_defaults=True):
    """What the faults at single calls have covered."""

    requests: tuple[RequestCalls, ...] = ()
    hit: int = 0
    """The number of calls that a fault has struck."""
    judged: int = 0
    """The number of faults after which the stores were compared."""
    limits: tuple[str, ...] = ()
    """Sentences about calls that could not be told apart or judged, and about data that was not compared."""
    unjudged: tuple[str, ...] = ()
    """The requests whose work may be repeated or half done without a finding.  ``limits`` says why."""
