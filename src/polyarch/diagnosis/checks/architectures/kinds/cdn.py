"""``cdn``: whatever a shared cache may store must be right for everybody whose request has the same key."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from polyarch.diagnosis.checks.architectures.findings import finding, some
from polyarch.diagnosis.checks.architectures.http_caching import (
    Reuse,
    directives,
    reuse_of,
    stores_cookies,
    varies_by,
)
from polyarch.diagnosis.checks.architectures.local_state import CREDENTIALS
from polyarch.diagnosis.checks.architectures.move import Move
from polyarch.diagnosis.checks.architectures.plays import distinct
from polyarch.diagnosis.checks.architectures.unchanged import Difference, Unchanged, page_clause
from polyarch.diagnosis.copy.journey import Shown
from polyarch.diagnosis.copy.scenario import CannotTry, Outcome, Restart, Restore, Send, Steps
from polyarch.diagnosis.engine.steps import Remark, Report, Require
from polyarch.diagnosis.findings.record import Finding
from polyarch.diagnosis.oracle.checkers.pages import page_difference
from polyarch.diagnosis.oracle.observation import Page
from polyarch.diagnosis.oracle.outages import counted

Headers = Mapping[str, str]
_LANGUAGE, _COOKIE = "accept-language", "set-cookie"
_LANGUAGES = ("de, fr;q=0.9, es;q=0.8, pt;q=0.7, zh;q=0.6, ja;q=0.5", "fr", "en")
"""Many programs read only the first of a list."""
_ELSEWHERE = {
    "user-agent": "Mozilla/5.0 (Linux; Android 14) AppleWebKit/537.36 Chrome/126.0.0.0 Mobile Safari/537.36",
    "sec-ch-ua-mobile": "?1",
    "cf-device-type": "mobile",
    "cloudfront-is-mobile-viewer": "true",
    "cf-ipcountry": "JP",
    "cloudfront-viewer-country": "JP",
}
"""A phone in another country, as browsers, Cloudflare and CloudFront describe it."""
_NO_CONTENT = re.compile(
    r"date|age|expires|pragma|vary|etag|last-modified|(cdn-)?cache-control|surrogate-control|set-cookie"
    r"|location|connection|keep-alive|transfer-encoding|content-length|(x-)?ratelimit(-\w+)?"
)
"""The headers that HTTP defines for transfer, caching and rate limits.  All others are compared."""
_IMPERSONAL = (
    "host",
    "accept",
    "user-agent",
    "referer",
    "origin",
    "content-",
    "sec-",
    "x-requested-with",
    ":",
)
"""The beginnings of the headers that any browser would send alike."""
_OF_CACHES = ("if-", "range", "cache-control", "pragma")
"""A cache deals with these itself."""
_ALWAYS_IN_THE_KEY = {"host", "accept-encoding"}
"""Many CDNs ignore any other header in ``Vary``, unless they are told otherwise."""
_ROUNDS = 8
"""A page that picks one of two texts at random passes for a leak about once in 30,000 times."""
_OTHERS = 3
"""Other people who ask for each page.  A test suite may have hundreds."""


class _Leak(NamedTuple):
    """A page that depends on something which is not in its key."""

    header: str
    reuse: Reuse


class _Survey:
    """Goes through the journey once, so that each session is valid while it is used."""

    def __init__(self, known: Unchanged) -> None:
        self.known = known
        self.leaks: dict[_Leak, list[Difference]] = {}
        self.stored: dict[str, Outcome] = {}
        """By address, the latest answer that a cache may have."""
        self.people: dict[str, Headers] = {}
        self.cached: set[str] = set()
        self.varying: dict[str, set[str]] = {}
        """By page that a cache may store: the headers that its ``Vary`` names."""
        self.is_public: dict[str, bool] = {}
        """By page that is not cached: whether a stranger has always got the same."""

    def walk(self) -> Steps[None]:
        wanted = {*distinct(self.known)}
        yield Restart(self.known.start)
        for step in self.known.steps:
            outcome = yield from Send(step)
            is_page = step.sent.method == "GET" and self.known.is_steady(step)
            personal = _personal(outcome.sent.headers)
            if _credentials(personal) != _credentials(
                self.people.pop(step.person, {})
            ):  # somebody has logged in
                for old in self.stored.values():
                    yield from self._compare(old, [_impersonal(old.sent.headers) | personal])
            self.people[step.person] = personal
            if is_page and step.sent.target in self.stored:
                yield from self._compare(self.stored[step.sent.target], [outcome.sent.headers])
            if is_page and step in wanted:
                yield from self._examine(outcome)

    def _examine(self, outcome: Outcome) -> Steps[None]:
        step, own = outcome.step, outcome.sent.headers
        reuse, stranger = reuse_of(outcome.sent, outcome.response), _impersonal(own)
        if reuse is Reuse.INVITED:
            self.cached.add(step.name)
        elif "private" in directives(outcome.response):
            self.is_public[step.name] = False
        elif outcome.page.status == 200 and self.is_public.get(step.name, True):
            public = yield from _ask(step, stranger)
            self.is_public[step.name] = (
                not public.response.cookies and public.response.body == outcome.response.body
            )
        if reuse is Reuse.NEVER:
            return
        self.stored[step.sent.target] = outcome
        if keyed := varies_by(outcome.response) - _ALWAYS_IN_THE_KEY:
            self.varying.setdefault(step.name, set()).update(keyed)
        others = [{**stranger, **headers} for headers in [*self.people.values()][-_OTHERS - 1 : -1]]
        languages = [{**own, _LANGUAGE: language} for language in _LANGUAGES]
        yield from self._compare(outcome, [stranger, *others, *languages])
        public = yield from _ask(step, stranger)
        yield from self._try_cookies(outcome, public)
        if reuse_of(public.sent, public.response) is not Reuse.NEVER:  # a session may be bound to its device
            yield from self._compare(public, [stranger | _ELSEWHERE])

    def _compare(self, stored: Outcome, variants: Sequence[Headers]) -> Steps[None]:
        """Change one header at a time.  Both requests meet the same data, so mere age cannot matter."""
        step, own = stored.step, stored.sent.headers
        for names, headers in _with_the_same_key(stored, variants):
            if any(
                leak.header in names and found[-1].step.name == step.name
                for leak, found in self.leaks.items()
            ):
                continue
            if not (found := (yield from self._difference(step, own, headers))):
                continue
            for name in names:
                if (
                    single := found
                    if len(names) == 1
                    else (yield from self._difference(step, own, _with(own, headers, [name])))
                ):
                    break
            self._keep(name, single or found)

    def _difference(self, step: Shown, own: Headers, other: Headers) -> Steps[Difference | None]:
        """What the stored answer shows, instead of what the other request should get.  They alternate, so
        that neither chance nor the clock can explain it."""
        mine, theirs = list[Outcome](), list[Outcome]()
        for _ in range(_ROUNDS):
            mine.append((yield from _ask(step, own)))
            theirs.append((yield from _ask(step, other)))
            page = page_difference([outcome.page for outcome in theirs], mine[-1].page)
            page = page or page_difference([*map(_with_its_source, theirs)], _with_its_source(mine[-1]))
            if not page or reuse_of(mine[-1].sent, mine[-1].response) is Reuse.NEVER:
                return None
        return Difference(mine[-1], page)

    def _try_cookies(self, outcome: Outcome, first: Outcome) -> Steps[None]:
        """Two strangers have the same key whatever ``Vary`` says, and must not get one session."""
        stranger = _impersonal(outcome.sent.headers)
        is_keyed = "cookie" in varies_by(outcome.response) and "cookie" in outcome.sent.headers
        for stored in [first] if is_keyed else [first, outcome]:
            if _cookies(stored) and reuse_of(stored.sent, stored.response) is not Reuse.NEVER:
                second = yield from _ask(outcome.step, stranger)
                if _cookies(stored) - _cookies(second):
                    self._keep(_COOKIE, Difference(stored, None))
                    return

    def _keep(self, header: str, difference: Difference) -> None:
        reuse = reuse_of(difference.outcome.sent, difference.outcome.response)
        self.leaks.setdefault(_Leak(header, reuse), []).append(difference)


def experiments(known: Unchanged) -> Steps[str]:
    """See ``Move.experiments``."""
    if not (pages := {step.name for step in known.compared if step.sent.method == "GET"}):
        raise CannotTry("the journey has no GET request")
    survey = _Survey(known)
    yield from survey.walk()
    for leak, differences in survey.leaks.items():
        yield Report(_finding(leak, differences))
    leaking = {difference.step.name for differences in survey.leaks.values() for difference in differences}
    if public := [
        name for name, is_so in survey.is_public.items() if is_so and name not in survey.cached | leaking
    ]:
        yield Remark(f"These are not cached, but could be if they may be a little old: {some(public)}.")
    if survey.varying:
        headers = ", ".join(sorted({name.title() for names in survey.varying.values() for name in names}))
        yield Require(f"the CDN obeys Vary: {headers} for {some(survey.varying)}")
    if survey.leaks:
        yield Require("the CDN adds no lifetime of its own")
    return f"{len(survey.cached)} of {counted(len(pages), 'page')} may be cached"


def _ask(step: Shown, headers: Headers) -> Steps[Outcome]:
    outcome = yield from Send(step, is_aside=True, headers=headers)
    if outcome.seen.changes:
        yield Restore(outcome.before)
    return outcome


def _with_its_source(outcome: Outcome) -> Page:
    """A cache also hands on what a page does not show: its headers, or a script with its user's data."""
    response = outcome.response
    headers = (
        f"{name}={value}" for name, value in response.headers.items() if not _NO_CONTENT.fullmatch(name)
    )
    words = re.findall(r"\w+", response.body.decode(errors="replace"))
    return replace(
        outcome.page, words=(*words, *headers, f"content-type={response.content_type}"), elements=b""
    )


def _impersonal(headers: Headers) -> dict[str, str]:
    return {name: value for name, value in headers.items() if name.startswith(_IMPERSONAL)}


def _personal(headers: Headers) -> dict[str, str]:
    return {name: value for name, value in headers.items() if not name.startswith(_IMPERSONAL)}


def _credentials(headers: Headers) -> set[str]:
    return {headers[name] for name in CREDENTIALS if name in headers}


def _cookies(outcome: Outcome) -> set[str]:
    """Those that a cache would hand on, without the ones that are deleted."""
    pairs = {line.partition(";")[0] for line in outcome.response.cookies if stores_cookies(outcome.response)}
    return {pair for pair in pairs if pair.partition("=")[2].strip('"')}


def _with(own: Headers, other: Headers, names: Sequence[str]) -> dict[str, str]:
    kept = {name: value for name, value in own.items() if name not in names}
    return kept | {name: other[name] for name in names if name in other}


def _with_the_same_key(stored: Outcome, variants: Sequence[Headers]) -> Iterator[tuple[list[str], Headers]]:
    """Each variant as far as a cache cannot tell it from the stored request, with the headers that differ."""
    own, keyed = stored.sent.headers, {"host", *varies_by(stored.response)}
    for variant in variants:
        names = [name for name in sorted({*own, *variant} - keyed) if own.get(name) != variant.get(name)]
        if names := [name for name in names if not name.startswith(_OF_CACHES)]:
            yield names, _with(own, variant, names)


def _finding(leak: _Leak, differences: Sequence[Difference]) -> Finding:
    first, header = differences[0], leak.header.title()
    if first.page is None:
        title, advice = "All get one person's cookie", "Set no cookie there, or send Cache-Control: private."
        evidence = (
            f"{first.step.name} sets a cookie of its own for each visitor, and a shared cache may store it."
        )
    else:
        title, advice = (
            f"Pages lack Vary: {header}",
            f"Send Vary: {header}, and add that header to the CDN's key.",
        )
        if leak.header in CREDENTIALS:
            title, advice = "All get one person's page", "Send Cache-Control: private with these pages."
        evidence = (
            f"{first.step.name} depends on {header}, which its Vary does not name. From a shared cache, "
            f"for somebody else, it {page_clause(first.page)}."
        )
    if leak.reuse is Reuse.INVITED:
        return finding(
            differences, cause=f"shared {leak.header}", title=title, evidence=evidence, advice=advice
        )
    evidence += " The answer states no lifetime, so this needs a CDN that chooses one, as RFC 9111 allows."
    return finding(
        differences,
        cause=f"may-be-shared {leak.header}",
        title=f"With a default lifetime, {title[0].lower()}{title[1:]}",
        evidence=evidence,
        advice=advice,
        severity="warning",
    )


MOVE = Move("cdn", 3, experiments)
