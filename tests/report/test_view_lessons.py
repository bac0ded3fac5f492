"""The page of a watched run tells what to kill, and why the effects follow."""

import functools
import re
import tempfile
from pathlib import Path

import msgspec
import pytest

import polyarch as pa
from polyarch.catalogue.blocks.overlays.ring import in_digits
from polyarch.cli.questions import nearest_topics, topic_of
from polyarch.core import Job, Unreachable
from polyarch.core.picture import Cells, Snapshot
from polyarch.experiment import catalogue
from polyarch.experiment.recording.format import ANSWER, CALL, FAILURE, Sent, load_recording
from polyarch.experiment.recording.pictures import PictureLog
from polyarch.jobs.files import Files
from polyarch.jobs.membership import Membership
from polyarch.report.tradeoffs import claim
from polyarch.report.view.guide import Guide
from polyarch.report.view.headline import backlog, live_headline, stalled
from polyarch.report.view.telling import tell


@functools.cache
def recorded(name, fault=None, duration=2, **options):
    with tempfile.TemporaryDirectory() as folder:
        file = Path(folder) / "run.json"
        pa.run(name, on="sim", duration=duration, rate=20, faults=fault or (), record=file, **options)
        return load_recording(file).runs[0]


def advice(name, fault=None, pictures=None, *, paused=False, explains=True):
    guide = Guide(catalogue.architecture(name).tradeoff, explains)
    return guide.advice(recorded(name, fault), pictures or {}, paused=paused)


def lines(run):
    return [line.text for line in tell(run, latest=True).happened]


def test_the_advice_names_a_node_and_its_role():
    assert advice("chain", pictures={"server-2": Snapshot(role="tail")}) == (
        "Select server-2, the tail, and kill it."
    )


def test_a_fleeting_role_is_caught_in_a_pause():
    pictures = {"station-3": Snapshot(role="holder")}
    assert advice("token_ring", pictures=pictures).startswith("Press Pause, and step forward")
    assert advice("token_ring", paused=True).startswith("Step forward")
    assert advice("token_ring", pictures=pictures, paused=True).startswith("Select station-3, the holder,")


def test_only_the_suggested_death_is_explained():
    assert "misses the pings of server-2" in advice("chain", "crash:leader@1")
    assert advice("chain", "crash:leader@1", explains=False) == ""
    assert advice("chain", "crash:master-0@1") == ""


def test_events_use_the_names_of_the_picture():
    told = lines(recorded("chain", "crash:leader@1"))
    assert told[0] == "server-2, the tail, is killed"
    assert any(line.startswith("the master misses the pings of server-2") for line in told)
    assert not any("master-0" in line for line in told)


@pytest.mark.parametrize("name", ["token_ring", "paxos", "cyclon", "dns_round_robin"])
def test_routine_changes_are_not_listed(name):
    assert lines(recorded(name)) == []


def test_a_routine_change_is_listed_if_it_concerns_the_dead():
    told = lines(recorded("dns_round_robin", "crash:server-1@1", duration=3, ttl=1, answers=1))
    cached = [line for line in told if "cached address" in line]
    assert cached
    assert all("server-1" in line for line in cached)


def test_failures_that_go_on_are_not_told_as_finished_or_counted_twice():
    run = recorded("single_threaded", "crash:server-0@1")
    assert any("have failed so far, and the failures continue" in line for line in lines(run))
    told = tell(recorded("service_mapping", "crash:server-1@1"))
    assert "operations failed" in told.headline
    assert "failed" not in told.note


def test_a_stall_is_told_at_once():
    run = recorded("two_phase_commit", "crash:coordinator-0@1")
    told = tell(run, latest=True)
    assert lines(run)[0] == "the coordinator is killed"
    assert "leader" not in told.headline
    early = msgspec.structs.replace(run, operations=recorded("two_phase_commit", duration=0.9).operations)
    assert stalled(early, told, [1_100_000]) == "No new operation has succeeded yet: the coordinator is dead."
    assert stalled(early, told, []) == ""
    assert backlog([1, 2, 3]) == " At least 3 operations are waiting."


def headline(run, job=Job, unanswered=()):
    """The headline of the page just before the load ends, and the faults are healed."""
    faults = tuple(msgspec.structs.replace(fault, end=None) for fault in run.disturbances)
    run = msgspec.structs.replace(run, disturbances=faults)
    pictures = {change.node: change.picture for change in run.pictures.changes if change.at <= run.duration}
    return live_headline(run, tell(run, latest=True), job, pictures, unanswered, 1.0)


def message(kind, sender, second):
    at = round(second * 1e9)
    return Sent(1, at, at, sender, "peer-0", kind, "ping", Unreachable("gone"), 0, 1, 0)


@pytest.mark.parametrize(
    ("failed", "handled", "cause"),
    [
        (4.99, message(ANSWER, "peer-2", 5), ", after its call of ping() on peer-1 failed (unreachable)"),
        (None, message(CALL, "peer-1", 5), ", on receiving ping() from peer-1"),
        (2, None, ""),
        (2, message(ANSWER, "peer-2", 5), ""),
        (None, message(FAILURE, "peer-2", 5), ""),
        (None, message(CALL, "peer-2", 5), ""),
        (None, message(CALL, "peer-1", 2), ""),
    ],
)
def test_only_a_recent_message_of_the_dropped_node_is_named_as_the_cause(failed, handled, cause):
    log = PictureLog(catalogue.architecture("swim")().system(), begin=0)
    log.add(0, "peer-0", Snapshot(links={"partner": "peer-1"}), None)
    if failed:
        log.note_failure(message(FAILURE, "peer-1", failed))
    log.add(5 * 10**9, "peer-0", Snapshot(), handled)
    assert log.whole().changes[-1].says == f"peer-0 drops its partner peer-1{cause}"


def test_swim_tells_findings_from_hearsay_and_how_long_detection_took():
    run = recorded("swim", "crash:peer-3@1", duration=9)
    told = [line.partition(" ")[2] for line in lines(run) if ", because " in line]
    assert {line.partition(";")[0] for line in told} == {
        "suspects peer-3, because its direct and indirect pings got no ack",
        "suspects peer-3, because another member has passed on the news",
        "now considers peer-3 dead, because the suspicion was not refuted in time",
        "now considers peer-3 dead, because another member has passed on the news",
    }
    assert not any("after its call" in line for line in lines(run))
    assert re.search(
        r"It took [56]\.\d s until all of them considered peer-3 dead", headline(run, Membership)
    )


def test_a_suspect_is_not_told_as_ignorance():
    suspecting = Snapshot(links={"suspect": ("c",)}, state={"members": "3"})
    assert Membership.headline({"a": suspecting, "b": suspecting}) == (
        "All 2 living members suspect c. A suspect remains a member until it is declared dead."
    )
    assert Membership.headline({"a": suspecting, "b": Snapshot(state={"members": "2"})}) == (
        "1 of the 2 living members suspects c. 1 of the 2 living members knows that the group has 2 members."
    )


def test_a_new_primary_has_no_dead_follower():
    (line,) = (line for line in lines(recorded("primary_backup", "crash:leader@1")) if "becomes" in line)
    assert line.startswith("server-1 becomes primary and adds the follower server-2")


def test_a_new_link_to_a_dead_node_is_explained_and_repeated_events_are_counted():
    told = lines(recorded("cyclon", "crash:peer-3@1", duration=6))
    (adding,) = (line for line in told if re.search(r"adds .*peer-3\b", line.partition(", after")[0]))
    assert adding.endswith("; it does not know that peer-3 is dead")
    assert any("similar events are not listed" in line for line in told)
    assert len(told) <= 12


def test_a_saga_shows_its_refunds_and_failures_beside_the_waiting_operations():
    run = recorded("sagas", "crash:shard-1@1", duration=4)
    assert sum("on shard-1, so it compensates by refunding" in line for line in lines(run)) == 1
    assert re.match(r"\d+ .*failed when shard-1 died.* At least 2 ", headline(run, unanswered=[10**6] * 2))


def test_a_running_count_has_the_time_of_its_last_failure():
    run = recorded("single_threaded", "crash:server-0@1")
    failed = [end for end, outcome in zip(run.operations.end, run.operations.outcome) if outcome]
    times = {line.text.partition(" (")[0]: line.at for line in tell(run, latest=True).happened}
    assert times["operations begin to fail"] == min(failed)
    assert times[f"{len(failed)} operations have failed so far, and the failures continue"] == max(failed)


def test_the_headline_stays_the_same_after_the_failures_have_ended():
    early, late = (recorded("stateful_servers", "crash:server-0@1", duration=n) for n in (12, 14))
    assert headline(early) == headline(late)
    assert re.match(r"\d+ operations failed when server-0 died, the last of them ", headline(late))
    assert "failed" not in tell(late).note


def test_the_download_of_a_dead_peer_is_counted():
    half, whole = (Snapshot(cells=Cells("pieces", [True, last])) for last in (False, True))
    assert Files.unfinished_work({"peer-1": whole}) == ""
    assert Files.unfinished_work({"peer-1": whole, "peer-3": half}) == (
        "One download is unfinished: peer-3 died with 50 % of the file."
    )


def test_another_superpeer_is_not_said_to_take_the_lead():
    assert not any(line.endswith(" leads") for line in lines(recorded("superpeers", "crash:leader@1")))


def test_a_verb_is_not_made_plural():
    assert "enter" not in tell(recorded("token_ring")).headline


def test_identifiers_of_pastry_show_their_digits():
    assert in_digits(2080, bits=12, b=2) == "200200"


def test_a_tradeoff_is_told_with_verbs():
    assert claim(catalogue.architecture("raft").tradeoff) == (
        "Compared with single_server, it has fewer single points of failure, "
        "but sends more messages per operation."
    )


def test_a_further_word_overrules_the_usual_example_of_a_term():
    question = "What happens to mutual exclusion when the process holding the token dies?"
    assert topic_of(question) is None
    assert nearest_topics(question)[0] == "token_ring"


def test_everyday_words_lead_to_consistency():
    assert "quorum" in nearest_topics("Can I read an old value from a replica right after my own write?")


def test_only_the_line_of_the_latest_lasting_fault_is_pinned():
    def pinned(fault, *, latest=True):
        return [line.text for line in tell(recorded("chord", fault), latest=latest).happened if line.pinned]

    assert pinned(("crash:peer-3@0.5", "crash:peer-5@1")) == ["peer-5 is killed"]
    assert pinned("crash:peer-3@0.5-1") == []
    assert pinned("crash:peer-3@0.5-1", latest=False) == []


def test_the_headline_says_that_failures_go_on_and_the_events_say_why():
    run = recorded("logical_clocks", "crash:process-1@1")
    assert headline(run).endswith("failed when process-1 died, and the failures continue.")
    why = "unreachable: a process that is needed was already down or cut off, so the call never arrived"
    assert f"operations begin to fail ({why})" in lines(run)


def test_the_usual_news_of_a_master_does_not_bury_a_death():
    run = recorded("volunteers", "crash:volunteer-7@1", duration=3)
    later = [line.text for line in tell(run, latest=True).happened if line.at > 1e6 and "late" in line.text]
    assert all("volunteer-7" in line for line in later)
    assert any("late task" in line for line in lines(run))
