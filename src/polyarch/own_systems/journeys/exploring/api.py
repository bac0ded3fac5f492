"""Works through the operations of an OpenAPI document, and passes ids from answers to later requests."""

from __future__ import annotations

import base64
import contextlib
import json
import re
from collections.abc import Iterator, Sequence
from typing import Any

from polyarch.core import Random, Request, Response
from polyarch.core.limits import OPENAPI
from polyarch.own_systems.journeys.exploring import hints
from polyarch.own_systems.journeys.exploring.addresses import own_target
from polyarch.own_systems.journeys.exploring.site import LOCKS_OUT, OUT_OF_BOUNDS
from polyarch.own_systems.journeys.exploring.submitting import HOPELESS, NO_CHANGE, refusal
from polyarch.own_systems.journeys.exploring.trail import Outcome, Person, Trail
from polyarch.own_systems.journeys.recording.links import leaves_of
from polyarch.own_systems.requests.formats.openapi import Operation, operations_in
from polyarch.own_systems.requests.sending.logins import LOGIN
from polyarch.own_systems.requests.sending.sessions import Session

_DOCUMENTS = (
    "openapi.json", "swagger.json", "v3/api-docs", "v2/api-docs", "api/openapi.json", "api/v1/openapi.json",
    "api/swagger.json", "swagger/v1/swagger.json", "swagger/doc.json", "api-docs.json", "api-json",
    "docs-json", "docs/json", "apispec_1.json", "api/schema/?format=json", "q/openapi?format=json", "__api__",
)  # fmt: skip
"""Where frameworks publish their OpenAPI documents, relative to the first page."""
_NAMED_DOCUMENT = re.compile(rb"""["']([\w:/.-]*(?:openapi|swagger)[\w.-]*\.json)["']""")
_PARAMETER = re.compile(r"\{([^{}]*)\}")
_ID = re.compile(r"_?id|uuid|pk|slug|key|code|name|\w+(_id|Id)")
_REFERENCE = re.compile(r"\w+(_id|Id)")
_TOKEN = re.compile(r"(access|auth|session)?_?token|jwt|access", re.IGNORECASE)
_ACCOUNTS = re.compile(r"regist|sign[_-]?up|join|/(user|account)s?/?$", re.IGNORECASE)
_USERS = "/user", "/users"
_METHODS = ("POST", "PUT", "GET", "PATCH")
"""On one route, in this order."""
_TRIES, _KEPT_READS, _MOST_REPEATS = 5, 8, 4


async def find_api(trail: Trail, service: str, links: Sequence[str]) -> list[Operation]:
    """The operations in the OpenAPI document of a service; none if it publishes no document."""
    person, start = trail.people[0], await trail.here()
    first = (await trail.get(person, "/", service)).page.target
    waiting = [*links, *(own_target(page, name) for page in ("/", first) for name in _DOCUMENTS)]
    operations: list[Operation] = []
    for target in dict.fromkeys(waiting):
        page = (await trail.get(person, target, service)).page
        if target in links and (named := _NAMED_DOCUMENT.search(page.response.body)):  # a viewer's page
            page = (await trail.get(person, own_target(target, named[1].decode()) or target, service)).page
        document = _json_in(page.response)
        names_files = re.search(r'"\$ref": "[^#]', json.dumps(document))  # a server must not choose our files
        if "paths" in document and not names_files:
            with contextlib.suppress(ValueError):
                operations = operations_in(document)
        if operations or page.status in (0, 429) or not trail.may_go_on:
            break
    await trail.back_to(start)
    return operations


class Api:
    """The operations of one service, and the ids that they have returned."""

    def __init__(self, trail: Trail, service: str, operations: Sequence[Operation], seed: int) -> None:
        self.trail, self.service = trail, service
        self.operations = sorted(operations, key=_turn_of)
        posts = [one for one in self.operations if one.method == "POST" and "{" not in one.route]
        self._logins = [one for one in posts if _logs_in(one)]
        candidates = (one for one in posts if _ACCOUNTS.search(one.route) and one not in self._logins)
        self._sign_ups = sorted(candidates, key=_takes_a_password, reverse=True)
        self._of_people = {_collection_of(one) for one in self._sign_ups if _takes_a_password(one)}
        """The routes of the accounts with which people log in, unlike those of a bank."""
        self._was_refused = self._has_written = False
        self._random = Random(seed).fork("exploring an API")
        self._ids: dict[str, Any] = {}
        """By the route of a collection, such as ``/orders/{}/items``: the id of one of its members."""
        self._tokens: dict[Person, str] = {}
        """The header ``Authorization`` of each person."""
        self._done: set[str] = set()
        self._reads = self._repeats = 0

    @property
    def is_locked(self) -> bool:
        """Whether operations ask for a login that the first person lacks."""
        first = self.trail.people[0]
        has_credentials = first.has_account or first.authorization
        return self._was_refused and not (has_credentials and self._has_written)

    async def create_and_edit(self) -> None:
        """Make the writes that take nothing away.  One may need what a later one creates."""
        for person in self.trail.people[:2]:
            if not person.authorization:
                await self._enter(person)
        for _ in range(2):
            for operation in self.operations:
                if operation.name not in self._done and not _is_last(operation):
                    await self._perform(operation)
        if not self._logins and self._has_written and not self._was_refused:
            for person in self._tokens:  # the account went with every request
                person.has_account = True

    async def delete(self) -> None:
        """Make the remaining writes, children before their parents."""
        for operation in reversed(self.operations):
            if _is_last(operation):
                await self._perform(operation)

    # -- accounts -----------------------------------------------------------------------------------------

    async def _enter(self, person: Person) -> None:
        """Sign up, and log in.  Without an operation for that, the account goes with every request."""
        account = person.account
        for operation in () if person.has_account or person.is_given else self._sign_ups:
            if outcome := await self._try(person, operation, identifies=True):
                self._keep(operation, outcome)
                self._of_people.add(_collection_of(operation))
                person.has_account = True
                self._tokens[person] = _bearer_in(outcome.page.response)
                break
        if not (person.has_account or person.is_given) or self._tokens.get(person):
            return
        for operation in self._logins[:3]:
            if outcome := await self._try(person, operation, identifies=True):
                self._keep(operation, outcome)
                person.has_account = True
                self._tokens[person] = _bearer_in(outcome.page.response)
                return
        if not self._logins:
            credentials = base64.b64encode(f"{account.name}:{account.password}".encode()).decode()
            self._tokens[person] = f"Basic {credentials}"

    # -- operations ---------------------------------------------------------------------------------------

    async def _perform(self, operation: Operation) -> None:
        trail, is_read = self.trail, operation.method == "GET"
        if reason := self._reason_to_skip(operation):
            if not is_read:
                trail.missed.setdefault(operation.name, reason)
            return
        start, ids = await trail.here(), len(self._ids)
        outcome = await self._try(trail.people[0], operation)
        if outcome is None:
            return
        self._keep(operation, outcome)
        self._has_written |= not is_read
        if is_read:
            self._reads += 1
            if self._reads > _KEPT_READS and len(self._ids) == ids:
                await trail.back_to(start)
        elif len(trail.people) > 1 and self._repeats < _MOST_REPEATS and not _is_last(operation):
            await self._repeat(trail.people[1], operation)

    async def _repeat(self, person: Person, operation: Operation) -> None:
        """Let the second person make the same write.  One that comes too late may still win a race."""
        trail = self.trail
        start, request = await trail.here(), self._request(person, operation)
        if "json" in request.headers.get("content-type", ""):
            body = self._filled(json.loads(request.body), person, identifies=False)
            request = Request(request.method, request.target, json.dumps(body).encode(), request.headers)
        outcome = await trail.send(person, request, self.service)
        if outcome.is_accepted and (outcome.work or not trail.tables):
            trail.keep(outcome)
            self._repeats += 1
        elif not outcome.is_too_late:
            await trail.back_to(start)

    def _reason_to_skip(self, operation: Operation) -> str:
        route = operation.route
        if operation.template is None:
            return operation.problem
        if hints.LOGS_OUT.search(route) or hints.STOPS_THE_SERVER.search(route) or _logs_in(operation):
            return LOCKS_OUT
        collection = _collection_of(operation)
        if operation.method != "GET" and (collection in self._of_people or collection.endswith(_USERS)):
            return LOCKS_OUT if operation.method == "DELETE" or self.trail.people[0].has_account else ""
        return "" if self.trail.may_go_on else OUT_OF_BOUNDS

    async def _try(self, person: Person, operation: Operation, *, identifies: bool = False) -> Outcome | None:
        """The outcome of the first body that works.  The others are undone."""
        trail = self.trail
        start, request = await trail.here(), self._request(person, operation)
        is_json = "json" in request.headers.get("content-type", "")
        waiting = [self._filled(json.loads(request.body), person, identifies) if is_json else None]
        for number in range(_TRIES):
            body = waiting[number]
            content = request.body if body is None else json.dumps(body).encode()
            outcome = await trail.send(
                person, Request(request.method, request.target, content, request.headers), self.service
            )
            needs_work = operation.method != "GET" and trail.tables and not _logs_in(operation)
            if outcome.is_accepted and (outcome.work or not needs_work):
                return outcome
            await trail.back_to(start)
            said = outcome.page.response.body[:2000].decode(errors="replace")
            self._was_refused |= outcome.status == 401 and person is trail.people[0] and not identifies
            if operation.method != "GET":
                trail.missed[operation.name] = NO_CHANGE if outcome.is_accepted else refusal(outcome, said)
            waiting += [one for one in self._repaired(body, said, person, identifies) if one not in waiting]
            is_hopeless = outcome.status in HOPELESS and not identifies
            if is_hopeless or len(waiting) == number + 1 or not trail.may_go_on:
                break
        return None

    def _keep(self, operation: Operation, outcome: Outcome) -> None:
        """Count an operation as reached, and remember the id in its answer."""
        self._done.add(operation.name)
        self.trail.missed.pop(operation.name, None)
        if operation.method != "GET":
            self.trail.keep(outcome)
        route = _PARAMETER.sub("{}", operation.route).rstrip("/")
        if route.endswith("{}"):
            member = outcome.exchange.path.rstrip("/").rpartition("/")[2]
            self._ids.setdefault(route.removesuffix("/{}"), member)
        elif (member := _id_in(outcome.page.response)) is not None:
            self._ids.setdefault(route, member)

    # -- requests -----------------------------------------------------------------------------------------

    def _request(self, person: Person, operation: Operation) -> Request:
        assert operation.template is not None
        made = operation.template.concrete(self._random, "exploring", self.trail.values.word())
        parts, examples = operation.route.split("/"), made.target.partition("?")[0].split("/")
        for at, part in enumerate(parts):
            if found := _PARAMETER.fullmatch(part):
                collection = _PARAMETER.sub("{}", "/".join(operation.route.split("/")[:at]))
                known = self._ids.get(collection, self._id_for(found[1], person))
                is_new = operation.method == "PUT" and at == len(parts) - 1 and not examples[at].isdecimal()
                other = self.trail.values.word() if is_new else examples[at]
                parts[at] = other if known is None else str(known)
            elif "{" in part:
                parts[at] = examples[at]
        target = own_target("/", "/".join(parts) + "".join(made.target.partition("?")[1:]))
        headers = made.headers | ({"authorization": self._tokens[person]} if self._tokens.get(person) else {})
        return Session().request(made.method, target, headers, made.body.decode(), made.form)

    def _id_for(self, name: str, person: Person) -> Any:
        """A value for a parameter such as ``order_id``: from an answer about orders, or from the stores."""
        if re.fullmatch("owner|user_?name", name) and person.has_account:
            return person.account.name
        wanted = hints.stems_of(name)
        for collection, member in self._ids.items():
            if wanted & hints.stems_of(collection.rpartition("/")[2]):
                return member
        stored = next(iter(self.trail.values.stored(name)), None)
        return int(stored) if stored and stored.isdecimal() else stored

    def _filled(self, value: Any, person: Person, identifies: bool, name: str = "") -> Any:
        """A generated body with known ids, with the person's account, and without any real host."""
        if isinstance(value, dict):
            return {key: self._filled(inner, person, identifies, key) for key, inner in value.items()}
        if isinstance(value, list):
            return [self._filled(inner, person, identifies, name) for inner in value]
        if "passw" in name.lower() and isinstance(value, str):
            return person.account.password
        if identifies and hints.IDENTITY.search(name) and isinstance(value, str):
            return person.account.email if "mail" in name.lower() else person.account.name
        if _REFERENCE.fullmatch(name):
            known = self._id_for(name, person)
            return value if known is None else known
        if isinstance(value, str) and (
            re.match(r"\w+://", value) or hints.URL.search(name) or hints.HOST.search(name)
        ):
            return self.trail.values.candidates(name, kind="url" if "://" in value else "text")[0]
        return value

    def _repaired(self, body: Any, said: str, person: Person, identifies: bool) -> Iterator[Any]:
        """Other bodies after a refusal, or after a request that has changed nothing."""
        if not isinstance(body, dict):
            return
        values, account = self.trail.values, person.account
        for key, value in body.items():
            if value == {} or (
                identifies and isinstance(value, dict)
            ):  # the schema does not say what it takes
                yield {
                    key: {"id": account.name, "password": account.password}
                    if identifies
                    else {"title": values.word()}
                }
        if identifies:
            yield {key: account.email if value == account.name else value for key, value in body.items()}
        named = [key for key in body if re.search(rf"\b{re.escape(key)}\b", said, re.IGNORECASE)]
        if named and not identifies:
            yield {key: value for key, value in body.items() if key not in named}
            yield body | {key: values.candidates(key)[0] for key in named if isinstance(body[key], str)}
        texts = [key for key in body if isinstance(body[key], str) and hints.PROSE.search(key)]
        if texts and not identifies:
            yield {key: values.word() for key in texts}


def _turn_of(operation: Operation) -> tuple[int, ...]:
    method = _METHODS.index(operation.method) if operation.method in _METHODS else len(_METHODS)
    return operation.route.count("{"), operation.route.count("/"), method


def _is_last(operation: Operation) -> bool:
    return operation.method == "DELETE" or bool(hints.ENDS.search(operation.route))


def _logs_in(operation: Operation) -> bool:
    last = operation.route.rstrip("/").rpartition("/")[2]
    return operation.method == "POST" and bool(LOGIN.search(last)) and _takes_a_password(operation)


def _takes_a_password(operation: Operation) -> bool:
    return "passw" in str(operation.template).lower()


def _collection_of(operation: Operation) -> str:
    """``/users`` for that route, and for ``/users/{id}``."""
    return _PARAMETER.sub("", operation.route).rstrip("/").lower()


def _json_in(response: Response) -> dict[str, Any]:
    with contextlib.suppress(ValueError):
        OPENAPI.check_json(response.body, "")
        if response.status == 200 and isinstance(value := json.loads(response.body), dict):
            return value
    return {}


def _id_in(response: Response) -> Any:
    """The id of the thing that an answer describes, or of the first in its list."""
    leaves = [
        (path.split("."), value) for path, value in leaves_of(response.body) if type(value) in (str, int)
    ]
    ids = [(path, value) for path, value in leaves if _ID.fullmatch(path[-1])]
    ids.sort(key=lambda pair: (len(pair[0]), pair[0][-1] not in ("id", "_id")))
    if ids:
        return ids[0][1]
    return response.headers.get("location", "").rstrip("/").rpartition("/")[2] or None


def _bearer_in(response: Response) -> str:
    for path, value in leaves_of(response.body):
        if isinstance(value, str) and _TOKEN.fullmatch(path.rpartition(".")[2]):
            return f"Bearer {value}"
    return ""
