"""Decides when a container is ready, or why it never will be."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Collection, Mapping, Sequence
from typing import Any

from polyarch.own_systems.description.model import Service
from polyarch.own_systems.instruments.messages import Started
from polyarch.own_systems.products.known import STORES, product_of
from polyarch.own_systems.sandbox.containers.compose import Compose
from polyarch.own_systems.sandbox.containers.container import Container
from polyarch.own_systems.sandbox.containers.held import Activity
from polyarch.runtimes.component import ComponentError

_LOOK = 0.05
_LONGEST_START = 900.0
"""Seconds for which one-off tasks and health checks may delay the start."""
_AFTER_A_FAILURE = 12.0
"""Seconds for which the other services are awaited once one has failed."""
_MORE_PORTS = 0.5
"""Seconds in which a service may open its other declared ports after the first."""
_QUIET_CONNECTED, _QUIET, _ALONE = 0.5, 2.0, 12.0
"""Seconds without computing after which a service that listens on no port counts as a waiting worker: with a
connection, without one, and if its image announces a port."""
_UNUSED_PORT = 10.0
"""The same, for one with a connection that has not opened its declared port, which it may have inherited."""
_BUSY_WORKER = 25.0
"""Seconds after which it counts as a worker although it computes."""
_IDLE = 0.03
"""The share of a core below which it is not computing."""
_HEALTH = 15.0
"""Seconds for which a health check is awaited if no service depends on it."""
_CRASHES = 4
"""Restarts, while no other service is starting, after which a service is given up."""
_FORKING, _LOADING = 0.3, 10.0
"""Seconds in which a server that listens may fork workers or end with them, and in which those may load."""
_STUCK = 3.0
"""Seconds without computing after which a program that listens only on its own localhost is given up."""
_FIRST_SCRIPTS = 1800.0
"""Seconds for which a store may compute before it listens, as it does while it loads a dump."""


def _is_a_store(service: Service) -> bool:
    """Whether it runs a store's server, and not a tool or a script in that store's image."""
    words = [*(service.container.get("entrypoint") or ()), *(service.container.get("command") or ())]
    words = [word for word in words if not word.endswith("docker-entrypoint.sh")]
    runs_the_server = not words or words[0].startswith("-") or product_of("", words) == service.what
    return service.what in STORES and runs_the_server


class Readiness:
    """Watches one start of a container."""

    def __init__(self, container: Container, others: Collection[Container], began: float) -> None:
        """``others``: the containers that start at the same time, and that it may be waiting for."""
        self.container, self.others, self.began = container, others, began
        self.service, first = container.service, container.started
        self.again = first is not None
        self.is_a_store = _is_a_store(self.service)
        self.expected = self.service.ports if first is None else first.ports
        self.health_matters = any(one.service.needs.get(self.service.name) == "healthy" for one in others)
        self.quiet_since = self.measured = self.listening_since = self.working_since = time.monotonic()
        self.computed = 0.0
        self.computed_at = began
        """When it was last seen computing without a port."""
        self.loaded_at: float | None = None
        """Since when it has listened without any worker that loads."""
        self.restarts: int | None = None

    async def wait(self) -> Started:
        """Return when it listens and is healthy, or is a waiting worker, or has completed its task.  After a
        restart it only needs to listen again.  ``ComponentError`` names the obstacle."""
        self.container.starting = True
        try:
            while (started := await self._look()) is None:
                await asyncio.sleep(min(_LOOK + 0.02 * (time.monotonic() - self.began), 0.25))
        finally:
            self.container.starting = False
        self.container.ready_at = time.monotonic()
        return started

    async def _look(self) -> Started | None:
        container, service = self.container, self.service
        found, seen, now = await container.inspect(), await container.activity(), time.monotonic()
        state, progress = found["State"], max([self.began, *(one.ready_at for one in self.others)])
        if self.is_a_store and not self.again:
            progress = max(progress, min(self.computed_at, self.began + _FIRST_SCRIPTS))
        late = now > progress + service.start_seconds
        down = state.get("Restarting") or not state["Running"]
        if down and state["ExitCode"] == 0 and (service.completes or not self.expected):
            return Started(process=container.process, seconds=now - self.began, ports=(), completed=True)
        if down and not state.get("Restarting"):
            raise await container.failure(f"ended with status {state['ExitCode']}")
        if self.restarts is None or any(one.starting for one in self.others):
            self.restarts = found.get("RestartCount", 0)
        if down and (late or found.get("RestartCount", 0) - self.restarts >= _CRASHES):
            raise await container.failure(f"keeps crashing (status {state['ExitCode']})")
        health = "healthy" if self.again else (state.get("Health") or {}).get("Status") or "healthy"
        if health == "unhealthy" and self.health_matters:
            raise await container.unhealthy(state)
        if down or service.completes or not await self._works(found, seen, now):
            self.working_since, self.quiet_since = now, now if down else self.quiet_since
            self.loaded_at = None
            if late and not service.completes and not (health == "starting" and self.health_matters):
                raise await container.not_listening(seen)
            if not (down or seen.ports or service.what or service.completes):
                await self._give_up_if_stuck(seen)
            return None
        if seen.ports and not (self.again or service.what) and await self._is_loading(now):
            return None
        if health == "starting" and (self.health_matters or now < self.working_since + _HEALTH):
            return None
        if health != "healthy":
            container.remarks.append(
                f"{service.place('healthcheck')}: {service.name} runs, but its health check has not succeeded"
            )
        wired = container.member.network == container.process
        return Started(process=container.process, seconds=now - self.began, ports=seen.ports, wired=wired)

    async def _give_up_if_stuck(self, seen: Activity) -> None:
        """An idle program may wait for another service, unless it has done one of these things."""
        if self.measured - self.quiet_since < _STUCK:
            return
        is_waiting = any(one.starting for one in self.others if one.service.name in self.service.needs)
        if self.expected and self.expected[0] in seen.private and not is_waiting:
            raise await self.container.not_listening(seen)
        if await self.container.has_given_up():
            raise await self.container.failure("has crashed, and waits for an edit")

    async def _is_loading(self, now: float) -> bool:
        """gunicorn opens its port before its workers load the application, and ends if they cannot."""
        await self._measure(now)
        is_busy = self.quiet_since == self.measured and now - self.working_since < _LOADING
        if is_busy and await self.container.has_workers():
            self.loaded_at = None
            return True
        if self.loaded_at is None:  # its workers may have just failed, so only a later look decides
            self.loaded_at = time.monotonic()
        return now - self.loaded_at < _FORKING

    async def _measure(self, now: float) -> None:
        if now - self.measured > 0.25:
            computed = await self.container.computed()
            if abs(computed - self.computed) > _IDLE * (now - self.measured):
                self.quiet_since = now
                self.computed_at = now
            self.computed, self.measured = computed, now

    async def _works(self, found: dict[str, Any], seen: Activity, now: float) -> bool:
        """Whether it listens, or waits for work without a port."""
        if seen.ports:
            waited = now - self.listening_since
            if set(self.expected) <= set(seen.ports):
                return True
            return waited > _MORE_PORTS and not self.service.awaits_its_port(seen.ports, waited)
        self.listening_since = now
        await self._measure(now)
        if self.expected and self.container.member.network:
            return (
                seen.connected and not self.service.what and self.measured - self.quiet_since > _UNUSED_PORT
            )
        if self.is_a_store and not self.again:  # unless it has only a Unix socket, it will listen
            return self.measured - self.quiet_since > self.service.start_seconds * 0.75
        announced = found["Config"].get("ExposedPorts") and not seen.datagrams
        quiet = _QUIET_CONNECTED if seen.connected else _ALONE if announced else _QUIET
        return self.again or self.measured - self.quiet_since > quiet or now - self.began > _BUSY_WORKER


async def bring_up(compose: Compose, containers: Sequence[Container], early: Collection[str]) -> str:
    """Have Compose start the ``early`` services, and the others once those listen.  Returns why it failed."""
    words = ("up", "--detach", "--no-recreate", "--no-build", "--pull", "never")
    if first := [one for one in containers if one.service.name in early]:
        if error := await compose.run(*words, *(one.member.key for one in first)):
            return error
        for one in first:
            while not (one.started or one.failed or (await one.activity()).ports):
                await asyncio.sleep(_LOOK)
            if one.failed:
                return f"{one.service.name} has not started"
    return await compose.run(*words, *(one.member.key for one in containers))


async def obstacles_of(starts: Mapping[Container, asyncio.Task[str]], up: asyncio.Task[str]) -> list[str]:
    """Wait for the first starts of these containers, and for Compose.  Once one has failed, the others get
    only a little more time to add their own obstacles."""
    waiting, until, has_failed = {up, *starts.values()}, time.monotonic() + _LONGEST_START, False
    try:
        while waiting and (left := until - time.monotonic()) > 0:
            done, waiting = await asyncio.wait(waiting, timeout=left, return_when=asyncio.FIRST_COMPLETED)
            if not has_failed and any(task.result() for task in done - {up}):
                has_failed, until = True, time.monotonic() + _AFTER_A_FAILURE
    finally:
        for task in (up, *starts.values()):
            task.cancel()
    if has_failed:
        return [task.result() for task in starts.values() if task not in waiting and task.result()]
    if late := [container.service for container, task in starts.items() if task in waiting]:
        return [f"{one.place()}: {one.name} is not ready after {_LONGEST_START:g} s" for one in late]
    return (
        [f"Compose cannot start it ({up.result()}): see compose.txt"] if not waiting and up.result() else []
    )


async def first_start(container: Container, others: Collection[Container]) -> Started:
    """Wait for a container that Compose has started.  One that ends because another service was not ready yet
    gets a second start, since that race is decided by chance."""
    began = time.monotonic()
    try:
        return await Readiness(container, others, began).wait()
    except ComponentError:
        state = (await container.inspect())["State"]
        if state["Running"] or state.get("Restarting") or state.get("Error"):
            raise
        needed = [one for one in others if one.service.name in container.service.needs]
        while any(one.starting for one in needed):
            await asyncio.sleep(0.1)
        if not (slow := [one.service.name for one in needed if one.ready_at > began]):
            raise
    container.failed = False
    container.down.clear()
    container.remarks.append(
        f"{container.service.place('depends_on')}: {container.service.name} ended at its first start, before "
        f"{slow[0]} was ready, and was started again: let it depend on a health check"
    )
    await asyncio.to_thread(container.client.start, container.id)
    return await Readiness(container, others, time.monotonic()).wait()
