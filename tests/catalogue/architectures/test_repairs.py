"""Schedules in which ``polyarch check`` broke a built-in architecture.  Each fails without its repair."""

from pathlib import Path

import msgspec
import pytest

import polyarch as pa
from polyarch.catalogue.architectures.hybrid.swarm.peer import SwarmPeer
from polyarch.catalogue.architectures.peer_to_peer.scamp import Scamp
from polyarch.catalogue.blocks.code import sandbox
from polyarch.catalogue.blocks.stores.distributed_tables import DistributedTransaction
from polyarch.checking.simulated.execute import BUSY, perform
from polyarch.checking.simulated.schedule import Schedule, typed
from polyarch.experiment import catalogue


def broken(name, simulator=20, **limits):
    catalogue.architectures()
    text = (Path(__file__).with_name("unshrunk") / f"{name}.json").read_bytes()
    schedule = msgspec.json.decode(text, type=Schedule)
    result = perform(typed(schedule, *schedule.make()), simulator=simulator, **limits)
    return [one.kind for one in result.violations]


async def nothing(*given):
    return ()


def test_scamp_reaches_every_peer_after_nearly_all_have_restarted(monkeypatch):
    assert broken("scamp_restarts") == []
    monkeypatch.setattr(Scamp, "link_with", nothing)
    assert broken("scamp_restarts") == ["new messages reach every member in the end"]


def test_a_file_that_a_late_request_brings_back_is_not_taken_for_a_copy_of_the_next():
    assert broken("edges_files") == []


def test_a_refusal_after_a_lost_answer_leaves_the_outcome_unknown():
    assert broken("message_broker") == []


def test_a_repeated_publish_is_confirmed_only_when_its_message_is_on_disk():
    assert broken("anti_entropy") == []


def test_a_row_is_locked_also_on_a_server_that_missed_its_insertion(monkeypatch):
    assert broken("distributed_database") == []
    monkeypatch.setattr(DistributedTransaction, "_lock_absent", nothing)
    assert "transactions have snapshot isolation" in broken("distributed_database")


@pytest.mark.parametrize("name", ["map_reduce", "volunteers"])
def test_a_program_that_was_stopped_has_not_counted_zero_words(monkeypatch, name):
    async def stopped(*_):
        return sandbox.Ran(b"", 0, "it could not start")

    monkeypatch.setattr(sandbox.Sandbox, "run", stopped)
    run = pa.run(name, on="sim", rate=2, duration=1)
    assert run.lost == run.operations.attempted > 0


def test_cyclon_forms_one_overlay_after_nearly_all_have_restarted():
    assert broken("cyclon_restarts") == []


def test_a_burst_between_two_heartbeats_hides_no_missed_message():
    assert broken("multicast_burst") == []


def test_a_checkout_in_the_middle_of_the_audit_is_no_wrong_stock():
    assert broken("shop_audit", 20) == ["stock adds up"]
    assert broken("shop_audit", 21) == []


def test_a_member_that_refuses_a_duplicate_is_not_taken_for_dead():
    assert broken("encrypted_chord") == []


def test_a_download_does_not_wait_for_a_neighbour_that_has_moved_on_to_another_file(monkeypatch):
    assert broken("swarm_next_file", 21, most_events=100_000) == []
    monkeypatch.setattr(SwarmPeer, "confirm", nothing)
    assert broken("swarm_next_file", 21, most_events=100_000) == [BUSY]
