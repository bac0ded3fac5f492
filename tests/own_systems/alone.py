"""A program that opens a laboratory with one service, tells where, and waits: for tests that end it."""

from __future__ import annotations

import asyncio
import sys
from pathlib import Path

from polyarch.own_systems.description.model import Description, Service
from polyarch.own_systems.sandbox.local.client import Lab
from polyarch.runtimes.supervise.guardian import Janitor


async def main(seconds: float, *mode: str) -> None:
    server = Path(__file__).with_name("server.py")
    command = (sys.executable, "-S", str(server), "0.0.0.0", "80")
    service = Service(
        name="web", command=command, folder=str(server.parent), environment={"NAME": "web"}, ports=(80,)
    )
    system = Description(name="t", file="compose.yaml", root=str(server.parent), services=(service,))
    async with await Janitor.start() as janitor:
        lab = await Lab.open(janitor, janitor.folder / "own", system, *mode)
        await lab.start("web-0")
        used = await lab.used()
        print(janitor.folder, await lab.door("web"), lab.mode, *used["web-0"].pids, flush=True)
        await asyncio.sleep(seconds)


asyncio.run(main(float(sys.argv[1]), *sys.argv[2:]))
