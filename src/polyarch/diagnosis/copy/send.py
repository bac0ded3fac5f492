"""Sends the requests of a scenario in the present state, and observes all that follows."""

import asyncio
import re
import zlib
from collections.abc import Callable, Collection, Mapping, Sequence

from msgspec.structs import replace

from polyarch.core import Failure, Response
from polyarch.core import Request as Message
from polyarch.diagnosis.copy.faults import Faults, Flight, Pending
from polyarch.diagnosis.copy.instances import Instances
from polyarch.diagnosis.copy.journey import Request, Shown, recorded
from polyarch.diagnosis.copy.observing.visible import shared
from polyarch.diagnosis.copy.observing.wire_log import digest
from polyarch.diagnosis.copy.scenario import Fault, Reply, Scenario, Send, Trace
from polyarch.diagnosis.copy.settle import Expected, Settler
from polyarch.diagnosis.oracle.aims import AT_A_CALL, OF_THE_REQUEST, RACE, Call
from polyarch.diagnosis.oracle.observation import Answer, Observation
from polyarch.diagnosis.oracle.usual.requests import Usual
from polyarch.diagnosis.oracle.usual.statements import numbered_like, statement_of
from polyarch.own_systems.journeys.recording.substitutes import substitutes, with_substitutes
from polyarch.own_systems.requests.cookies import cookies_in, name_and_value
from polyarch.own_systems.requests.statuses import PATIENCE
from polyarch.own_systems.requests.templates import TIMEOUT
from polyarch.runtimes.links.call_faults import Action, Point

THROTTLED = "429"
_SLOWER = 4
"""A slow request gets so many times its own duration in addition.  In a race, it is held for a while and
shares the processor with the other, which must not look like a hang."""


class Sender:
    """The people of a journey, with their present tokens."""

    def __init__(self, settler: Settler, instances: Instances) -> None:
        self.settler = settler
        self.observer = settler.observer
        self.instances = instances
        self.faults = Faults(settler)
        self.tokens: dict[str, str] = {}
        """For each token that was recorded, the one that is valid now."""
        self.new_tokens: Callable[[Response, Response], dict[str, str]] = substitutes
        """Finds them in a recorded answer and a later one."""
        self.notices: dict[Shown, Sequence[str]] = {}
        """For the page after a redirect: the cookies that came with it, which may hold a message."""
        self.suspects: set[Request] = set()
        """The requests that may work after their answers, although the system is not known to."""
        self.watches_every_write = False
        """Whether all are suspects, since a verdict depends on late work that the journey may hide."""
        self.by_number: set[tuple[Call, Request | None]] = set()
        """The calls that have another statement than usual, each with the start of its scenario."""
        self._watched: dict[object, Usual] = {}
        """What each kind of request has done here, when it was watched for a whole horizon."""

    # -- single requests ------------------------------------------------------------------------------------

    def message_of(self, step: Shown, message: Message | None = None) -> Message:
        """A recorded request, or a version of it, with the present tokens."""
        message = with_substitutes(message or step.sent, self.tokens, step.renewed)
        if cookies := self.notices.pop(step, ()):
            message = replace(message, headers={**message.headers, "cookie": _jar(message.headers, cookies)})
        return message

    async def exchange(self, step: Shown, message: Message) -> Response:
        """Send a version of a step.  ``Failure`` if there is no answer."""
        assert not step.is_unsafe, f"{step.name} must not be sent again"
        seconds = PATIENCE + _SLOWER * step.seen.answers[0].seconds
        message = replace(message, headers={**message.headers, TIMEOUT: str(seconds)})
        message = step.in_its_conversation(message, self.tokens)
        return await self.instances.client.exchange(step.service, message)

    async def answer(self, step: Shown) -> Response:
        """Send a step that is not observed.  Without an answer, the status is 0."""
        if step.is_unsafe or not step.response.status:
            return Response(0)
        try:
            return await self.exchange(step, self.message_of(step))
        except Failure:
            return Response(0)

    def take_tokens(self, step: Shown, response: Response) -> None:
        """Let its person go on with the tokens in an answer, unless that is a new refusal."""
        if response.status == step.response.status or step.accepts(response):
            self.tokens |= self.new_tokens(step.response, response)

    async def repeat(self, step: Shown) -> Response:
        """Send a step of the journey for the sake of its work and its tokens."""
        await self.observer.watch()
        response = await self.answer(step)
        self.take_tokens(step, response)
        if not step.is_read:
            await self._wait_for_the_job_of(step)
        return response

    def mark_of(self, step: Shown) -> str:
        """The value of ``{unique}`` that its visit has now."""
        return self.tokens.get(step.mark, step.mark)

    async def _wait_for_the_job_of(self, request: Request) -> None:
        if silence := self.settler.pause_of(request.usual):
            await self.settler.wait(silence)

    async def _reply(self, send: Send) -> Reply:
        step = recorded(send.request)
        await self.instances.steer(send.instance)
        message = self.message_of(step, send.message)
        if send.headers is not None:
            message = replace(message, headers=dict(send.headers))
        began = self.observer.now
        try:
            response = await self.exchange(step, message)
            answer = Answer(
                step.name, "accepted" if step.accepts(response) else "error", str(response.status)
            )
        except Failure as failure:
            response = Response(0)
            answer = Answer(step.name, "none" if failure.code == "timeout" else "error", failure.code)
        answer = replace(answer, seconds=round(self.observer.now - began, 4))
        return Reply(step, message, replace(response, body=shared(response.body)), answer, began)

    def _launch(self, send: Send) -> Pending:
        return asyncio.create_task(self._reply(send))

    # -- scenarios ------------------------------------------------------------------------------------------

    async def perform(self, scenario: Scenario, *, is_confirmation: bool = False) -> Trace:
        """Send its requests, let its faults strike, and wait until the system is idle."""
        steps = sorted(map(recorded, scenario.requests), key=lambda step: step.at)
        marks = tuple(dict.fromkeys(self.mark_of(step) for step in steps if step.mark))
        flight = Flight(scenario.sends[0], self._launch, is_confirmation)
        try:
            replies = await self._send_all(scenario, flight)
        finally:
            for answer in flight.answers:  # after Ctrl-C
                answer.cancel()
        seen = _as_answered(scenario, flight, replies, marks)
        if self.observer.sqlite.has_missed:
            seen = replace(seen, hit=False)
        expected = await self.expected(scenario, seen, is_confirmation=is_confirmation)
        seen = await self.settler.settle(seen, expected)
        if flight.send.frozen:
            seen = replace(
                seen, calls=tuple(timed for timed in seen.calls if timed.answered or not timed.struck)
            )
        if scenario.start:
            seen = replace(seen, calls=numbered_like(scenario.first.calls.values(), seen.calls))
        self._learn(scenario, seen, expected)
        probes = [await self._probe(request, marks) for request in scenario.probes]
        return Trace(replace(seen, probes=tuple(probes)), tuple(replies))

    async def _send_all(self, scenario: Scenario, flight: Flight) -> list[Reply]:
        """A request that was to overlap comes afterwards if the fault has missed its call."""
        if scenario.faults and self.faults.onlooker:
            await self.faults.onlooker.before(scenario.faults[0].call.caller)
        await self.faults.strike(flight, await self._arm(scenario))
        replies = [await answer for answer in flight.answers]
        if flight.send.frozen:
            await self.instances.freeze(flight.send.frozen)
        elif scenario.faults:
            await self.observer.release()
        for send in scenario.in_a_row[len(replies) :]:
            await self._wait_for_the_job_of(replies[-1].step)
            replies.append(await self._reply(send))
        self.observer.active = self.observer.now
        return replies

    async def _arm(self, scenario: Scenario) -> dict[Point, Fault]:
        """Tell the wires which messages to strike."""
        first = recorded(scenario.first)
        armed: dict[Point, Fault] = {}
        actions: dict[Point, Action] = {}
        statements = []
        for fault in scenario.faults:
            is_one_way = fault.call in first.calls and not first.calls[fault.call].answered
            point = fault.call.point(reply=fault.way not in OF_THE_REQUEST and not is_one_way)
            armed[point] = fault
            actions[point] = "hold" if fault.way == RACE else AT_A_CALL[fault.way].action
            if statement := self.statement(scenario, fault.call):
                statements.append((point, *statement))
        await self.observer.watch(self.mark_of(first), actions, usual=first.calls, statements=statements)
        return armed

    def statement(self, scenario: Scenario, call: Call) -> tuple[int, int] | None:
        """The statement by which a fault finds its call; None if it goes by the number."""
        if scenario.start is None or (call, scenario.start) in self.by_number:
            return None
        return statement_of(call, scenario.first.samples)

    async def _probe(self, request: Request, marks: Collection[str]) -> Answer:
        reply = await self._reply(Send(request))
        text = _text_of(reply)
        for mark in marks:
            text = text.replace(mark, "")
        return replace(reply.answer, seconds=0.0, body=digest(text.encode()))

    # -- what is known about late work ----------------------------------------------------------------------

    async def expected(
        self, scenario: Scenario, seen: Observation, *, is_confirmation: bool = False
    ) -> Expected:
        """A recording may have given late work to another request, so only replays count."""
        usual: list[Usual] = []
        is_new = False
        for send, answer in zip(scenario.in_a_row, seen.answers):
            request, watched = send.request, self._watched.get(self._kind_of(send))
            if request.samples[1:]:
                usual.append(request.usual)
            if watched and (not request.samples[1:] or (watched.later and not request.usual.later)):
                usual.append(watched)
            is_new |= answer.accepted and await self.is_unwatched(send)
        frozen = scenario.sends[0].frozen
        return Expected([*dict.fromkeys(usual)], is_new, is_confirmation, bool(frozen))

    async def is_unwatched(self, send: Send) -> bool:
        """Whether a request deserves a whole horizon, to show what follows its answer.  A real one is only
        spent where that is suspected."""
        step = recorded(send.request)
        if self._kind_of(send) in self._watched or not step.may_have_written:
            return False
        if self.settler.works_later or step in self.suspects or self.watches_every_write:
            return True
        return await self.settler.can_skip()

    def forget(self, request: Request) -> None:
        """Let it be watched again."""
        self._watched.pop(self._kind_of(Send(request)), None)

    def _kind_of(self, send: Send) -> object:
        """Two versions may differ in their late work."""
        has_versions = bool(self.observer.subject.description.old_tree)
        return send.request.name, send.instance if has_versions else None

    def _learn(self, scenario: Scenario, seen: Observation, expected: Expected) -> None:
        if not seen.hit:
            passed = {timed.call for timed in seen.calls if not timed.struck}
            missed = (fault.call for fault in scenario.faults if fault.call in passed)
            self.by_number.update((call, scenario.start) for call in missed if self.statement(scenario, call))
        if not expected.is_new or scenario.faults or expected.is_frozen:
            return
        kinds = [self._kind_of(send) for send, answer in zip(scenario.sends, seen.answers) if answer.accepted]
        unknown = [kind for kind in kinds if kind not in self._watched]
        usual = Usual(self.observer.context, [seen])
        if not seen.answers[1:] or not usual.later:  # otherwise it is unknown whose work it is
            self._watched |= dict.fromkeys(unknown, usual)
        if usual.later:
            self.settler.works_later = True


def _as_answered(
    scenario: Scenario, flight: Flight, replies: Sequence[Reply], marks: tuple[str, ...]
) -> Observation:
    """An observation without the calls and the changes."""
    answers = [reply.answer for reply in replies]
    if len(replies) == 2:
        answers = [replace(reply.answer, words=_words(reply, marks)) for reply in replies]
    span = 0.0
    if replies[1:] and not any(reply.step.usual.later for reply in replies):
        span = round(replies[-1].began + replies[-1].answer.seconds - replies[0].began, 4)
    is_throttled = any(answer.status == THROTTLED and not answer.accepted for answer in answers)
    return Observation(
        aims=scenario.aims if scenario.start else (),
        hit=flight.has_struck and not is_throttled,
        marks=marks,
        answers=tuple(answers),
        rewound=True,
        span=span,
        is_double_click=len(replies) == 2 and replies[0].step is replies[1].step,
        note=flight.note,
        overlapped=flight.overlapped,
        was_locked_out=flight.was_locked_out,
        was_held_up=flight.was_held_up,
    )


def _text_of(reply: Reply) -> str:
    if not reply.answer.accepted:
        return ""
    return f"{reply.response.headers.get('location', '')} {reply.response.body.decode(errors='replace')}"


def _words(reply: Reply, marks: Sequence[str]) -> frozenset[int]:
    """The value of ``{unique}`` counts as the number of its visit."""
    text = _text_of(reply)
    for number, mark in enumerate(marks):
        text = text.replace(mark, f"visit{number}")
    return frozenset(zlib.crc32(word.encode()) for word in {*re.findall(r"\w+", text)})


def _jar(headers: Mapping[str, str], received: Sequence[str]) -> str:
    """The cookies of a request, after an answer has set these."""
    jar = dict([*cookies_in(headers.get("cookie", "")), *map(name_and_value, received)])
    return "; ".join(f"{name}={value}" for name, value in jar.items())
