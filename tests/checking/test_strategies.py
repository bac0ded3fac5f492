"""What a strategy does is a schedule like any other, and stays within the kinds of faults that are wanted.
The search finds bugs that need narrow timing."""

import dataclasses
from pathlib import Path

import msgspec
import pytest

import polyarch as pa
from corpus.cache import Cached
from corpus.commit import Commit
from corpus.failover import Failover
from corpus.fencing import Fencing
from corpus.handover import Handover
from corpus.journal import Journal
from corpus.leases import Leases
from corpus.multipaxos import MultiPaxos
from corpus.raft import Raft
from corpus.register import Register
from corpus.snapshots import Snapshots
from corpus.synod import Synod
from corpus.viewservice import ViewService
from corpus.viewstamped import Viewstamped
from polyarch.catalogue.architectures.agreement.raft import RaftStore
from polyarch.catalogue.architectures.peer_to_peer.multicast import Multicast
from polyarch.checking.loop.examples import load, replay
from polyarch.checking.loop.search import check, explore
from polyarch.checking.shrinking import candidates
from polyarch.checking.simulated.execute import perform
from polyarch.checking.simulated.moments import BRIEF, in_a_sentence, is_of_one_message
from polyarch.checking.simulated.schedule import PlannedVisit, Schedule, Setting
from polyarch.checking.simulated.subjects import probes_of
from polyarch.checking.strategies.hold_and_release import stale_copies
from polyarch.checking.strategies.presets import attempt
from polyarch.checking.strategies.support.profile import heartbeats
from polyarch.checking.strategies.support.strategy import Options
from polyarch.checking.strategies.swarm.per_event import PerEvent
from polyarch.checking.strategies.timed_faults import draw
from polyarch.cli import checking
from polyarch.cli.main import main
from polyarch.core import Operation
from polyarch.jobs.bank import BankJob
from polyarch.jobs.broadcast import Broadcast
from polyarch.jobs.kv import Kv
from polyarch.jobs.lists import ListsJob
from polyarch.jobs.queue import Queue
from polyarch.runtimes.faults.random_kinds import RANDOM_FAULTS
from polyarch.runtimes.faults.spec import Fault


def setting(architecture, **more):
    return Setting(architecture, Kv(**Kv.small | getattr(architecture, "load", {})), **more)


@pytest.mark.slow
@pytest.mark.parametrize("kind", [Raft, Journal, Failover, Register, Viewstamped])
def test_a_run_is_the_same_without_the_strategy(kind):
    made = setting(kind())
    for seed in range(9):
        first = attempt(made, seed)
        again = perform(first.schedule, made=(made.architecture, made.job))
        assert first.history
        assert (again.history, again.audit) == (first.history, first.audit)
        if first.strategy in ("long_waits", "volume"):  # a replay may widen the slack of their triggers
            assert without_slack(again.schedule) == without_slack(first.schedule)
        else:
            assert again.schedule == first.schedule


def without_slack(schedule):
    faults = [
        msgspec.structs.replace(fault, text=fault.text.rpartition(" -")[0]) for fault in schedule.faults
    ]
    return msgspec.structs.replace(schedule, faults=tuple(faults))


def test_copies_of_old_messages_arrive_beside_new_ones_and_replay(monkeypatch, only_preset):
    monkeypatch.setattr(stale_copies, "_SHARE", 1.0)
    only_preset("stale_copies")
    made, twice = setting(Register()), 0
    for seed in range(3):
        first = attempt(made, seed)
        assert perform(first.schedule, made=(made.architecture, made.job)).history == first.history
        copied = [(f.start, f.text) for f in first.schedule.faults if f.kind == "duplicate"]
        twice += len(copied) - len(set(copied))
    assert twice, "a second copy is late after the first, not after the message"


@pytest.mark.slow
def test_an_answer_that_does_not_name_its_question_is_found():
    assert explore(setting(Handover(bug="read_state_unmatched")), range(400), workers=1).failing is not None


def test_elections_do_not_depend_on_earlier_operations():
    """Each append makes a follower draw a new timeout."""
    made = setting(Raft())
    crash = Fault("crash", tuple(made.processes), (), False, 0.0, 1.0, 1.001, "")
    early, late = (PlannedVisit(n, at, (Operation("put", ("key-0", n)),)) for n, at in enumerate((0.7, 1.01)))

    def end(*visits):
        schedule = Schedule(*made.named, 0, 2.0, 2, "1ms", 0.001, (crash,), visits, True)
        return perform(schedule, made=(made.architecture, made.job)).history[-1].end

    assert end(early, late) == end(late)


@pytest.mark.parametrize(
    "kinds", [(), ("crash",), ("partition",), ("loss", "pause"), ("reorder", "duplicate")]
)
def test_it_uses_only_the_faults_that_are_wanted(kinds):
    faults = [f for seed in range(7) for f in attempt(setting(Cached(), kinds=kinds), seed).schedule.faults]
    assert {fault.kind for fault in faults} == set(kinds)
    assert all(f.amount <= BRIEF for f in faults if is_of_one_message(f) and f.kind != "loss"), "no delay"


def test_probes_are_the_reads_of_a_job():
    def names(kind):
        return {visit[0].name for visit in probes_of(kind(**kind.small))}

    assert (names(Kv), names(BankJob), names(Queue)) == ({"get"}, {"balance", "balances"}, set())


def test_a_visit_with_a_unique_value_is_never_repeated():
    steps = [step for (o,) in probes_of(ListsJob(lists=1, reads=0.95)) for step in o.arguments[0]]
    assert steps
    assert all(value is None for _, value in steps)


def test_a_crash_between_a_write_and_its_sync_is_found_soon():
    assert explore(setting(Journal(bug="read_unsynced")), range(40), workers=1).failing is not None
    assert explore(setting(Journal()), range(40), workers=1).failing is None


@pytest.mark.parametrize("kind", [Raft, Failover])
def test_the_load_ends_when_its_visits_are_used_up_and_its_faults_are_over(kind):
    made = setting(kind(), kinds=("pause",), rate=2.0)
    short = [done for seed in range(7) if (done := attempt(made, seed).schedule).duration < made.duration]
    assert any(done.faults for done in short)
    assert all(fault.end <= done.duration for done in short for fault in done.faults)


@pytest.mark.slow
def test_a_late_message_is_found_shrunk_alike_by_any_workers_and_replayed(tmp_path, monkeypatch):
    monkeypatch.setattr(candidates, "_ALONE", 0.0)
    made = setting(Cached(bug="stale_fill"), kinds=("delay", "reorder"))
    one, two = (check(made, 300, workers=n, folder=tmp_path)[0].violation for n in (1, 2))
    assert (one.seed, one.example.schedule) == (two.seed, two.example.schedule)
    assert one.shrunk_events <= 8
    example = load(Path(one.file))
    assert example.is_run(replay(example, (made.architecture, made.job)))
    late = [in_a_sentence(fault) for fault in example.schedule.faults if is_of_one_message(fault)]
    assert any("the answer to execute from database-0" in sentence for sentence in late)


def test_a_replay_takes_a_parameter_that_fixes_the_bug(tmp_path):
    file = check(setting(Journal(bug="read_unsynced")), 60, workers=1, folder=tmp_path)[0].violation.file
    assert pa.replay(file).exit_code == 1
    fixed = pa.replay(file, bug="")
    assert (fixed.exit_code, fixed.exact, fixed.parameters) == (0, False, {"bug": ""})
    assert "does not fail any more" in fixed.text()
    assert "violated" not in fixed.text()
    with pytest.raises(pa.BadUse, match="has no parameter 'fence'"):
        pa.replay(file, fence=2)


def test_a_replay_with_another_final_state_is_not_exact():
    made = setting(Journal(bug="read_unsynced"))
    example = check(made, 60, workers=1, folder=None)[1]
    again = replay(example, (made.architecture, made.job))
    other = dataclasses.replace(again, audit=again.audit | {"key-0": "other"})
    assert (example.is_run(again), example.is_run(other)) == (True, False)
    assert msgspec.structs.replace(example, audit_hash="").is_run(other), "an older file"


def test_progress_is_logged_when_there_is_no_terminal(monkeypatch, capsys):
    monkeypatch.setattr(checking, "_LOG_EVERY", 0.0)
    with pytest.raises(SystemExit, match=r"^0$"):
        main(["check", "paxos", "--seeds=3", "--workers=1"])
    assert "exploring" in (log := capsys.readouterr().err)
    assert ", 2 of 3\n" in log


def test_heartbeats_are_measured_and_slow_ones_get_longer_outages():
    assert heartbeats(setting(Journal())) == ()
    assert heartbeats(setting(Failover())) == pytest.approx([0.1])
    slow = setting(RaftStore(servers=3, heartbeat=0.6, election_timeout=2.5), kinds=("pause",))
    assert heartbeats(slow) == pytest.approx([0.6], rel=0.25)
    faults = [fault for seed in range(5) for fault in attempt(slow, seed).schedule.faults]
    assert max(fault.end - fault.start for fault in faults) > 2.5, "long enough for an election"


@pytest.mark.slow
@pytest.mark.parametrize("kind", [Register, Viewstamped])
def test_clients_never_crash_and_one_way_replies_show_who_leads(kind):
    made = setting(kind())
    for seed in range(31):
        adversary = PerEvent(made, seed, Options())
        result = perform(adversary.opening, made=(made.architecture, made.job), adversary=adversary.begin)
        assert not result.violations
        assert adversary.clients.serving in made.processes
        crashed = {name for f in result.schedule.faults if f.kind == "crash" for name in f.sources}
        assert crashed <= set(made.processes)


def test_it_says_when_the_seeds_end_a_search_before_its_time(capsys):
    with pytest.raises(SystemExit, match=r"^0$"):
        main(["check", "paxos", "--seeds=2", "--time=60", "--workers=1"])
    assert "--seeds 2 ended the search before --time did" in capsys.readouterr().err


def test_leaving_out_a_visit_does_not_change_the_latencies_of_later_ones():
    made = setting(Journal(), kinds=())
    runs = (attempt(made, seed).schedule for seed in range(31))
    schedule = next(schedule for schedule in runs if schedule.latency == "exp:3ms" and schedule.per_link)
    read = probes_of(made.job)[0]
    visits = tuple(PlannedVisit(client, 0.1 * client, read) for client in range(5))

    def took(visits):
        result = perform(msgspec.structs.replace(schedule, visits=visits), made=(made.architecture, made.job))
        return [done.end - done.start for done in result.history]

    assert took(visits[1:]) == took(visits)[1:]
    assert len({round(seconds, 7) for seconds in took(visits)}) == 5, "each link has its own"


@pytest.mark.parametrize(
    ("architecture", "job"),
    [
        (Raft(bug="longest_log_wins"), Kv),
        (Fencing(bug="reads_unfenced"), BankJob),
        (Viewstamped(bug="status_forgotten"), Kv),
        (Fencing(bug="target_unfenced"), BankJob),
        (Commit(bug="abort_presumed_early"), BankJob),
        (Leases(bug="lease_from_answer"), Kv),
        (MultiPaxos(bug="stale_promise"), Kv),
        (Snapshots(bug="read_joins_round"), Kv),
        (Leases(bug="grant_forgotten"), Kv),
        (Register(bug="repair_in_background"), Kv),
        (MultiPaxos(bug="own_vote_preferred"), Kv),
        (Synod(bug="newest_by_round"), Kv),
        (ViewService(bug="repeat_before_view_check"), Kv),
    ],
)
@pytest.mark.slow
def test_a_bug_that_needs_narrow_timing_is_found_by_a_default_search(architecture, job):
    made, seeds = Setting(architecture, job(**job.small)), range(200)
    failing = next(result for seed in seeds if (result := attempt(made, seed)).violations)
    assert perform(failing.schedule, made=(made.architecture, made.job)).violations == failing.violations


@pytest.mark.slow
@pytest.mark.parametrize("kind", [Register, Failover, Fencing])
def test_a_swarm_pauses_clients_ends_its_outages_and_replays(kind, only_preset):
    only_preset("per_event")
    job = kind.jobs[0]
    made, paused = Setting(kind(), job(**job.small | kind.load)), set()
    for seed in range(31):
        first = attempt(made, seed)
        assert not first.violations
        assert all(done.code != "running" for done in first.history)
        assert perform(first.schedule, made=(made.architecture, made.job)).history == first.history
        paused |= {name for fault in first.schedule.faults if fault.kind == "pause" for name in fault.sources}
    assert paused - set(made.processes)


@pytest.mark.parametrize(
    ("kind", "wanted", "expected"),
    [
        (Raft, ("partition", "loss", "reorder", "delay"), {"partition", "loss", "reorder"}),
        (Register, ("loss", "duplicate", "crash"), {"loss", "duplicate", "crash"}),
        (Register, ("reorder",), {"reorder"}),
    ],
)
def test_a_swarm_keeps_to_the_faults_that_are_wanted_and_replays(kind, wanted, expected, only_preset):
    only_preset("per_event")
    made, faults = setting(kind(), kinds=wanted), []
    for seed in range(6):
        first = attempt(made, seed)
        assert not first.violations
        assert perform(first.schedule, made=(made.architecture, made.job)).history == first.history
        faults += first.schedule.faults
    assert expected <= {fault.kind for fault in faults} <= {*wanted}
    late = [fault.amount for fault in faults if is_of_one_message(fault) and fault.kind != "loss"]
    assert (max(late) > BRIEF) == ("delay" in wanted)


@pytest.mark.slow
@pytest.mark.parametrize("unwanted", ["loss", "crash", "partition", "pause", "duplicate", "reorder"])
def test_no_strategy_uses_a_fault_that_is_left_out(unwanted):
    made = setting(
        Raft(), kinds=[kind for kind in RANDOM_FAULTS if unwanted not in (kind, {"torn": "crash"}.get(kind))]
    )
    kinds = {fault.kind for seed in range(32) for fault in attempt(made, seed).schedule.faults}
    assert unwanted not in kinds
    assert kinds >= {"loss", "crash", "partition", "pause", "duplicate", "reorder"} - {unwanted}


@pytest.mark.slow
@pytest.mark.parametrize("preset", ["per_event", "preemption", "stale_copies", "stale_leader"])
@pytest.mark.parametrize("kind", [Raft, MultiPaxos, Register])
def test_what_is_decided_after_a_message_has_left_replays(kind, preset, only_preset):
    only_preset(preset)
    made, kinds = setting(kind()), set()
    for seed in range(8):
        first = attempt(made, seed)
        again = perform(first.schedule, made=(made.architecture, made.job))
        assert not first.violations
        assert (again.history, again.schedule) == (first.history, first.schedule)
        kinds |= {fault.kind for fault in first.schedule.faults}
    assert kinds >= {"partition", "delay" if preset == "stale_leader" else "reorder", "crash"}


def test_a_clock_that_drifts_does_not_jump_when_that_ends():
    made = setting(Journal())
    name = made.processes[0]
    fast = Fault("drift", (name,), (), False, 2.0, 0.1, 0.6, "")
    schedule = Schedule(*made.named, 0, 1.0, 1, "1ms", 0.001, (fast,), (), True)

    def lead(simulator):
        seen = []

        def begin(run):
            kernel = run.session.kernel
            (env,) = kernel.processes[name].envs
            kernel.schedule(kernel.now + 900_000_000, (lambda _: seen.append(env.now() - kernel.now / 1e9),))

        perform(schedule, made=(made.architecture, made.job), simulator=simulator, adversary=begin)
        return seen

    assert lead(7) == [pytest.approx(0.5)]
    assert lead(6) == [0.0], "for saved schedules"


@pytest.mark.parametrize("kinds", [("drift",), ("drift", "skew")])
def test_a_clock_that_has_drifted_is_set_right_only_if_clocks_may_jump(kinds):
    """The jump made an expired lease valid again, in a protocol that relies on monotonic clocks."""
    made, sessions = setting(Journal(), kinds=kinds), []
    fast = Fault("drift", (made.processes[0],), (), False, 2.0, 0.1, 0.6, "")
    for schedule in draw(made, 0), attempt(made, 0).schedule:
        perform(msgspec.structs.replace(schedule, faults=(fast,), duration=1.0), watch=sessions.append)
        ahead = sessions[-1].kernel.processes[made.processes[0]].spec.offset
        assert ahead == pytest.approx(0.0 if "skew" in kinds else 0.5)


def test_the_audit_waits_for_a_timer_that_a_slow_clock_has_stretched():
    """A peer's heartbeat is then seconds late, and it fetches a message only with the next one."""
    made = Setting(Multicast(), Broadcast())
    publish = PlannedVisit(0, 2.9, (Operation("publish", (1, "text")),))
    for name in made.processes[:3]:
        slow = Fault("drift", (name,), (), False, 0.1, 0.1, 1.0, "")
        schedule = Schedule(*made.named, 0, 3.0, 1, "1ms", 0.001, (slow,), (publish,), True, waivers=False)
        assert not perform(schedule).violations
    assert perform(schedule, simulator=6).violations


def test_multicast_says_that_a_slow_clock_can_cost_a_peer_more_messages_than_it_fetches():
    made = Setting(Multicast(remember=2), Broadcast())
    visits = tuple(PlannedVisit(0, 2.9 + n / 50, (Operation("publish", (n, "text")),)) for n in range(1, 5))
    slow = (Fault("drift", (name,), (), False, 0.1, 0.1, 1.0, "") for name in made.processes[:3])
    schedules = (Schedule(*made.named, 0, 3.0, 1, "1ms", 0.001, (fault,), visits, True) for fault in slow)
    results = [perform(schedule) for schedule in schedules]
    assert any(result.waived["published messages reached all members that stayed"] for result in results)
    assert "drift" not in made.kinds


@pytest.mark.parametrize("kind", ["slow_disk", "slow_core"])
def test_two_slow_spells_that_overlap_leave_nothing_slow(kind):
    """The second one took the first one's speed for the usual one, so the audit timed out."""
    made = setting(Journal())
    faults = tuple(Fault(kind, tuple(made.processes), (), False, 2.0, at, at + 0.2, "") for at in (0.1, 0.2))
    put = PlannedVisit(0, 3.0, (Operation("put", ("key-0", 1)),))
    schedule = Schedule(*made.named, 0, 4.0, 1, "1ms", 0.001, faults, (put,), True)
    now, saved = (perform(schedule, made=(made.architecture, made.job), simulator=n) for n in (9, 8))
    assert ([done.outcome for done in now.history], now.violations) == (["ok"], [])
    assert [done.outcome for done in saved.history] == ["info"]


def test_a_slow_disk_is_never_faster_than_the_usual_one():
    made = setting(Journal())
    slow = Fault("slow_disk", tuple(made.processes), (), False, 0.005, 0.0, 1.0, "")
    put = PlannedVisit(0, 0.5, (Operation("put", ("key-0", 1)),))

    def end(*faults, **how):
        schedule = Schedule(*made.named, 0, 1.0, 1, "1ms", 0.02, faults, (put,), True)
        return perform(schedule, made=(made.architecture, made.job), **how).history[0].end

    assert end(slow) == end()
    assert end(slow, simulator=9) < end(), "for saved schedules"


def test_a_paused_client_is_given_no_visit():
    pause = Fault("pause", ("client-1",), (), False, 0.0, 0.0, 1.0, "")
    result = attempt(setting(Journal(), faults=(pause,), duration=2.0), 0)
    starts = [done.start for done in result.history if done.client == 1]
    assert starts
    assert min(starts) >= 1.0


def test_no_clock_shows_a_time_before_zero():
    made = setting(Journal(), kinds=("skew",))
    runs = [attempt(made, seed) for seed in range(30)]
    faults = [(run.begin, fault) for run in runs for fault in run.schedule.faults]
    faults += [(0.0, fault) for seed in range(200) for fault in draw(made, seed).faults]
    assert any(fault.amount < 0 for _, fault in faults)
    assert all(begin + fault.start + fault.amount >= 0 for begin, fault in faults)


def test_some_schedules_only_copy_messages_so_that_no_outcome_is_unknown(only_preset):
    only_preset("duplicates")
    runs = [attempt(setting(Journal()), seed) for seed in range(6)]
    assert {fault.kind for run in runs for fault in run.schedule.faults} == {"duplicate"}
    assert {done.outcome for run in runs for done in run.history} == {"ok"}
