"""Performs the steps of an architecture's experiments on the running system."""

from __future__ import annotations

import functools

from msgspec.structs import replace

from polyarch.core import Failure, Request, Response, Task
from polyarch.core.control import Experimenter
from polyarch.diagnosis.lab.instances import steps
from polyarch.diagnosis.lab.instances.clock import Clock
from polyarch.diagnosis.lab.instances.instances import Instances
from polyarch.diagnosis.lab.journeys.rewinding import Rewound
from polyarch.diagnosis.lab.journeys.shown import Shown, State
from polyarch.diagnosis.lab.journeys.visible import shared, with_embedded_json
from polyarch.diagnosis.lab.runner.visits import LOOK, QUIET
from polyarch.diagnosis.lab.subject import awaited
from polyarch.diagnosis.oracle.aims import Call
from polyarch.diagnosis.oracle.observation import Answer, Observation
from polyarch.own_systems.journeys.recording.substitutes import substitutes, with_substitutes

_AFTER_A_WRITE = 0.03
"""Seconds of silence in which one instance can tell another of a change."""


class MoveStage:
    """The people of a journey, and the instances that serve them."""

    def __init__(self, origin: Rewound) -> None:
        self.origin, self.visitor, self.watcher = origin, origin.visitor, origin.watcher
        self.instances = Instances(origin.subject)

    @functools.cached_property
    def clock(self) -> Clock:
        """That of its programs and stores."""
        return Clock(self.origin, self.instances)

    async def restore(self, x: Experimenter, state: State) -> None:
        """Put the date and the stores back."""
        await awaited(self.clock.set_back())
        await self.origin.rewind(x, state)

    async def restart(self, x: Experimenter, order: steps.Restart) -> None:
        await awaited(self.instances.end(keeps_files=order.keeps_files))
        await awaited(self.visitor.rest())
        if self.visitor.hits:  # a call that was held arrives now
            await x.sleep(QUIET)
        await self.restore(x, order.state)
        if order.without:
            await awaited(self.visitor.changes.remove_files(order.without))
        await awaited(self.instances.start(order.instances))
        for instance in reversed(order.instances):
            await awaited(self.instances.steer(instance))
            await awaited(self.watcher.until_ready())
        await awaited(self.visitor.changes.read())

    async def send(self, x: Experimenter, order: steps.Send) -> steps.Outcome:
        visitor, step = self.visitor, order.step
        await awaited(self.instances.steer(order.instance))
        before = (await awaited(self.watcher.state()))._replace(substitutes=dict(self.origin.substitutes))
        sent = with_substitutes(step.sent, before.substitutes, step.renewed)
        if order.edit:
            sent = order.edit(sent)
        if order.headers is not None:
            sent = replace(sent, headers=dict(order.headers))
        await visitor.watch(
            x, step.mark, {order.held.point(reply=False): "hold"} if order.held else {}, usual=step.calls
        )
        exchange = x.spawn(self._exchange(x, step, sent))
        is_kept_back = bool(order.held) and await self.hold(x, order, exchange)
        response, answer = await exchange
        response = replace(response, body=shared(response.body))
        if order.frozen:
            await awaited(self.instances.freeze(order.frozen))
        else:
            await awaited(self.watcher.until_idle())
        visitor.active = visitor.now(x)
        seen = Observation(answers=(answer,), marks=(step.mark,) if step.mark else (), rewound=True)
        answered = [call for call, timed in step.calls.items() if timed.answered and not order.frozen]
        quiet = 0.0 if step.is_read else _AFTER_A_WRITE
        seen = await visitor.settled(x, seen, quiet, order.patience, answered)
        if is_kept_back:
            seen = replace(seen, calls=tuple(timed for timed in seen.calls if not timed.struck))
        if not order.is_aside and (answer.accepted or response.status == step.response.status):
            self.origin.substitutes |= self.substitutes(step.response, response)
        page = with_embedded_json(step.page(response), response)
        refusals = tuple(
            (Call(step.name, point.caller, point.callee, point.name, point.occurrence), text)
            for point, text in visitor.refusals
        )
        return steps.Outcome(step, before, sent, response, page, seen, refusals)

    async def fetch(self, order: steps.Fetch) -> Response:
        await self.instances.steer(order.instance)
        headers = order.page.sent.headers
        kept = {name: value for name, value in headers.items() if name in ("host", "cookie", "authorization")}
        try:
            return await self.watcher.exchange(
                order.page.step.service, Request("GET", order.target, b"", kept)
            )
        except Failure:
            return Response(0)

    def substitutes(self, shown: Response, response: Response) -> dict[str, str]:
        """For each token of the answer that was shown, that of a later one."""
        return substitutes(shown, response)

    async def _exchange(self, x: Experimenter, step: Shown, sent: Request) -> tuple[Response, Answer]:
        assert not step.is_unsafe, f"{step.name} must not be sent again"
        began = self.visitor.now(x)
        try:
            response = await self.origin.exchange(step, sent)
        except Failure:
            response = Response(0)
        seconds = self.visitor.now(x) - began
        return response, Answer(
            step.name, "accepted" if step.accepts(response) else "error", str(response.status), seconds
        )

    async def hold(self, x: Experimenter, order: steps.Send, exchange: Task) -> bool:
        """Returns whether the call stays held, because the answer has come first and its caller is frozen."""
        visitor, since = self.visitor, self.visitor.now(x)
        while visitor.now(x) < since + order.seconds:
            if order.frozen and exchange.done:
                return True
            was_struck = bool(visitor.hits)
            if not (was_struck and exchange.done and await visitor.skip_to_news(x, since + order.seconds)):
                await x.sleep(LOOK / 5)
            await visitor.look(x)
            if not was_struck and (visitor.hits or not exchange.done):
                since = visitor.now(x)
        await visitor.look(x, "release")
        return False
