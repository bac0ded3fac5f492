"""Tells apart the people of a recording, by the cookies and tokens that they send."""

from __future__ import annotations

import dataclasses
from collections.abc import Mapping

from polyarch.core import Response
from polyarch.own_systems.requests.cookies import cookies_in, name_and_value
from polyarch.own_systems.requests.sending.sessions import Session


@dataclasses.dataclass(eq=False)
class Person:
    """One browser, or one client of a test."""

    name: str
    jar: Session = dataclasses.field(default_factory=Session)
    credentials: set[tuple[str, str] | str] = dataclasses.field(default_factory=set)
    """The cookies that the server has ever given to this person, and the tokens that they have sent."""
    has_token: bool = False


class People:
    """Those who have sent requests so far, the latest first."""

    def __init__(self) -> None:
        self.known: list[Person] = []

    def sender(self, target: str, headers: Mapping[str, str], response: Response) -> Person:
        """Who has sent a request.  That person keeps the cookies of its answer."""
        token = headers.get("authorization", "")
        sent = {*cookies_in(headers.get("cookie", "")), token} - {""}
        person = max(self.known, key=lambda one: len(one.credentials & sent), default=None)
        if person is None or not person.credentials & sent:
            person = next((one for one in self.known if _is_anonymous(one, target)), None)
        if person is None:
            person = Person(f"person-{len(self.known) + 1}")
        self.known = [person, *(one for one in self.known if one is not person)]
        person.jar.keep_cookies(response)
        person.credentials |= {*map(name_and_value, response.cookies)}
        if token:
            person.credentials.add(token)
            person.has_token = True
        return person


def _is_anonymous(person: Person, target: str) -> bool:
    return not person.has_token and "cookie" not in person.jar.request("GET", target, {}, "").headers
