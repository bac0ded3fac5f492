"""What happened in the rounds on a store, and the results of ``check`` and ``replay``."""

from __future__ import annotations

from typing import Any, Literal

from polyarch.checking.loop.exit_codes import exit_code
from polyarch.core import Record, Verdict
from polyarch.experiment.results.base import ResultRecord
from polyarch.jobs.consistency.list_append import Anomaly
from polyarch.own_systems.instruments.messages import PowerCut
from polyarch.runtimes.faults import spec

Kind = str
"""One of ``faults.kinds.OF_PROGRAMS``."""
Shape = Literal["group", "one-way", "link", "bridge", "ring"]
Outcome = Literal["ok", "fail", "info"]


class Fault(Record):
    """A planned fault."""

    kind: Kind
    order: tuple[str, ...]
    """All machines, each named after its first service; the victims come first."""
    size: int = 1
    """Number of victims."""
    shape: Shape = "group"
    """Of a partition.  The victims are cut off from the others; or they only cannot be heard; or the first
    two machines are cut off from each other; or the last machine still reaches both sides; or each reaches
    only its neighbours."""
    aimed: bool = False
    """Whether the leader's machine, if it is known, moves to the front."""
    start: float = 0.0
    seconds: float = 1.0
    given: spec.Fault | None = None
    """If it comes from ``--fault``: its processes and its amount, which replace the order and the shape."""


class Injected(Record):
    """A fault as it happened.  Times in a round are seconds since its beginning."""

    fault: Fault
    victims: tuple[str, ...]
    """Services."""
    others: tuple[str, ...]
    """For a link fault: the services at the other ends of the links."""
    leader: str | None
    start: float
    end: float
    noticed: bool = False
    """Whether it disturbed a client, or the leader changed."""
    struck: float = 0.0
    """From when it was certainly in force."""


class Operation(Record, omit_defaults=True):
    """A call of an adapter."""

    client: int
    member: str
    name: str
    arguments: tuple[Any, ...]
    start: float
    end: float
    outcome: Outcome
    """Fail: it did not happen.  Info: it may have."""
    value: Any
    error: str = ""

    @property
    def writes(self) -> bool:
        """Whether it is a put, or a transaction that appends."""
        steps = self.arguments[0] if self.name == "transact" else ()
        return self.name == "put" or any(step[0] == "append" for step in steps)


class Round(Record):
    """Operations on new keys under faults, then healing and a final read."""

    seed: int
    seconds: float
    """Duration of the load."""
    faults: tuple[Injected, ...]
    leaders: tuple[tuple[float, str], ...]
    """Each new leader, and when it was noticed."""
    registers: tuple[Operation, ...]
    """Reads and writes of a few shared keys."""
    writes: tuple[Operation, ...]
    """Writes of a key each."""
    transactions: tuple[Operation, ...]
    lost: tuple[Operation, ...] = ()
    """For each confirmed write that no member has in the end, a last read of its key."""
    unsure: int = 0
    """Confirmed writes that some member lacks, or could not be asked for."""
    unwell: str = ""
    """Why the store was not whole again after the healing."""
    lost_commits: tuple[Operation, ...] = ()
    """The committed transactions with an append that no member has in the end."""
    cuts: tuple[PowerCut, ...] = ()
    restarted: bool = True
    """Whether all processes started again."""

    @property
    def operations(self) -> list[Operation]:
        """All operations, in the order of their starts."""
        return sorted((*self.registers, *self.writes, *self.transactions, *self.lost), key=lambda o: o.start)


class Violation(Record):
    """A broken promise, and the round that shows it."""

    promise: str
    headline: str
    round: Round
    witnesses: tuple[Operation, ...] = ()
    """Operations that contradict each other."""
    anomalies: tuple[Anomaly, ...] = ()


class Saved(Record):
    """A failing round in a file."""

    polyarch: Literal["store check 1"]
    promise: str
    headline: str
    seed: int
    seconds: float
    faults: tuple[Fault, ...]
    adapter: str
    """The user's file, relative to the folder of the Compose file; empty: a built-in adapter."""
    members: tuple[str, ...]
    promises: tuple[str, ...]
    on: Literal["local", "docker"] = "local"


class _Tried(ResultRecord, kw_only=True):
    system: str
    """Its file."""
    on: str
    store: str
    """The product, if it is known."""
    members: tuple[str, ...]
    services: tuple[str, ...]
    rounds: int
    """Including repetitions."""
    operations: int
    faults: dict[str, int]
    """Number of faults by kind."""
    noticed: int
    """Faults that had an effect."""
    verdicts: tuple[Verdict, ...]
    violation: Violation | None
    histories: tuple[str, ...]
    """Files with all operations, for ``polyarch verify``."""
    unwell: str = ""
    """Why the store did not become whole again, which ended the rounds."""
    untested: str = ""
    """Why the rounds do not tell what a failover does."""
    warnings: tuple[str, ...] = ()
    limits: tuple[str, ...] = ()
    """What this check cannot see."""
    wall_s: float = 0.0
    interrupted: bool = False
    settings: tuple[str, ...] = ()
    """A line with the settings that matter, for each group of members that share them."""
    caveats: tuple[str, ...] = ()
    """Sentences on what those settings allow, and on what the power cuts have shown."""
    dropped_bytes: int | None = None
    """The unsynced bytes that power cuts have dropped; None if none has worked."""
    power_untested: str = ""
    """Why power cuts that the user asked for may have dropped too little."""

    @property
    def harmless(self) -> bool:
        """Whether there were faults, and none had any effect."""
        return bool(self.faults) and not self.noticed

    @property
    def doubts(self) -> list[str]:
        """Why finding no violation is not an all-clear, the gravest reason first."""
        undecided: dict[str, list[str]] = {}
        for verdict in (one for one in self.verdicts if one.holds is None):
            undecided.setdefault(verdict.detail, []).append(verdict.name)
        reasons = {
            f"the store did not recover after its faults were healed: {self.unwell}": self.unwell,
            "no fault had any effect": self.harmless,
            self.untested: self.untested,
            f"durability was not tested: {self.power_untested}": self.power_untested,
            **{
                f"{' and '.join(names)} {'are' if names[1:] else 'is'} not decided: {why}": True
                for why, names in undecided.items()
            },
        }
        return [reason for reason, applies in reasons.items() if applies]

    @property
    def exit_code(self) -> int:
        """0: all promises were kept; 1: one was broken; 3: the rounds do not tell."""
        broken = self.violation is not None or any(verdict.broken for verdict in self.verdicts)
        return exit_code(interrupted=self.interrupted, broken=broken, doubts=self.doubts)


class StoreCheck(_Tried, kw_only=True):
    """The result of ``polyarch check`` for a real store."""

    failover_s: float | None = None
    """How long the others accepted no write after a member had failed; None: no failover was seen."""
    leader_known: bool = True
    """If not, ``failover_s`` may also be a stall after the failure of a follower."""
    spared: tuple[str, ...] = ()
    """If the leader is unknown: the machines that the rounds ended too early to make fail."""
    irreplaceable: tuple[str, ...] = ()
    """The services during whose failure the writes at the others did not recover."""
    found_with: int = 0
    """Faults of the round in which the violation was first seen."""
    file: str | None = None
    """The saved round."""
    command: str = ""
    """The command that repeats it."""
    repetitions: int = 0
    """How often the failing schedule was run again unchanged.  That ends as soon as it fails."""
    repeats: bool | None = None
    """Whether the violation happened again, or None if that was not tried."""
    strategy: str | None = None
    """The strategy that found the violation."""
    kind: Literal["check"] = "check"


class StoreReplay(_Tried, kw_only=True):
    """The result of repeating a saved round."""

    file: str
    promise: str
    broke: int
    """The rounds in which that promise was broken again."""
    kind: Literal["replay"] = "replay"
