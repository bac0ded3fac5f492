"""Each safeguard is there for a reason, which ``polyarch check`` has found by itself when it was left out.

Its schedules are kept in ``schedules/`` and performed again: without the safeguard a promise is broken, with
it none is.  ``make seeds`` searches anew, as ``check`` does.  When an architecture has changed so much that a
schedule shows nothing any more, delete it and run ``POLYARCH_SEEDS=2000 pytest -k NAME`` on this file.
"""

from __future__ import annotations

import os
from pathlib import Path
from typing import Any

import msgspec
import pytest

from polyarch.catalogue.architectures.agreement.multi_paxos import MultiPaxos
from polyarch.catalogue.architectures.agreement.paxos import Paxos
from polyarch.catalogue.architectures.agreement.primary_backup import PrimaryBackup
from polyarch.catalogue.architectures.agreement.quorum import Quorum
from polyarch.catalogue.architectures.agreement.raft import RaftStore
from polyarch.catalogue.architectures.agreement.raft.safeguards import Safeguards
from polyarch.catalogue.architectures.agreement.two_phase_commit import TwoPhaseCommit
from polyarch.catalogue.architectures.data.sharded import Sharded
from polyarch.catalogue.blocks.stores.safeguards import Guarded
from polyarch.checking.loop.examples import load, remake, replay
from polyarch.checking.loop.search import check
from polyarch.checking.simulated.schedule import Setting
from polyarch.core import Job, System
from polyarch.core.system import NO_EXCEPTION
from polyarch.experiment import catalogue
from polyarch.jobs.bank import BankJob
from polyarch.jobs.kv import Kv
from polyarch.runtimes.faults.spec import Fault

SCHEDULES = Path(__file__).parent / "schedules"
SEEDS = int(os.environ.get("POLYARCH_SEEDS", "0"))

QUICK = {"servers": 3, "election_timeout": 0.1, "heartbeat": 0.03}
RIVALS = {**QUICK, "pre_vote": False, "election_spread": 0.1}
LEASES = {**QUICK, "read_by": "lease", "election_timeout": 0.3}
SNAPSHOTS = {**QUICK, "snapshot_every": 5}
EVEN = {"servers": 4}
RESTLESS = {"by": "range", "shards": 3, "slots": 4, "split": 2, "join_at": 1.0, "leave_at": 3.0}
PARAMETERS: dict[tuple[type[Guarded], str], dict[str, Any]] = {
    (Paxos, "majority"): EVEN,
    (Paxos, "promise_on_disk"): {"servers": 3},
    (MultiPaxos, "majority"): EVEN,
    (PrimaryBackup, "begin_with_an_entry"): {"synchronous": False},
    (RaftStore, "one_vote_per_term"): RIVALS,
    (RaftStore, "vote_on_disk"): RIVALS,
    (RaftStore, "commit_own_term"): {**QUICK, "batch": 1, "window": 1},
    (RaftStore, "stick_to_leader"): LEASES,
    (RaftStore, "lease_ends"): LEASES,
    (RaftStore, "keep_log_after_snapshot"): SNAPSHOTS,
    (RaftStore, "sessions_in_snapshot"): SNAPSHOTS,
    (RaftStore, "members_in_snapshot"): {**SNAPSHOTS, "spares": 2},
    (RaftStore, "one_change_at_a_time"): {**QUICK, "spares": 2},
    (RaftStore, "change_in_own_term"): {**QUICK, **EVEN, "spares": 1},
}
"""With which a safeguard matters, where it does not always."""
USUAL: dict[type[Guarded], dict[str, Any]] = {RaftStore: QUICK, Sharded: RESTLESS}

BUSY = {"rate": 50.0}
LATE = [("duplicate", 0.8), ("reorder", 0.6)]
"""Copies of all messages, late and in any order."""
SETTINGS: dict[tuple[type[Guarded], str], dict[str, Any]] = {
    (Paxos, "promise_on_disk"): {"kinds": ("crash",), "rate": 20.0, "duration": 4.0},
    (Quorum, "new_writer_each_life"): BUSY,
    (Quorum, "write_once"): BUSY,
    (RaftStore, "stick_to_leader"): {**BUSY, "kinds": ("partition",)},
    # With all kinds of faults, about one schedule in 20,000 shows this.
    (RaftStore, "change_in_own_term"): {"kinds": ("partition", "operate")},
    (RaftStore, "lease_ends"): BUSY,
    (RaftStore, "confirm_before_read"): BUSY,
    (Sharded, "map_on_disk"): {"kinds": Setting.kinds},
    (Sharded, "refuse_old_moves"): {"kinds": Setting.kinds},
    (TwoPhaseCommit, "locks_until_decision"): {"kinds": ()},
    (TwoPhaseCommit, "wait_when_in_doubt"): {"kinds": ("crash", "loss", "delay")},
    (TwoPhaseCommit, "remember_outcomes"): {"kinds": ("delay",), "faults": LATE, "duration": 4.0},
}
"""Others than ``check`` has by itself, for what is rare: much work on one key, or one kind of fault."""

STUMBLES = ((RaftStore, "keep_log_after_snapshot"),)
"""Without these a server itself may miss what is gone, before a promise is broken.  Elsewhere an exception is
an accident of the code, and does not show what the safeguard is for."""

CASES = [
    (kind, safeguard)
    for kind in catalogue.architectures().values()
    if issubclass(kind, Guarded)
    for safeguard in kind.Safeguards.__struct_fields__
]


def setting(kind: type[Guarded], safeguard: str) -> Setting:
    """Where it is searched."""
    architecture = kind(without=safeguard, **PARAMETERS.get((kind, safeguard), USUAL.get(kind, {})))
    more = {**SETTINGS.get((kind, safeguard), {})}
    if kind is TwoPhaseCommit:
        job: Job = BankJob(**BankJob.small)
        more.setdefault("rate", 50.0)
    elif kind is Sharded:
        job = Kv(keys=12, swaps=0.2)
        more = {"duration": 6.0, "rate": 100.0, "kinds": ("crash",), **more}
    else:
        job = Kv(keys=1 if "rate" in more else 3, swaps=0.2)
    found = Setting(architecture, job, **{**more, "faults": ()})
    everybody = (*found.processes, "client", *(f"client-{i}" for i in range(1, found.clients)))
    found.faults = [
        Fault(name, everybody, everybody, False, amount, 0.0, found.duration, "")
        for name, amount in more.get("faults", ())
    ]
    return found


def searched(kind: type[Guarded], safeguard: str, path: Path) -> None:
    """Search for a schedule that shows why the safeguard is there; keep it if there is none."""
    first, searching = 0, setting(kind, safeguard)
    while True:
        record, example = check(searching, SEEDS - first, first=first, folder=None, budget=400)
        assert example is not None, f"nothing is found in {SEEDS} schedules"
        first = example.found_with_seed + 1
        if example.violation.kind != NO_EXCEPTION or (kind, safeguard) in STUMBLES:
            break
    print(f"{path.stem}: {first} schedules, {record.wall_s:.0f} s: {example.violation.kind}")
    if path.exists():
        return
    schedule = example.schedule
    here = {
        name: msgspec.structs.replace(getattr(schedule, name), file="") for name in ("architecture", "job")
    }
    example = msgspec.structs.replace(example, schedule=msgspec.structs.replace(schedule, **here))
    path.write_bytes(msgspec.json.format(msgspec.json.encode(example), indent=1) + b"\n")


@pytest.mark.slow
@pytest.mark.parametrize(("kind", "safeguard"), CASES, ids=[f"{k.name}-{s}" for k, s in CASES])
def test_without_it_a_promise_is_broken_and_with_it_none_is(kind: type[Guarded], safeguard: str) -> None:
    path = SCHEDULES / f"{kind.name}-{safeguard}.json"
    if SEEDS:
        searched(kind, safeguard, path)
    example = load(path)
    architecture, job = remake(example)
    broken = replay(example, (architecture, job)).violations
    assert broken, "it shows nothing any more: search anew (see above)"
    assert broken[0].kind == example.violation.kind
    whole = kind(**{name: value for name, value in architecture.values.items() if name != "without"})
    assert replay(example, (whole, job)).violations == []


@pytest.mark.slow
@pytest.mark.parametrize(
    ("kind", "safeguard"),
    [
        (RaftStore, "one_vote_per_term"),
        (RaftStore, "sync_before_answer"),
        (Paxos, "adopt_newest"),
        (Sharded, "take_on_disk"),
        (TwoPhaseCommit, "forced_decision"),
    ],
)
def test_a_new_search_finds_that_it_is_missing(kind, safeguard):
    """A stored schedule would still fail if the search had lost the ability to find it."""
    _, example = check(setting(kind, safeguard), 200, workers=1, folder=None, budget=0)
    assert example is not None
    assert example.violation.kind != NO_EXCEPTION


def test_a_store_without_a_safeguard_can_be_made_again_from_its_values_and_no_option_does_it() -> None:
    store = RaftStore(servers=3, without="vote_on_disk")
    again = RaftStore(**store.values)
    system = System()
    again.build(system)
    (server,) = system.roles["server"].nodes
    assert server.safeguards == Safeguards(vote_on_disk=False)  # type: ignore[attr-defined]
    assert "without" not in RaftStore.parameters
    assert "without" not in RaftStore().values
