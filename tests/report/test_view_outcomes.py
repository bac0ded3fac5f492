"""The live page reports what has come of a death, and blames it only for that."""

import contextlib
import re
import threading
import types
import typing

import msgspec
import pytest

import polyarch as pa
from polyarch.core.picture import MOST_DELIVERED, Snapshot
from polyarch.experiment import catalogue
from polyarch.experiment.recording import steering
from polyarch.experiment.recording.format import (
    CALL,
    FAILURE,
    Delivered,
    Disturbance,
    Messages,
    Operations,
    Part,
    Pictures,
    Run,
)
from polyarch.experiment.recording.news import Message, Operation
from polyarch.experiment.recording.pictures import PictureLog
from polyarch.report.view import crowding
from polyarch.report.view.addressees import Addressees
from polyarch.report.view.cast import cast
from polyarch.report.view.live import LivePage
from polyarch.report.view.progress import Spread
from polyarch.report.view.reactions import Reactions
from polyarch.report.view.reasons import reasons
from polyarch.report.view.telling import tell

SECOND = 1_000_000
DEATH = Disturbance("crash", (1,), start=SECOND)


def made(slow=(), took=130_000):
    """Ten seconds with an operation every 25 ms, of which those with some numbers are slow."""
    n = 400
    begin = [25_000 * i for i in range(n)]
    end = [at + (took if i in slow else 3000) for i, at in enumerate(begin)]
    return Run(
        architecture="replicated", job="shop", runtime="local", seed=0, command="", parameters={},
        duration=10 * SECOND, rate=40.0, clients=None,
        parts=(Part("client", "client"), *(Part(f"peer-{i}", "peer") for i in range(3))),
        names=("put",), texts=("",), messages=Messages(), disturbances=(DEATH,),
        operations=Operations(begin, end, [0] * n, [0] * n, [*range(n)], [0] * n, [0] * n),
        pictures=Pictures(("peer-0", "peer-1", "peer-2"), (1, 2, 3)),
    )  # fmt: skip


def test_a_slow_operation_long_after_a_death_is_not_blamed_on_it():
    told = tell(made(slow=(300, 350)), latest=True)
    assert told.headline == (
        "No operation failed when peer-0 died, and most operations took about as long as before."
    )
    assert told.note.endswith("2 took more than 15 ms. Nothing ties that slowness to a fault.")


def test_a_pause_long_after_a_death_is_not_blamed_on_it():
    assert "but" not in tell(made(slow=range(300, 340), took=SECOND), latest=True).headline


def test_operations_under_way_at_a_death_and_those_behind_them_are_blamed_on_it():
    told = tell(made(slow=(39, 43, 47, 300)), latest=True)
    assert told.headline.endswith("but 3 operations took up to 0.13 s.")
    assert told.note.endswith("Nothing ties 1 of the slow ones to a fault.")


@pytest.mark.parametrize(("operation", "is_blamed"), [(301, True), (0, False)])
def test_an_operation_that_met_the_dead_is_blamed_on_it_but_a_health_check_is_no_evidence(
    operation, is_blamed
):
    run, reactions = made(slow=(300,)), Reactions()
    reactions.read(run, [Message(1, 7_501_000, -1, 2, 1, CALL, "put", 0, 0, operation, "", -1, -1)])
    headline = tell(run, latest=True, reactions=reactions).headline
    assert headline.endswith("but one operation took 0.13 s.") is is_blamed


@pytest.mark.parametrize(("shares", "remark"), [([3.0, 64.0, 20.0], "up to 64 %"), ([3.0, 9.0], "")])
def test_other_programs_are_mentioned_if_they_have_taken_the_processors(monkeypatch, shares, remark):
    ended, left = threading.Event(), iter(shares)

    def elsewhere():
        if (percent := next(left, 100.0)) == 100.0:  # the last period is cut short
            ended.set()
        return types.SimpleNamespace(watch=contextlib.nullcontext, percent=percent)

    monkeypatch.setattr(crowding, "Elsewhere", elsewhere)
    monkeypatch.setattr(crowding, "_PERIOD", 0.0)
    measured = crowding.Crowding()
    measured.watch(ended)
    assert "".join(re.findall(r"up to \d+ %", measured.remark())) == remark


def test_missed_messages_are_counted_before_and_after_a_death():
    holders = {0.2: (0, 1, 2), 0.5: (0, 1), 2: (1, 2), 3: (1,), 4: (2,), 9.5: (1,)}
    spread, run = Spread(), made()
    for message, (at, nodes) in enumerate(holders.items()):
        spread.add(Delivered(round(at * SECOND), node, message) for node in nodes)
    assert spread.headline(run, tell(run).incidents) == (
        "By 10.0 s, 2 of 6 published messages had reached all 2 living peers, and 1 could still spread. "
        "Before peer-0 died, 1 of 2 failed to reach them all; since then, 2 of 3."
    )
    revived = msgspec.structs.replace(run, disturbances=(msgspec.structs.replace(DEATH, end=2 * SECOND),))
    assert "all 2 peers that never died" in spread.headline(revived, tell(revived).incidents)


def test_a_peer_with_more_deliveries_than_its_picture_holds_is_not_said_to_miss_any():
    log, spread = PictureLog(catalogue.architecture("gossip")(nodes=3).system(), begin=0), Spread()
    everything = tuple(range(MOST_DELIVERED + 10))
    for count in range(1, len(everything) + 1):
        log.add(count, "peer-1", Snapshot(delivered=everything[:count][-MOST_DELIVERED:]), None)
    log.add(1000, "peer-2", Snapshot(delivered=everything[-MOST_DELIVERED:]), None)
    spread.add(log.deliveries())
    assert spread.headline(made(), []).endswith("deliveries are known. No peer has missed a message.")
    assert not any(change.picture.delivered for change in log.whole().changes)


@pytest.fixture
def watched(monkeypatch):
    """Runs a scene without waiting, and returns the page's last sentences and its HTML."""
    clock, pages, ending = [0.0], [], LivePage._ending

    def sleep(seconds):
        clock[0] += seconds

    def note(page):
        pages.append(page)
        ending(page)

    monkeypatch.setattr(steering, "time", types.SimpleNamespace(monotonic=lambda: clock[0], sleep=sleep))
    monkeypatch.setattr(LivePage, "_ending", note)

    def watch(name, duration=4, **options):
        fault = f"crash:{catalogue.architecture(name).tradeoff.kill}@2"
        pa.run(name, on="sim", duration=duration, faults=fault, view=lambda _: None, **options)
        return pages[-1]._latest["told"], pages[-1].html()

    return watch


@pytest.mark.parametrize(
    ("name", "headline"),
    [
        ("gossip", r"By .* of \d+ published messages had reached all 15 living peers.* No operation failed"),
        ("multicast", r"By .* of \d+ published messages had reached all 15 living peers"),
        ("soft_state", r"The living servers report no lost sessions, and \d+ restored sessions\. No op"),
        ("signed_cookies", r"The living servers report no lost sessions\. No operation failed"),
        ("stateful_servers", r"The living servers report (\d+) lost sessions\. \1 .*operations failed"),
        ("proof_of_work", r"The number of blocks has grown to \d+: by \d+ in the 2.0 s before miner-3 died"),
        ("averaging", r"The living members estimate the mean at .*; their values now have the mean \d"),
    ],
)
def test_the_headline_reports_the_outcome_in_the_terms_of_the_job(watched, name, headline):
    told, _ = watched(name)
    assert re.match(headline, told["headline"]), told["headline"]


def test_the_page_names_the_variant_the_roles_and_the_terms(watched):
    _, html = watched("mobile_code", duration=3, paradigm="mobile-agent")
    assert (
        "This run uses --paradigm mobile-agent (the code travels from site to site with its answers)" in html
    )
    assert "home (“Queries the sites for the best offer”)" in html
    assert "The p90 latency is the time within which" in watched("single_threaded", duration=3, rate=5)[1]


def test_the_page_gives_the_numbers_that_matter():
    told = cast(catalogue.architecture("quorum")())
    assert "--n 3 (servers that hold a key), --r 2 (servers that a read waits for), --w 2 (" in told
    assert "--servers" not in told
    map_reduce = catalogue.architecture("map_reduce")
    assert "--slow 4 (number of slow workers)" in cast(map_reduce(slow=4))
    assert "--deadline 5 (timeout for a worker, in seconds)" in cast(map_reduce())
    assert "0: never" not in cast(map_reduce())
    assert "0: never" in cast(map_reduce(backup=0))


def test_a_choice_without_a_meaning_is_not_named():
    assert "--checkout" not in cast(catalogue.architecture("highly_available")())


def test_declared_settings_and_variants_exist():
    for name, kind in catalogue.architectures().items():
        numbers = {one.name for one in kind.parameters.values() if type(one.default) in (int, float)}
        choices = {f"{one.option} {v}" for one in kind.parameters.values() for v in typing.get_args(one.type)}
        assert numbers.issuperset(kind.tradeoff.settings), name
        assert choices.issuperset(kind.tradeoff.variants), name


@pytest.mark.parametrize("name", ["bully", "chang_roberts"])
def test_an_election_leads_with_its_winner_and_confines_the_failures(watched, name):
    assert re.fullmatch(
        r"(\S+) became the leader [\d.]+ ms after (\S+) died\. All 9 living processes follow the leader \1\. "
        r"Only requests that clients sent to \2 itself have failed: \d+ so far\.",
        watched(name)[0]["headline"],
    )


@pytest.mark.parametrize(
    ("asked", "failed", "is_confined"),
    [((1, 1), 1, True), ((2,), 1, False), ((2, 1), 1, False), ((), 1, False), ((1,), 2, False)],
)
def test_failures_are_confined_only_if_each_is_known_to_have_asked_the_dead_alone(asked, failed, is_confined):
    run, addressees = msgspec.structs.replace(made(), runtime="sim"), Addressees()
    calls = [Message(1, 2 * SECOND, -1, 0, target, CALL, "put", 0, 0, 7, "", -1, -1) for target in asked]
    ended = [Operation(7, 2 * SECOND, 3 * SECOND, "put", 1, 0, "", "unreachable")]
    addressees.add(types.SimpleNamespace(run=run, messages=calls, operations=ended, failed=failed))
    assert bool(addressees.sentence(run, tell(run).incidents)) is is_confined


def test_routine_news_has_one_line_and_redone_work_is_told(watched):
    lines = [line.text for line in watched("map_reduce", duration=6)[0]["happened"]]
    (routine,) = (line for line in lines if "late task" in line and "worker-5" not in line)
    assert re.match(r"routine, seen \d+ times before the first fault and [1-9]\d* since; ", routine)
    assert "the master assigns the lost map tasks of worker-5 to other workers" in lines


@pytest.mark.parametrize(("second", "is_explained"), [(1.5, False), (9, True)])
def test_messages_long_after_a_death_are_explained(second, is_explained):
    run, reactions = made(), Reactions()
    reactions.read(run, [Message(1, round(second * SECOND), -1, 2, 1, CALL, "put", 0, 0, 0, "", -1, -1)] * 3)
    line = (
        "at least 3 messages have gone to peer-0 since its death, most often put(); "
        "their senders cannot know that it will stay dead"
    )
    assert (
        line in [one.text for one in tell(run, latest=True, reactions=reactions).happened]
    ) is is_explained


@pytest.mark.parametrize(("text", "is_retry"), [("a", True), ("b", False)])
def test_the_retry_of_a_call_that_the_death_broke_is_told(text, is_retry):
    run, reactions = made(), Reactions()
    call = Message(1, SECOND - 500, 100, 0, 1, CALL, "put", 0, 1, 7, "a", -1, -1)
    failure = Message(2, SECOND, 100, 1, 0, FAILURE, "put", 1, 1, 7, "broken", -1, -1)
    again = Message(3, SECOND + 500, 100, 0, 2, CALL, "put", 2, 3, 7, text, -1, -1)
    reactions.read(msgspec.structs.replace(run, disturbances=()), [call])
    reactions.read(run, [failure, again])
    lines = [one.text for one in tell(run, latest=True, reactions=reactions).happened]
    assert ("a client retries a failed call of put() on peer-1 instead of peer-0" in lines) is is_retry


def test_each_of_several_roles_is_explained():
    for name, kind in catalogue.architectures().items():
        roles = kind().system().roles
        told = re.sub(r"“.*?”", "", cast(kind()).partition("Its roles are ")[2])
        assert len(roles) == 1 or set(re.findall(r"[\w-]+", told)) == set(roles), name


def test_no_aftermath_denies_that_a_death_is_noticed():
    for name, kind in catalogue.architectures().items():
        assert not re.search(r"(nobody|no one) (notices|learns)", kind.tradeoff.aftermath.lower()), name


def test_a_broken_call_is_told_from_one_that_never_arrived():
    run = msgspec.structs.replace(made(), texts=("broken", "unreachable"), operations=Operations(got=[0, 1]))
    broken, unreachable = reasons(run, [0, 1], explained=True).split("; ")
    assert broken.endswith("may be partly done")
    assert unreachable.endswith("never arrived")
