"""The processor time of each kind of work, which applies to every architecture.

``polyarch calibrate -o src/polyarch/runtimes/sim/costs.json`` measures the defaults.  Laws and ``check`` do
not use them.
"""

from __future__ import annotations

import functools
import json
from collections.abc import Callable
from importlib.resources import files
from typing import Annotated, Any

import msgspec

from polyarch.core.messages import schema_of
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
    """For a request to a process that serves HTTP, including passing it on."""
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

    def of_role(self, role: Role) -> WorkCosts:
        """The costs in the processes of this role."""
        woken = ("call", "request", "query") if role.pooled else ()
        return msgspec.structs.replace(self, **{kind: getattr(self, kind) + self.wake for kind in woken})

    def of_message(self, role: Role) -> float:
        """The time for each message that a process of this role receives."""
        if role.cost is not None and role.component is None:
            return role.cost
        if any("http" in schema_of(type(node)).methods for node in role.nodes):
            return self.request
        return self.call if role.component is None else self.statement


@functools.cache
def default_costs() -> WorkCosts:
    """The costs that come with Polyarch."""
    profile = json.loads(files("polyarch.runtimes.sim").joinpath("costs.json").read_text())
    return msgspec.convert(profile["work"], WorkCosts)


class ChargedProcess(SimProcess):
    """A process that pays for its flushes.  The ports of databases read its other costs."""

    __slots__ = ()
    costs: WorkCosts

    def flush(self, env: Any, written: Callable[[], None]) -> None:
        """The processor time is a part of the flush time, at most half, so it delays only other work."""
        self.occupy(min(ns(self.costs.commit), self.spec.flush_ns // 2))
        super().flush(env, written)


@functools.lru_cache(64)
def charged(costs: WorkCosts) -> type[ChargedProcess]:
    """The class of processes with these costs; a million of them need no more memory than without."""
    return type(ChargedProcess.__name__, (ChargedProcess,), {"__slots__": (), "costs": costs})
