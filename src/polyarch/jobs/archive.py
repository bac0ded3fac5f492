"""Store files for a long time."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any

from polyarch.core import (
    Done,
    Failure,
    Job,
    Measure,
    Node,
    Operation,
    Random,
    Verdict,
    Visit,
    parameter,
    rpc,
    settle,
)
from polyarch.core.bulk import digest_of

INTACT = "each file that is fetched is intact"
NO_FILE_LOST = "no file is lost"


class Archive(Node):
    """The port: files that never change."""

    timeout = 30.0

    @rpc
    async def store(self, name: str, size: int) -> None:
        """Store a file of ``size`` bytes; its name determines its content (``core.bulk.content``)."""
        raise NotImplementedError

    @rpc
    async def fetch(self, name: str) -> str:
        """Fetch a file, and return the digest of the received content."""
        raise NotImplementedError


class ArchiveJob(Job):
    """Store files for a long time: they are written before the load, which reads them.

    What is checked: each fetched file has the right digest, and in the end all files still exist.
    """

    name = "archive"
    kind_of = "files"
    port = Archive
    rate = 20.0
    patience = 30.0
    saturates = False  # the subject is durability, not the speed of downloads
    measures = (
        Measure("lost_files", "{} files were lost", better="low"),
        Measure("space", "needs {} times their space", better="low"),
        Measure("repair_traffic", "sent {} times their size for repairs", better="low"),
    )
    files: int = parameter(50, "files", least=1)
    size: int = parameter(64, "of a file", least=1, most=4000, unit="KB")

    async def prepare(self, client: Any) -> None:
        for i in range(self.files):
            await client.store(f"file-{i}", 1000 * self.size)

    def visits(self, random: Random) -> Iterator[Visit]:
        while True:
            yield (Operation("fetch", (f"file-{random.below(self.files)}",)),)

    async def audit(self, client: Any) -> list[str]:
        told = await settle(*(client.fetch(f"file-{i}") for i in range(self.files)))
        return ["" if isinstance(digest, Failure) else digest for digest in told]

    def check(self, history: Sequence[Done], audit: Any) -> list[Verdict]:
        fetched = [(d.arguments[0], d.value) for d in history if d.name == "fetch" and d.outcome == "ok"]
        fetched += [(f"file-{i}", digest) for i, digest in enumerate(audit) if digest]
        wrong = [name for name, digest in fetched if digest != digest_of(name, 1000 * self.size).hex()]
        detail = f"{len(fetched) - len(wrong)} of {len(fetched)}" + (f"; not {wrong[0]}" if wrong else "")
        there = sum(map(bool, audit))
        return [
            Verdict(INTACT, not wrong if fetched else None, detail),
            Verdict(NO_FILE_LOST, there == self.files, f"{there} of {self.files} are there"),
        ]

    def figures(self, history: Sequence[Done], audit: Any) -> dict[str, Any]:
        return {"lost_files": self.files - sum(map(bool, audit))}
