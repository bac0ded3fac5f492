"""Lets the people of a journey go on after a scenario, with the tokens that it has given them."""

import asyncio
from collections.abc import Mapping, Sequence

from msgspec.structs import replace

from polyarch.core import Response
from polyarch.diagnosis.copy.journey import Request, Shown, is_lasting_write, recorded
from polyarch.diagnosis.copy.links import Links
from polyarch.diagnosis.copy.scenario import Trace
from polyarch.diagnosis.copy.send import Sender
from polyarch.diagnosis.oracle.observation import Answer, Observation, Page

_SIDE_BY_SIDE = 4
"""Pages that are read at once.  More might exhaust a small pool."""


async def with_later_pages(sender: Sender, trace: Trace, later: Sequence[Request]) -> Observation:
    """The observation with the pages of these steps."""
    steps = [*map(recorded, later)]
    earlier_tokens = dict(sender.tokens)
    links = _take_the_answers(sender, trace, steps)
    await sender.observer.watch()
    needs_tokens = any(not step.is_read or links.lack(step, sender.tokens) for step in steps)
    answers: list[Response] = []
    if len(steps) <= _SIDE_BY_SIDE and not needs_tokens and not any(map(is_lasting_write, steps)):
        answers = await asyncio.gather(*map(sender.answer, steps))
    pages, failing = [], []
    for step in steps:
        if answers:
            response = answers.pop(0)
        elif links.lack(step, sender.tokens):
            links.doubt(step, has_failed=True)
            pages.append(Page(step.name, step.person, 0, is_accepted=False, is_out_of_reach=True))
            continue
        elif needs_tokens:
            response = await sender.repeat(step)
        else:
            response = await sender.answer(step)
        if step.is_read and response.status >= 500:  # it may have got the connection that a fault broke
            response = await sender.repeat(step)
        elif 400 <= response.status < 500 and response.status != step.response.status:
            response = await _with_tokens(sender, earlier_tokens, step) or response
        if await sender.observer.stopped_gap():  # the seal has changed this page, and not the experiment
            return trace.seen
        links.note(response)
        if response.status != step.response.status and not step.accepts(response):
            links.doubt(step, has_failed=True)
        pages.append(step.page(response))
        if step.is_a_page and response.status >= 500:
            failing.append(Answer(step.name, "error", str(response.status)))
    return replace(trace.seen, pages=tuple(pages), failing=tuple(failing))


def _take_the_answers(sender: Sender, trace: Trace, later: Sequence[Shown]) -> Links:
    """Of two successes, the earlier gives the tokens."""
    links = Links(trace.seen)
    successes = [reply for reply in trace.replies if reply.answer.accepted]
    for reply in trace.replies:
        links.doubt(reply.step, has_failed=all(success.step is not reply.step for success in successes))
    for reply in sorted(successes, key=lambda reply: reply.began + reply.answer.seconds, reverse=True):
        links.note(reply.response)
        sender.take_tokens(reply.step, reply.response)
        if (page := reply.step.redirected_to) and page in later:
            sender.notices[page] = reply.response.cookies
    return links


async def _with_tokens(sender: Sender, tokens: Mapping[str, str], refused: Shown) -> Response | None:
    """A page that has changed may have given a wrong token.  None if older ones are no better."""
    latest = sender.tokens
    sender.tokens = dict(tokens)
    response = await sender.answer(refused)
    sender.tokens = latest
    return response if refused.accepts(response) else None
