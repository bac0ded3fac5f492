"""A journey: the requests of one or several people in their order, each with the state before it."""

import enum
import functools
import itertools
import re
import time
from collections.abc import Collection, Mapping
from typing import NamedTuple
from urllib.parse import unquote, urljoin, urlsplit

from msgspec.structs import replace

from polyarch.core import Request as HttpRequest
from polyarch.core import Response
from polyarch.diagnosis.copy.durations import HORIZON
from polyarch.diagnosis.copy.observing.observer import Observer
from polyarch.diagnosis.copy.observing.visible import page_of
from polyarch.diagnosis.copy.paths import is_id, is_same_page, without_ids
from polyarch.diagnosis.copy.recording.draws import varies
from polyarch.diagnosis.oracle import hints
from polyarch.diagnosis.oracle.aims import Call
from polyarch.diagnosis.oracle.checkers.promises import Form
from polyarch.diagnosis.oracle.checkers.sequences import stored_values
from polyarch.diagnosis.oracle.observation import Observation, Page, Timed
from polyarch.diagnosis.oracle.usual.effects import Pattern
from polyarch.diagnosis.oracle.usual.facts import Place
from polyarch.diagnosis.oracle.usual.requests import Usual
from polyarch.diagnosis.oracle.usual.sent import is_write, verb_of
from polyarch.own_systems.journeys.recording.exchanges import Exchange
from polyarch.own_systems.journeys.recording.slots import Slot, slots_of
from polyarch.own_systems.journeys.recording.substitutes import with_substitutes
from polyarch.own_systems.requests.sending import streams
from polyarch.own_systems.requests.sending.sessions import Session
from polyarch.own_systems.requests.shapes import shape_of
from polyarch.own_systems.requests.statuses import EVENTS, place_of
from polyarch.own_systems.requests.templates import WEBSOCKET, Template
from polyarch.own_systems.requests.visits import Manner, Script, Step, label

_GRAPHQL_QUERY = re.compile(r'(?!.*mutation\b).*?"query"\s*:\s*"(\s|\\n)*(query\b|\{)', re.DOTALL)
"""A body in JSON with a document that has no mutation."""
_NEXT_PAGES = 4
"""The reads to which the work of a page may have fallen, including itself."""
_MIXED_LETTERS = re.compile(r"(?=.+[A-Z])[A-Za-z]{8,}")
"""Of random ids with ten letters and digits, one in fifty has no digit and looks too much like words."""
_GENERATED = re.compile(r"(?!\d{4}-\d\d-\d\d)(?=.*\d)(?:[\w:-]{12,}|[a-z]+_\w+|[A-Za-z]+-?\d{3,})")
"""An id such as a UUID, ``evt_7`` or ``RF-1041``, but neither a date nor a small number."""
_MOST_IDS = 20
"""Each is sought in all changed rows, and an import may send thousands."""
_SHORTEST = 3
"""Characters of a text that is not in a row by chance."""
_NEAR = 20
"""Requests before a write among which its page is sought.  A browser fetches much beside each page."""
_PREPARING = 8
"""The first messages on a WebSocket that are sent before each later one, such as a subscription."""


class Snapshot(NamedTuple):
    """What the stores and the stand-ins held at some moment."""

    stores: int
    stand_ins: int
    tokens: Mapping[str, str] = {}
    """The tokens that are valid in it, in place of those that were shown."""
    ahead: float = 0.0
    """The seconds by which its date is ahead of the real one."""


class Audited(NamedTuple):
    """A write of a visit, whose work the user's read-back or audit can find."""

    how: Manner
    session: Session
    """That of its person, just after it."""


class Rung(enum.IntEnum):
    """What it takes for a request to do its work again, the cheapest first."""

    REWIND = enum.auto()
    LOG_IN = enum.auto()
    """The programs have forgotten what came before, so the journey is repeated up to it."""
    RESTART = enum.auto()
    """They remember it."""
    REPLAY = enum.auto()
    """Both."""


class Request:
    """A step of a visit, with its undisturbed observations."""

    def __init__(self, route: Route, at: int, step: Step | None = None) -> None:
        self.route, self.at, self.step = route, at, step or route.script.steps[at]
        self.person = ""
        """Who sends it, if its route has several people."""
        self.name, self.label = name_of(self.step.request), label(self.step.request)
        self.samples: list[Observation] = []
        self.forerunner: Request | None = None
        """If it has changed nothing: the latest request of its kind that has, as by taking a last seat."""
        self._usual: Usual | None = None

    def learn(self, samples: list[Observation]) -> None:
        """Replace its samples."""
        self.samples, self._usual = samples, None

    @property
    def works(self) -> bool:
        """Whether it can still be sent."""
        return True

    @property
    def is_login(self) -> bool:
        """Whether it is known only to begin a session."""
        return False

    @property
    def text(self) -> str:
        """The values that it sends."""
        return f"{self.step.request.target} {self.step.request.body}"

    @property
    def headers(self) -> Mapping[str, str]:
        """By their names in lower case."""
        return self.step.request.headers

    @functools.cached_property
    def form(self) -> Form | None:
        """Its parts, if they are the same each time."""
        return None

    def own_ids(self, seen: Observation) -> Mapping[str, str]:
        """The ids that it has made up in an observation, each with what it is called."""
        return {}

    @property
    def usual(self) -> Usual:
        """What follows from all that is known by now."""
        context, known = self.route.observer.context, self._usual
        if known is None or known.context is not context or len(known.samples) != len(self.samples):
            known = self._usual = Usual(context, [*self.samples])
        return known

    @property
    def calls(self) -> dict[Call, Timed]:
        """The usual ones, in order."""
        return self.usual.calls

    @property
    def writes(self) -> bool:
        """Whether it may change anything."""
        return bool(self.usual.effect.patterns or self.usual.is_read_back or self.usual.writes)


class Route:
    """A kind of visit."""

    def __init__(self, observer: Observer, script: Script) -> None:
        self.observer, self.script = observer, script
        self.requests = [Request(self, at) for at in range(len(script.steps))]
        self.varies = varies(script)


def name_of(request: Template) -> str:
    """Its method and target."""
    return f"{request.method} {request.target}".strip()


def is_a_graphql_query(body: str) -> bool:
    """Whether a request only reads, whatever its method."""
    return bool(_GRAPHQL_QUERY.match(body))


def names_a_write(script: Script) -> bool:
    """Whether a visit has more than GET requests and GraphQL queries."""
    for step in script.steps:
        may_change = step.request.method in ("POST", "PUT", "PATCH", "DELETE")
        if step.read_back or (may_change and not is_a_graphql_query(step.request.body)):
            return True
    return False


class Journey(Route):
    """All that was shown to one copy of a system."""

    def __init__(self, observer: Observer) -> None:
        super().__init__(observer, Script(steps=()))
        self.shown: list[Shown] = []

    def add(self, shown: Shown) -> None:
        """Append a request."""
        self.shown.append(shown)
        self.requests.append(shown)

    def has_made(self, text: str) -> bool:
        """Whether these letters are the key of a row that an earlier request has created."""
        if not _MIXED_LETTERS.fullmatch(text):
            return False
        new = (change for one in reversed(self.shown) for change in one.seen.changes if change.before is None)
        return any(change.key == text for change in new)

    @functools.cached_property
    def first_stored(self) -> dict[str, int]:
        """For each value, the first request that has written it.  The journey must have ended."""
        return {value: one.at for one in reversed(self.shown) for value in stored_values(one.seen)}


class Shown(Request):
    """A request as it was sent in this copy."""

    def __init__(self, journey: Journey, service: str, sent: HttpRequest, before: Snapshot) -> None:
        line = Template(
            method=sent.method, target=without_ids(sent.target, journey.has_made), is_literal=True
        )
        super().__init__(journey, len(journey.shown), Step(request=line))
        self.service, self.sent, self.before = service, sent, before
        self.journey = journey
        self.began = time.monotonic() + journey.observer.ahead
        self.response = Response(0)
        self.renewed: Mapping[str, str] = {}
        """The values of its cookies that assets have set; see ``Exchange``."""
        self.seen = Observation()
        """What it did then, until the next request."""
        self.expected: Collection[int] = ()
        """The statuses that its step in a file allows."""
        self.mark = ""
        """The value of ``{unique}``, if it is a step of a visit."""
        self.script: Script | None = None
        """That visit."""
        self.is_a_draw = False
        """Whether it only repeats a step of that visit with other random values."""
        self.audit: Audited | None = None
        self.renews = False
        """Whether its visit gets a new value of ``{unique}`` each time, because rewinding leaves the old."""
        self.rung = Rung.REWIND
        self.untested = ""
        """Why it is not sent again."""
        self.remembered: set[Place] = set()
        """Where a page has written only when it was shown, as with a thumbnail that its program now knows."""
        self.is_unsafe = False
        """Whether it may have written outside the run."""
        self.cure = ""
        """What the user can do about that, as a sentence."""

    @property
    def works(self) -> bool:
        return not self.untested

    @property
    def text(self) -> str:
        return unquote(f"{self.sent.target} {self.sent.body.decode(errors='replace')}")

    @property
    def headers(self) -> Mapping[str, str]:
        return self.sent.headers

    @functools.cached_property
    def slots(self) -> list[Slot]:
        """All values that it sends."""
        sent = self.sent
        return slots_of(Exchange(sent.method, sent.target, dict(sent.headers), sent.body, self.response))

    @functools.cached_property
    def tokens(self) -> list[Slot]:
        """The values that look too random to be guessed."""
        found = (slot for slot in self.slots if _may_be_an_id(slot) or is_id(slot.value))
        return [*itertools.islice(found, _MOST_IDS)]

    def own_ids(self, seen: Observation) -> Mapping[str, str]:
        new = (slot for slot in self.slots if self.journey.first_stored.get(slot.value, self.at) >= self.at)
        ids = itertools.islice(filter(_may_be_an_id, new), _MOST_IDS)
        found = {slot.value: "id" if slot.part == "path" else slot.name for slot in ids}
        if not self.renews:
            return found
        return {value.replace(self.mark, seen.marks[0]): name for value, name in found.items()}

    @property
    def is_a_page(self) -> bool:
        """Whether it is a read that has succeeded, and can be sent again."""
        return self.is_read and self.works and self.response.status == 200 and not self.is_stream

    @property
    def earlier_pages(self) -> list[Shown]:
        """Those that were read shortly before it, the latest first."""
        earlier = self.journey.shown[max(0, self.at - _NEAR) : self.at]
        return [step for step in reversed(earlier) if step.is_a_page]

    @property
    def redirected_to(self) -> Shown | None:
        """The page to which its answer has led."""
        if not 300 <= self.response.status < 400:
            return None
        path = urlsplit(urljoin(self.sent.target, self.response.headers.get("location", ""))).path
        later = self.journey.shown[self.at + 1 : self.at + _NEAR]
        return next(
            (step for step in later if step.is_a_page and urlsplit(step.sent.target).path == path), None
        )

    @functools.cached_property
    def form(self) -> Form:
        """Its parts.  The journey must have ended."""
        sent, first_stored = self.sent, self.journey.first_stored
        values = [one for one in self.slots if one.part in ("path", "query", "field")]
        return Form(
            method=sent.method,
            path=unquote(sent.target.partition("?")[0]),
            headers=tuple(sent.headers),
            fields=tuple((one.name, one.value) for one in values if one.part != "path"),
            known=frozenset(one.value for one in values if first_stored.get(one.value, self.at) < self.at),
        )

    @property
    def entered(self) -> set[str]:
        """The texts that its user has sent to be stored."""
        texts = {value for _, value in self.form.fields if len(value) >= _SHORTEST}
        return set() if self.is_read else texts - {"true", "false"}

    @functools.cached_property
    def is_login(self) -> bool:
        """It sends one password, and changes no number.  Unlike a sign-up, it stores none of its values."""
        fields = self.form.fields
        passwords = [name for name, _ in fields if hints.PASSWORD.fullmatch(name)]
        new = replace(self.seen, changes=tuple(one for one in self.seen.changes if one.before is None))
        texts = {value for _, value in fields if not value.isdecimal()}
        counts = any(one.kind.verb in ("rise", "fall") for one in self.usual.effect.patterns)
        return len(passwords) == 1 and not counts and not texts & stored_values(new)

    @property
    def is_read(self) -> bool:
        """Whether its method says so.  Its rows may say otherwise."""
        method = self.sent.method
        return method in ("GET", "HEAD", "OPTIONS") or (method == WEBSOCKET and not self.sent.body)

    @property
    def is_stream(self) -> bool:
        """Whether it leaves a connection open, on which the server may send at any time."""
        return self.sent.method == WEBSOCKET or (self.is_read and self.response.content_type == EVENTS)

    def in_its_conversation(
        self, request: HttpRequest, substitutes: Mapping[str, str], *, includes_itself: bool = False
    ) -> HttpRequest:
        """A version of it, with the messages that have prepared its WebSocket and changed no data."""
        if not self.is_stream:
            return request
        headers, earlier = dict(request.headers), dict[bytes, Shown]()
        if self.response.status and not self.response.body:
            headers[streams.SILENCE] = str(streams.REPLY)
        for step in reversed(self.journey.shown[: self.at + 1] if self.sent.method == WEBSOCKET else ()):
            if (step.sent.method, step.sent.target, step.person) != (
                WEBSOCKET,
                self.sent.target,
                self.person,
            ):
                continue
            if step.is_read:  # it has opened the socket
                sent = [with_substitutes(one.sent, substitutes) for one in reversed(earlier.values())]
                headers[streams.EARLIER] = streams.packed(sent[:_PREPARING])
                break
            if not step.seen.changes and (includes_itself or step is not self):
                earlier.pop(step.sent.body, None)
                earlier[step.sent.body] = step
        return replace(request, headers=headers)

    def note(self, seen: Observation) -> None:
        """Keep what it did when it was shown.  Until its controls, that is all that is known of it."""
        self.seen = replace(
            seen,
            answers=tuple(replace(one, request=self.name) for one in seen.answers),
            calls=tuple(replace(one, call=replace(one.call, request=self.name)) for one in seen.calls),
        )
        self.learn([self.seen])

    @property
    def has_late_work(self) -> bool:
        """Whether anything was written between its answer and the next request."""
        return any(is_write(one) and one.begin > self.seen.answers[0].seconds for one in self.seen.calls)

    @property
    def may_have_written(self) -> bool:
        """Whether it is a write, or a page whose work may have fallen to the next pages."""
        pages = itertools.takewhile(lambda step: step.is_read, self.journey.shown[self.at :][:_NEXT_PAGES])
        has_writes = any(is_write(timed) for page in pages for timed in page.seen.calls)
        return not self.is_read or has_writes or bool(self.seen.changes)

    def may_have_fallen_to(self, other: Shown) -> bool:
        """Whether the recording may have given its late work to another request."""
        return self.at <= other.at and other.began < self.began + self.seen.answers[0].seconds + HORIZON

    def page(self, response: Response) -> Page:
        """What its person is shown by an answer that has just arrived."""
        age = time.monotonic() + self.journey.observer.ahead - self.journey.shown[0].began
        return replace(page_of(self.name, self.person, response, age), is_accepted=self.accepts(response))

    def accepts(self, response: Response) -> bool:
        """Whether an answer tells of a success.  A form refuses with a page or with another redirect."""
        shown = self.response
        if response.status in self.step.status:
            return True
        if self.is_stream and response.status == shown.status < 300 and not (response.body or shown.body):
            return True
        if not 0 < response.status < 400 or shape_of(response).is_error:
            return False
        if shown.status >= 400 or (isinstance(self.forerunner, Shown) and self.forerunner.accepts(response)):
            return True
        if (shown.status < 300) != (response.status < 300):
            return False
        if response.status < 300:  # a handler that gives up may answer 200 without any content
            return response.status != shown.status or bool(response.body) or not shown.body
        was, now = (place_of(one.headers.get("location", "")).rstrip("/") for one in (shown, response))
        return is_same_page(was, now)


def recorded(request: Request) -> Shown:
    """A request that is known to belong to a journey."""
    assert isinstance(request, Shown)
    return request


def work_of(shown: Shown) -> list[Pattern]:
    """What it has changed.  The caches and logs of a read do not count."""
    usual = shown.usual
    work = [one for one in usual.effect.patterns if not usual.is_optional(one)]
    return [one for one in work if not (shown.is_read and usual.is_doubtful(one))]


def is_lasting_write(shown: Shown) -> bool:
    """Whether it has changed more than caches and logs."""
    is_done = shown.seen.answers[0].accepted
    return is_done and any(not shown.usual.is_doubtful(one) for one in work_of(shown))


def changes_the_schema(shown: Shown) -> bool:
    """Whether it is an installer, or a migration."""
    return any(verb_of(one.call) in ("CREATE", "ALTER", "DROP") for one in shown.seen.calls)


def _may_be_an_id(slot: Slot) -> bool:
    if slot.part in ("login", "referer") or slot.name in (
        "cookie",
        "authorization",
        "host",
        "content-length",
    ):
        return False
    is_called_so = slot.part == "header" or bool(hints.ID_FIELD.search(slot.name))
    is_a_code = bool(re.fullmatch(r"(?=.*\d)[\w-]{3,}|[\w-]{8,}", slot.value))
    return bool(_GENERATED.fullmatch(slot.value)) or (is_called_so and is_a_code)
