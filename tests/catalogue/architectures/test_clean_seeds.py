"""With all safeguards on, ``polyarch check`` finds nothing: 10 seeds of each protocol here, 10,000 by
``make seeds`` (about three minutes for each protocol on two free cores)."""

from __future__ import annotations

import contextlib
import os
from pathlib import Path
from typing import Any

import msgspec
import pytest

from polyarch.catalogue.architectures.peer_to_peer.hyparview import HyParView
from polyarch.catalogue.blocks.shop.services import Orchestrator
from polyarch.checking.loop.search import explore
from polyarch.checking.simulated.execute import SIMULATOR, perform
from polyarch.checking.simulated.result import Result
from polyarch.checking.simulated.schedule import RANDOM_FAULTS, PlannedVisit, Schedule, Setting, typed
from polyarch.checking.strategies.timed_faults import draw
from polyarch.core import Operation
from polyarch.experiment import catalogue
from polyarch.runtimes.faults.spec import Fault

SEEDS = int(os.environ.get("POLYARCH_SEEDS", "10"))
QUICK = {"servers": 3, "election_timeout": 0.1, "heartbeat": 0.03}
PROTOCOLS: list[tuple[str, dict[str, Any]]] = [
    ("raft", {}),
    ("raft", QUICK),
    ("raft", {**QUICK, "pre_vote": False, "election_spread": 0.1}),
    ("raft", {**QUICK, "read_by": "lease", "election_timeout": 0.3}),
    ("raft", {**QUICK, "snapshot_every": 5, "spares": 2}),
    ("raft", {**QUICK, "servers": 4, "spares": 1}),
    ("paxos", {}),
    ("multi_paxos", {}),
    ("primary_backup", {}),
    ("chain", {}),
    ("quorum", {}),
    ("sharded", {}),
    ("chunk_store", {}),
    ("two_phase_commit", {}),
    ("central_mutex", {}),
    ("ricart_agrawala", {}),
    ("token_ring", {}),
    ("bully", {}),
    ("chang_roberts", {}),
]


@pytest.mark.slow
@pytest.mark.parametrize(("name", "parameters"), PROTOCOLS, ids=str)
def test_all_seeds_are_clean(name: str, parameters: dict[str, Any]) -> None:
    kind = catalogue.architecture(name)
    job = catalogue.offered(kind)[0]
    setting = Setting(kind(**parameters), job(**job.small))
    tally = explore(setting, range(SEEDS), workers=1 if SEEDS < 1000 else None)
    print(f"{name}: {tally.seeds} seeds in {tally.seconds:.0f} s, {tally.undecided} undecided")
    assert (tally.failing, tally.undecided, tally.seeds) == (None, 0, SEEDS)


def with_all_faults(name: str) -> Setting:
    kind = catalogue.architecture(name)
    job = catalogue.offered(kind)[0]
    return Setting(kind(), job(**job.small), kinds=list(RANDOM_FAULTS))


@pytest.mark.parametrize(("name", "seed"), [("token_ring", 723), ("bully", 776), ("chang_roberts", 577)])
def test_seeds_that_once_failed_are_clean(name: str, seed: int) -> None:
    result = perform(draw(with_all_faults(name), seed))
    assert result.violations == []
    assert not any(result.waived.values())


def test_messages_of_a_ring_election_do_not_multiply_when_all_are_late():
    made = with_all_faults("chang_roberts")
    everybody = tuple(made.processes)
    slow = Fault("delay", everybody, everybody, False, 0.27, 0.1, 4.0, "")
    result = perform(Schedule(*made.named, 0, 5.0, 1, "1ms", 0.001, (slow,), (), True))
    assert result.violations == []
    assert result.events < 10_000


def stored(name: str, case: str = "", simulator: int = 3) -> Result:
    """Perform a schedule from a file, because its seed gives another one whenever the search changes."""
    file, made = Path(__file__).with_name("unshrunk") / f"{name}{case}.json", with_all_faults(name)
    schedule = msgspec.json.decode(file.read_bytes(), type=Schedule)
    return perform(typed(schedule, made.architecture, made.job), simulator=simulator)


@pytest.mark.parametrize(
    ("name", "promise"),
    [
        ("quorum", "no read is stale"),
        ("token_ring", "never two in the critical section"),
        ("chain", "no read is stale"),
    ],
)
def test_a_fault_that_is_not_tolerated_really_breaks_a_promise(name: str, promise: str) -> None:
    assert stored(name).waived[promise]


def test_a_shop_is_audited_only_after_a_checkout_that_its_client_has_given_up(monkeypatch):
    assert stored("microservices", simulator=12).violations == []
    monkeypatch.setattr(Orchestrator, "working", lambda self: contextlib.nullcontext())
    assert [one.kind for one in stored("microservices", simulator=12).violations] == ["stock adds up"]


def test_a_late_copy_of_a_write_does_not_bring_back_a_deleted_session():
    assert stored("session_store", simulator=10).violations == []


def test_the_audit_waits_for_messages_that_a_healed_link_still_delays() -> None:
    assert stored("central_mutex", "_delayed", SIMULATOR).violations == []
    assert stored("central_mutex", "_delayed", 5).violations  # as saved schedules replay


def test_a_view_with_room_tries_all_its_links_so_that_restarted_peers_can_join() -> None:
    assert stored("cyclon", simulator=6).violations == []


def test_a_late_copy_of_an_assignment_does_not_undo_a_newer_write() -> None:
    result = stored("chunk_store")
    assert any(fault.kind == "duplicate" for fault in result.schedule.faults)
    assert result.violations == []


def test_a_half_open_connection_gets_the_time_that_random_heartbeats_need() -> None:
    assert stored("hyparview").violations == []


def test_two_restarted_peers_that_know_only_each_other_join_the_rest(monkeypatch) -> None:
    """The contact of a restarted peer crashes just after it has accepted it, and restarts at once."""

    async def stay(self) -> None:
        pass

    assert stored("hyparview", "_island", 4).violations == []
    monkeypatch.setattr(HyParView, "escape_island", stay)
    monkeypatch.setattr(HyParView, "missed", lambda self, peer, failure: None)
    assert [one.detail for one in stored("hyparview", "_island", 4).violations] == ["2 parts"]


def test_a_lock_is_not_confirmed_before_the_grant_is_on_disk() -> None:
    """The coordinator asks whether the holder is alive during its flush, and then crashes."""
    kind = catalogue.architecture("central_mutex")
    setting = Setting(kind(look_every=0.1), catalogue.offered(kind)[0]())
    visits = tuple(PlannedVisit(n, 0.1 + 0.4 * n, (Operation("enter", (n, 2.0)),)) for n in range(2))
    crash = Fault("crash", ("coordinator-0",), (), False, 0.0, 0.4, 0.401, "")
    result = perform(Schedule(*setting.named, 0, 3.0, 2, "1ms", 0.5, (crash,), visits, True))
    assert [done.outcome for done in result.history] == ["ok", "ok"]
    assert result.violations == []


@pytest.mark.parametrize("name", ["hyparview", "cyclon"])
def test_an_overlay_promises_one_piece_unless_a_crash_leaves_at_most_one_view(name: str) -> None:
    overlay = catalogue.architecture(name)(nodes=4)
    faults = ["crash:peer-0,peer-1@1", "crash:peer-2,peer-3@2", "poisson:1"]
    assert overlay.promises("the overlay is in one piece", faults)
    assert not overlay.promises("the overlay is in one piece", ["crash:peer-0,peer-1,peer-3@1"])


def test_scamp_promises_one_piece_unless_more_than_a_third_of_its_peers_crash() -> None:
    piece, overlay = "the overlay is in one piece", catalogue.architecture("scamp")(nodes=9)
    assert overlay.promises(piece, ["crash:peer-0,peer-1@1", "crash:peer-1,peer-2@2", "poisson:1"])
    assert not overlay.promises(piece, ["crash:peer-0,peer-1@1", "crash:peer-2,peer-3@2"])
    assert not stored("scamp", simulator=6).waived[piece], "three restarted peers also link with others"
