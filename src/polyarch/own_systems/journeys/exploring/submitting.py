"""Sends a form until it changes data, and repairs the fields that the application blames."""

from __future__ import annotations

from typing import NamedTuple

from polyarch.core import Request
from polyarch.own_systems.journeys.exploring.forms import Field, Filling, Form, text_of
from polyarch.own_systems.journeys.exploring.pages import Page
from polyarch.own_systems.journeys.exploring.trail import Outcome, Person, Trail
from polyarch.own_systems.requests.statuses import words_of

NO_CHANGE = "it was accepted, but changed no data"
SCRIPTED = "only a script sends it"
HOPELESS = (0, 401, 403, 404, 405, 429)
"""Statuses that other values would not change."""
_REPAIRS = 2
"""Tries with every field filled, before the optional ones are left out."""


class Submitted(NamedTuple):
    """The last try of a form.  If it has a problem, it has been undone."""

    outcome: Outcome
    problem: str = ""


async def send_form(trail: Trail, person: Person, form: Form, filling: Filling) -> Outcome:
    """Send a form once."""
    body, content_type = filling.body(form)
    origin = trail.copy.origin("")
    headers = {"content-type": content_type, "origin": origin, "referer": origin + form.page}
    return await trail.send(person, Request(form.method, form.action, body, form.headers | headers))


async def submit(
    trail: Trail, person: Person, page: Page, form: Form, filling: Filling, tries: int
) -> Submitted:
    """Try a form of the page that the person has just opened."""
    start = await trail.here()
    for number in range(1, tries + 1):
        outcome = await _send_and_confirm(trail, person, page, form, filling)
        may_be_late_work = outcome.work and outcome.is_accepted and not outcome.has_stored_its_words
        if may_be_late_work and await trail.back_to(start):  # that of an earlier write will not repeat
            outcome = await _send_and_confirm(trail, person, page, form, filling)
        complaints = outcome.page.complaints(page)
        is_shown_again = outcome.status == 200 and any(one.key == form.key for one in outcome.page.forms)
        is_done = outcome.is_accepted and not (complaints and (is_shown_again or not outcome.work))
        if is_done and (outcome.work or (not is_shown_again and _moves_on(trail, outcome))):
            return Submitted(outcome)
        await trail.back_to(start)
        said = " ".join(map(text_of, complaints[:3])) or ("" if len(outcome.page.root) else _body_of(outcome))
        problem = NO_CHANGE if is_done else refusal(outcome, said)
        if outcome.status in HOPELESS or not trail.may_go_on:
            break
        blamed = outcome.page.blamed_fields(form, complaints, said)
        typed = [field.name for field in form.fields if field.is_typed and field.kind != "password"]
        if not blamed and not is_done and len(typed) == 1:
            blamed = {*typed}
        filling.said = words_of(said)
        if is_done and not filling.blamed:  # the page may have held these very values
            filling.blamed.update(field.name for field in form.fields if _may_be_edited(field, form, person))
            if not filling.blamed:
                break
        elif blamed and (filling.is_sparing or number <= _REPAIRS):
            filling.blamed.update(blamed)
        elif not filling.is_sparing:
            filling.is_sparing = True
            filling.blamed.clear()
        else:
            break
    return Submitted(outcome, problem)


async def _send_and_confirm(
    trail: Trail, person: Person, page: Page, form: Form, filling: Filling
) -> Outcome:
    outcome = await send_form(trail, person, form, filling)
    if confirmation := _confirmation_in(outcome, page):
        return await send_form(trail, person, confirmation, Filling(trail.values, person.account))
    return outcome


def refusal(outcome: Outcome, said: str) -> str:
    """The reason for which a write was not reached."""
    if not outcome.status:
        return "it got no answer"
    if outcome.status == 405:  # a script gives the form its address
        return SCRIPTED
    words = words_of(said)[:100]
    status = f" with {outcome.status}" if outcome.status >= 400 else ""
    return f"it was refused{status}" + (f": {words}" if words else "")


def _body_of(outcome: Outcome) -> str:
    return outcome.page.response.body[:2000].decode(errors="replace")


def _confirmation_in(outcome: Outcome, before: Page) -> Form | None:
    """The form of an answer that asks "Are you sure?", or shows a preview.  It has no address of its own."""
    if outcome.status != 200 or outcome.work or outcome.page.complaints(before):
        return None
    known = {form.key for form in before.forms}
    return next((form for form in outcome.page.forms if form.key not in known and not form.is_login), None)


def _moves_on(trail: Trail, outcome: Outcome) -> bool:
    """Whether a form without visible work may have some: in the program's memory, or in a session, as a step
    of a checkout has."""
    return not trail.tables or (outcome.has_new_page and outcome.status != 200)


def _may_be_edited(field: Field, form: Form, person: Person) -> bool:
    """Addresses and logins must stay as they are."""
    if field.kind in ("select", "radio"):
        return True
    is_a_name = field.value in (*form.page.split("/"), *person.account)
    return field.is_typed and field.kind != "password" and not (field.value and is_a_name)
