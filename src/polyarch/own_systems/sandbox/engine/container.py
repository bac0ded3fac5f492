"""One container of a service, with its holder: its state, its readiness, its end, and its log."""

from __future__ import annotations

import asyncio
import contextlib
import io
import ipaddress
import re
import tarfile
import time
from pathlib import Path
from typing import Any

import msgspec

from polyarch.components.base import ComponentError
from polyarch.own_systems.logs import cause_in
from polyarch.own_systems.sandbox.engine.derive import Member
from polyarch.own_systems.sandbox.engine.held import Activity, Attachment
from polyarch.own_systems.sandbox.engine.hub_client import HubClient
from polyarch.own_systems.sandbox.messages import Started

__all__ = ["Container"]

_LOOK = 0.05
_MORE_PORTS = 0.5
"""Seconds in which a service may open its other declared ports after the first."""
_QUIET_CONNECTED, _QUIET, _ALONE = 0.5, 2.0, 12.0
"""Seconds without computing after which a service that listens on no port counts as a waiting worker: with a
connection, without one, and if its image announces a port."""
_IDLE = 0.03
"""The share of a core below which it is not computing."""
_CRASHES = 5
"""Restarts in a row after which a service is given up."""
_LOG_FILE = re.compile(r"\.(log|err|out|txt)$|/logs?/")
_MOST_FILES, _MOST_BYTES, _MOST_LINES = 20, 1 << 20, 20_000


class Container:
    """A process of the user's system on the engine."""

    id = ""
    holder = ""
    """The id of the holder whose network it joins."""
    started: Started | None = None
    """What its first start has shown."""

    def __init__(self, member: Member, client: Any, hub: HubClient) -> None:
        self.member, self.client, self.hub = member, client, hub
        self.process, self.service = member.process, member.service
        self.paused = False
        self.killed = False
        """Whether Polyarch has killed it and the engine has not reported its end yet."""
        self.down = asyncio.Event()
        """Set while it is dead for good."""
        self.failed = False
        self.was_asked = False
        """Whether the session has asked for its first start, which Compose has performed."""

    @property
    def is_task(self) -> bool:
        """Whether it has done its work and ended, as a migration does."""
        return self.started is not None and self.started.completed

    async def inspect(self) -> dict[str, Any]:
        """The engine's data about it."""
        found: dict[str, Any] = await asyncio.to_thread(self.client.inspect_container, self.id)
        return found

    async def open_network(self) -> None:
        """Start its holder, and have the hub take over the network."""
        await asyncio.to_thread(self.client.start, self.holder)
        found = await asyncio.to_thread(self.client.inspect_container, self.holder)
        interfaces = [
            ipaddress.ip_interface(f"{one[address]}/{one[bits]}")
            for address, bits in (("IPAddress", "IPPrefixLen"), ("GlobalIPv6Address", "GlobalIPv6PrefixLen"))
            for one in found["NetworkSettings"]["Networks"].values()
            if one.get(address)
        ]
        gateways = []
        for name in found["NetworkSettings"]["Networks"]:
            for pool in (await asyncio.to_thread(self.client.inspect_network, name))["IPAM"]["Config"]:
                first = ipaddress.ip_network(pool.get("IPRange") or pool["Subnet"])
                gateways.append((pool.get("Gateway") or str(first[1])).partition("/")[0])
        attachment = Attachment(
            addresses=tuple(str(one.ip) for one in interfaces),
            subnets=tuple(str(one.network) for one in interfaces),
            gateways=tuple(gateways),
        )
        await self.hub.ask(
            "adopt", process=self.member.network, attachment=attachment, patience=self.service.patience
        )

    async def close_network(self) -> None:
        """End its holder, so that its name and its address disappear."""
        await self.hub.ask("release", process=self.member.network)
        await asyncio.to_thread(self.client.wait, self.holder)

    async def activity(self) -> Activity:
        """What its sockets show now."""
        return msgspec.convert(await self.hub.ask("activity", process=self.member.network), Activity)

    async def until_ready(self, began: float) -> Started:
        """Wait until it listens and is healthy, or is a waiting worker, or has completed its task.  After a
        restart it only needs to listen again.  ``ComponentError`` names the obstacle."""
        service, again = self.service, self.started is not None
        expected = self.started.ports if self.started is not None else service.ports
        first = quiet_since = measured = now = time.monotonic()
        deadline, computed, seen = now + service.start_seconds, 0.0, Activity()
        crashes = None
        while True:
            found, seen, now = await self.inspect(), await self.activity(), time.monotonic()
            state = found["State"]
            crashes = found.get("RestartCount", 0) if crashes is None else crashes
            if not state["Running"] and not state.get("Restarting"):
                if state["ExitCode"] == 0 and (service.completes or not expected):
                    return Started(process=self.process, seconds=now - began, ports=(), completed=True)
                raise await self.failure(f"ended with status {state['ExitCode']}")
            if found.get("RestartCount", 0) - crashes >= _CRASHES:
                raise await self.failure(f"crashes again and again (status {state['ExitCode']})")
            health = "healthy" if again else (state.get("Health") or {}).get("Status") or "healthy"
            if health == "unhealthy":
                raise await self.unhealthy(state)
            if now - measured > 0.25:
                used = (await self.hub.ask("used", containers={"": self.id})).get("", {}).get("cpu_s", 0.0)
                busy = state.get("Restarting") or abs(used - computed) > _IDLE * (now - measured)
                quiet_since, computed, measured = now if busy else quiet_since, used, now
            first = first if seen.ports else now
            listens = bool(seen.ports) and (set(expected) <= set(seen.ports) or now - first > _MORE_PORTS)
            announced = found["Config"].get("ExposedPorts") and not again and not seen.datagrams
            quiet = _QUIET_CONNECTED if seen.connected else _ALONE if announced else _QUIET
            waits = not (expected and self.member.network) and (
                again or min(measured, now) - quiet_since > quiet or now - began > 2 * _ALONE
            )
            if (
                (listens or waits)
                and health == "healthy"
                and not service.completes
                and not state.get("Restarting")
            ):
                return Started(
                    process=self.process, seconds=now - began, ports=seen.ports,
                    wired=self.member.network == self.process,
                )  # fmt: skip
            if now > deadline and health != "starting" and not service.completes:
                raise await self.not_listening(seen)
            await asyncio.sleep(min(_LOOK + 0.02 * (now - began), 0.25))

    # -- failures -----------------------------------------------------------------------------------------

    async def cause(self) -> str:
        """The line of its log that most likely explains its end."""
        log = await asyncio.to_thread(self.client.logs, self.id, tail=100)
        return cause_in(log.decode(errors="replace"))[:300] or "it printed nothing"

    async def failure(self, what: str) -> ComponentError:
        """The obstacle of a container that has ended."""
        self.failed = True
        state = (await self.inspect())["State"]
        cause = "it ran out of memory" if state.get("OOMKilled") else state.get("Error") or await self.cause()
        return ComponentError(
            f"{self.service.place()}: {self.service.name} {what} ({cause}): see {self.process}.log"
        )

    async def unhealthy(self, state: dict[str, Any]) -> ComponentError:
        """The obstacle of a container whose health check fails."""
        self.failed = True
        output = cause_in((state["Health"].get("Log") or [{}])[-1].get("Output", ""))[:200]
        return ComponentError(
            f"{self.service.place('healthcheck')}: {self.service.name} is unhealthy "
            f"({output or 'the check fails and prints nothing'}): see {self.process}.log"
        )

    async def not_listening(self, seen: Activity) -> ComponentError:
        """The obstacle of a container that declares ports and opens none."""
        self.failed = True
        service = self.service
        place = service.place("ports" if service.published else "expose")
        if seen.private:
            return ComponentError(
                f"{place}: {service.name} listens on port {seen.private[0]} of its own localhost only, which "
                "nothing else can reach: make it listen on 0.0.0.0"
            )
        return ComponentError(
            f"{place}: {service.name} listens on no port after {service.start_seconds:g} s "
            f"({await self.cause()}): see {self.process}.log"
        )

    def keep_log(self, folder: Path) -> None:
        """Save its log; if it has failed, also the log files that it wrote."""
        with contextlib.suppress(OSError):
            (folder / f"{self.process}.log").write_bytes(self.client.logs(self.id, tail=_MOST_LINES))
            changed = (self.client.diff(self.id) or ()) if self.failed else ()
            for path in [one["Path"] for one in changed if _LOG_FILE.search(one["Path"])][:_MOST_FILES]:
                self._keep_file(path, folder / f"{self.process}-files")

    def _keep_file(self, path: str, folder: Path) -> None:
        with contextlib.suppress(OSError, tarfile.TarError):
            chunks, found = self.client.get_archive(self.id, path)
            if found["size"] > _MOST_BYTES or found["mode"] >> 24:  # the high bits mark folders and links
                return
            with tarfile.open(fileobj=io.BytesIO(b"".join(chunks))) as archive:
                if (content := archive.extractfile(archive.getmembers()[0])) is not None:
                    folder.mkdir(exist_ok=True)
                    (folder / path.strip("/").replace("/", "_")).write_bytes(content.read())
