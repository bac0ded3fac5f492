"""What a check can ask of a copy.  ``seen = yield from Run(scenario)`` takes a step.

A *scenario* begins in the state in which a request was recorded, and ends with a working system.  An *action*
goes on from the present state.  A *query* changes nothing.  No step says how long to wait."""

from collections.abc import Awaitable, Callable, Collection, Coroutine, Generator, Mapping, Sequence
from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass, replace
from typing import Any, ClassVar, NamedTuple

from polyarch.core import Request as Message
from polyarch.core import Response
from polyarch.diagnosis.copy.journey import Request, Shown, Snapshot
from polyarch.diagnosis.copy.observing.changes import Column as Column
from polyarch.diagnosis.copy.observing.changes import Inventory as Inventory
from polyarch.diagnosis.copy.observing.changes import Unreadable as Unreadable
from polyarch.diagnosis.copy.observing.stores import Stores as Stores
from polyarch.diagnosis.findings.record import Finding, Location
from polyarch.diagnosis.oracle.aims import RACE, Aim, Call
from polyarch.diagnosis.oracle.checkers.pages import PageDifference
from polyarch.diagnosis.oracle.observation import Answer, Observation, Page
from polyarch.diagnosis.oracle.passages import Moment, Passage
from polyarch.diagnosis.oracle.usual.requests import Usual
from polyarch.own_systems.instruments.clock.itinerary import DAY_AND_NIGHT
from polyarch.own_systems.instruments.feeds.feed import Change
from polyarch.own_systems.sandbox.versions.migration import Task

FIRST, SECOND = 0, 1
BOTH = FIRST, SECOND
"""The instances of a program."""
TOO_LATE = "the time limit was reached"


class Step[T]:
    """An order, whose result has the type ``T``."""

    is_new_work: ClassVar[bool] = True
    """Whether it must not begin after the time limit.  Other steps complete what has been observed."""

    def __iter__(self) -> Generator[Step[Any], T, T]:
        return (yield self)


type Steps[T] = Generator[Step[Any], Any, T]


class CannotTry(Exception):
    """The architecture does not apply, or a program is missing.  The message is a clause for the table."""


class NoStart(Exception):
    """An instance has not started.  The experiment may take that for a finding."""

    def __init__(self, service: str, cause: str) -> None:
        super().__init__(f"{service} does not start ({cause})")
        self.service, self.cause = service, cause


# -- scenarios ----------------------------------------------------------------------------------------------


@dataclass(frozen=True)
class Fault:
    """What happens to one call of a request."""

    call: Call
    way: str
    """One of ``AT_A_CALL``; or ``RACE``, which holds the call until the rest of the system is idle."""
    meanwhile: Send | None = None
    """What is sent while the call is held."""
    after_the_answer: bool = False
    """Whether that waits for the answer to the first request, whose job is held."""
    head_start: float = 0.0
    """If the call cannot be held: the seconds by which the other request follows instead."""
    meets_the_lock: bool = False
    """Whether it finds SQLite's write lock taken, although it cannot wait there."""


class Outcome(NamedTuple):
    """What a single request has shown and done."""

    step: Shown
    before: Snapshot
    sent: Message
    response: Response
    page: Page
    seen: Observation
    refusals: tuple[tuple[Call, str], ...] = ()
    """The calls that have got an error, with its text, if the copy reads those."""


type Outcomes = dict[Shown, Outcome]


@dataclass(frozen=True)
class Send(Step[Outcome]):
    """Send a recorded request again, with the present tokens."""

    request: Request
    instance: int = FIRST
    faults: tuple[Fault, ...] = ()
    is_aside: bool = False
    """Whether its person goes on without the tokens in the answer."""
    message: Message | None = None
    """In place of the recorded one."""
    headers: Mapping[str, str] | None = None
    """In place of all its own."""
    frozen: tuple[str, ...] = ()
    """The services that stop at its answer, until they are started anew.  A held call then stays undone."""


@dataclass(frozen=True)
class Scenario:
    """Requests that are observed together.  Only the first can have faults."""

    start: Request | None
    """The request in whose state it begins; None for the present state."""
    sends: tuple[Send, ...]
    before: tuple[Request, ...] = ()
    """What is sent first, and not observed."""
    probes: tuple[Request, ...] = ()
    """The reads whose answers are compared afterwards, as a whole."""
    later: tuple[Request, ...] = ()
    """The steps with which the journey goes on.  Their pages are observed, but not their work."""

    @classmethod
    def of(cls, request: Request, aims: Sequence[Aim] = (), times: int = 1) -> Scenario:
        """A request in its own state.  The faults strike it only the first time."""
        first = Send(request, faults=tuple(Fault(*aim) for aim in aims))
        return cls(request, (first, *[Send(request)] * (times - 1)))

    @property
    def first(self) -> Request:
        """The request that is sent first."""
        return self.sends[0].request

    @property
    def faults(self) -> tuple[Fault, ...]:
        return self.sends[0].faults

    @property
    def aims(self) -> tuple[Aim, ...]:
        """The faults, as an observation names them."""
        return tuple(Aim(fault.call, fault.way) for fault in self.faults)

    @property
    def in_a_row(self) -> tuple[Send, ...]:
        """All requests in the order in which they begin, without the faults."""
        meanwhile = (fault.meanwhile for fault in self.faults if fault.meanwhile)
        return replace(self.sends[0], faults=()), *meanwhile, *self.sends[1:]

    @property
    def requests(self) -> list[Request]:
        """Those of ``in_a_row``."""
        return [send.request for send in self.in_a_row]

    @property
    def undisturbed(self) -> Scenario:
        """The same requests, one after the other."""
        return replace(self, sends=self.in_a_row)

    @property
    def begins_as_recorded(self) -> bool:
        """Whether its first request meets its own state."""
        return self.start is self.first and not self.before

    @property
    def is_a_control(self) -> bool:
        """Whether it is one request, just as it was recorded."""
        return self.begins_as_recorded and self.sends == (Send(self.first),) and not self.probes

    def with_race(
        self,
        call: Call,
        *,
        after_the_answer: bool = False,
        head_start: float = 0.0,
        meets_the_lock: bool = False,
    ) -> Scenario:
        """The same requests, of which the first is held at a call while the second runs; see ``Fault``."""
        first, *others = self.in_a_row
        fault = Fault(call, RACE, next(iter(others), None), after_the_answer, head_start, meets_the_lock)
        return replace(self, sends=(replace(first, faults=(fault,)), *others[1:]))

    def across(self, instance: int) -> Scenario:
        """The scenario in which this instance gets the second request."""
        first, *others = self.sends
        if any(fault.meanwhile for fault in first.faults):
            fault = first.faults[0]
            meanwhile = replace(self.in_a_row[1], instance=instance)
            first = replace(first, faults=(replace(fault, meanwhile=meanwhile),))
        elif others:
            others[0] = replace(others[0], instance=instance)
        return replace(self, sends=(first, *others))

    def going_on(self, later: Sequence[Request]) -> Scenario:
        """The scenario with these later steps."""
        return replace(self, later=tuple(later))


class Reply(NamedTuple):
    """One request of a scenario, as it was sent and answered."""

    step: Shown
    sent: Message
    response: Response
    """Its status is 0 if there was none."""
    answer: Answer
    began: float


class Trace(NamedTuple):
    """What a scenario has done."""

    seen: Observation
    replies: tuple[Reply, ...] = ()


@dataclass(frozen=True)
class Run(Step[Observation]):
    """Run a scenario."""

    scenario: Scenario
    is_confirmation: bool = False
    """Whether a finding rests on it."""


@dataclass(frozen=True)
class Sample(Step[Usual | None]):
    """Give what an undisturbed scenario does, or None if it cannot be observed.  Checks share its samples."""

    scenario: Scenario
    samples: int
    """At least so many."""


@dataclass(frozen=True)
class Control(Step[bool]):
    """Make sure that a write does its work again in its own state, and say whether it does."""

    write: Shown
    may_restart: bool = False
    """Whether the programs may be restarted for it, and the journey be replayed."""


@dataclass(frozen=True)
class ComparePages(Step[list[PageDifference] | None]):
    """Give the differences from the nearest of these undisturbed scenarios, or None if they are unknown."""

    is_new_work = False
    references: Sequence[Scenario]
    later: Sequence[Request]
    """The first steps with which ``seen`` has gone on."""
    seen: Observation


# -- actions on the state -----------------------------------------------------------------------------------


@dataclass(frozen=True)
class Mark(Step[Snapshot]):
    """Name the present state."""


@dataclass(frozen=True)
class Restore(Step[None]):
    """Put the stores and the people's tokens into a state, while the programs run."""

    state: Snapshot
    folder: str = ""
    """If given, only its plain files go back, as an instance would see them that did not write there."""


@dataclass(frozen=True)
class Adopt(Step[None]):
    """Let further scenarios begin in the states of these outcomes.  All samples are made anew."""

    outcomes: Outcomes


# -- actions on the programs --------------------------------------------------------------------------------


@dataclass(frozen=True)
class Restart(Step[None]):
    """End the user's programs, put the stores into a state, and start these instances anew."""

    state: Snapshot
    instances: tuple[int, ...] = (FIRST,)
    keeps_files: bool = False
    """Whether the first instance keeps the files that it has written outside its volumes."""
    without: Sequence[str] = ()
    """The files in volumes that are removed before the start."""


@dataclass(frozen=True)
class Deploy(Step[None]):
    """Let just these processes of the programs run.  Those that do already keep their connections."""

    state: Snapshot | None
    """None leaves the stores as they are."""
    processes: Collection[str]
    anew: Collection[str] = ()
    """Those that start again even if they run."""


class Ran(NamedTuple):
    """The end of a task."""

    error: str
    changes: Sequence[Change]


@dataclass(frozen=True)
class RunTask(Step[Ran]):
    """Run a task in an instance of its service."""

    task: Task
    instance: int


@dataclass(frozen=True)
class Relieve(Step[Outcome]):
    """Start further workers until the system is idle.  They may do what the latest request has left."""

    outcome: Outcome
    processes: Collection[str]


@dataclass(frozen=True)
class CloseIdle(Step[int]):
    """Close the idle connections on the link of a call, as a store's restart does.  Gives their number."""

    call: Call


@dataclass(frozen=True)
class StartAnew(Step[Mapping[tuple[str, str], int]]):
    """Start another copy on empty stores, with both instances at once.  Gives the sizes of its tables."""

    calls: int
    """The number of calls that the first start has made."""


@dataclass(frozen=True)
class Attach[T](Step[T]):
    """Add a component, until the experiment ends.  It may raise ``CannotTry``."""

    component: Callable[[Stores], AbstractAsyncContextManager[T]]


@dataclass(frozen=True)
class Detach(Step[None]):
    """Remove all components early."""


@dataclass(frozen=True)
class Operate[T](Step[T]):
    """Call a method of a component."""

    action: Callable[[], Coroutine[Any, Any, T]]


# -- actions on the clock -----------------------------------------------------------------------------------


@dataclass(frozen=True)
class Advance(Step[Passage]):
    """Let time pass without any request.  The date goes back with the stores."""

    seconds: float = DAY_AND_NIGHT
    is_close: bool = False
    """Whether each tick counts in the first ``WINDOW``, which is waited out if a clock cannot be moved."""
    until: Callable[[Moment], bool] | None = None
    """Ends it early."""
    frozen: Sequence[str] = ()
    """The services that stop, until they are started anew."""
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


# -- actions of a browser -----------------------------------------------------------------------------------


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
    is_enough: Callable[[Sequence[bytes]], bool] = bool


# -- a failure under load -----------------------------------------------------------------------------------


class Failing(NamedTuple):
    """A step that has not worked, however often it was sent."""

    step: Shown
    difference: PageDifference
    is_of_the_load: bool
    """If so, it only has to end without an error, because the journey has gone on since it was shown."""


class Endured(NamedTuple):
    """What the users have seen of a failure."""

    requests: int
    failed: int
    seconds: float
    """From the failure until requests succeeded for good; 0 if none has failed."""
    failing: Failing | None = None
    """None if the application has recovered."""
    exited: Sequence[str] = ()
    """The programs that have ended by themselves."""
    changed: Sequence[Shown] = ()
    """In a rehearsal: the reads that have shown another page."""


@dataclass(frozen=True)
class Endure(Step[Endured]):
    """Cause a failure under a load, wait for the recovery, and then go on with the journey."""

    fault: Callable[[], Awaitable[None]] | None
    """None: the first instance of each program is killed, and the second gets all further requests."""
    reads: Sequence[Shown]
    """The load.  Those that do not work beforehand are left out."""
    before: Sequence[Shown]
    """The steps that are sent under the load, just before the failure."""
    after: Sequence[Shown]
    usual: Mapping[Shown, Sequence[Page]]
    """The pages of the unchanged system, for the steps that can be judged."""
    unsteady: Collection[Shown]
    """The reads of which only the status counts."""
    allowance: float
    """The seconds within which the application must recover."""
    is_a_rehearsal: bool = False
    """Whether the journey goes on after a wrong page."""


@dataclass(frozen=True)
class WorksAfterRestart(Step[bool]):
    """Start the first instances anew on the present data, and send the step that has failed."""

    failing: Failing
    usual: Sequence[Page]


# -- queries ------------------------------------------------------------------------------------------------


@dataclass(frozen=True)
class CheckInvariants(Step[None]):
    """Evaluate the user's invariants in the state that the latest scenario has left."""

    is_new_work = False
    premise: Finding


class NewFiles(Step[list[str]]):
    """List the plain files in volumes that have been written since this copy was made."""


class OwnFiles(Step[list[str]]):
    """List the files that the first instance has written for the journey, outside its volumes."""


class LeftOver(Step[list[str]]):
    """List the files of ended instances that could not be removed."""

    is_new_work = False


class ReadLogs(Step[Mapping[str, str]]):
    """By process, what the programs have logged since the last time."""


@dataclass(frozen=True)
class TakeStock(Step[Inventory]):
    """List the columns, files and rows.  The stores are opened again, since their schema may have changed."""

    begins_a_journal: bool = False
    """Whether the next inventory has all changes since this one."""


@dataclass(frozen=True)
class Locate(Step[tuple[Location, ...]]):
    """Find the lines of a failure: in the log of its process, or else by holding the step at a call."""

    outcome: Outcome
    instance: int
    process: str
    log: str
    call: Call | None
