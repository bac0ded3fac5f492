"""Commands to the process that runs a sandbox's wires: frames on a stream, each answered by its number."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Sequence
from typing import Any

import msgspec

from polyarch.own_systems.description.outside import MAIL_PORTS, OutsideHost
from polyarch.own_systems.instruments.clock.keeper import Reading
from polyarch.own_systems.products.catalogue.rabbitmq.amqp import names_in
from polyarch.runtimes.component import ComponentError
from polyarch.runtimes.links.call_faults import Orders, Seen
from polyarch.runtimes.links.ledger import Exchange, told
from polyarch.runtimes.links.protocols.http import request_name
from polyarch.runtimes.links.rules import Rule


async def receive(reader: asyncio.StreamReader) -> bytes:
    """The next frame; IncompleteReadError at the end of the stream."""
    return await reader.readexactly(int.from_bytes(await reader.readexactly(4)))


def send(writer: Any, frame: bytes) -> None:
    """Write a frame."""
    writer.write(len(frame).to_bytes(4) + frame)


async def obey(server: object, command: dict[str, Any], writer: asyncio.StreamWriter) -> None:
    """Execute a command with the ``do_`` method of its name, and answer it."""
    number, do = command.pop("id"), command.pop("do")
    try:
        answer = {"id": number, "result": await getattr(server, f"do_{do}")(**command)}
    except (ComponentError, OSError) as error:
        answer = {"id": number, "error": str(error)}
    except Exception as error:  # a bug, but without an answer the run would wait for ever
        send(writer, msgspec.msgpack.encode({"id": number, "error": f"{do} failed in Polyarch: {error!r}"}))
        raise
    send(writer, msgspec.msgpack.encode(answer))


def _without_secrets(exchange: Exchange, mail_servers: set[tuple[str, int]]) -> str:
    """The words of a call to an outside host.  A webhook has its token in its path, and a login of SMTP can
    look like any command.  ``mail_servers``: the hosts and ports that have been greeted; it adds to them."""
    verb, _, target = exchange.what.partition(" ")
    if verb in ("EHLO", "HELO"):
        mail_servers.add((exchange.target, exchange.port))
    if exchange.port in MAIL_PORTS or (exchange.target, exchange.port) in mail_servers:
        return exchange.what if verb in ("EHLO", "AUTH", "MAIL", "RCPT", "DATA", "QUIT") else "SMTP"
    return request_name(verb, target) if target.startswith("/") else exchange.what


class Commander:
    """The side that sends commands."""

    _writer: Any
    _listening: asyncio.Task[None]

    def __init__(self) -> None:
        self._waiting: dict[int, asyncio.Future[Any]] = {}
        self._asked = 0
        self.queues: set[str] = set()
        """The virtual hosts and queues that clients of AMQP have named."""
        self._mail_servers: set[tuple[str, int]] = set()
        self._speaks: dict[int, str] = {}
        """By connection: its protocol, if that is not plain HTTP."""

    def _why_ended(self) -> str:
        """The error after the other side has ended."""
        raise NotImplementedError

    def _heard(self, message: list[Any]) -> None:
        """Handle a frame that answers no command."""

    async def disturb(self, rules: Sequence[Rule]) -> None:
        """Replace all rules in force."""
        await self.ask("disturb", rules=msgspec.to_builtins(rules))

    async def calls(self, step: str, orders: Orders | None = None) -> Seen:
        """Watch single calls, and strike them (``Wires.calls``)."""
        return msgspec.convert(await self.ask("calls", step=step, orders=orders), Seen)

    async def exchanges(self) -> list[Exchange]:
        """The exchanges on the wires since the last call."""
        found = []
        for recorded in await self.ask("exchanges"):
            exchange = told(recorded)
            if not exchange.target[-1:].isdigit() and "." in exchange.target:
                exchange = msgspec.structs.replace(
                    exchange, what=_without_secrets(exchange, self._mail_servers)
                )
            self.queues |= names_in(recorded[3])
            if exchange.protocol or exchange.status == 101:
                self._speaks[exchange.connection] = exchange.protocol or "WebSocket"
            elif speaks := self._speaks.get(
                exchange.connection
            ):  # only the beginning of the connection shows this
                shared = "" if speaks == "WebSocket" else speaks
                exchange = msgspec.structs.replace(exchange, what=f"{speaks} message", protocol=shared)
            found.append(exchange)
        return found

    async def outside_hosts(self) -> list[OutsideHost]:
        """The hosts outside the run that its processes have asked for."""
        return msgspec.convert(await self.ask("outside_hosts"), list[OutsideHost])

    async def seal(self) -> None:
        """Let nothing more reach the hosts under ``outside``, on open connections too."""
        await self.ask("seal")

    async def unseal(self, processes: Sequence[str]) -> None:
        """Let these processes reach the hosts under ``outside``, until they end or the next ``seal``."""
        await self.ask("unseal", processes=processes)

    async def mail_to(self, address: str) -> str:
        """The text of the latest mail that a stand-in has got for an address; empty if there is none."""
        return str(await self.ask("mail_to", address=address))

    async def mark_stand_ins(self) -> int:
        """Save the idempotency keys and the objects of the stand-ins."""
        return int(await self.ask("mark_stand_ins"))

    async def rewind_stand_ins(self, mark: int) -> None:
        """Put the stand-ins back to any mark.  The wires keep the calls that they have seen."""
        await self.ask("rewind_stand_ins", mark=mark)

    async def disturb_host(self, host: str, fault: str) -> None:
        """Set the ``StandIn.fault`` of an outside host; an empty one repairs it."""
        await self.ask("disturb_host", host=host, fault=fault)

    async def is_quiet(self) -> bool:
        """See ``Operations.is_quiet``."""
        return bool(await self.ask("is_quiet"))

    async def clock(self, order: str, *arguments: object) -> Reading:
        """See ``Operations.clock``."""
        return msgspec.convert(await self.ask("clock", order=order, arguments=arguments), Reading)

    async def spent(self) -> float:
        """Core seconds used for forwarding so far."""
        return float(await self.ask("spent"))

    async def ask(self, do: str, **arguments: Any) -> Any:
        """Execute a command: one of the other side's ``do_`` methods."""
        if self._listening.done():
            raise ComponentError(self._why_ended())
        self._asked += 1
        answer = self._waiting[self._asked] = asyncio.get_running_loop().create_future()
        send(self._writer, msgspec.msgpack.encode({"id": self._asked, "do": do, **arguments}))
        return await answer

    async def _listen(self, reader: asyncio.StreamReader) -> None:
        with contextlib.suppress(asyncio.IncompleteReadError, ConnectionError):
            while True:
                answer = msgspec.msgpack.decode(await receive(reader))
                if isinstance(answer, list):
                    self._heard(answer)
                    continue
                waiting = self._waiting.pop(answer["id"])
                if waiting.done():  # the caller may have been cancelled
                    continue
                if "error" in answer:
                    waiting.set_exception(ComponentError(answer["error"]))
                else:
                    waiting.set_result(answer["result"])
        for waiting in self._waiting.values():
            if not waiting.done():
                waiting.set_exception(ComponentError(self._why_ended()))
