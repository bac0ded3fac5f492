"""Distribute a file."""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping, Sequence
from statistics import fmean
from typing import Any

import msgspec

from polyarch.core import Done, Job, Measure, Node, Operation, Random, Record, Verdict, Visit, parameter, rpc
from polyarch.core.bulk import digest, digest_of
from polyarch.core.picture import Snapshot

LARGEST = 8_000_000
"""Maximum size of a piece in bytes: it has to fit into a message."""


class File(Record, array_like=True):
    """A file, in pieces of equal size except for the last one."""

    number: int
    size: int
    """Bytes."""
    pieces: int

    def name(self, piece: int) -> str:
        """Determines the content of a piece (``Node.bulk``)."""
        return f"file {self.number}, piece {piece}"

    def length(self, piece: int) -> int:
        """Size of a piece in bytes."""
        whole = -(-self.size // self.pieces)
        return max(0, min(whole, self.size - piece * whole))

    def digest(self) -> str:
        """The digest of the whole file: that of its pieces' digests."""
        return whole([digest_of(self.name(i), self.length(i)) for i in range(self.pieces)])


def whole(digests: Sequence[bytes]) -> str:
    """The digest of a file whose pieces have these digests."""
    return digest(b"".join(digests)).hex()


class Copy(Record, array_like=True):
    """A client's copy of the file."""

    address: str
    seconds: float | None
    """Seconds until it had the whole file; None if it is incomplete."""
    digest: str
    """Digest of its copy; empty if incomplete."""
    downloaded: int
    """Bytes of pieces that it received."""
    uploaded: int
    """Bytes of pieces that it sent to others."""


class Copies(Record):
    """The most recent file, and its copies."""

    file: File | None
    clients: int
    """The number of clients."""
    copies: tuple[Copy, ...]
    """The copies of the clients that answer."""
    origin_uploaded: int | None
    """Bytes; None if a crash has lost the count."""


class Distributor(Node):
    """The port: clients that download a file, and an origin that has it."""

    timeout = None

    @rpc
    async def distribute(self, file: File) -> Copies:
        """Distribute a new file to all clients at once.  Returns when every client that can get it has it."""
        raise NotImplementedError

    @rpc
    async def copies(self) -> Copies:
        """The copies of the most recent file, after clients that failed to get it have tried again."""
        raise NotImplementedError


class Files(Job):
    """Distribute a file to N clients that all request it at once.

    What is checked: when all faults are healed, each client has the whole file, and its digest is correct.
    So is that of each copy which a distribution reported as complete.
    """

    port = Distributor
    of_a_group = True
    rate = 0.01
    arrivals = "steady"
    patience = 1e6
    saturates = False
    kills = False  # a download takes longer than a restart
    one_client = True  # which distributes one file after another
    counts = False  # most messages belong to no single operation
    measures = (
        Measure("clients_without_file", "{} downloads failed", better="low"),
        Measure("last_client_s", "the last client had the file after {} s", "s", "low"),
        Measure("first_client_s", "the first one after {} s", "s", "low"),
        Measure("origin_share", "the origin sent {} of the data", "%", "low", factor=100.0),
    )
    small = {"size": 1, "pieces": 4}
    size: int = parameter(32, "size of the file", least=1, most=1_000_000, unit="MB")
    pieces: int = parameter(128, "number of pieces of the file", least=1, most=65_536)

    def __init__(self, **values: Any) -> None:
        super().__init__(**values)
        if self.size * 1e6 / self.pieces > LARGEST:
            least = -(-self.size * 10**6 // LARGEST)
            raise ValueError(f"--pieces takes at least {least} for {self.size} MB, not {self.pieces}")

    @staticmethod
    def headline(pictures: Mapping[str, Snapshot]) -> str:
        rows = [one.cells.values for name, one in pictures.items() if one.cells and name.startswith("peer-")]
        if not rows:
            return ""
        lacking = [row for row in rows if not all(row)]
        if not lacking:
            return f"All {len(rows):,} living peers have the whole file."
        share = math.floor(100 * fmean(fmean(row) for row in lacking))
        if len(lacking) == len(rows):
            return f"The {len(rows):,} living peers have {share} % of the file, on average."
        whole = f"The file has reached {len(rows) - len(lacking):,} of the {len(rows):,} living peers"
        return f"{whole}; the rest have {share} % of it, on average."

    @staticmethod
    def unfinished_work(pictures: Mapping[str, Snapshot]) -> str:
        rows = {name: one.cells.values for name, one in pictures.items() if one.cells}
        lacking = {name: row for name, row in rows.items() if name.startswith("peer-") and not all(row)}
        if len(lacking) != 1:
            return f"{len(lacking):,} peers died before their downloads were complete." if lacking else ""
        ((name, row),) = lacking.items()
        return f"One download is unfinished: {name} died with {math.floor(100 * fmean(row))} % of the file."

    def visits(self, random: Random) -> Iterator[Visit]:
        while True:
            yield (Operation("distribute", (File(random.bits64() >> 11, self.size * 10**6, self.pieces),)),)

    async def audit(self, client: Any) -> Copies:
        copies: Copies = await client.copies()
        return copies

    def check(self, history: Sequence[Done], audit: Any) -> list[Verdict]:
        found = msgspec.convert(audit, Copies)
        names = ("each client has the whole file", "each copy has the digest of the file")
        earlier = next(_wrong_copies(history), "")
        if found.file is None:
            none = "no file was distributed"
            return [
                Verdict(names[0], None, none),
                Verdict(names[1], False if earlier else None, earlier or none),
            ]
        right, complete = found.file.digest(), [copy for copy in found.copies if copy.digest]
        wrong = [copy.address for copy in complete if copy.digest != right]
        have = len({copy.address for copy in complete})
        everyone = Verdict(
            names[0], have == found.clients if found.clients else None, f"{have} of {found.clients}"
        )
        if earlier and not wrong:
            return [everyone, Verdict(names[1], False, earlier)]
        return [
            everyone,
            Verdict(
                names[1],
                not wrong if complete else None,
                f"{len(complete) - len(wrong)} of {len(complete)} have {right[:12]}…"
                + (f"; first other one: {wrong[0]}" if wrong else ""),
            ),
        ]

    def figures(self, history: Sequence[Done], audit: Any) -> dict[str, Any]:
        """Means over the distributed files; and each client's traffic for the last one."""
        done = [msgspec.convert(d.value, Copies) for d in history if d.outcome == "ok"]
        times = [[c.seconds for c in one.copies if c.seconds is not None] for one in done]
        if not done:
            return {}
        counted = [one for one in done if one.origin_uploaded is not None]
        sent = sum(one.origin_uploaded or 0 for one in counted)
        received = sum(copy.downloaded for one in counted for copy in one.copies)
        last = done[-1].copies
        found = (
            {
                "last_client_s": fmean(max(one) for one in times if one),
                "first_client_s": fmean(min(one) for one in times if one),
            }
            if any(times)
            else {}
        )
        return {
            **found,
            **({"origin_share": min(1.0, sent / received)} if received else {}),
            "clients_without_file": sum(one.clients for one in done) - sum(map(len, times)),
            "uploaded_mb": {copy.address: copy.uploaded / 1e6 for copy in last},
            "downloaded_mb": {copy.address: copy.downloaded / 1e6 for copy in last},
        }


def _wrong_copies(history: Sequence[Done]) -> Iterator[str]:
    """Those that a distribution reported as complete, but that differ from the file which it was given.  A
    copy may already be of a file that another client was distributing."""
    tried = [done for done in history if done.name == "distribute"]
    digests = [msgspec.convert(done.arguments[0], File).digest() for done in tried]
    for done, right in zip(tried, digests):
        fine = {
            d for o, d in zip(tried, digests) if o.start <= done.end and (not o.ok or done.start <= o.end)
        }
        for copy in msgspec.convert(done.value, Copies).copies if done.ok else ():
            if copy.seconds is not None and copy.digest and copy.digest not in fine:
                yield f"at {done.end:.3f} s {copy.address} had {copy.digest[:12]}…, not {right[:12]}…"
