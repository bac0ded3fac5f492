"""A virtual machine moves while it runs (strong mobility): how long does it stand still, and does it arrive?

**Pre-copy**: all memory is sent while the machine continues to run.  Pages that it has written in the
meantime are sent again, repeatedly, until the rest can be sent within the permitted downtime.  The rest
shrinks only if memory is written more slowly than the link transfers it.  Otherwise the migration never ends,
unless the machine is slowed down.

Two QEMU processes on this machine perform the migration over a Unix socket with limited bandwidth.  They run
a special boot sector, which writes pages of memory a hundred times a second, and outputs a counter from a
register: this shows that the same program continues, and how long it was interrupted.

Source: Clark et al., Live migration of virtual machines, NSDI 2005, section 3."""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import struct
from collections.abc import Iterator, Sequence
from typing import Any

import msgspec

from polyarch.core.parameters import parameter
from polyarch.evidence.machines.topic import Found, Tell, Topic, Value
from polyarch.runtimes.supervise.guardian import Janitor, Process
from polyarch.runtimes.supervise.isolation import accelerator, qemu

_PAGE = 4096
_TICKS = 100
"""Number of timer interrupts per second, at which the program in the machine wakes up."""
_SPARED = 1 << 20
"""Bytes at the end of its memory that are reserved for the BIOS."""
_WIDTH = 4
"""Bytes of the counter.  They are sent one by one, so a machine may move in the middle of a value."""
_STUCK = 60.0
"""Seconds beyond the migration's own limit after which a machine counts as stuck."""

_PROGRAM = bytes.fromhex(
    "fa 31c0 8ed0 bc007c 8ed8"  # cli; the stack grows down from this code, which is at 0x7c00
    "e492 0c02 e692"  # memory above 1 MB can be reached (A20),
    "0f0116987c 0f20c0 0c01 0f22c0 eb00 bb0800 8ec3 24fe 0f22c0 31c0 8ec0"  # by ES, with a limit of 4 GB
    "b036 e643 b09c e640 b02e e640"  # the timer ticks at 100 Hz
    "66bf00002000 6631ed 664d"  # edi = 2 MB, ebp = -1
    "266766892f 6681c700100000 663b3eb27c 72ed"  # write into each page: empty ones are not sent
    "6645 fb 66bf00002000"  # ebp = 0, sti, edi = 2 MB
    "f4 6645"  # wait for a tick, ebp += 1
    "6689e8 b90400 e6e9 66c1e808 e2f8"  # tell ebp at port 0xe9, the lowest byte first
    "668b0eae7c 67e3e7"  # ecx = pages for each tick; if there are none, wait again
    "266766892f 6681c700100000 663b3eb27c 7206 66bf00002000 6649 75e3 ebc8"  # write them, in a circle
    "0f009e7c0000 0000000000000000 ffff00000092cf00"  # the segments
)


def boot_disk(pages: int, end: int) -> bytes:
    """A floppy disk with the program, which writes ``pages`` pages at each tick, below the address
    ``end``."""
    sector = _PROGRAM + struct.pack("<II", pages, end)
    return (sector.ljust(510, b"\0") + b"\x55\xaa").ljust(1_474_560, b"\0")


class Machine:
    """A QEMU process whose program outputs a counter."""

    def __init__(self, process: Process, qmp: tuple[asyncio.StreamReader, asyncio.StreamWriter]) -> None:
        self.process = process
        self._reader, self._writer = qmp
        self.told: list[tuple[float, int]] = []
        """Each byte of the output, with its time."""
        self._listening: asyncio.Task[None] | None = None

    @classmethod
    async def start(cls, janitor: Janitor, name: str, megabytes: int, *more: str) -> Machine:
        """Start one with the run's ``disk``; ``ValueError`` if QEMU does not start."""
        folder, log = janitor.folder, janitor.folder / f"{name}.log"
        ends: asyncio.Queue[Any] = asyncio.Queue()
        for what in ("qmp", "told"):
            await asyncio.start_unix_server(
                lambda *both, what=what: ends.put_nowait((what, both)), folder / f"{name}.{what}"
            )
        process = await janitor.spawn(
            [
                *qemu(), "-m", f"{megabytes}M", "-display", "none",
                "-drive", f"if=floppy,format=raw,readonly=on,file={folder}/disk",
                "-chardev", f"socket,id=told,path={folder}/{name}.told",
                "-device", "isa-debugcon,iobase=0xe9,chardev=told",
                "-chardev", f"socket,id=qmp,path={folder}/{name}.qmp", "-mon", "chardev=qmp,mode=control",
                *more,
            ],
            log=log,
        )  # fmt: skip
        ended = asyncio.ensure_future(process.wait())
        found: dict[str, Any] = {}
        while len(found) < 2:
            arriving = asyncio.ensure_future(ends.get())
            await asyncio.wait({ended, arriving}, return_when=asyncio.FIRST_COMPLETED)
            if not arriving.done():
                arriving.cancel()
                raise ValueError(f"QEMU does not start: {log.read_text().strip()[-300:]}")
            found.update([arriving.result()])
        ended.cancel()
        self = cls(process, found["qmp"])
        self._listening = asyncio.create_task(self._listen(*found["told"]))
        await self._reader.readline()  # its greeting
        await self.ask("qmp_capabilities")
        return self

    async def _listen(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Python closes a connection as soon as nothing refers to its writer."""
        clock = asyncio.get_running_loop().time
        with contextlib.closing(writer), contextlib.suppress(asyncio.IncompleteReadError, ConnectionError):
            while True:
                (byte,) = await reader.readexactly(1)
                self.told.append((clock(), byte))

    async def ask(self, command: str, **arguments: Any) -> Any:
        """Execute a command of QEMU's machine protocol; ``ValueError`` if it is refused."""
        self._writer.write(msgspec.json.encode({"execute": command, "arguments": arguments}) + b"\n")
        while line := await self._reader.readline():
            answer = msgspec.json.decode(line)
            if "return" in answer:
                return answer["return"]
            if "error" in answer:
                raise ValueError(f"QEMU: {answer['error']['desc']}")
        raise ValueError("QEMU has ended")

    async def until(self, count: int) -> None:
        """Wait until it has told ``count`` values of its counter."""
        while len(self.told) < _WIDTH * count:
            await asyncio.sleep(0.01)


def standstill(here: Sequence[tuple[float, int]], there: Sequence[tuple[float, int]]) -> float:
    """The seconds between the outputs of two machines.  ``ValueError`` unless the counter goes on."""
    output = bytes(byte for _, byte in (*here, *there))
    whole = output[: len(output) - len(output) % _WIDTH]
    for (earlier,), (later,) in itertools.pairwise(struct.iter_unpack("<I", whole)):
        if later != earlier + 1:
            raise ValueError(f"the machine went on with {later} after {earlier}")
    return there[0][0] - here[-1][0]


class LiveMigration(Topic):
    """How long does a running virtual machine stand still when it moves, and when does it never arrive?"""

    writes: str = parameter("0,10,20,80", "memory write rates to compare")
    memory: int = parameter(32, "memory of the machine", least=8, most=4096, unit="MB")
    link: int = parameter(40, "link bandwidth", least=1, most=10_000)
    still: int = parameter(50, "maximum downtime", least=1, most=10_000, unit="ms")
    patience: float = parameter(10.0, "migration timeout", least=1, most=600, unit="s")

    def measure(self, tell: Tell) -> Iterator[Found]:
        """Migrate one machine after another."""
        try:
            rates = [float(rate) for rate in self.writes.split(",")]
        except ValueError:
            raise ValueError(f"--writes takes numbers such as 0,10,80, not {self.writes!r}") from None
        if not all(0 <= rate <= 10_000 for rate in rates):
            raise ValueError("--writes takes numbers from 0 to 10000")
        rows = []
        for at, rate in enumerate(rates):
            tell("machines move", at, len(rates))
            limit = self.patience + _STUCK
            try:
                rows.append(asyncio.run(asyncio.wait_for(self._move(rate), limit)))
            except TimeoutError:
                raise ValueError(f"a virtual machine was still stuck after {limit:g} s") from None
        sentences = [
            f"It stood still for {row['stood still (ms)']:.0f} ms when it wrote "
            f"{row['writes (MB/s)']:g} MB/s."
            for row in rows
            if row["arrived"]
        ][-1:]
        sentences += [
            f"It did not arrive within {self.patience:g} s when it wrote {row['writes (MB/s)']:g} MB/s: the "
            f"link carries {self.link}."
            for row in rows
            if not row["arrived"]
        ][:1]
        if accelerator() == "tcg":
            sentences.append("The machines were emulated: there is no KVM here that runs any program.")
        yield Found(asks="What happens while it moves?", rows=tuple(rows), sentences=tuple(sentences))

    async def _move(self, rate: float) -> dict[str, Value]:
        """Migrate a machine that writes ``rate`` megabytes per second."""
        async with await Janitor.start() as janitor:
            folder = janitor.folder
            end = (self.memory << 20) - _SPARED
            (folder / "disk").write_bytes(boot_disk(round(rate * 1e6 / _PAGE / _TICKS), end))
            here = await Machine.start(janitor, "here", self.memory)
            there = await Machine.start(janitor, "there", self.memory, "-incoming", f"unix:{folder}/link")
            await here.until(_TICKS // 2)
            await here.ask(
                "migrate-set-parameters",
                **{"max-bandwidth": self.link * 1_000_000, "downtime-limit": self.still},
            )
            await here.ask("migrate", uri=f"unix:{folder}/link")
            clock = asyncio.get_running_loop().time
            began = clock()
            state: dict[str, Any] = {"status": "setup"}
            while state["status"] in ("setup", "active", "device") and clock() < began + self.patience:
                await asyncio.sleep(0.02)
                state = await here.ask("query-migrate")
            arrived = state["status"] == "completed"
            row: dict[str, Value] = {"writes (MB/s)": rate, "arrived": arrived}
            sent = state.get("ram", {})
            row["rounds"] = sent.get("dirty-sync-count")
            row["sent (MB)"] = sent.get("transferred", 0) / 1e6
            row["took (s)"] = state["total-time"] / 1e3 if arrived else None
            row["stood still (ms)"] = None
            if arrived:
                await there.until(_TICKS // 2)
                row["stood still (ms)"] = 1e3 * standstill(here.told, there.told)
            return row
