"""A standby of any product.

Polyarch's own runs beside the primary, in its container.  There it finds the same version, extensions and
locales, and the user need not install anything."""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import secrets
from collections.abc import AsyncIterator, Sequence

from polyarch.own_systems.description.logs import cause_in
from polyarch.own_systems.products.attachments.database import PATIENCE, Database, Unavailable
from polyarch.runtimes.component import ComponentError

PORT, ACCOUNT = 29432, "polyarch_standby"
_COPYING = 300.0
"""Seconds for copying the primary's data."""
_AS_THE_OWNER = """data=$1 folder=$2 script=$3; shift 3
mkdir -m 700 "$folder" && cd "$folder" || exit
owner=$(stat -Lc %U "$data")
if test "$(id -u)" != 0 || test "$owner" = root; then exec sh -ec "$script" sh "$@"; fi
chown "$owner" .
for become in gosu su-exec; do
    if command -v $become >/dev/null; then exec $become "$owner" sh -ec "$script" sh "$@"; fi
done
exec su -s /bin/sh -c "set -e; PATH='$PATH'; $script" -- "$owner" sh "$@"
"""
"""Runs a script in a new folder.  An engine starts it as root, which the servers refuse."""


class Standby:
    """A server that repeats the writes of a primary."""

    stop_signal = "KILL"

    def __init__(self, primary: Database, own: Database | None = None) -> None:
        """``own``: the project's standby, if it has one."""
        self.primary, self.is_ours = primary, own is None
        self.server = own or dataclasses.replace(primary, port=PORT)
        self.folder = f"/tmp/polyarch-standby-{secrets.token_hex(4)}"
        self.password = secrets.token_hex(12) + "aA-1"  # the end satisfies password policies
        """That of ``ACCOUNT``."""
        self._running: asyncio.Task[int] | None = None

    @staticmethod
    async def follows(server: Database) -> bool:
        """Whether a server of this product is a standby."""
        raise NotImplementedError

    async def create(self) -> None:
        """Copy the primary, and follow it."""
        raise NotImplementedError

    async def hold(self) -> None:
        """Apply no further write."""
        raise NotImplementedError

    async def catch_up(self) -> None:
        """Apply all that the primary has committed, and go on following it."""
        raise NotImplementedError

    async def promote(self) -> None:
        """Stop following, apply what has arrived, and accept writes."""
        raise NotImplementedError

    async def missed(self) -> int:
        """After its promotion: the number of the primary's committed transactions that it lacks."""
        raise NotImplementedError

    async def allow_writes_on_the_primary(self, is_allowed: bool) -> None:
        """Use the product's own setting, which affects open sessions too, and which some can override."""
        raise NotImplementedError

    async def exempt_accounts(self) -> list[str]:
        """The accounts that are connected to the primary, and whose privileges ignore that setting."""
        return []

    @contextlib.asynccontextmanager
    async def attached(self) -> AsyncIterator[Standby]:
        """It has caught up at the beginning.  At the end it is removed, or follows again."""
        try:
            if self.is_ours:
                await self.create()
            await self.catch_up()
            yield self
        finally:
            with contextlib.suppress(ComponentError):
                await (self._remove() if self.is_ours else self.catch_up())

    async def launch(self, data: str, script: str, arguments: Sequence[str]) -> None:
        """Run a script as the owner of the primary's ``data``, and wait until its server answers.  The script
        writes that server's process id into the file ``pid``."""
        self._running = asyncio.create_task(
            self._execute(_AS_THE_OWNER, data, self.folder, script, *arguments)
        )
        self.primary.janitor.before_stop.append(self._stop)  # an engine's sandbox would wait for the script
        loop = asyncio.get_running_loop()
        deadline = loop.time() + _COPYING
        while not self._running.done() and loop.time() < deadline:
            if PORT in await self.primary.sandbox.ports(self.primary.process):
                deadline = min(deadline, loop.time() + PATIENCE)
                with contextlib.suppress(Unavailable):
                    await self.server.fetch("SELECT 1")
                    return
            await asyncio.sleep(0.1)
        if self._running.done():
            self._running.result()
        said = cause_in(self.primary.log("standby").read_text(errors="replace")) or "it printed nothing"
        raise Unavailable(f"a standby of {self.primary.service.name} does not start: {said}")

    def stuck(self) -> Unavailable:
        """The error if it does not catch up."""
        log = self.primary.log("standby") if self.is_ours else self.server.log("0")
        return Unavailable(f"the standby of {self.primary.service.name} does not catch up: see {log}")

    async def _execute(self, script: str, *arguments: str) -> int:
        primary, command = self.primary, ["/bin/sh", "-c", script, "sh", *arguments]
        return await primary.operations.execute(primary.process, command, str(primary.log("standby")))

    async def _stop(self) -> None:
        if self._running is not None and not self._running.done():
            with contextlib.suppress(ComponentError):
                await self._execute('kill -s "$2" "$(cat "$1/pid")"', self.folder, self.stop_signal)
                await asyncio.wait([self._running], timeout=PATIENCE)

    async def _remove(self) -> None:
        await self._stop()
        if self._running is not None:
            await self._execute('rm -rf "$1"', self.folder)
        await self.primary.fetch(f"DROP USER IF EXISTS {ACCOUNT}")
