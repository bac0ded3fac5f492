"""Sends the requests of a plan, lets its faults strike, and waits for all that follows."""

from __future__ import annotations

import contextlib
import re
import zlib
from collections.abc import Callable, Coroutine, Sequence
from typing import Any, Protocol

from msgspec.structs import replace

from polyarch.core import Done, Operation, Task, Timeout
from polyarch.core.control import Experimenter
from polyarch.diagnosis.lab.runner.lasting_faults import HOLD, RETRY, LastingFaults
from polyarch.diagnosis.lab.runner.learning import IDLE, Request
from polyarch.diagnosis.lab.runner.plans import Patience, Plan
from polyarch.diagnosis.lab.runner.visits import LOOK, QUIET, Visitor, answer_of, mark_of
from polyarch.diagnosis.lab.runner.wire_log import digest
from polyarch.diagnosis.lab.subject import awaited
from polyarch.diagnosis.oracle.aims import AT_A_CALL, HELD, KILLED, LATE, OF_THE_REQUEST, RACE, REFUSED, Call
from polyarch.diagnosis.oracle.observation import Answer, Observation
from polyarch.diagnosis.oracle.usual.statements import numbered_like, statement_of
from polyarch.own_systems.requests.statuses import NO_VERDICT
from polyarch.runtimes.links.call_faults import Hit

_NEXT_FAULT = 16.0
"""Seconds in which a fault must strike."""
_BLOCKED = 0.4
"""Seconds of silence, beyond the usual, after which the second request of a race waits for the first."""
_AFTER_A_FAULT = 0.03
"""Seconds of silence in which a program that has never worked after an answer may still clean up, or end."""


Send = Callable[[Experimenter, Request, Operation], Coroutine[Any, Any, Done]]


class Onlooker(Protocol):
    """Looks at the programs while their calls are held, in place of the faults."""

    async def before(self, x: Experimenter, plan: Plan) -> None: ...

    async def during(self, x: Experimenter, hit: Hit) -> None: ...


class Stage:
    """One or two users on an otherwise idle system."""

    def __init__(self, visitor: Visitor, send: Send) -> None:
        self.visitor, self.subject, self._send = visitor, visitor.subject, send
        self.quiet = QUIET
        """Seconds of silence after which a request without any fault has ended."""
        self.onlooker: Onlooker | None = None
        self.unsteady: set[tuple[Call, Request | None]] = set()
        """The calls that have another statement than usual, each with the start of its plan."""
        self.faults = LastingFaults(visitor)
        self._note, self._was_locked_out, self._was_held_up = "", False, False

    @property
    def is_prompt(self) -> bool:
        """Whether the system is known never to work after an answer."""
        return self.quiet < QUIET

    async def observe(
        self,
        x: Experimenter,
        plan: Plan,
        seen: Observation,
        steps: Sequence[tuple[Request, Operation]],
        probes: Sequence[tuple[Request, Operation]],
        patience: Patience,
    ) -> Observation:
        """Send requests, and wait for all that they do."""
        self._note, self._was_locked_out, self._was_held_up = "", False, False
        if self.onlooker and plan.aims:
            await self.onlooker.before(x, plan)
        request, seen = steps[0][0], await self._sent(x, plan, seen, steps)
        quiet = self.quiet
        if any(aim.way != RACE for aim in seen.aims):
            quiet = max(quiet, _AFTER_A_FAULT)
        arrives_late = bool(self._note and seen.aims) or any(aim.way == LATE for aim in seen.aims)
        if arrives_late or not all(request.usual.is_awaited(aim.call) for aim in seen.aims):
            quiet = RETRY
        quiet += max(self._pause(one) for one, _ in steps)
        answered = [call for call, timed in request.calls.items() if timed.answered]
        if self.is_prompt:
            await awaited(self.visitor.changes.read_ahead())
        patience = _with_time_for_each_job(patience, [sent for sent, _ in steps])
        seen = await self.visitor.settled(x, seen, quiet, patience, answered)
        is_in_a_job = any(sent.usual.has_a_job_in_hand(seen) for sent, _ in steps)
        if is_in_a_job and self.visitor.waits and await self.visitor.waits.hasten(x):
            seen = await self.visitor.settled(x, seen, quiet, patience, answered)
        seen = replace(seen, calls=numbered_like(request.calls.values(), seen.calls))
        if not seen.hit:
            passed = {timed.call for timed in seen.calls if not timed.struck}
            missed = (aim.call for aim in plan.aims if aim.call in passed and self.statement(plan, aim.call))
            self.unsteady.update((call, plan.start) for call in missed)
        return replace(seen, probes=tuple([await self._probe(x, *one, seen) for one in probes]))

    def statement(self, plan: Plan, call: Call) -> tuple[int, int] | None:
        """That by which a fault finds its call; None if it goes by the number."""
        if (call, plan.start) in self.unsteady:
            return None
        return statement_of(call, plan.sent[0].request.samples)

    async def _sent(
        self, x: Experimenter, plan: Plan, seen: Observation, steps: Sequence[tuple[Request, Operation]]
    ) -> Observation:
        visitor, (request, operation), aims, overlapped = self.visitor, steps[0], {}, 0
        for aim in seen.aims:
            one_way = aim.call in request.calls and not request.calls[aim.call].answered
            aims[aim.call.point(reply=aim.way not in OF_THE_REQUEST and not one_way)] = aim
        statements = {point: self.statement(plan, aim.call) for point, aim in aims.items()}
        await visitor.watch(
            x, mark_of(operation),
            {point: "hold" if aim.way == RACE else AT_A_CALL[aim.way].action for point, aim in aims.items()},
            usual=request.calls, statements=[(point, *found) for point, found in statements.items() if found],
        )  # fmt: skip
        answers, handled = [x.spawn(self._send(x, request, operation))], 0
        until, is_in_order = visitor.now(x) + _NEXT_FAULT, True
        while handled < len(aims):
            await _until_the_next_look(x, answers)
            await visitor.look(x)
            if visitor.hits[handled:]:
                hit, handled = visitor.hits[handled], handled + 1
                call, way = aims[hit.point]
                if self.onlooker:
                    await self.onlooker.during(x, hit)
                elif plan.head_start:
                    await visitor.look(x, "release")
                    await x.sleep(plan.head_start)
                    answers += [x.spawn(self._send(x, *other)) for other in steps[1:]]
                elif way == KILLED:
                    await self.faults.kill(x, hit)
                elif way in (HELD, LATE):
                    keep_back = self.faults.hold if way == HELD else self.faults.delay
                    self._note = await keep_back(x, request, call, handled - 1, answers[0]) or self._note
                elif way == REFUSED:
                    await self.faults.refuse(x, request, call, answers[0])
                elif plan.is_overtaken:
                    is_in_order = await self._is_answered(x, request, answers)
                    answers.append(x.spawn(self._send(x, *steps[1])))
                    overlapped = await self._let_run(x, steps[1][0], answers[1:], 0.0)
                elif way == RACE:
                    answers += [x.spawn(self._send(x, *other)) for other in steps[1:]]
                    is_replica = not answers[1:] and hit.point.caller in request.usual.workers
                    poll = IDLE if is_replica else plan.hold
                    overlapped = await self._let_run(x, steps[-1][0], answers[1:], poll)
                until = visitor.now(x) + _NEXT_FAULT
            elif answers[0].done:
                end = min(until, visitor.active + max(2 * request.usual.gap, self._pause(request)) + RETRY)
                if visitor.now(x) > end:
                    break
                await visitor.skip_to_news(x, end)
        made: list[Done] = [await answer for answer in answers]
        await visitor.look(x, "release")
        for following in steps[len(made) :]:
            await visitor.silence(x, QUIET + self._pause(request) if request.usual.later else 0.0)
            made.append(await self._send(x, *following))
        has_struck = handled == len(aims) and is_in_order and not visitor.sqlite.has_missed
        received = [answer_of(step[0].name, done) for step, done in zip(steps, made)]
        if made[1:] and not any(step[0].usual.later for step in steps):
            seen = replace(seen, span=round(made[-1].end - made[0].start, 4))
        if len(made) == 2:
            received = [replace(one, words=_words(done, seen.marks)) for one, done in zip(received, made)]
        return replace(
            seen, answers=tuple(received), is_double_click=len(steps) == 2 and steps[0] == steps[1],
            hit=has_struck and not any(done.code in NO_VERDICT for done in made),
            overlapped=overlapped, note=self._note, was_locked_out=self._was_locked_out,
            was_held_up=self._was_held_up,
        )  # fmt: skip

    async def _is_answered(self, x: Experimenter, request: Request, answers: Sequence[Task]) -> bool:
        """Wait for the first answer.  A request that waits for its own job gives none while that is held."""
        until = x.now + _BLOCKED + 2 * request.usual.seconds
        while not answers[0].done and x.now < until:
            await _until_the_next_look(x, answers)
        return answers[0].done

    async def _let_run(self, x: Experimenter, other: Request, answers: Sequence[Task], poll: float) -> int:
        """Release the held request when the other has ended or waits for it.  Returns its calls so far.
        ``poll``: the seconds that the other may take to begin."""
        visitor, latest = self.visitor, self.visitor.now(x) + HOLD / 2
        silence = _BLOCKED + 2 * other.usual.seconds + max(poll, self._pause(other))
        while visitor.now(x) < (end := min(visitor.active + silence, latest)):
            if not (all(answer.done for answer in answers) and await visitor.skip_to_news(x, end)):
                await _until_the_next_look(x, answers)
            await visitor.look(x)
            if visitor.sqlite.holding.is_control or (answers and answers[0].done and not other.usual.later):
                break
            is_alone = self.is_prompt and not visitor.idle  # so nothing else can be waiting
            is_silent = visitor.now(x) > visitor.active + 2 * LOOK
            if is_alone and is_silent and await awaited(visitor.changes.is_locked()):
                self._was_locked_out = True
                break
        await visitor.look(x)
        self._was_held_up = not all(one.done for one in answers)
        visitor.sqlite.holding.was_overtaken = not self._was_held_up
        since = [one.struck for one in reversed(visitor.calls(""))]
        await visitor.look(x, "release")
        return since.index(True) if True in since else 0

    def _pause(self, request: Request) -> float:
        """The longest silence in the work that follows its answer.  Samples meet a poller at any moment of
        its interval."""
        return max(request.usual.late_gap, self.visitor.poll_interval) if request.usual.later else 0.0

    async def _probe(self, x: Experimenter, request: Request, read: Operation, seen: Observation) -> Answer:
        done, marks = await self._send(x, request, read), seen.marks
        body = done.value["body"] if done.outcome == "ok" else ""
        for mark in marks:
            body = body.replace(mark, "")
        return replace(answer_of(request.name, done), seconds=0.0, body=digest(body.encode()))


async def _until_the_next_look(x: Experimenter, answers: Sequence[Task]) -> None:
    """An answer ends the wait at once."""
    arrival = x.future()
    for answer in answers:
        if not answer.done:
            answer.watch(lambda _: arrival.set(None))
    with contextlib.suppress(Timeout):
        await arrival.within(LOOK)


def _with_time_for_each_job(patience: Patience, requests: Sequence[Request]) -> Patience:
    """An unusual job may take longer, or end its worker.  That must not be charged to the next experiment."""

    def seconds(seen: Observation) -> float:
        if any(request.usual.has_a_job_in_hand(seen) for request in requests):
            return max(patience(seen), RETRY)
        return patience(seen)

    return seconds


def _words(done: Done, marks: Sequence[str]) -> frozenset[int]:
    """The value of ``{unique}`` counts as the number of its visit."""
    body = done.value["body"] if done.outcome == "ok" else ""
    for number, mark in enumerate(marks):
        body = body.replace(mark, f"visit{number}")
    return frozenset(zlib.crc32(word.encode()) for word in {*re.findall(r"\w+", body)})
