"""One container of a service, with its holder: its state, its end, and its log."""

from __future__ import annotations

import asyncio
import contextlib
import io
import ipaddress
import re
import tarfile
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import msgspec

from polyarch.own_systems.description.logs import cause_in, has_given_up
from polyarch.own_systems.description.model import Inspection, Service, Volume
from polyarch.own_systems.instruments.clock.services import IN_A_CONTAINER
from polyarch.own_systems.instruments.messages import Started
from polyarch.own_systems.products.configuration import files_named_by
from polyarch.own_systems.sandbox.containers import streams
from polyarch.own_systems.sandbox.containers.derive import Member
from polyarch.own_systems.sandbox.containers.held import Activity, Attachment
from polyarch.own_systems.sandbox.containers.hub_client import HubClient
from polyarch.runtimes.component import ComponentError

_LOG_FILE = re.compile(r"\.(log|err|out|txt)$|/logs?/")
_MOST_FILES, _MOST_BYTES, _MOST_LINES = 20, 1 << 20, 20_000


def _words(given: list[str] | str | None) -> list[str]:
    return [given] if isinstance(given, str) else given or []


def _inspection(found: dict[str, Any], service: Service) -> Inspection:
    mounts = dict.fromkeys(found["HostConfig"].get("Tmpfs") or (), False)
    for mount in found.get("Mounts") or ():
        is_anonymous = re.fullmatch("[0-9a-f]{64}", mount.get("Name") or "")
        mounts[mount["Destination"]] = mount["Type"] != "tmpfs" and not is_anonymous
    mounts.pop(IN_A_CONTAINER, None)
    return Inspection(
        entrypoint=tuple(_words(found["Config"].get("Entrypoint"))),
        command=tuple(_words(found["Config"].get("Cmd"))),
        inherits_command=not service.container.get("command"),
        mounts=mounts,
    )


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
        self.starting = False
        self.ready_at = 0.0
        """When it last became ready, by the monotonic clock."""
        self.failed = False
        self.remarks: list[str] = []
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

    async def as_started(self) -> Service:
        """Its service with the command and variables of its image, and the files in it that those name."""
        config = (found := await self.inspect())["Config"]
        service = msgspec.structs.replace(
            self.service,
            command=(*_words(config.get("Entrypoint")), *_words(config.get("Cmd"))),
            environment=dict(line.partition("=")[::2] for line in config.get("Env") or ()),
            folder=config.get("WorkingDir") or "/",
            inspection=_inspection(found, self.service),
        )
        tried: list[str] = []
        while len(tried) < _MOST_FILES and (new := [p for p in files_named_by(service) if p not in tried]):
            tried.append(new[0])
            if content := await asyncio.to_thread(self.read, str(Path(service.folder, new[0]))):
                file = Volume(source="", target=new[0], content=content.decode("utf-8-sig", errors="replace"))
                service = msgspec.structs.replace(service, volumes=(*service.volumes, file))
        return service

    async def execute(self, command: Sequence[str], log: str) -> int:
        """Run a command in it, and return the exit status."""
        made = await asyncio.to_thread(self.client.exec_create, self.id, list(command))
        output = await asyncio.to_thread(self.client.exec_start, made, stream=True)
        with contextlib.closing(output), open(log, "ab", buffering=0) as file:
            await asyncio.to_thread(file.writelines, output)
        streams.close(output)
        while (found := await asyncio.to_thread(self.client.exec_inspect, made))["Running"]:
            await asyncio.sleep(0.1)
        return int(found["ExitCode"])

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
        self.hub.names |= {str(one.ip): self.service.name for one in interfaces}
        attachment = Attachment(
            addresses=tuple(str(one.ip) for one in interfaces),
            subnets=tuple(str(one.network) for one in interfaces),
            gateways=tuple(gateways),
            direct=self.service.direct,
        )
        await self.hub.started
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

    async def computed(self) -> float:
        """The core seconds that it has used; 0 if that is unknown."""
        return float((await self.hub.ask("used", containers={"": self.id})).get("", {}).get("cpu_s", 0.0))

    async def has_workers(self) -> bool:
        """Whether some of its processes are forks of another."""
        with contextlib.suppress(OSError):  # it has just ended
            rows = (await asyncio.to_thread(self.client.top, self.id))["Processes"] or ()
            return len({row[-1] for row in rows}) < len(rows) or any("worker" in row[-1] for row in rows)
        return False

    # -- failures -----------------------------------------------------------------------------------------

    async def cause(self) -> str:
        """The line of its log that most likely explains its end."""
        log = await asyncio.to_thread(self.client.logs, self.id, tail=5000)
        names = self.hub.names
        line = re.sub(
            r"\b\d+(?:\.\d+){3}\b",
            lambda found: names.get(found[0], found[0]),
            cause_in(log.decode(errors="replace")),
        )
        return line[:300] or "it printed nothing"

    async def has_given_up(self) -> bool:
        """Whether only a file watcher is left of it."""
        log = await asyncio.to_thread(self.client.logs, self.id, tail=5)
        return has_given_up(log.decode(errors="replace"))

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
        if (content := self.read(path)) is not None:
            folder.mkdir(exist_ok=True)
            (folder / path.strip("/").replace("/", "_")).write_bytes(content)

    def read(self, path: str) -> bytes | None:
        """A small file in it; None for anything else."""
        with contextlib.suppress(OSError, tarfile.TarError):
            chunks, found = self.client.get_archive(self.id, path)
            with contextlib.closing(chunks):  # the engine locks the container while it sends
                first = next(chunks, b"")
                if found["size"] > _MOST_BYTES or found["mode"] >> 24:  # the high bits mark folders and links
                    return None
                with tarfile.open(fileobj=io.BytesIO(first + b"".join(chunks))) as archive:
                    if (content := archive.extractfile(archive.getmembers()[0])) is not None:
                        return content.read()
        return None
