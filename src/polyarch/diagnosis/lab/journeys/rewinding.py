"""Performs a plan on a journey: puts the stores back, sends the same bytes again, and observes."""

from __future__ import annotations

import functools
import math
import time
from collections.abc import Mapping, Sequence

import msgspec
from msgspec.structs import replace

from polyarch.core import Done, Failure, Operation, Response
from polyarch.core import Request as HttpRequest
from polyarch.core.control import Experimenter
from polyarch.diagnosis.lab.journeys.health import Health
from polyarch.diagnosis.lab.journeys.links import Links
from polyarch.diagnosis.lab.journeys.read_backs import Reader
from polyarch.diagnosis.lab.journeys.selection import changes_the_schema, is_lasting_write
from polyarch.diagnosis.lab.journeys.shown import Reset, Shown, State
from polyarch.diagnosis.lab.journeys.watching import Watcher
from polyarch.diagnosis.lab.runner.changes import Unreadable
from polyarch.diagnosis.lab.runner.lasting_faults import RETRY
from polyarch.diagnosis.lab.runner.learning import Request
from polyarch.diagnosis.lab.runner.plans import Patience, Plan, Sent, Sequel, no_patience, no_sequel, plan_of
from polyarch.diagnosis.lab.runner.recovery import KNOWN
from polyarch.diagnosis.lab.runner.stage import Stage
from polyarch.diagnosis.lab.subject import awaited
from polyarch.diagnosis.lab.time_limit import TOO_LATE
from polyarch.diagnosis.oracle.aims import RACE
from polyarch.diagnosis.oracle.observation import Answer, Observation, Page
from polyarch.own_systems.journeys.recording.substitutes import substitutes, with_substitutes
from polyarch.own_systems.requests.cookies import cookies_in, name_and_value
from polyarch.own_systems.requests.statuses import PATIENCE
from polyarch.own_systems.requests.templates import TIMEOUT, unique_uuid, unique_value

_SLOWER = 4
"""A slow request gets so many times its own duration in addition.  In a race, it is held for a while and
shares the processor with the other, which must not look like a hang."""
_SIDE_BY_SIDE = 4
"""Pages that are read at once.  More might exhaust a small pool."""
_LOOK_AGAIN = 0.25
"""Seconds between two read-backs."""


class Rewound:
    """The people of a journey, on an otherwise idle system."""

    def __init__(self, watcher: Watcher) -> None:
        self.visitor, self.subject = watcher.visitor, watcher.visitor.subject
        self.stage, self.health = Stage(self.visitor, self._send), Health(self, self.visitor)
        self._reader = Reader(self.subject.job, self._with_substitutes)
        self.watcher, self.shown = watcher, watcher.journey.shown
        self.substitutes: dict[str, str] = {}
        self.may_restart = False
        """Whether a restart may end a transaction that blocks a rewind."""
        self.keeps_results = False
        """Whether each experiment ends in the state that its faults have left, for the invariants."""
        self._always_throttled: set[tuple[Sent, ...]] = set()
        """The requests that get 429 even after a restart."""
        self._answered: list[tuple[Shown, Response]] = []
        """The successes of the latest attempt."""
        self._notices: dict[Shown, Sequence[str]] = {}
        """For the page after a redirect: the cookies that came with it, which may hold a message."""
        self._prepared: dict[tuple[int, tuple[Sent, ...]], State] = {}
        """The states after the requests that plans send first."""
        self.deadline = math.inf
        """The monotonic time after which no control begins, and no replay goes on."""
        self._has_left_a_job = False
        self._reached: Shown | None = None
        """The step up to which the programs have been sent the journey again since their latest start."""

    async def observe(
        self, x: Experimenter, plan: Plan, patience: Patience = no_patience, sequel: Sequel = no_sequel
    ) -> Observation:
        """Perform a plan.  Whatever keeps that from happening becomes the observation's ``gap``."""
        unsteady, crashes = len(self.stage.unsteady), len(self.visitor.ended)
        try:
            seen = await self._performed(x, plan, patience, sequel)
            if len(self.stage.unsteady) > unsteady:  # its call is now sought by its number
                seen = await self._performed(x, plan, patience, sequel)
        except Unreadable as error:
            seen = Observation(aims=plan.aims, hit=False, gap=str(error))
        await awaited(self.visitor.rest())
        if plan.was_turned_away(seen) and not seen.gap:
            return replace(seen, gap=f"it was refused ({seen.answers[0].status}), even after a new login")
        ended = self.visitor.ended[crashes:]
        if ended and all(aim.way == RACE for aim in plan.aims):
            return replace(seen, caveat=self._crash_without_a_fault(ended[0], seen))
        return seen

    def _crash_without_a_fault(self, service: str, seen: Observation) -> str:
        """The answers and the rows may be right all the same, as when a worker dies of a surplus job."""
        when = "after the repeat" if seen.is_double_click else "without any fault"
        cause = self.visitor.last_words[service].rstrip(".") or "it printed nothing"
        return f"{service} ended {when} ({cause})"

    async def _performed(
        self, x: Experimenter, plan: Plan, patience: Patience, sequel: Sequel
    ) -> Observation:
        """If an earlier experiment or the clock has spoiled it, the system is repaired for another try."""
        requests = [self._shown(sent.request) for sent in plan.sent]
        for reset in Reset.REWIND, Reset.REWIND, Reset.REPLAY:
            # The control of a repair may use up what that has restored, as a logout does.
            requests[0].reset = max(requests[0].reset, reset)
            crashes = len(self.visitor.ended)
            self.visitor.left_down.clear()
            seen = await self.attempt(x, plan, patience)
            result = await self.state() if self.keeps_results else None
            seen = await self.health.with_blocking_keys(x, requests[0], seen)
            if seen.is_valid and (later := sequel(seen)):
                seen = await self._go_on(x, seen, requests, [*map(self._shown, later)])
            if why := await self.health.spoiled(x, plan, requests, seen):
                if all(request.works for request in requests):
                    continue
                break
            seen = await self.health.recovered(x, plan, requests[0], seen, crashes)
            if result is not None:
                await self.rewind(x, result)
            return seen
        return Observation(aims=plan.aims, hit=False, gap=why)

    async def suspects(self, x: Experimenter, request: Request) -> list[Plan]:
        """The faults of a request that had no control of their own, if one may have wedged the system."""
        return await self.health.suspects(x, self._shown(request))

    def check_the_time(self) -> None:
        """``Unreadable`` after the deadline."""
        if time.monotonic() > self.deadline:
            raise Unreadable(TOO_LATE)

    def _shown(self, request: Request) -> Shown:
        return self.shown[request.at]

    async def attempt(self, x: Experimenter, plan: Plan, patience: Patience) -> Observation:
        """Observe a plan, and leave the system as it then is."""
        seen = await self._attempted(x, plan, patience)
        if self.may_restart and self._is_throttled(plan, seen) and plan.sent not in self._always_throttled:
            await self.rewind(x, self._shown(plan.sent[0].request).before)
            await self.restart(x)  # a rate limiter in memory has counted the earlier experiments
            seen = await self._attempted(x, plan, patience)
            if seen.answers[0].status != "429" and not plan.aims and not seen.answers[0].accepted:
                await self.replay(x, self.shown[-1])  # the sessions were in memory too
                seen = await self._attempted(x, plan, patience)
            if self._is_throttled(plan, seen):
                self._always_throttled.add(plan.sent)
        return seen

    async def _attempted(self, x: Experimenter, plan: Plan, patience: Patience) -> Observation:
        self._notices.clear()
        await self._prepare(x, plan)
        if self._has_left_a_job:  # a worker that kept failing at it may succeed in this state
            await self.visitor.watch(x)
            await self.visitor.silence(x, RETRY)
            await self._prepare(x, plan)
        self._answered.clear()
        requests = sorted((self._shown(sent.request) for sent in plan.sent), key=lambda shown: shown.at)
        marks = tuple(dict.fromkeys(self._mark_of(shown) for shown in requests if shown.mark))
        steps, probes = ([*map(self._step, sent)] for sent in (plan.sent, plan.probes))
        seen = Observation(aims=plan.aims, marks=marks, rewound=True)
        seen = await self.stage.observe(x, plan, seen, steps, probes, patience)
        if len(plan.sent) == 1 and _is_read_back(requests[0], plan):
            seen = await self._read_back(x, requests[0], seen, patience)
        self._has_left_a_job = bool(plan.aims) and any(
            request.usual.workers and request.usual.has_queued(seen) for request in requests
        )
        return seen

    def _step(self, sent: Sent) -> tuple[Request, Operation]:
        shown = self._shown(sent.request)
        how = {"unique": self._mark_of(shown), "status": shown.step.status}
        if shown.audit:
            written = msgspec.json.encode(shown.audit.how).decode()
            how = msgspec.json.decode(written.replace(shown.mark, self._mark_of(shown)))
        return sent.request, Operation("ask", (shown.sent.method, shown.sent.target, {}, "", how), shown.name)

    def _mark_of(self, shown: Shown) -> str:
        """The value of ``{unique}`` that its visit has now."""
        return self.substitutes.get(shown.mark, shown.mark)

    def _is_throttled(self, plan: Plan, seen: Observation) -> bool:
        """Whether a request gets an unusual 429.  Longer plans look for such a limit."""
        if len(plan.sent) > 2 or plan.sent[0] in plan.before:
            return False
        shown = (self._shown(sent.request).response.status for sent in plan.sent)
        return any(answer.status == "429" and status != 429 for answer, status in zip(seen.answers, shown))

    # -- the state before ---------------------------------------------------------------------------------

    async def _prepare(self, x: Experimenter, plan: Plan) -> None:
        start = self._shown(plan.start or plan.sent[0].request)
        reset = max(self._shown(one.request).reset for one in plan.sent)
        renews = any(self._shown(one.request).renews for one in plan.sent)
        if reset == Reset.REWIND and not renews and (start.at, plan.before) in self._prepared:
            await self.rewind(x, self._prepared[start.at, plan.before])
            return
        if reset == Reset.REPLAY:
            await self.replay(x, start)
        else:
            await self.rewind(x, start.before)
        if reset == Reset.RESTART:
            await self.restart(x)
        if renews:
            await self._begin_new_visits(x, start, plan)
        for one in plan.before:
            await self.repeat(x, self._shown(one.request))
        if plan.before and not renews:
            self._prepared[start.at, plan.before] = await self.state()
        elif renews:
            await awaited(self.visitor.changes.read())

    async def _begin_new_visits(self, x: Experimenter, start: Shown, plan: Plan) -> None:
        """Give the plan's visits new values of ``{unique}``, and repeat the steps before its start."""
        earlier = [step for step in self.shown[: start.at] if start.mark and step.mark == start.mark]
        if earlier:
            await self.rewind(x, earlier[0].before)
        marks = (self._shown(sent.request).mark for sent in (Sent(start), *plan.sent))
        for mark in filter(None, dict.fromkeys(marks)):
            new = unique_value(self.visitor.random, f"visit {next(self.visitor.numbers)}")
            self.substitutes |= {mark: new, unique_uuid(mark): unique_uuid(new)}
        for step in earlier:
            await self.repeat(x, step)

    async def state(self) -> State:
        """The present one."""
        await awaited(self.visitor.changes.read())
        return (await awaited(self.watcher.state()))._replace(substitutes=dict(self.substitutes))

    async def rewind(self, x: Experimenter, state: State) -> None:
        """``Unreadable`` if a store is not put back.  Whether a broker or data outside the run can stay as
        they are is for the control to show."""
        obstacle = await self._obstacle(state)
        if obstacle and self.may_restart:
            await self.restart(x)
            obstacle = await self._obstacle(state)
        if obstacle:
            raise Unreadable(obstacle)
        assert self.subject.operations is not None
        await awaited(self.subject.operations.rewind_stand_ins(state.stand_ins))
        self.substitutes = dict(state.substitutes)

    async def _obstacle(self, state: State) -> str:
        changes = self.visitor.changes
        for store, why in (await awaited(changes.rewind(state.stores))).items():
            if store not in changes.shared and store not in changes.brokers:
                return f"{store or 'the files'} could not be rewound: {why}"
        return ""

    async def restart(self, x: Experimenter) -> None:
        """Let the user's programs forget everything, and nginx which of them it avoids."""
        subject, self._reached = self.subject, None
        for what in "", "nginx":
            await subject.restart(x, [name for name in subject.parts if subject.services[name].what == what])
        await awaited(self.watcher.until_ready())
        await awaited(self.visitor.changes.read())

    async def replay(self, x: Experimenter, until: Shown) -> None:
        """Begin anew, and repeat the journey up to a request.  Each step gets the state that it now has."""
        steps = self._leading_to(until)
        await self.rewind(x, steps[0].before)
        await self.restart(x)
        self._prepared.clear()
        for step in steps[:-1]:
            self.check_the_time()
            step.before = await self.state()
            await self.repeat(x, step)
        until.before, self._reached = await self.state(), until

    async def log_in(self, x: Experimenter, until: Shown) -> bool:
        """Like ``replay`` without the restart.  It changes nothing unless every write succeeds again."""
        return await self.go_on_to(x, until) or await self._repeat_all(x, self._leading_to(until))

    async def go_on_to(self, x: Experimenter, until: Shown) -> bool:
        """Like ``log_in``, from the step at which the latest replay has ended.  False if that is later."""
        steps = self._leading_to(until)
        if self._reached is None or self._reached not in steps[:-1]:
            return False
        return await self._repeat_all(x, steps[steps.index(self._reached) :])

    async def _repeat_all(self, x: Experimenter, steps: Sequence[Shown]) -> bool:
        states = [steps[0].before]
        await self.rewind(x, states[0])
        for step in steps[:-1]:
            self.check_the_time()
            response = await self.repeat(x, step)
            is_needed = step.works and not step.is_read and step.seen.answers[0].accepted
            if is_needed and not step.accepts(response):
                return False
            states.append(await self.state())
        self._prepared.clear()
        for step, state in zip(steps, states):
            step.before = state
        self._reached = steps[-1]
        return True

    def _leading_to(self, until: Shown) -> list[Shown]:
        """The steps since the last installer, including this one."""
        installers = [step.at for step in self.shown[: until.at] if changes_the_schema(step)]
        return self.shown[max(installers, default=-1) + 1 : until.at + 1]

    async def repeat(self, x: Experimenter, shown: Shown) -> Response:
        """Send a request that is not observed, and take the tokens from its answer."""
        await self.visitor.watch(x)
        response = await self.answer(shown)
        if response.status == shown.response.status or shown.accepts(response):
            self.substitutes |= substitutes(shown.response, response)
        if shown.usual.later and not shown.is_read:
            pause = max(min(shown.usual.gap, KNOWN), self.visitor.poll_interval)
            await self.visitor.silence(x, self.stage.quiet + pause)
        return response

    # -- sending ------------------------------------------------------------------------------------------

    async def answer(self, shown: Shown) -> Response:
        """Send a step with the present tokens.  Without an answer, the status is 0."""
        if shown.is_unsafe or not shown.response.status:
            return Response(0)
        try:
            return await self._exchange(shown)
        except Failure:
            return Response(0)

    async def _exchange(self, shown: Shown) -> Response:
        request = with_substitutes(shown.sent, self.substitutes, shown.renewed)
        if cookies := self._notices.pop(shown, ()):
            request = replace(request, headers={**request.headers, "cookie": _jar(request.headers, cookies)})
        return await self.exchange(shown, request)

    async def _with_substitutes(self, service: str, request: HttpRequest) -> Response:
        request = with_substitutes(request, self.substitutes)
        return await self.watcher.exchange(service or self.watcher.front, request)

    async def exchange(self, shown: Shown, request: HttpRequest) -> Response:
        """Send a version of a step, with as much patience as that deserves."""
        seconds = PATIENCE + _SLOWER * shown.seen.answers[0].seconds
        request = replace(request, headers={**request.headers, TIMEOUT: str(seconds)})
        request = shown.in_its_conversation(request, self.substitutes)
        return await awaited(self.watcher.exchange(shown.service, request))

    async def _send(self, x: Experimenter, request: Request, operation: Operation) -> Done:
        shown, start = self._shown(request), self.visitor.now(x)
        assert not shown.is_unsafe, f"{shown.name} must not be sent again"
        done = functools.partial(Done, 0, shown.name, operation.arguments, start, start)
        try:
            response = await self._exchange(shown)
        except Failure as failure:
            return done(self.visitor.now(x), "info", None, failure.code, failure.detail)
        if not shown.accepts(response):
            return done(self.visitor.now(x), "info", None, f"http-{response.status}", "")
        self._answered.append((shown, response))
        body = f"{response.headers.get('location', '')} {response.body.decode(errors='replace')}"
        return done(self.visitor.now(x), "ok", {"status": response.status, "body": body}, "", "")

    # -- afterwards ---------------------------------------------------------------------------------------

    async def is_found_too_early(self, x: Experimenter, write: Shown) -> bool:
        """Whether its read-back may find the work although the write has not been sent yet."""
        await self._prepare(x, plan_of(write))
        return await self._times_found(write, write.response) != 0

    async def _read_back(
        self, x: Experimenter, write: Shown, seen: Observation, patience: Patience
    ) -> Observation:
        """The observation with the result of the read-back, for which missing work gets some patience."""
        begin, waited = x.now, patience(seen)
        answer = self._answered[-1][1] if self._answered else None
        can_be_read = answer is not None or not (write.audit and write.audit.how.capture)
        while can_be_read:
            found = await self._times_found(write, answer)
            seen = replace(seen, answers=(replace(seen.answers[0], found=found),))
            if found is None and seen.aims:  # it may have got the connection that the fault broke
                seconds = KNOWN
            elif found == 0 and answer is not None:
                seconds = patience(seen) - waited
            else:
                break
            if x.now >= begin + seconds:
                return replace(seen, caveat="its read-back fails afterwards") if found is None else seen
            await x.sleep(_LOOK_AGAIN)
        return seen

    async def _times_found(self, write: Shown, answer: Response | None) -> int | None:
        assert write.audit is not None
        done = Done(0, write.name, self._step(Sent(write))[1].arguments, 0.0, 0.0, 0.0, "ok", None, "", "")
        return await awaited(self._reader.times(done, write.audit.session, answer))

    async def _go_on(
        self, x: Experimenter, seen: Observation, sent: Sequence[Shown], later: Sequence[Shown]
    ) -> Observation:
        """Let the people go on with these steps, and with the tokens that the experiment has given them."""
        valid, links = dict(self.substitutes), Links(seen)
        for shown in sent:
            links.doubt(shown, has_failed=all(shown is not answered for answered, _ in self._answered))
        for shown, response in reversed(self._answered):
            links.note(response)
            self.substitutes |= substitutes(shown.response, response)
            if (page := shown.redirected_to) and page in later:
                self._notices[page] = response.cookies
        await self.visitor.watch(x)
        needs_tokens = any(not step.is_read or links.lack(step, self.substitutes) for step in later)
        are_independent = (
            len(later) <= _SIDE_BY_SIDE and not needs_tokens and not any(map(is_lasting_write, later))
        )
        reads = [x.spawn(self.answer(step)) for step in later] if are_independent else []
        answers = [await read for read in reads]
        pages, failing = [], []
        for step in later:
            if answers:
                response = answers.pop(0)
            elif links.lack(step, self.substitutes):
                links.doubt(step, has_failed=True)
                pages.append(Page(step.name, step.person, 0, is_accepted=False, is_out_of_reach=True))
                continue
            else:
                response = await (self.repeat(x, step) if needs_tokens else self.answer(step))
            if step.is_read and response.status >= 500:  # it may have got the connection that a fault broke
                response = await self.repeat(x, step)
            elif 400 <= response.status < 500 and response.status != step.response.status:
                response = await self._with_tokens(valid, step) or response
            if await self.visitor.stopped_gap():  # the seal has changed this page, and not the experiment
                return seen
            links.note(response)
            if response.status != step.response.status and not step.accepts(response):
                links.doubt(step, has_failed=True)
            pages.append(step.page(response))
            if step.is_a_page and response.status >= 500:
                failing.append(Answer(step.name, "error", str(response.status)))
        return replace(seen, pages=tuple(pages), failing=tuple(failing))

    async def _with_tokens(self, tokens: dict[str, str], refused: Shown) -> Response | None:
        """A page that has changed may have given a wrong substitute.  None if older tokens are no better."""
        latest, self.substitutes = self.substitutes, tokens
        response = await self.answer(refused)
        self.substitutes = latest
        return response if refused.accepts(response) else None


def _is_read_back(write: Shown, plan: Plan) -> bool:
    """After a fault, a read-back counts only if it has found the work of a control."""
    if write.audit is None or not plan.begins_as_shown:
        return False
    return not plan.aims or (write.usual.is_read_back and plan.aims[0].way != RACE)


def _jar(headers: Mapping[str, str], received: Sequence[str]) -> str:
    """The cookies of a request, after an answer has set these."""
    jar = dict([*cookies_in(headers.get("cookie", "")), *map(name_and_value, received)])
    return "; ".join(f"{name}={value}" for name, value in jar.items())
