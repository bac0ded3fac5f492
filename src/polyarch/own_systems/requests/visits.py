"""What users do, as scripts: single requests (``ask``), or the steps of a visit in order (``visits`` in
``polyarch.yaml``, or a browser's recording)."""

from __future__ import annotations

import difflib
import itertools
import json
import os
import re
import shlex
from collections.abc import Collection, Iterator, Sequence
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import msgspec

from polyarch.core import Operation, Random, Record, Request
from polyarch.core.durations import parse_duration
from polyarch.core.job import Visit
from polyarch.core.limits import HAR
from polyarch.own_systems.description.located_yaml import Map, Place, Plain, place_of
from polyarch.own_systems.journeys.recording.exchanges import Exchange, from_entry, numbered, pairs_in
from polyarch.own_systems.journeys.recording.relay import MOST
from polyarch.own_systems.journeys.recording.steps import with_captures
from polyarch.own_systems.requests.cookies import cookies_in, name_and_value
from polyarch.own_systems.requests.formats.curl import Field
from polyarch.own_systems.requests.formats.documents import parsed
from polyarch.own_systems.requests.formats.har_and_logs import from_har, lines_of, own_entries
from polyarch.own_systems.requests.formats.sources import collection_in, requests
from polyarch.own_systems.requests.sending.sessions import check_capture
from polyarch.own_systems.requests.templates import (
    ESCAPES,
    KINDS,
    WEBSOCKET,
    Template,
    template,
    unique_value,
)

SETUP = "setup"
"""The user who performs the setup, and whose cookies and values all others begin with."""
USERS = 4
"""Number of users who send the single requests."""
_READ_BACK = re.compile(r"\s+=>\s+(?=[A-Z]+ +(?:/|http|ws)|curl )")
_MOST_WITH_READ_BACKS = 10_000
_OF_VALUES = ("expect", "eventually", "within")
_FIELDS = ("ask", "status", "capture", "read_back", *_OF_VALUES, "name")
_EVENTUALLY, _LONGEST = 10.0, 60.0
"""Seconds for which values are awaited: by default, and at most."""


class Expected(Record, frozen=True, kw_only=True, omit_defaults=True):
    """The values that an answer must have, by their places: ``json:status``."""

    values: dict[str, str] = {}
    """At once."""
    eventually: dict[str, str] = {}
    within: float = 0.0
    """Seconds for which the request is repeated until it has those."""


class Manner(Record, frozen=True, kw_only=True, omit_defaults=True):
    """How a request is sent, and how its answer is treated."""

    kind: str = ""
    user: str = ""
    """Whose cookies and values it uses; empty: those of the latest user."""
    last: bool = False
    """Whether the user leaves afterwards."""
    cookies: dict[str, str] = {}
    """Those with which a new user begins."""
    service: str = ""
    """Where it is sent; empty: to the front."""
    status: tuple[int, ...] = ()
    """The right statuses; none: those that it usually gets."""
    capture: dict[str, str] = {}
    varies: bool = False
    """Whether it has random values, for which "not found" may be the right answer."""
    unique: str = ""
    """The value of ``{unique}``."""
    listed: bool = False
    """Whether an audit should list that value once this request is confirmed."""
    read_back: tuple[str, str, dict[str, str], str, str] | None = None
    """Method, target, headers, body and service."""
    form: tuple[Field, ...] = ()
    expected: Expected | None = None
    expected_back: Expected | None = None
    """Of the read-back."""
    patience: float = 0.0
    """Seconds for which the user waits for the answer, up to 300; 0: as usual."""


class Step(Record, frozen=True, kw_only=True):
    """A request, and what to do with its answer."""

    request: Template
    status: tuple[int, ...] = ()
    capture: dict[str, str] = {}
    """By name, where its value is in the answer: ``json:token``."""
    read_back: Template | None = None
    """A request that succeeds if and only if this one's work is there."""
    expected: Expected | None = None
    expected_back: Expected | None = None
    user: str = ""
    """In a journey: who sends it."""
    writes: bool = False
    """In a journey: whether it has failed if it changes no data."""
    only_for_visits: bool = False
    """In the setup: whether the journey does without it."""


class Command(Record, frozen=True, kw_only=True):
    """A step of the setup that runs inside a service."""

    service: str
    words: tuple[str, ...]
    after: int
    """The number of requests before it."""
    place: str


class Script(Record, frozen=True, kw_only=True):
    """A kind of visit."""

    steps: tuple[Step, ...]
    weight: float = 1.0
    new_user: bool = False
    """Whether each visit is made by a new user, or by one of ``USERS`` who keep their cookies."""
    cookies: dict[str, str] = {}
    commands: tuple[Command, ...] = ()

    def visit(self, random: Random, load: str, user: str = "") -> Visit:
        """The operations of one visit, in all of which ``{unique}`` has the same value."""
        named = [step for step in self.steps if "unique" in step.request.placeholders]
        wanted = named or self.new_user or any(step.read_back for step in self.steps)
        unique = unique_value(random, load) if wanted else ""
        writes = [step for step in named if step.request.method != "GET" or len(self.steps) == 1]
        deletes = len(self.steps) > 1 and any(step.request.method == "DELETE" for step in self.steps)
        user = user or (unique if self.new_user else str(random.below(USERS)))
        operations = []
        for at, step in enumerate(self.steps, 1):
            back = None
            if step.read_back is not None:
                made = step.read_back.concrete(random, load, unique)
                back = made.method, made.target, made.headers, made.body.decode(), step.read_back.host
            asked = step.request.concrete(random, load, unique)
            how = Manner(
                kind=label(step.request), user=step.user or user,
                last=user == unique and at == len(self.steps),
                cookies=self.cookies, service=step.request.host, status=step.status, capture=step.capture,
                varies=bool(step.request.placeholders - {"unique"}), unique=unique,
                listed=bool(writes) and step is writes[-1] and not deletes, read_back=back,
                form=asked.form, expected=step.expected, expected_back=step.expected_back,
            )  # fmt: skip
            operations.append(operation_of(asked, how))
        return tuple(operations)

    def for_a_journey(self) -> Script:
        """The setup without the steps that a journey takes itself."""
        kept = [not step.only_for_visits for step in self.steps]
        commands = (msgspec.structs.replace(one, after=sum(kept[: one.after])) for one in self.commands)
        return Script(steps=tuple(itertools.compress(self.steps, kept)), commands=tuple(commands))

    def among(self, services: Collection[str]) -> Script:
        """The script, in which only the names of services remain as hosts."""

        def placed(request: Template) -> Template:
            host, _, port = request.host.partition(":")
            if host not in services:
                return msgspec.structs.replace(request, host="")
            return msgspec.structs.replace(
                request, host=host, port=int(port) if port.isdecimal() else request.port
            )

        steps = (
            msgspec.structs.replace(
                s, request=placed(s.request), read_back=s.read_back and placed(s.read_back)
            )
            for s in self.steps
        )
        return msgspec.structs.replace(self, steps=tuple(steps))


def label(request: Template) -> str:
    """The label of a kind of request."""
    if request.name:  # the method comes first in every label
        return f"{request.method} {request.name.removeprefix(f'{request.method} ')}"
    scheme = "https" if request.is_secure else "http"
    target = f"{scheme}://{request.host}{request.target}" if request.host else request.target
    text = " ".join(filter(None, (request.method, target, request.body, *map(str, request.form))))
    if request.is_literal:
        for escape, character in ESCAPES.items():
            text = text.replace(escape, character)
    return text


def operation_of(request: Request, how: Manner) -> Operation:
    """A request as an operation of its kind."""
    body = request.body.decode()
    return Operation("ask", (request.method, request.target, request.headers, body, _plain(how)), how.kind)


def _plain(how: Manner) -> dict[str, Any]:
    plain: dict[str, Any] = msgspec.to_builtins(how)
    return plain


def scripts_of(
    line: str, folder: str | Path, captured: Collection[str] = (), environments: Sequence[Path] = ()
) -> list[Script]:
    """The scripts of a line of ``ask``: a request, perhaps with ``=>`` and its read-back, or a file.
    ``environments``: the files with the variables of a Postman collection."""
    if line.strip().lower().endswith(".har") and Path(folder, line.strip()).is_file():
        requests(line, folder)  # says what is wrong with it
        return [_recorded(Path(folder, line.strip()))]
    collection = collection_in(line, folder, environments)
    if any(capture for _, capture in collection):
        return [
            Script(steps=tuple(Step(request=one, capture=what) for one, what in collection), new_user=True)
        ]
    if collection:
        return [Script(steps=(Step(request=one),)) for one, _ in collection]
    if _READ_BACK.search(line) or any(f"{{{name}}}" in line for name in captured):
        step = _written(line, captured, folder)
        return [Script(steps=(step,), weight=step.request.weight)]
    if steps := _with_read_backs(Path(folder, line.strip()), captured):
        return [Script(steps=(step,), weight=step.request.weight) for step in steps]
    return [Script(steps=(Step(request=one),), weight=one.weight) for one in requests(line, folder)]


def _with_read_backs(path: Path, captured: Collection[str]) -> list[Step]:
    """The steps of a file that lists requests, if any of them has a read-back."""
    if not os.path.isfile(path) or {".json", ".yaml", ".yml", ".log", ".gz"} & {path.suffix.lower()}:
        return []
    try:
        lines = list(itertools.islice(lines_of(path), _MOST_WITH_READ_BACKS + 1))
    except OSError:  # ``requests`` says what is wrong
        return []
    if not any(map(_READ_BACK.search, lines)):
        return []
    if len(lines) > _MOST_WITH_READ_BACKS:
        raise ValueError(f"{path}: too many lines: with read-backs, the limit is {_MOST_WITH_READ_BACKS:,}")
    steps = []
    for number, line in enumerate(map(str.strip, lines), 1):
        try:
            steps += [_written(line, captured, path.parent)] if line and line[0] != "#" else []
        except ValueError as error:
            raise ValueError(f"{path}:{number}: {error}") from None
    return steps


def _written(line: str, captured: Collection[str], folder: str | Path) -> Step:
    request, *back = _READ_BACK.split(line, 1)
    return Step(
        request=template(request, captured, folder),
        read_back=_read_back(back[0], captured, folder) if back else None,
    )


def _read_back(line: str, captured: Collection[str], folder: str | Path) -> Template:
    if (found := template(line, captured, folder)).form:
        raise ValueError(f"{line!r}: a read-back cannot upload anything")
    return found


def _entries(path: Path) -> list[dict[str, Any]]:
    """Those of a HAR file that went to the system, in their order."""
    entries = parsed(path, HAR)["log"]["entries"]
    entries.sort(key=lambda entry: str(entry.get("startedDateTime", "")))
    entries, host = own_entries(entries)
    return [one for one in entries if urlsplit(one["request"]["url"]).netloc == host]


def _exchanges(entries: list[dict[str, Any]]) -> list[Exchange]:
    return numbered([from_entry(e, one) for e in entries for one in from_har({"log": {"entries": [e]}}, [])])


def exchanges_in(path: Path) -> list[Exchange]:
    """The requests and answers of a HAR file.  ``ValueError`` says what is wrong with it."""
    if not path.is_file():
        raise ValueError(f"no such file: {path}")
    requests(str(path), ".")
    if path.suffix.lower() != ".har" or "log" not in parsed(path, HAR):
        raise ValueError(f"{path}: a draft needs a browser's recording, in a file that ends with .har")
    return _exchanges(_entries(path))


def _recorded(path: Path) -> Script:
    """A browser's recording as one visit, which captures the values that came from earlier answers.  Of its
    cookies, those remain that it did not get from the server during the recording."""
    entries, steps, cookies, given = _entries(path), [], dict[str, str](), set[str]()
    for entry in entries:
        for name, value in _cookies(entry["request"], "cookie"):
            if name not in given:
                cookies.setdefault(name, value)
        given.update(name for name, _ in _cookies(entry.get("response") or {}, "set-cookie"))
    exchanges = _exchanges(entries)
    for one, (request, capture) in zip(exchanges, with_captures(exchanges)):
        steps.append(
            Step(request=request, status=(one.response.status,) if one.redirects else (), capture=capture)
        )
    return Script(steps=tuple(steps), new_user=True, cookies=cookies)


def _cookies(message: dict[str, Any], header: str) -> Iterator[tuple[str, str]]:
    yield from pairs_in(message, "cookies")
    for line in (value for name, value in pairs_in(message, "headers") if name.lower() == header):
        yield from cookies_in(line) if header == "cookie" else [name_and_value(line)]


# -- polyarch.yaml ------------------------------------------------------------------------------------------


def scripts_in(settings: Map) -> tuple[Script, list[Script]]:
    """The setup and the visits.  ``ValueError`` names the line of a mistake."""
    setup = _setup(settings.get("setup") or [], settings.at("setup"))
    shared = {name for step in setup.steps for name in step.capture}
    given, place = settings.get("visits") or [], settings.at("visits")
    if isinstance(given, Map):
        visits = list(given.values())
    elif isinstance(given, list):
        several = all(isinstance(one, list) or (isinstance(one, Map) and "steps" in one) for one in given)
        visits = given if several else [given]
    else:
        raise ValueError(f"{place}: visits takes names, each with a list of steps")
    return setup, [_visit(one, place_of(one, place), shared) for one in visits]


def journey_in(settings: Map, setup: Script) -> Script | None:
    """The journey, if there is one.  ``ValueError`` names the line of a mistake."""
    given, place = settings.get("journey"), settings.at("journey")
    if given and not isinstance(given, list):
        raise ValueError(f"{place}: journey takes a list of steps")
    if given and len(given) > MOST:
        raise ValueError(f"{place}: the journey has {len(given):,} steps: the limit is {MOST:,}")
    shared = {name for step in setup.steps for name in step.capture}
    return Script(steps=_steps(given, place, shared, ("user", "writes")), new_user=True) if given else None


def _setup(given: Any, place: Place) -> Script:
    asked, commands = list[Any](), []
    for one in given if isinstance(given, list) else [given]:
        if _is_command(one):
            commands.append(command_of(one, len(asked)))
        else:
            asked.append(one)
    return Script(steps=_steps(asked, place, set(), ("only",)), commands=tuple(commands))


def _is_command(step: Any) -> bool:
    return isinstance(step, Map) and bool({"service", "command"} & step.keys()) and "ask" not in step


def command_of(given: Map, after: int) -> Command:
    """A line gets a shell only if it needs one, because some images have none."""
    _check_fields(given, ("service", "command"))
    service, words = given.get("service"), given.get("command")
    if isinstance(words, str):
        try:
            needs_a_shell = re.search(r"[|&;<>$`*\n]|^\w+=", words.strip())
            words = ["sh", "-c", words] if needs_a_shell else shlex.split(words)
        except ValueError:
            raise ValueError(f"{given.at('command')}: a quote in the command is not closed") from None
    if not isinstance(service, str) or not isinstance(words, list) or not words:
        raise ValueError(
            f"{given.place}: write a command as {{service: web, command: python manage.py migrate}}"
        )
    return Command(service=str(service), words=tuple(map(str, words)), after=after, place=str(given.place))


def _visit(given: Any, place: Place, shared: set[str]) -> Script:
    weight = "1"
    if isinstance(given, Map):
        _check_fields(given, ("name", "steps", "weight"))
        given, weight = given.get("steps"), str(given.get("weight", "1"))
    if not re.fullmatch(r"\d{1,9}(\.\d+)?", weight) or not float(weight):
        raise ValueError(f"{place}: weight takes a number above 0, not {weight!r}")
    if not given:
        raise ValueError(f"{place}: a visit needs a list of steps")
    return Script(steps=_steps(given, place, set(shared)), weight=float(weight), new_user=True)


def _steps(given: Any, place: Place, captured: set[str], further: Sequence[str] = ()) -> tuple[Step, ...]:
    steps = []
    for one in given if isinstance(given, list) else [given]:
        if _is_command(one):
            raise ValueError(f"{one.place}: a command can only be a step of the setup")
        if isinstance(one, Map):
            _check_fields(one, (*_FIELDS, *further))
            if isinstance(one.get("read_back"), Map):
                _check_fields(one["read_back"], ("ask", *_OF_VALUES))
        try:
            steps.append(
                step_of(one if isinstance(one, Map) else {"ask": one}, captured, Path(place.file).parent)
            )
        except ValueError as error:
            raise ValueError(f"{place_of(one, place)}: {error}") from None
    return tuple(steps)


def _check_fields(given: Map, known: Collection[str]) -> None:
    for key in given:
        if " /" in key or key == "tcp":
            raise ValueError(f"{given.at(key)}: put the request in quotes, because it contains a colon")
        if key not in known:
            near = difflib.get_close_matches(key, known, 1)
            hint = f"did you mean {near[0]}?" if near else f"the fields are {', '.join(known)}"
            raise ValueError(f"{given.at(key)}: unknown field {key}; {hint}")


def step_of(given: dict[str, Any], captured: set[str], folder: Path) -> Step:
    """A step of the settings.  ``captured``: the names that have values; this step's are added."""
    line, capture, back = given.get("ask"), given.get("capture") or {}, given.get("read_back")
    of_back = back if isinstance(back, dict) else {}
    back = of_back.get("ask", back)
    if not isinstance(line, str) or not isinstance(back, str | None):
        raise ValueError("a step is a request, or has one under ask: GET /products")
    if not isinstance(capture, dict):
        raise ValueError("capture takes names with their places, such as {token: 'json:token'}")
    for name, where in capture.items():
        if name in KINDS or not name.isidentifier():
            raise ValueError(f"capture: {name!r} cannot be the name of a value")
        check_capture(str(where))
    step = _written(str(line), captured, folder)
    for name in re.findall(r"\{([A-Za-z_]\w*)\}", " ".join(step.request.headers.values())):
        if name not in captured and name not in KINDS:
            raise ValueError(f"no earlier step captures {{{name}}}")
    captured.update(capture)
    status = given.get("status") or []
    statuses = [str(one) for one in (status if isinstance(status, list) else [status])]
    if not all(re.fullmatch(r"[1-5]\d\d", one) for one in statuses):
        raise ValueError("status takes a number such as 201, or a list of them")
    expected, request = _expected(given), step.request
    only_reads = request.method in ("GET", "HEAD", WEBSOCKET) or re.search(
        r'"query":\s*"\s*(query|\{)', request.body
    )
    if expected and expected.eventually and not only_reads:
        raise ValueError(
            f"eventually would repeat a {request.method}: put it under read_back, or in a step that reads"
        )
    if given.get("only") not in (None, "visits"):
        raise ValueError("only takes the word visits")
    if not isinstance(given.get("user", ""), str) or not isinstance(given.get("writes", False), bool):
        raise ValueError("user takes a name, and writes takes true or false")
    return Step(
        user=str(given.get("user", "")),
        writes=given.get("writes", False),
        only_for_visits="only" in given,
        request=msgspec.structs.replace(request, name=str(given.get("name") or "")),
        status=tuple(map(int, statuses)),
        capture={str(name): str(where) for name, where in capture.items()},
        read_back=_read_back(str(back), captured, folder) if back else step.read_back,
        expected=expected,
        expected_back=_expected(of_back),
    )


def _expected(given: dict[str, Any]) -> Expected | None:
    """``eventually`` has values of its own, or says that those of ``expect`` may take some time."""
    now, later, within = given.get("expect"), given.get("eventually"), given.get("within")
    if not isinstance(later, dict) and (later or within):
        within = within or (later if isinstance(later, str) else None)
        now, later = None, now or ""
    try:
        seconds = parse_duration(str(within)) if within else _EVENTUALLY
    except ValueError:
        seconds = 0.0
    if not 0 < seconds <= _LONGEST:
        raise ValueError(f"within takes a duration of up to {_LONGEST:g}s, not {within!r}")
    values, eventually = _values(now), _values(later)
    return (
        Expected(values=values, eventually=eventually, within=seconds * bool(later)) if now or later else None
    )


def _values(given: Any) -> dict[str, str]:
    if given is None or given is False:
        return {}
    if not isinstance(given, dict):
        raise ValueError("expect takes places with their values, such as {json:status: shipped}")
    for where in given:
        check_capture(where, "expect")
    return {
        str(where): str(value) if isinstance(value, str) else _json(value) for where, value in given.items()
    }


def _json(value: Any) -> str:
    if isinstance(value, dict):
        if [*value.values()] == [None]:  # YAML has taken a placeholder for a mapping
            return f"{{{next(iter(value))}}}"
        return "{" + ", ".join(f"{json.dumps(name)}: {_json(one)}" for name, one in value.items()) + "}"
    if isinstance(value, list):
        return f"[{', '.join(map(_json, value))}]"
    return (
        str(value)
        if isinstance(value, Plain) and re.fullmatch(r"-?\d+(\.\d+)?", value)
        else json.dumps(value)
    )
