"""Writes a recording as the ``journey`` of the settings: every step in its order, each with its user."""

from __future__ import annotations

import dataclasses
import json
import re
from collections import defaultdict
from collections.abc import Collection, Mapping, Sequence
from pathlib import Path
from typing import Any

from polyarch.core import Response
from polyarch.own_systems.journeys.recording.attempts import difference
from polyarch.own_systems.journeys.recording.exchanges import Exchange, meant, polls
from polyarch.own_systems.journeys.recording.links import Links, leaves_of
from polyarch.own_systems.journeys.recording.people import People
from polyarch.own_systems.journeys.recording.steps import Steps
from polyarch.own_systems.requests.sending.logins import LOGIN
from polyarch.own_systems.requests.shapes import shape_of
from polyarch.own_systems.requests.templates import WEBSOCKET

_HERE = re.compile(r"http://(localhost|127\.0\.0\.1)(:\d+)?")
_STATE = re.compile(r"(?i)status|state|phase|done|ready|finished|completed?")
_WORD = re.compile(r"[A-Z]?[a-z_-]{2,15}|[A-Z_]{2,15}")
_TIMESTAMP = re.compile(r"(?<==)1\d{9}(\d{3})?(?=&|$)")
"""Scripts add one to a query in order to get past caches."""
_PATIENCE = "60s"
"""The longest wait that a step allows, since machines in CI are slow."""


class WrittenJourney:
    """The steps of a recording, with the secrets and the uploads that they need."""

    def __init__(
        self,
        recorded: Sequence[Exchange],
        taken: Collection[str],
        variables: Mapping[str, str],
        uploads: Path,
    ) -> None:
        """``taken``: names that captures must not have.  For the others, see ``Steps``."""
        exchanges = meant(_with_people(recorded), keeps_preferences=True)
        _leave_out_usual_headers(exchanges)
        links = Links(exchanges, taken, is_sent_once=True)
        _capture_before_landings(links)
        self.writer = Steps(links, variables, uploads)
        self._awaited = _awaited(exchanges, links)
        needless = _needless(exchanges) - {*self._awaited}
        for one in reversed(exchanges):
            if one not in needless:
                needless -= {link.source for link in links.of[one].values()}
        self.exchanges = [one for one in exchanges if one not in needless]

    @property
    def steps(self) -> list[dict[str, Any]]:
        """Afterwards the writer has their secrets and their uploads."""
        known, found = {*self.exchanges}, []
        readers: dict[Exchange, dict[Exchange, None]] = defaultdict(dict)
        for one in self.exchanges:
            for link in self.writer.links.of[one].values():
                readers[link.source][one] = None
        for one in self.exchanges:
            step = {"user": one.person, **self.writer.step(one, known, readers[one])}
            if not one.landing and (one.redirects or shape_of(one.response).is_error):
                step["status"] = one.response.status
            if one in self._awaited:
                step |= {"eventually": self._awaited[one], "within": _PATIENCE}
            elif one.changes_data:
                step["writes"] = True
            found.append(step)
        return found

    def make_up_passwords(self, configured: str) -> None:
        """Replace those that seem to be chosen in the recording.  ``configured``: the system's settings."""
        links, made_up = self.writer.links, self.writer.made_up
        for password in self.writer.passwords:
            first = links.first_sent[password]
            is_typed = any(slot.part == "field" and slot.value == password for slot in links.slots[first])
            is_offered = any(password in one.fields.values() for one in links.of if one.number < first.number)
            is_known = is_offered or re.search(rf"(?<!\w){re.escape(password)}(?!\w)", configured)
            senders = (one for one, slots in links.slots.items() if any(s.value == password for s in slots))
            has_worked = any(one.response.status < 400 for one in senders)
            logs_in = LOGIN.search(first.path.rstrip("/").rpartition("/")[2])
            if is_typed and has_worked and not (is_known or logs_in):
                made_up[password] = f"Made-up-Pass-{len(made_up) + 1}!x"

    def refusal(self, recorded: Exchange, response: Response) -> str:
        """How an answer shows that a made-up password is not accepted."""
        if not any(slot.value in self.writer.made_up for slot in self.writer.links.slots[recorded]):
            return ""
        if recorded.response.cookies and not response.cookies:
            return "gets no cookie"
        return difference(recorded, response)


def _needless(exchanges: Sequence[Exchange]) -> set[Exchange]:
    """The pages to which redirects lead anyway, and the repeated requests that left nothing behind."""
    idle = polls(exchanges) | {one for one in exchanges if not one.writes and one.response.status >= 400}
    cookies: dict[str, set[str]] = {}
    for one in exchanges:
        if one.has_effect or one.jar.cookies.keys() - cookies.get(one.person, set()):
            idle.discard(one)
        cookies[one.person] = {*one.jar.cookies}
    idle -= _telling(exchanges, idle)
    idle -= {one for one in exchanges if one.method == WEBSOCKET and not one.writes}  # messages need them
    return idle | {one.landing for one in exchanges if one.landing}


def _telling(exchanges: Sequence[Exchange], idle: Collection[Exchange]) -> set[Exchange]:
    """The refused writes, and each person's last look at each page between two writes.  The errors of a
    system that is starting or failing are not to be expected again."""
    last: dict[object, Exchange] = {}
    latest_write, has_started = None, False
    for asked in exchanges:
        status = asked.response.status
        has_started = has_started or status < 400 or status in (401, 403)
        if asked.changes_data or (asked.writes and asked not in idle):
            latest_write = asked
        elif asked.writes and 400 <= status < 500:
            last[asked] = asked
        elif not asked.writes and has_started and status < 500:
            page = asked.service, _TIMESTAMP.sub("", asked.target), asked.body
            look = latest_write, asked.person, page, asked.headers.get("accept-language")
            if look not in last or last[look] in idle or last[look].response != asked.response:
                last[look] = asked
    return {*last.values()}


def _capture_before_landings(links: Links) -> None:
    """Let a write capture from the page to which it leads, because that may show a value only once."""
    writes = {one.landing: one for one in links.of if one.landing}
    for own in links.of.values():
        for slot, link in own.items():
            write = writes.get(link.source)
            if write and write.jar.value_at(link.where, write.response) in (None, slot.value):
                own[slot] = link._replace(source=write)


def _awaited(exchanges: Sequence[Exchange], links: Links) -> dict[Exchange, dict[str, str]]:
    """The reads that were repeated until a job had ended, each with the state that it waits for."""
    found, runs = {}, dict[object, list[Exchange]]()
    latest_write = None
    for one in exchanges:
        if one.writes:
            latest_write = one
        elif one.method == "GET" and latest_write:
            runs.setdefault((latest_write, one.person, one.service, one.target), []).append(one)
    for *earlier, last in runs.values():
        if earlier and last.response.status == 200:
            new = _states(last).items() - _states(earlier[0]).items()
            if public := {where: word for where, word in sorted(new) if links.is_public(where, word)}:
                found[last] = public
    return found


def _states(one: Exchange) -> dict[str, str]:
    """The words in a JSON answer that tell how far something has got, by their places."""
    found = {}
    for path, value in leaves_of(one.response.body):
        word = json.dumps(value).strip('"')
        is_listed = any(key.isdigit() for key in path.split("."))
        if not is_listed and _STATE.fullmatch(path.rpartition(".")[2]) and _WORD.fullmatch(word):
            found[f"json:{path}"] = word
    return found


def _with_people(recorded: Sequence[Exchange]) -> list[Exchange]:
    """Copies.  Browsers leave the cookies out of the files that they export, and those are of one person."""
    people, has_cookies = People(), any("cookie" in one.headers for one in recorded)
    is_known = has_cookies or not any(one.response.cookies for one in recorded)
    names = (
        people.sender(one.target, one.headers, one.response).name if is_known else "person-1"
        for one in recorded
    )
    return [
        dataclasses.replace(one, person=one.sender or name, landing=None)
        for one, name in zip(recorded, names)
    ]


def _leave_out_usual_headers(exchanges: Sequence[Exchange]) -> None:
    """The people of a journey send their origin and their latest page, as browsers do."""
    pages: dict[str, str] = {}
    for one in exchanges:
        if one.person in pages and not one.service and _HERE.fullmatch(one.headers.get("origin", "")):
            del one.headers["origin"]
        if _HERE.sub("", one.headers.get("referer", ""), 1) == pages.get(one.person):
            del one.headers["referer"]
        if "html" in one.page.content_type and one.page.status == 200:
            pages[one.person] = (one.landing or one).target
