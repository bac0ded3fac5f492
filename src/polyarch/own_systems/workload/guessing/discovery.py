"""Finds out which requests a running system accepts.

Candidates come from its source, its OpenAPI documents and the forms of its pages.  Each is tried, and a write
gets a read-back only if that has been seen to find it."""

from __future__ import annotations

import contextlib
import itertools
import json
import re
import time
from collections.abc import Awaitable, Callable, Iterator, Sequence
from typing import Any

import msgspec

from polyarch.core import Operation, Random, Response
from polyarch.core.limits import OPENAPI
from polyarch.own_systems.description import WEB_SERVERS, Description, possible_fronts
from polyarch.own_systems.workload.formats.openapi import from_openapi
from polyarch.own_systems.workload.guessing.bodies import PASSWORD
from polyarch.own_systems.workload.guessing.forms import Page
from polyarch.own_systems.workload.guessing.proxies import mounts_of, through
from polyarch.own_systems.workload.guessing.routes import (
    documents_of,
    guessed,
    guessed_writes,
    has_effect,
    lookups,
)
from polyarch.own_systems.workload.guessing.writes import ID, Write, write_from
from polyarch.own_systems.workload.sending.logins import LOGIN, is_login_page, wants_login
from polyarch.own_systems.workload.shapes import shape_of
from polyarch.own_systems.workload.statuses import words_of
from polyarch.own_systems.workload.templates import Template
from polyarch.own_systems.workload.visits import SETUP, Script, Step

_DOCUMENTS = (
    "/openapi.json", "/swagger.json", "/v3/api-docs", "/v2/api-docs", "/api/openapi.json",
    "/api/v1/openapi.json", "/api/swagger.json", "/swagger/v1/swagger.json", "/swagger/doc.json",
    "/api-docs.json", "/api-json", "/docs-json", "/docs/json", "/apispec_1.json", "/api/schema/?format=json",
    "/q/openapi?format=json",
)  # fmt: skip
"""Where frameworks publish their OpenAPI documents."""
_REGISTER = re.compile(r"regist|sign_?-?up|join|/(users?|accounts?)$", re.IGNORECASE)
_ID, _TOKEN = (
    re.compile(r"_?id|uuid|pk|slug|key|code|\w+(_id|Id)"),
    re.compile(r"(?i)(access|auth)?_?token|jwt|access"),
)
_NAME = "1000"
"""In place of ``{unique}`` for the account that all users share."""
_SECONDS = 90.0
"""After which no further candidate is tried."""
_READS, _WRITES, _PAGES, _ATTEMPTS = 12, 4, 10, 8
"""The most reads and writes that are kept, pages that are read, and bodies that are tried for a write."""
_LISTED, _LISTING = 110, 15.0
"""The writes that a listing must show to count as complete (pages often hold 100), and their seconds."""


class Discovery:
    """The requests of one system, as far as they have been found."""

    def __init__(
        self,
        description: Description,
        send: Callable[[Operation], Awaitable[Response]],
        sleep: Callable[[float], Awaitable[object]],
    ) -> None:
        self.description, self._send, self._sleep = description, send, sleep
        self.setup: list[Step] = []
        """A registration and a login, if the system has them."""
        self.writes: list[Script] = []
        self.refused: dict[str, str] = {}
        """The answers to the writes that were not accepted."""
        self.candidates: list[Write] = []
        self._reads: list[tuple[str, str]] = []
        """The host and the target of each possible read."""
        self._lookups: list[str] = []
        """The targets that have one id or name, which stands there as ``ID``."""
        self._headers: dict[str, str] = {}
        self._created: dict[str, list[Step]] = {}
        """By the name of an id, such as ``order_id``: the steps that create such a thing, and capture it."""
        self._numbers: set[str] = set()
        """Those of these ids that are numbers."""
        self.is_complete = True
        """Whether there was time for all candidates."""
        self._random, self._until = Random(0).fork("discovery"), time.monotonic() + _SECONDS

    async def run(self, front: str, *, writes: bool, logs_in: bool, others: Sequence[str] = ()) -> None:
        """Look at the front, and at the other services that users can reach.  Once a write is accepted, those
        are skipped that another one is known to call."""
        others = [name for name in others or possible_fronts(self.description) if name != front and writes]
        services = self.description.services
        behind = {name for one in services for name in one.needs}
        behind |= {name for name in others for one in services if f"//{name}" in str(one.environment)}
        has_proxy = any(one.what in WEB_SERVERS for one in services)
        for name, host in ((front, ""), *zip(others, others)):
            if self.writes and (has_proxy or name in behind):
                continue
            candidates = await self._offered(name, host)
            self.candidates += candidates
            if writes:
                await self._write(candidates, host, logs_in=logs_in and not self.setup)

    async def reads(self) -> list[Script]:
        """The reads that succeed.  Writes would change the answers for ids that do not exist yet."""
        found: dict[tuple[str, str], Step] = {}
        hosts = {"", *(script.steps[-1].request.host for script in self.writes)}
        self._until = time.monotonic() + _SECONDS / 3
        for host, given in dict.fromkeys(self._reads):
            for target in dict.fromkeys((given, given.replace(ID, "1"))):
                key, step = (host, target.rstrip("/")), self._get(host, target)
                if key in found or host not in hosts or len(found) == _READS or not _only_reads(target):
                    break
                if self.setup and (LOGIN.search(target) or re.search("regist|sign", target)):
                    break
                last = await self._try([self._get(host, target.replace(ID, "100"))])
                if _succeeds(last) and (ID not in target or (len(last.body) > 5 and not self.writes)):
                    found[key] = step
                    break
        return [Script(steps=(step,)) for step in found.values()]

    def _get(self, host: str, target: str, **capture: str) -> Step:
        return Step(request=Template(target=target, host=host, headers=dict(self._headers)), capture=capture)

    async def _visit(self, steps: Sequence[Step], user: str = "") -> tuple[Response, str]:
        """The last answer of a visit, and its ``{unique}``, which also names its user."""
        response, unique = Response(0), ""
        if time.monotonic() < self._until:
            for operation in Script(steps=tuple(steps), new_user=True).visit(self._random, "discovery", user):
                response, unique = await self._send(operation), operation.arguments[4]["unique"]
        else:
            self.is_complete = False
        return response, unique

    async def _try(self, steps: Sequence[Step], user: str = "") -> Response:
        return (await self._visit(steps, user))[0]

    # -- candidates ---------------------------------------------------------------------------------------

    async def _offered(self, name: str, host: str) -> list[Write]:
        """The writes that a service and those behind it seem to have.  Their reads are noted."""
        description, found = self.description, []
        service = next(one for one in description.services if one.name == name)
        mounts = mounts_of(service, description) if service.what in WEB_SERVERS else []
        self._reads += [(host, line.removeprefix("GET ")) for line in guessed(description, name)]
        self._lookups += lookups(description, name)
        for inner in dict.fromkeys((name, *(mount.service for mount in mounts))):
            for request in await self._documented(inner):
                for target in filter(
                    None, dict.fromkeys((through(mounts, inner, request.target), request.target))
                ):
                    if request.method != "GET":
                        found.append(write_from(msgspec.structs.replace(request, target=target)))
                        continue
                    self._reads.append((host, target))
                    self._lookups.append(re.sub(r"(\{[\w-]+\})+", ID, target))
        return [one._replace(host=host) for one in (*found, *guessed_writes(description, name))]

    async def _documented(self, service: str) -> list[Template]:
        for target in dict.fromkeys((*documents_of(self.description, service), *_DOCUMENTS)):
            response = await self._try([self._get(service, target)])
            if response.status in (0, 429):
                break
            document = _json(response)
            names_files = re.search(r'"\$ref": "[^#]', json.dumps(document))  # not for a server to choose
            if isinstance(document, dict) and "paths" in document and not names_files:
                with contextlib.suppress(ValueError):
                    return from_openapi(document, [])
        return []

    async def _forms(self, host: str) -> list[Write]:
        """The forms of the first pages, and of those to which they lead."""
        waiting = ["/", *(target for at, target in self._reads if at == host and "{" not in target)]
        seen, found = set[str](), list[Write]()
        while waiting and len(seen) < 2 * _PAGES:
            if (path := waiting.pop(0)) in seen or not Write("POST", path).is_harmless:
                continue
            seen.add(path)
            response = await self._try([self._get(host, path)])
            if location := response.headers.get("location"):
                waiting[:0] = Page(
                    path, f'<a href="{location.partition("?")[0]}">'.encode(errors="replace")
                ).links
            elif response.status == 200 and "html" in response.content_type:
                page = Page(path, response.body)
                found += [form._replace(host=host) for form in page.forms]
                waiting += [link for link in page.links if not re.search(r"\d", link)][:_PAGES]
        return found

    # -- logins -------------------------------------------------------------------------------------------

    async def _log_in(self, candidates: Sequence[Write]) -> None:
        """Register an account in the run's own copy of the data, and log in with it."""
        accounts = [_of_the_account(one) for one in candidates if _has_password(one) and one.is_harmless]
        logins = [one for one in accounts if _is_login(one)]
        registrations = [one for one in accounts if _REGISTER.search(one.path)]
        for registration in registrations[:3] if logins else ():
            if not 0 < (await self._try(self._steps(registration))).status < 400:
                continue
            # It is refused when the setup is repeated.
            *page, last = self._steps(registration)
            steps = [*page, msgspec.structs.replace(last, status=(*range(200, 429), 500))]
            for login in logins[:3]:
                names = (name for name, value in login.body.fields.items() if value == f"user{_NAME}")
                for one in login, login.with_fields(dict.fromkeys(names, f"u{_NAME}@example.com")):
                    if await self._is_logged_in_by(one):
                        self.setup[:0] = steps
                        return

    async def _is_logged_in_by(self, login: Write) -> bool:
        response = await self._try(self._steps(login))
        place = next(_places(_json(response), _TOKEN), "")
        if not _succeeds(response) or is_login_page("", response) or not (place or response.cookies):
            return False
        self.setup = self._steps(login, **({"token": f"json:{place}"} if place else {}))
        await self._try(self.setup, SETUP)
        self._headers = {"authorization": "Bearer {token}"} if place else {}
        return True

    # -- writes -------------------------------------------------------------------------------------------

    def _steps(self, write: Write, **capture: str) -> list[Step]:
        """A write, after the creation of what it names, and after the visit to its form."""
        (target, *rest), needed = write.target.split(ID), []
        for name, part in itertools.zip_longest(write.ids, rest, fillvalue=""):
            needed.append(
                name := _id_name(name.replace("pk", "")) or _id_name(re.sub(r"\{.*?\}", "", target))
            )
            target += (f"{{{name}}}" if name in self._created else ID) + part
        named = {name: _id_name(name) for name in write.body.fields if name.endswith(("_id", "Id"))}
        write = write.with_fields({n: f"{{{one}}}" for n, one in named.items() if one in self._created})
        steps: list[Step] = []
        for name in (*needed, *named.values()):
            steps += [step for step in self._created.get(name, ()) if step not in steps]
        steps += [self._get(write.host, write.page, **write.hidden)] if write.hidden else []
        request = write._replace(target=target).template(self._headers)
        body = re.sub(
            r'"(\{(\w+)\})"', lambda one: one[1] if one[2] in self._numbers else one[0], request.body
        )
        return [*steps, Step(request=msgspec.structs.replace(request, body=body), capture=capture)]

    async def _write(self, offered: list[Write], host: str, *, logs_in: bool) -> None:
        forms = await self._forms(host)
        if logs_in:
            await self._log_in([*forms, *offered])
            forms = await self._forms(host) if self.setup else forms
        candidates = [one for one in (*forms, *offered) if one.is_harmless and not _is_login(one)]
        candidates.sort(key=lambda one: (bool(self.setup) and _has_password(one), _needs_others(one)))
        done = set[str]()
        for is_repetition in False, True:  # one write may need what another creates
            for write in candidates if done or not is_repetition else ():
                key = re.sub(r"/(\d+|[0-9a-f-]{20,})\b", f"/{ID}", write.path).removesuffix("/index")
                is_needless = self.setup and _REGISTER.search(write.path) and (done or write.page)
                if key in done or len(self.writes) == _WRITES or is_needless:
                    continue
                if accepted := await self._accepted(write):
                    done.add(key)
                    self.refused.pop(f"{write.method} {write.path or '/'}", None)
                    self._keep(await self._read_back(accepted))

    def _keep(self, steps: list[Step]) -> None:
        """Add a visit, in place of those that are only its preparation."""
        requests = [step.request for step in steps]
        self.writes = [s for s in self.writes if s.steps[-1].read_back or s.steps[-1].request not in requests]
        self.writes.append(Script(steps=tuple(steps), new_user=True))

    async def _accepted(self, write: Write) -> Write | None:
        """The write, with a body that the system accepts more than once."""
        if not write.body.fields and not write.page:
            listing = _json(await self._try([self._get(write.host, write.target.replace(ID, "1"))]))
            write = write.like(next(_items(listing), {}))
        waiting, tried = [write], list[Write]()
        while waiting and len(tried) < _ATTEMPTS:
            if (one := waiting.pop(0)) in tried:
                continue
            tried.append(one)
            response = await self._try(self._steps(one))
            if _is_done(one, response) and _is_done(one, response := await self._try(self._steps(one))):
                return one
            complaint = response.body[:5000].decode(errors="replace")
            if response.status not in (404, 405) and self.is_complete:
                said = f"{response.status} {words_of(complaint)[:80]}" if response.status else "no answer"
                self.refused.setdefault(f"{one.method} {one.path or '/'}", said.strip())
            if response.status in (0, 404, 405, 429) or wants_login(response):
                break
            waiting = [one.repaired(complaint), *waiting, *one.variants()]
        return None

    async def _read_back(self, write: Write) -> list[Step]:
        """The steps of a write, with a request that finds it again if there is one."""
        response = await self._try(steps := self._steps(write))
        place = next(_places(_json(response), _ID), "")
        if "unique" in write.template().placeholders and ID not in write.target:
            steps = await self._found_again(write, {"id": f"json:{place}"} if place else {})
        key = place.rpartition(".")[2]
        name = _id_name(key if key.endswith(("_id", "Id")) else "") or _id_name(write.path.partition("{")[0])
        if place and name and name not in self._created:
            self._created[name] = self._steps(write, **{name: f"json:{place}"})
            self._numbers |= {name} if re.search(rf'"{key}":\s*\d'.encode(), response.body) else set()
        return steps

    async def _found_again(self, write: Write, capture: dict[str, str]) -> list[Step]:
        names = [(await self._visit(self._steps(write, **capture)))[1] or "none"]
        items = [one for one in dict.fromkeys((f"{write.path}/{ID}", *self._lookups)) if one.count(ID) == 1]
        items.sort(key=lambda one: one not in self._lookups)
        targets = [
            one.replace(ID, name) for name in ("{id}", "{unique}")[not capture :] for one in items[:_READS]
        ]
        listings = (write.target, write.page, *(target for _, target in self._reads[: 2 * _READS]))
        targets += [
            one
            for one in dict.fromkeys(listings)
            if one and ID not in one and (one == write.target or _only_reads(one))
        ]
        if sum(step.request.method != "GET" for step in self._steps(write)) > 1:
            targets = [f"{write.path}/{{id}}"] if capture else []  # the earlier steps write that name too
        for pause in 0.0, 1.0:  # a worker may do the work
            await self._sleep(pause)
            for target in targets:
                if await self._finds(write, target, names):
                    *before, last = self._steps(write, **(capture if "{id}" in target else {}))
                    return [
                        *before,
                        msgspec.structs.replace(last, read_back=self._get(write.host, target).request),
                    ]
        return self._steps(write)

    async def _finds(self, write: Write, target: str, names: list[str]) -> bool:
        """Whether a target shows a write, and will go on doing so.  ``names``: those written so far."""
        read, unique = [self._get(write.host, target)], names[0]
        response = await self._try([self._get(write.host, target.replace("{unique}", unique))], unique)
        mentions = response.body.count(unique.encode())
        if not _succeeds(response) or "location" in response.headers:
            return False
        if "{unique}" in target:
            absent, name = await self._visit(read)
            return absent.status == 404 or mentions > absent.body.count(name.encode())
        if "{id}" in target or not mentions:
            return bool(mentions)
        until = time.monotonic() + _LISTING
        while time.monotonic() < until:
            listing = (await self._try(read)).body
            if any(listing.count(name.encode()) != mentions for name in names):
                break
            if len(names) >= _LISTED:
                return True
            names += [(await self._visit(self._steps(write)))[1] or "none" for _ in range(11)]
        return False


def _only_reads(target: str) -> bool:
    return not has_effect(target) and "export" not in target and Write("POST", target).is_harmless


def _id_name(words: str) -> str:
    """``order_id`` for ``orderId``, and for ``/api/orders``."""
    nouns = [
        one for one in re.findall(r"[A-Z]?[a-z]+", words) if one.lower() not in ("id", "create", "add", "new")
    ]
    return f"{re.sub('ies$', 'y', nouns[-1].lower()).removesuffix('s')}_id" if nouns else ""


def _succeeds(response: Response) -> bool:
    return 0 < response.status < 300 and not shape_of(response).is_error


def _is_done(write: Write, response: Response) -> bool:
    """A page that comes back for a body that was not made from its form has probably ignored it."""
    is_ignored = not write.page and "location" not in response.headers and b"<form" in response.body
    return _succeeds(response) and not shape_of(response).trouble and not is_ignored


def _needs_others(write: Write) -> int:
    """0 if it names nothing that must exist; 1 if it does, and creates something itself; else 2."""
    names_others = ID in write.target or any(name.endswith(("_id", "Id")) for name in write.body.fields)
    return names_others * (1 if re.search("create|new|s$", write.path) else 2)


def _has_password(write: Write) -> bool:
    return PASSWORD in json.dumps(write.body.fields)


def _is_login(write: Write) -> bool:
    return bool(LOGIN.search(write.path)) and not _REGISTER.search(write.path)


def _of_the_account(write: Write) -> Write:
    text = json.dumps(write.body.fields).replace('"{unique}', '"user{unique}').replace("{unique}", _NAME)
    return write.with_fields(json.loads(text))


def _json(response: Response) -> Any:
    with contextlib.suppress(ValueError):
        OPENAPI.check_json(response.body, "")
        return json.loads(response.body) if response.status < 300 else None
    return None


def _places(value: Any, names: re.Pattern[str]) -> Iterator[str]:
    """The paths of the fields with such names: outer ones first, and then short ones."""
    if isinstance(value, dict):
        yield from sorted(
            (n for n, one in value.items() if names.fullmatch(n) and type(one) in (str, int)), key=len
        )
        yield from (f"{name}.{place}" for name, one in value.items() for place in _places(one, names))


def _items(value: Any) -> Iterator[dict[str, Any]]:
    """The entries of a listing."""
    if isinstance(value, list):
        yield from (one for one in value if isinstance(one, dict))
    elif isinstance(value, dict):
        yield from (item for one in value.values() for item in _items(one))
