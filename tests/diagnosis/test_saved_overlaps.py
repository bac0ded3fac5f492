"""Races of two actors, and repeats, judged without a process.

To renew the observations, run this file with the programs of ``make systems`` on the PATH."""

import gzip
import os
import shutil
import tempfile
from pathlib import Path
from unittest import mock

import msgspec
import pytest
from msgspec.structs import replace

import polyarch as pa
from polyarch.diagnosis.checks.writes.calls.overlaps import Raced, alone, serial_orders
from polyarch.diagnosis.checks.writes.calls.pairs import Pair
from polyarch.diagnosis.checks.writes.results import Results
from polyarch.diagnosis.copy.scenario import Send
from polyarch.diagnosis.oracle.call_records import Calls
from polyarch.diagnosis.oracle.checkers.races import judge_race, unsteady_work
from polyarch.diagnosis.oracle.checkers.repeats import judge_repeat, work_done_again
from polyarch.diagnosis.oracle.observation import Context, Observation
from polyarch.diagnosis.oracle.usual.requests import Usual
from polyarch.own_systems.instruments.feeds.feed import Change

Samples = list[Observation]
FILES = {
    name: Path(__file__).with_name("observations") / f"{name}.json.gz"
    for name in ("overlaps", "overlaps-twin")
}


class Saved(msgspec.Struct):
    context: Context
    raced: list[tuple[list[Samples], list[Samples], Observation]]
    """Both orders, the request that succeeded alone, and the overlap."""
    repeated: list[tuple[Samples, Samples, str]]
    """A request once and twice, and its values."""

    def usual(self, runs):
        return [Usual(self.context, samples) for samples in runs]

    def overlaps(self, bug):
        return [
            judge_race(self.usual(orders), self.usual(alone), seen)
            for orders, alone, seen in self.raced
            if f"/{bug}" in seen.answers[0].request
        ]

    def half_repeats(self):
        return [
            once[0].answers[0].request
            for once, twice, text in self.repeated
            if judge_repeat(*self.usual([once, twice]), text, has_key=False)
        ]


def saved(name):
    return msgspec.json.decode(gzip.decompress(FILES[name].read_bytes()), type=Saved)


@pytest.mark.parametrize("bug", ["last_seat", "server_error", "two_fields", "shared_variable", "timer"])
def test_the_race_is_found_and_its_twin_is_cleared(bug):
    races = [one for one in saved("overlaps").overlaps(bug) if one.outcome == "race"]
    assert {(bool(one.errors), one.is_mixed_up) for one in races} == {
        (bug == "server_error", bug == "shared_variable")
    }
    assert {one.outcome for one in saved("overlaps-twin").overlaps(bug)} == {"serial"}


def test_only_the_half_recognised_repeat_is_found():
    assert saved("overlaps").half_repeats() == ["POST /half_repeat"]
    assert saved("overlaps-twin").half_repeats() == []


def test_only_the_write_that_adds_work_done_again():
    one = saved("overlaps-twin")
    again = [
        text.strip() for once, twice, text in one.repeated if work_done_again(*one.usual([once]), twice[0])
    ]
    assert again == ["/timer/add"]


def test_an_order_that_was_cut_short_before_its_timer_clears_nothing():
    one = saved("overlaps")
    once, twice, _ = next(runs for runs in one.repeated if "/timer/close" in runs[2])
    assert not unsteady_work(one.usual([once]), Usual(one.context, twice))
    early = replace(twice[0], changes=(), calls=twice[0].calls[:1])
    assert Usual(one.context, once).lacks_late_writes(early)
    assert unsteady_work(one.usual([once]), Usual(one.context, [twice[0], early])) == ["billed", "unbilled"]


def test_workers_that_have_raced_in_a_sample_clear_nothing():
    one = saved("overlaps")
    once = next(runs[0][0] for runs in one.repeated if "/timer/close" in runs[2])
    mails = [Change("db", "inbox", "row", key, None, '{"subject": "Bill"}') for key in "12"]
    usual = Usual(one.context, [replace(once, changes=tuple(mails[:count])) for count in (1, 2, 1)])
    assert unsteady_work([usual], usual) == ["inbox"]


def renew(file):
    def covered(results):
        loop, follow = results.check, lambda steps: results.engine.follow(results.copy, steps)
        raced = [
            (
                [one.samples for one in follow(serial_orders(pair, 2))],
                [one.samples for one in follow(alone(pair, seen, 2))],
                seen,
            )
            for pair, seen in loop.notes.of(Raced)
        ]
        repeated = [
            (one.samples, follow(serial_orders(Pair(one, Send(one)), 2))[0].samples, one.text)
            for one in loop.notes.writes
        ]
        found = Saved(results.copy.observer.context, raced, repeated)
        file.write_bytes(gzip.compress(msgspec.json.encode(found), mtime=0))
        return Calls()

    with tempfile.TemporaryDirectory() as folder, mock.patch.object(Results, "_own_calls", covered):
        shutil.copytree(Path(__file__).parents[1] / "systems/projects/overlaps", folder, dirs_exist_ok=True)
        print(pa.break_(f"{folder}/compose.yaml", on="local", fault_kinds=["race"]).text())


if __name__ == "__main__":
    for name, path in FILES.items():
        os.environ["SOUND"] = "1" if name.endswith("twin") else ""
        renew(path)
