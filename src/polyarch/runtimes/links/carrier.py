"""A proxy for the connections between node processes and real components, which can inject network faults.

    python -m polyarch.runtimes.links.carrier SOCKET

It is started only for runs with faults on these links, because it adds about 45 µs to a round trip."""

from __future__ import annotations

import asyncio
import os
import socket
import sys
from collections.abc import Sequence
from functools import partial
from pathlib import Path
from typing import Any

import msgspec

from polyarch.runtimes.component import Entrance, Place
from polyarch.runtimes.links.rules import Rule
from polyarch.runtimes.links.sides import Wire
from polyarch.runtimes.links.wires import Wires
from polyarch.runtimes.supervise.assistant import Assistant, serve
from polyarch.runtimes.supervise.guardian import Janitor
from polyarch.runtimes.supervise.strangers import is_stranger


class Carrier:
    """The session's interface to the proxy process, which is started when it is needed."""

    def __init__(self, janitor: Janitor, folder: Path) -> None:
        """``folder``: created for its sockets."""
        self.folder = folder
        folder.mkdir(mode=0o700)
        self._janitor = janitor
        self._assistant: asyncio.Task[Assistant] | None = None

    async def _ask(self, **order: Any) -> Any:
        if self._assistant is None:
            self._assistant = asyncio.get_running_loop().create_task(self._start())
        return await (await asyncio.shield(self._assistant)).ask(**order)

    async def _start(self) -> Assistant:
        assistant = Assistant()
        await assistant.start(self._janitor, "polyarch.runtimes.links.carrier", self.folder)
        return assistant

    async def lead(self, source: str, target: str, there: Place, here: Place = 0) -> Place:
        """The address at which one process now reaches another one that listens ``there``: ``here`` or, if
        that is 0, a free port."""
        answer: Place = await self._ask(source=source, target=target, there=there, here=here)
        return answer

    async def entrance(self, source: str, target: str, there: Entrance) -> Entrance:
        """The address at which the process ``source`` now reaches the component ``target``, whose own
        entrance is ``there``."""
        return await there.through(partial(self.lead, source, target), self.folder / f"{source}.{target}")

    async def disturb(self, rules: Sequence[Any]) -> None:
        """Replace the fault rules (``runtimes.base.Rule``).  TCP never duplicates or reorders data."""
        if self._assistant is not None:
            await self._ask(rules=msgspec.to_builtins(rules))

    async def exchanges(self) -> list[list[Any]]:
        """The exchanges since the last call, as ``Wires.exchanges``."""
        found: list[list[Any]] = await self._ask(exchanges=True) if self._assistant is not None else []
        for one in found:
            one[3], one[8] = one[3].encode("latin-1"), one[8].encode("latin-1")
        return found


async def obey(wires: Wires, **order: Any) -> Any:
    """Execute an order of the session."""
    if "rules" in order:
        return wires.disturb(msgspec.convert(order["rules"], list[Rule]))
    if "exchanges" in order:
        answer = wires.exchanges()
        for one in answer:
            one[3:9:5] = one[3].decode("latin-1"), one[8].decode("latin-1")
        return answer
    return _lead(wires, **order)


def _lead(wires: Wires, source: str, target: str, there: Place, here: Place) -> Place:
    def connect(_: str) -> tuple[str, socket.socket, Any]:
        sock = _socket(there)
        sock.setblocking(False)
        return target, sock, _address(there)

    listener = _socket(here)
    listener.bind(_address(here))
    listener.listen(1024)
    found = listener.getsockname()

    def come(address: Any) -> str | None:
        return None if isinstance(here, int) and is_stranger(found, address) else source

    wires.listen(listener, Wire(there if isinstance(there, int) else 0, connect), come)
    return here or int(found[1])


def _socket(place: Place) -> socket.socket:
    return socket.socket(socket.AF_UNIX if isinstance(place, str) else socket.AF_INET)


def _address(place: Place) -> Any:
    return place if isinstance(place, str) else ("127.0.0.1", place)


if __name__ == "__main__":
    import uvloop

    os.umask(0o077)

    async def main() -> None:
        """Execute the session's orders until it has ended."""
        await serve(sys.argv[1], partial(obey, Wires()))

    uvloop.run(main())
