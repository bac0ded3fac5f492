"""The steps that start the programs, and that send them a journey."""

from __future__ import annotations

from collections.abc import Callable, Coroutine, Mapping, Sequence
from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass
from typing import Any, NamedTuple, TypeVar

from polyarch.core import Request, Response
from polyarch.diagnosis.lab.journeys.shown import Shown, State
from polyarch.diagnosis.lab.runner.perform import VisitRunner
from polyarch.diagnosis.lab.runner.plans import Patience, no_patience
from polyarch.diagnosis.lab.steps import Step
from polyarch.diagnosis.lab.stores import Stores
from polyarch.diagnosis.oracle.aims import Aim, Call
from polyarch.diagnosis.oracle.observation import Observation, Page
from polyarch.diagnosis.oracle.passages import Moment, Passage
from polyarch.own_systems.instruments.clock.itinerary import DAY_AND_NIGHT

T = TypeVar("T")
FIRST, SECOND = 0, 1
BOTH = FIRST, SECOND


class CannotTry(Exception):
    """The architecture does not apply, or a program is missing.  The message is a clause for the table."""


class NoStart(Exception):
    """An instance has not started.  It is raised in the experiment, which may take it for a finding."""

    def __init__(self, service: str, cause: str) -> None:
        super().__init__(f"{service} does not start ({cause})")
        self.service, self.cause = service, cause


class Outcome(NamedTuple):
    """What a step of the journey has shown and done."""

    step: Shown
    before: State
    sent: Request
    response: Response
    page: Page
    seen: Observation
    refusals: tuple[tuple[Call, str], ...] = ()
    """The calls that have got an error, with its text, if the visitor reads those."""


Run = dict[Shown, Outcome]


@dataclass(frozen=True)
class Restart(Step[None]):
    """End the user's programs, put the stores into a state, and start these instances anew."""

    state: State
    instances: tuple[int, ...] = (FIRST,)
    keeps_files: bool = False
    """Whether the first instance keeps the files that it has written outside its volumes."""
    without: Sequence[str] = ()
    """The files in volumes that are removed before the start."""


@dataclass(frozen=True)
class Restore(Step[None]):
    """Put the stores and the people's tokens into a state, while the programs run."""

    state: State


@dataclass(frozen=True)
class RestoreFolder(Step[None]):
    """Put back only the plain files of a folder, as an instance would see it that did not write there."""

    state: State
    folder: str


@dataclass(frozen=True)
class Send(Step[Outcome]):
    """Send a step of the journey in the present state."""

    step: Shown
    instance: int = FIRST
    patience: Patience = no_patience
    is_aside: bool = False
    """Whether its person goes on without the tokens in this answer."""
    headers: Mapping[str, str] | None = None
    """In place of all its own."""
    held: Call | None = None
    seconds: float = 0.0
    """For which that call is held."""
    frozen: Sequence[str] = ()
    """The services that stop at its answer, until the next ``Restart``.  A held call then stays undone."""
    edit: Callable[[Request], Request] | None = None
    """Changes the request just before it is sent."""


@dataclass(frozen=True)
class Fetch(Step[Response]):
    """Ask an instance for a file that a page names.  Without an answer, the status is 0."""

    page: Outcome
    target: str
    instance: int


@dataclass(frozen=True)
class Listen(Step[list[bytes] | None]):
    """Give the messages that a stream gets during a write, or None if it does not stay open.  The stores
    are put back afterwards."""

    stream: Shown
    instance: int
    write: Send | None
    seconds: float
    """For which it goes on listening, unless it has enough."""
    is_enough: Callable[[Sequence[bytes]], bool] = bool


@dataclass(frozen=True)
class Advance(Step[Passage]):
    """Let time pass without any request.  The next ``Restart`` or ``Restore`` sets the date back."""

    seconds: float = DAY_AND_NIGHT
    is_close: bool = False
    """Whether each tick counts in the first ``WINDOW``, which is waited out if a clock cannot be moved."""
    until: Callable[[Moment], bool] | None = None
    """Ends it early."""
    frozen: Sequence[str] = ()
    """The services that stop, until the next ``Restart``."""
    down: Sequence[str] = ()
    """The services that are killed first, and started again at the end."""
    aim: Aim | None = None
    """A fault at a timer's call.  One that holds it lasts until the end."""
    meanwhile: Shown | None = None
    """A request that is sent while that call is held.  The passage ends with it."""


@dataclass(frozen=True)
class Skew(Step[bool]):
    """Put the date of one instance ahead, until the next such step.  Gives whether all programs follow."""

    is_new_work = False
    instance: int
    seconds: float


@dataclass(frozen=True)
class NewFiles(Step[list[str]]):
    """List the plain files in volumes that have been written since this copy was made."""


@dataclass(frozen=True)
class OwnFiles(Step[list[str]]):
    """List the files that the first instance has written for the journey, outside its volumes."""


@dataclass(frozen=True)
class LeftOver(Step[list[str]]):
    """List the files of ended instances that could not be removed."""

    is_new_work = False


@dataclass(frozen=True)
class Cross(Step[VisitRunner]):
    """Let further plans begin in the states of a run, with their second request on the second instance."""

    run: Run
    writes: Sequence[Shown]
    """Those that will get a ``Control``."""


@dataclass(frozen=True)
class SendSecondTo(Step[None]):
    """Choose the instance for the second request of those plans."""

    is_new_work = False
    instance: int


class Beginning(NamedTuple):
    """What a new copy of the system holds after its start."""

    rows: Mapping[tuple[str, str], int]
    """By store and table."""


@dataclass(frozen=True)
class StartAnew(Step[Beginning]):
    """Start another copy on empty stores, with both instances at once."""

    calls: int
    """The number of calls that the first start has made."""


@dataclass(frozen=True)
class Attach(Step[T]):
    """Add a component, until the architecture's experiments end.  It may raise ``CannotTry``."""

    component: Callable[[Stores], AbstractAsyncContextManager[T]]


@dataclass(frozen=True)
class Detach(Step[None]):
    """Remove all components early."""


@dataclass(frozen=True)
class Operate(Step[T]):
    """Call a method of a component."""

    action: Callable[[], Coroutine[Any, Any, T]]
