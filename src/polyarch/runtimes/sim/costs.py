"""The processor time of each kind of work, which applies to every architecture.

``polyarch calibrate -o src/polyarch/runtimes/sim/costs.json`` measures the defaults.  Laws and ``check`` do
not use them.

Other programs used a third of the machine when the defaults were measured.  The costs of a query at its
client and of waking a function were fitted to that measurement afterwards.  An idle process needs more time
for each message than these busy ones did.
"""

from __future__ import annotations

import functools
import json
from collections.abc import Callable
from importlib.resources import files
from typing import Annotated, Any

import msgspec

from polyarch.core.http import Http, Web
from polyarch.core.records import Record
from polyarch.core.system import Role
from polyarch.runtimes.sim.agenda import ns
from polyarch.runtimes.sim.nodes import SimProcess

Seconds = Annotated[float, msgspec.Meta(ge=0, le=1)]


class WorkCosts(Record, frozen=True, kw_only=True):
    """Core seconds in a busy process, in addition to the work that its nodes declare."""

    call: Seconds
    """For a call or a one-way message.  The receiver pays for both ends."""
    request: Seconds
    """For an HTTP request, including passing it on."""
    query: Seconds
    """For a query to a database server, at its client."""
    statement: Seconds
    """For a message to a database server or a broker, at that server."""
    embedded: Seconds
    """For a query to a database within the process."""
    commit: Seconds
    """For a flush of the disk."""
    wake: Seconds
    """Added to each message and query of a function's instance, which sleeps between them."""


@functools.cache
def default_costs() -> WorkCosts:
    """The costs that come with Polyarch."""
    profile = json.loads(files("polyarch.runtimes.sim").joinpath("costs.json").read_text())
    return msgspec.convert(profile["work"], WorkCosts)


class ChargedProcess(SimProcess):
    """A process that pays for its flushes.  The ports of databases read its other costs."""

    __slots__ = ()
    costs: WorkCosts
    message_seconds: float
    """For each message that it receives."""
    http_seconds: float
    """What a ``Web`` node adds to that if it is reached by HTTP instead of a call."""

    def flush(self, env: Any, written: Callable[[], None]) -> None:
        """The processor time is a part of the flush time, at most half, so it delays only other work."""
        self.occupy(min(ns(self.costs.commit), self.spec.flush_ns // 2))
        super().flush(env, written)


def charged(costs: WorkCosts, role: Role) -> type[ChargedProcess]:
    """The class of a role's processes, so that a million of them need no more memory than without costs."""
    woken = ("call", "request", "query") if role.pooled else ()
    costs = msgspec.structs.replace(costs, **{kind: getattr(costs, kind) + costs.wake for kind in woken})
    if role.cost is not None and role.component is None:
        return _process_class(costs, role.cost, 0.0)
    if any(isinstance(node, Http) and not isinstance(node, Web) for node in role.nodes):
        return _process_class(costs, costs.request, 0.0)
    each = costs.call if role.component is None else costs.statement
    return _process_class(costs, each, max(0.0, costs.request - each))


@functools.lru_cache(256)
def _process_class(costs: WorkCosts, message: float, http: float) -> type[ChargedProcess]:
    values = {"costs": costs, "message_seconds": message, "http_seconds": http}
    return type(ChargedProcess.__name__, (ChargedProcess,), {"__slots__": (), **values})
