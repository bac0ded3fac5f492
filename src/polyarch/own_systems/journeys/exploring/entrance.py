"""Gets people into a site: past its installer, through a sign-up and its mail, or with a given login."""

from __future__ import annotations

import asyncio
import re
from collections.abc import Sequence
from urllib.parse import urlsplit

from polyarch.own_systems.description.outside import MAILBOX
from polyarch.own_systems.journeys.exploring import hints
from polyarch.own_systems.journeys.exploring.addresses import has_a_token, own_target, route_of
from polyarch.own_systems.journeys.exploring.forms import Filling, Form
from polyarch.own_systems.journeys.exploring.pages import Page
from polyarch.own_systems.journeys.exploring.submitting import send_form, submit
from polyarch.own_systems.journeys.exploring.trail import Person, Trail
from polyarch.own_systems.journeys.exploring.values import Account

USUAL_DOORS = ("/admin/", "/login", "/accounts/login/", "/signup", "/register")
"""Pages that a site may have without linking to them."""
_MOST_PAGES, _INSTALLER_STEPS, _TRIES = 25, 4, 5
_RESTART_SECONDS = 40
"""How long a site may take to come back after its installer."""


class Entrance:
    """The forms by which people get in."""

    def __init__(self, trail: Trail, given: Sequence[Account]) -> None:
        self.trail = trail
        self.logins: list[Form] = []
        self.sign_ups: list[Form] = []
        self._doors = [*(account.page for account in given if account.page), "/", *USUAL_DOORS]
        """The pages on which they are sought."""
        self.problem = ""
        """Why the latest sign-up or login has failed."""

    async def install(self, person: Person) -> None:
        """Complete the installer, if the first page is one.  It may create the person's account."""
        trail = self.trail
        start = await trail.here()
        page = (await trail.get(person, "/")).page
        if not _is_an_installer(page):
            await trail.back_to(start)
            return
        for _ in range(_INSTALLER_STEPS):
            form = page.forms[0]
            filling = Filling(trail.values, person.account, identifies=True, keeps_addresses=True)
            filling.is_sparing = any(
                field.value for field in form.fields if field.is_typed
            )  # it has defaults
            outcome = await send_form(trail, person, form, filling)
            person.has_account |= person.account.name.encode() in outcome.exchange.body and bool(
                form.passwords
            )
            outcome.exchange.has_effect = True
            page = outcome.page
            if not _is_an_installer(page):
                break
        else:
            trail.missed[form.name] = "the installer refused its values"
            return
        self._doors[:0] = filter(hints.LOGS_IN.search, page.links())
        for _ in range(2 * _RESTART_SECONDS):
            start = await trail.here()
            page = (await trail.get(person, "/")).page
            if page.status == 200 and not _is_an_installer(page):
                break
            del trail.steps[start.length :]
            await asyncio.sleep(0.5)
        trail.tables = await trail.copy.tables()

    async def find(self) -> None:
        """Look for the logins and the sign-ups, as a stranger."""
        trail = self.trail
        stranger = Person("stranger", trail.values.account())
        waiting, seen = [*self._doors], set[str]()
        while waiting and len(seen) < _MOST_PAGES and trail.may_go_on:
            target = waiting.pop(0)
            if route_of(target) in seen:
                continue
            seen.add(route_of(target))
            start = await trail.here()
            page = (await trail.get(stranger, target)).page
            await trail.back_to(start)
            known = {form.key for form in (*self.logins, *self.sign_ups)}
            self.logins += [form for form in page.forms if form.is_login and form.key not in known]
            self.sign_ups += [form for form in page.forms if form.is_sign_up and form.key not in known]
            links = [link for link in page.links() if not hints.ENDS.search(link)]
            waiting[:0] = [
                link for link in links if hints.LOGS_IN.search(link) or hints.SIGNS_UP.search(link)
            ]
            waiting += links if not self.logins else []

    async def enter(self, person: Person) -> bool:
        """Log a person in, after a sign-up if they have no account.  Returns whether that has worked."""
        if not person.has_account:
            page = await self._sign_up(person)
            if page is None:
                return False
            person.has_account = True
            person.home = page.target if page.offers_a_logout else "/"
            if page.offers_a_logout or not self.logins:
                return True
        return await self.log_in(person)

    async def log_in(self, person: Person) -> bool:
        """Send the person's own name or mail address, and password.  Nothing else is tried."""
        trail = self.trail
        for known in self.logins[:3]:
            for uses_the_other_name in range(1 + (person.account.name != person.account.email)):
                start = await trail.here()
                page = (await trail.get(person, known.page)).page
                form = _form_like(known, page.forms)
                if form is None and page.status == 200:  # the sign-up has logged them in
                    person.home = page.target
                    await trail.back_to(start)
                    return True
                if form is not None:
                    filling = Filling(trail.values, person.account, identifies=True)
                    filling.blamed.update(
                        {field.name: uses_the_other_name for field in form.fields if field.is_typed}
                    )
                    outcome = await send_form(trail, person, form, filling)
                    if outcome.is_accepted and not _form_like(form, outcome.page.forms):
                        trail.keep(outcome)
                        person.home = outcome.page.target if outcome.page.status == 200 else "/"
                        return True
                    self.problem = f"{form.name} refused the login of {person.account.name}"
                await trail.back_to(start)
        return False

    async def _sign_up(self, person: Person) -> Page | None:
        """The page on which the sign-up ends."""
        trail = self.trail
        for known in self.sign_ups[:3]:
            start = await trail.here()
            page = (await trail.get(person, known.page)).page
            if form := _form_like(known, page.forms):
                filling = Filling(trail.values, person.account, identifies=True)
                filling.blamed.update(field.name for field in form.fields if field.kind == "checkbox")
                outcome, problem = await submit(trail, person, page, form, filling, _TRIES)
                if not problem:
                    trail.keep(outcome)
                    has_mail = (
                        any(change.unit == "call" for change in outcome.work)
                        or not outcome.page.offers_a_logout
                    )
                    return (await self._confirm(person) if has_mail else None) or outcome.page
                trail.missed[form.name] = problem
                self.problem = f"{form.name} made no account, because {problem}"
            await trail.back_to(start)
        return None

    async def _confirm(self, person: Person) -> Page | None:
        """Follow the link in a mail to the person, and press the button on its page."""
        trail = self.trail
        start = await trail.here()
        mail = (await trail.get(person, MAILBOX + person.account.email)).page.response
        addresses = map(
            urlsplit, re.findall(r"""https?://[\w.:-]+/[^\s"'<>]*""", mail.body.decode(errors="replace"))
        )
        targets = (own_target("/", address._replace(scheme="", netloc="").geturl()) for address in addresses)
        target = next(filter(has_a_token, targets), "")
        if not target:
            await trail.back_to(start)
            return None
        outcome = await trail.get(person, target)
        forms = [
            form for form in outcome.page.forms if not form.is_login and not hints.LOGS_OUT.search(form.words)
        ]
        if forms and not outcome.work:
            outcome = await send_form(trail, person, forms[0], Filling(trail.values, person.account))
        trail.keep(outcome)
        return outcome.page


async def let_in(trail: Trail, entrance: Entrance, logins: Sequence[Account]) -> None:
    """Bring two people in, unless the journey has them already.  If no second account is given or can be
    made, the second person uses the first one's in another browser."""
    given = [*logins]
    if not trail.people:
        first = trail.new_person(given.pop(0) if given else None)
        await entrance.install(first)
        first.has_account |= bool(logins)
        await entrance.find()
        first.has_account = await entrance.enter(first)
    else:
        await entrance.find()
    if len(trail.people) > 1:
        return
    first, problem = trail.people[0], entrance.problem
    second = trail.new_person(given[0] if given else None)
    if second.is_given:
        second.has_account = await entrance.log_in(second)
    elif not await entrance.enter(second) and first.has_account and first.account.password:
        second.account = first.account
        second.has_account = await entrance.log_in(second)
    entrance.problem = problem


def _is_an_installer(page: Page) -> bool:
    if not page.forms or page.asks_for_a_login:
        return False
    return bool(hints.INSTALLS.search(f"{page.target} {page.forms[0].words}"))


def _form_like(known: Form, forms: Sequence[Form]) -> Form | None:
    return next((form for form in forms if form.key == known.key), None)
