"""A user's own system on several machines: a laboratory on each, which together act as one.

Every laboratory knows all processes, starts its own, and mirrors the state of the others.  A connection
takes the wire of the caller's laboratory, which applies the faults and records the exchanges, and then the
tunnels.  The clients have a laboratory without processes, so they reach the replicas on any machine.
"""

from __future__ import annotations

import asyncio
import contextlib
import signal
from collections import ChainMap
from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import Any, TypeVar

import msgspec

from polyarch.own_systems.description.model import Description
from polyarch.own_systems.description.outside import OutsideHost
from polyarch.own_systems.instruments.messages import Ended, Started, State, Usage
from polyarch.own_systems.sandbox.local.client import Lab
from polyarch.runtimes.base import SessionError
from polyarch.runtimes.cluster.code import fingerprints
from polyarch.runtimes.cluster.machines import RemoteMachine, Station
from polyarch.runtimes.component import ComponentError
from polyarch.runtimes.links.call_faults import Orders, Seen
from polyarch.runtimes.links.ledger import Exchange
from polyarch.runtimes.links.rules import Rule
from polyarch.runtimes.local.machine import Machine

T = TypeVar("T")
_SEPARATE = "Services on different machines do not see each other's writes to the project's folder."


def inseparable(description: Description) -> dict[str, str]:
    """For each service whose processes must share a machine, the name of its group.  A group shares a named
    volume, or is a whole system of functions, which only their own laboratory can start on demand."""
    services = description.services
    if any(service.idle for service in services):
        return {service.name: "functions" for service in services}
    groups: dict[str, str] = {}
    for volume in sorted({v.name for service in services for v in service.volumes if v.name}):
        users = [s.name for s in services if any(v.name == volume for v in s.volumes)]
        joined = {groups.get(name) for name in users}
        users += [name for name, group in groups.items() if group in joined]
        groups |= dict.fromkeys(users, volume)
    return groups


class RemoteLab(Lab):
    """The laboratory of another machine.  Its methods raise ``ConnectionError`` if that is lost."""

    def __init__(self, machine: RemoteMachine) -> None:
        super().__init__()
        self._machine = machine

    async def ask(self, do: str, **arguments: Any) -> Any:
        return await self._machine.ask("lab", (do, arguments))

    async def used(self) -> dict[str, Usage]:
        return msgspec.convert(await self.ask("used"), dict[str, Usage])


class Labs(Lab):
    """The laboratories of all machines.  The processes of a lost machine stay down."""

    has_operations = False

    def __init__(self, home: Station, on: Mapping[str, RemoteMachine]) -> None:
        """``on``: the machine of each process."""
        super().__init__()
        self._home, self._on = home, on
        self._labs: dict[Machine, Lab] = {}
        self._folders: dict[Machine, str] = {}
        self._turns = {machine: asyncio.Lock() for machine in on.values()}
        self._followers: list[asyncio.Task[None]] = []
        self._started: dict[str, Started] = {}

    async def begin(self, description: Description) -> Lab:
        """Open the laboratories; ``ComponentError`` if a machine lacks the project's files."""
        self.description = description
        home, files, limits = self._home, fingerprints(description.root), []

        async def opened(machine: RemoteMachine) -> None:
            try:
                self._folders[machine], said = await machine.ask("open_lab", (description, files))
            except ConnectionError:
                raise ComponentError(f"the machine {machine.host} was lost") from None
            self._labs[machine] = RemoteLab(machine)
            limits.extend(said)

        await asyncio.gather(*map(opened, self._turns))
        if len(self._labs) > 1:
            lab = self._labs[home] = await Lab.open(home.janitor, home.folder / "laboratory", description)
            self._folders[home] = str(lab.folder)
            self._followers = [asyncio.create_task(self._follow(machine)) for machine in self._turns]
            limits.append(_SEPARATE)
        self.limits = tuple(dict.fromkeys(limits))
        return self

    # -- mirrors ------------------------------------------------------------------------------------------

    async def _follow(self, machine: RemoteMachine) -> None:
        """Keep the mirrors of a machine's processes up to date, until it is lost or the run ends."""
        with contextlib.suppress(ComponentError):
            with contextlib.suppress(ConnectionError):
                while True:
                    await self._labs[machine].ask("changed")
                    await self._mirror(machine)
            await self._mirror(machine)

    async def _mirror(self, machine: RemoteMachine) -> None:
        """Tell the other laboratories the current state of a machine's processes."""
        async with self._turns[machine]:
            try:
                states = msgspec.convert(await self._labs[machine].ask("states"), dict[str, State])
            except ConnectionError:
                states = {name: State(failed=True) for name, on in self._on.items() if on is machine}
            others = [other for other in self._labs if other is not machine]
            await asyncio.gather(*(self._tell(other, machine, states) for other in others))

    async def _tell(self, other: Machine, about: Machine, states: dict[str, State]) -> None:
        with contextlib.suppress(ConnectionError, SessionError):  # the other machine is lost
            for name in (name for state in states.values() for name in state.sockets.values()):
                there, here = (f"{self._folders[machine]}/{name}" for machine in (about, other))
                await other.lead(about.name, there, here)
            await self._labs[other].ask("mirror", states=states)

    # -- as one laboratory --------------------------------------------------------------------------------

    async def start(self, process: str) -> Started:
        machine = self._on[process]
        with contextlib.suppress(ConnectionError):
            self._started[process] = await self._labs[machine].start(process)
        if process not in self._started:
            raise ComponentError(f"the machine {machine.host} was lost")
        await self._mirror(machine)
        return self._started[process]

    async def kill(self, process: str, signum: int = signal.SIGKILL) -> None:
        with contextlib.suppress(ConnectionError):
            await self._labs[self._on[process]].kill(process, signum)
        await self._mirror(self._on[process])

    async def ports(self, process: str) -> tuple[int, ...]:
        with contextlib.suppress(ConnectionError):
            return await self._labs[self._on[process]].ports(process)
        return ()

    async def door(self, service: str, port: int | None = None, *, tcp: int | None = None) -> str | int:
        if self._home in self._labs:
            return await self._labs[self._home].door(service, port, tcp=tcp)
        ((machine, lab),) = self._labs.items()
        here = str(self._home.folder / "door") if tcp is None else tcp
        return await self._home.lead(machine.name, await lab.door(service, port), here)

    async def _each(self, ask: Callable[[Lab], Awaitable[T]]) -> dict[Machine, T]:
        """The answers of the laboratories that are not lost."""
        found = {}
        for machine, lab in self._labs.items():
            with contextlib.suppress(ConnectionError):
                found[machine] = await ask(lab)
        return found

    async def disturb(self, rules: Sequence[Rule]) -> None:
        await self._each(lambda lab: lab.disturb(rules))

    async def calls(self, step: str, orders: Orders | None = None) -> Seen:
        raise ValueError("single calls cannot be broken on a cluster: use --on local or --on docker")

    async def exchanges(self) -> list[Exchange]:
        """Their times are converted to the session's clock, and their connections get distinct numbers."""
        found = []
        for machine, those in (await self._each(Lab.exchanges)).items():
            ahead, number = machine.clock * 1e-9, list(self._labs).index(machine)
            for one in those:
                start, end = one.start - ahead, one.end and one.end - ahead
                one = msgspec.structs.replace(one, abandoned=one.abandoned and one.abandoned - ahead)
                connection = one.connection * len(self._labs) + number
                found.append(msgspec.structs.replace(one, start=start, end=end, connection=connection))
        return sorted(found, key=lambda one: one.start)

    async def figures(self) -> dict[str, Any]:
        return dict(ChainMap(*(await self._each(Lab.figures)).values()))

    async def used(self) -> dict[str, Usage]:
        return dict(ChainMap(*(await self._each(lambda lab: lab.used())).values()))

    async def outside_hosts(self) -> list[OutsideHost]:
        return [one for those in (await self._each(Lab.outside_hosts)).values() for one in those]

    async def ended(self) -> list[Ended]:
        return [one for those in (await self._each(Lab.ended)).values() for one in those]

    def first(self, process: str) -> None:
        """No process runs here: each machine measures its own."""
