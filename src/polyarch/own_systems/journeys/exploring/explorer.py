"""One exploration: it gets in, creates and edits, and then deletes."""

from __future__ import annotations

import dataclasses
import os
import time
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

from polyarch.core.redaction import remember_typed
from polyarch.own_systems.description.model import Description
from polyarch.own_systems.description.settings import FILE, read_settings
from polyarch.own_systems.journeys.exploring.addresses import own_target, route_of
from polyarch.own_systems.journeys.exploring.api import Api, find_api
from polyarch.own_systems.journeys.exploring.entrance import USUAL_DOORS, Entrance, let_in
from polyarch.own_systems.journeys.exploring.site import Site
from polyarch.own_systems.journeys.exploring.trail import Copy, Person, Trail
from polyarch.own_systems.journeys.exploring.values import Account
from polyarch.own_systems.journeys.recording.exchanges import Exchange
from polyarch.own_systems.requests.secrets import SECRET, secrets_for
from polyarch.own_systems.requests.sending.sessions import Session

_FOR_THE_SITE, _FOR_THE_API = 0.7, 0.82
"""The shares of the bounds at which creating and editing end.  The rest is for deleting."""
_LOGIN = 'login: {user: ada, password: "{env:PASSWORD}"}'
_GIVE_A_LOGIN = f"give it a user and a password under login in {FILE}, or go on from --tests with --explore"


@dataclasses.dataclass
class Exploration:
    """What an exploration has made, and what it has only seen."""

    steps: list[Exchange] = dataclasses.field(default_factory=list)
    missed: dict[str, str] = dataclasses.field(default_factory=dict)
    """The writes that were not reached, each with the reason."""
    routes: list[str] = dataclasses.field(default_factory=list)
    """The routes that write, according to OpenAPI."""
    obstacle: str = ""
    """Why it did not get in, and what to give it."""
    has_one_account: bool = False
    """Whether its people have shared a given login, so that no two users could meet."""
    requests: int = 0
    seconds: float = 0.0


def logins_in(description: Description) -> list[Account]:
    """The accounts under ``login``.  ``ValueError`` names the line of a mistake."""
    if description.file.startswith("$ "):
        return []
    settings = read_settings(Path(description.file), os.environ)
    given, accounts = settings.get("login") or [], []
    for entry in given if isinstance(given, list) else [given]:
        is_complete = isinstance(entry, dict) and entry.keys() - {"page"} == {"user", "password"}
        if not is_complete or not all(isinstance(value, str | int) for value in entry.values()):
            raise ValueError(f"{settings.at('login')}: login takes a user and a password, as in {_LOGIN}")
        page = str(entry.get("page", ""))
        if page and not page.startswith("/"):
            raise ValueError(f"{settings.at('login')}: the page of a login must be a path, such as /staff")
        user, password = (_with_secrets(str(entry[key]), description) for key in ("user", "password"))
        remember_typed([password])
        accounts.append(Account(user, user, password, page and own_target("/", page)))
    return accounts


def _with_secrets(text: str, description: Description) -> str:
    secrets = secrets_for([text], Path(description.root))
    return SECRET.sub(lambda name: secrets[f"env:{name[1]}"], text)


async def explore(
    copy: Copy,
    shown: Sequence[Exchange],
    cookies: Mapping[str, str],
    logins: Sequence[Account],
    services: Sequence[str],
    seed: int,
    tell: Callable[[str], object],
) -> Exploration:
    """Go on from what was ``shown``.  ``services``: the others beside the front that may have an API."""
    trail = Trail(copy, cookies, seed, tell)
    trail.tables = await copy.tables()
    trail.values.learn(await copy.changes(after_a_write=False))  # the rows of the setup
    trail.people += _people_in(shown, trail)
    was_shown, entrance = bool(trail.people or cookies), Entrance(trail, logins)
    await let_in(trail, entrance, logins)
    first, site = trail.people[0], Site(trail, entrance)
    pages = [one.target for one in shown if one.method == "GET" and "html" in one.response.content_type]
    trail.share = _FOR_THE_SITE
    await site.create_and_edit([first.home, "/", *pages, USUAL_DOORS[0]])
    trail.share, apis = _FOR_THE_API, []
    for service in "", *services:
        if operations := await find_api(trail, service, [] if service else site.documents):
            apis.append(Api(trail, service, operations, seed))
            await apis[-1].create_and_edit()
    trail.share = 1.0
    await site.delete()
    for api in apis:
        await api.delete()
    is_locked_out = (entrance.logins and not first.has_account and not was_shown) or any(
        api.is_locked for api in apis
    )
    obstacle = _unused_login(trail.people, has_a_door=bool(entrance.logins or apis))
    if is_locked_out and not obstacle:
        why = entrance.problem or "it found no sign-up that works"
        obstacle = f"the explorer could not log in ({why}); {_GIVE_A_LOGIN}"
    for route in (route_of(one.path) for one in shown if one.writes):
        trail.missed.pop(route, None)  # only a script sends it, and that was shown
    accounts = {person.account.name for person in trail.people if person.has_account}
    return Exploration(
        steps=trail.steps,
        missed=trail.missed,
        routes=[one.name for api in apis for one in api.operations if one.method != "GET"],
        obstacle=obstacle,
        has_one_account=first.is_given and len(accounts) == 1,
        requests=trail.sent,
        seconds=round(time.monotonic() - trail.began, 1),
    )


def _unused_login(people: Sequence[Person], *, has_a_door: bool) -> str:
    """What to do about a given account with which nobody has got in; empty if there is none."""
    for person in people:
        if person.is_given and not person.has_account:
            failure = f"the explorer could not log in as {person.account.name}"
            if has_a_door:
                return f"{failure}; check the user and the password under login in {FILE}"
            return f"{failure}, because it found no form for that; add its path as page under login in {FILE}"
    return ""


def _people_in(shown: Sequence[Exchange], trail: Trail) -> list[Person]:
    """The people of a journey with their sessions.  The one who has written most explores."""
    people: dict[str, Person] = {}
    for one in shown:
        if one.sender not in people:
            people[one.sender] = Person(one.sender, trail.values.account(), Session(dict(trail.cookies)))
        person = people[one.sender]
        person.session.keep_cookies(one.response)
        person.authorization = one.headers.get("authorization", person.authorization)
        if (
            one.method == "GET"
            and one.response.status == 200
            and person.home == "/"
            and "cookie" in one.headers
        ):
            person.home = one.target
    writes = [one.sender for one in shown if one.writes]
    return sorted(people.values(), key=lambda person: -writes.count(person.name))
