"""Known bugs and their twins, judged without a process.  The benchmarks renew the files with ``--save``."""

import gzip
import json
import re
import runpy
from collections import Counter
from pathlib import Path
from random import Random

import msgspec
import pytest
from msgspec.structs import replace

from polyarch.diagnosis.findings.of_outages import Findings
from polyarch.diagnosis.oracle.call_records import WRONG
from polyarch.diagnosis.oracle.checkers.accounting import account
from polyarch.diagnosis.oracle.checkers.races import judge_race
from polyarch.diagnosis.oracle.checkers.work import judge
from polyarch.diagnosis.oracle.observation import Context, Observation
from polyarch.diagnosis.oracle.outages import LiveOutage, Observed
from polyarch.diagnosis.oracle.parts import Parts
from polyarch.diagnosis.oracle.usual.requests import Usual
from polyarch.own_systems.description.model import Service

PROJECTS = Path(__file__).parents[1] / "systems/projects"
KINDS = {
    bug: entry[0]
    for name in ("calls", "effects")
    for bug, entry in json.loads((PROJECTS / name / "bugs.json").read_text()).items()
}
INNOCENT = [
    *(
        "attempts",
        "version",
        "token",
        "duration",
        "seq",
        "cache",
        "log",
        "outbox",
        "queue",
        "jobs",
        "pending",
    ),
    *("cancelled", "failed", "refunds", "rolled_back", "session", "retries", "tmp", "audit", "metrics"),
]


class Saved(msgspec.Struct):
    context: Context
    samples: list[Observation]
    struck: list[Observation]
    raced: list[tuple[list[list[Observation]], list[list[Observation]], Observation]]

    def changed(self, change, context):
        def each(value):
            return change(value) if isinstance(value, Observation) else type(value)(map(each, value))

        return Saved(context, *each([self.samples, self.struck, self.raced]))

    def verdict(self):
        """The kinds that are found, and those that stay open."""
        usual = Usual(self.context, self.samples)
        judged = [judge(usual, seen) for seen in self.struck]
        races = {
            judge_race(
                *([Usual(self.context, one) for one in runs] for runs in (orders, alone)), seen
            ).outcome
            for orders, alone, seen in self.raced
        }
        hidden = [one for one in account(usual) if one.state == "hidden"]
        unknown = {kind for one in (*judged, *hidden) for kind in one.unknown}
        unknown |= {"race"} if races & {"unclear", "missed"} else set()
        return {one.outcome for one in judged} & {*WRONG} | races & {"race"}, unknown


def saved(name, kind=Saved):
    file = Path(__file__).with_name("observations") / f"{name}.json.gz"
    return msgspec.json.decode(gzip.decompress(file.read_bytes()), type=kind)


@pytest.mark.parametrize("bug", KINDS)
def test_the_bug_is_found_and_its_twin_is_not_blamed(bug):
    assert KINDS[bug] in saved(bug).verdict()[0]
    undecided = {"partial"} if bug == "late_key" else set()  # a key that expires
    assert saved(f"{bug}-twin").verdict() == (set(), undecided)


@pytest.mark.parametrize("bug", KINDS)
def test_no_renaming_clears_a_bug(bug):
    one = saved(bug)
    texts = [f"{c.table} {c.after}" for seen in (*one.samples, *one.struck) for c in seen.changes]
    words = sorted({*re.findall(r"\b[a-z]{4,}\b", " ".join(texts))} - {"null", "true", "false"})
    for seed in range(5):
        names = dict(zip(words, Random(seed).sample(INNOCENT, len(words))))

        def renamed(text, names=names):
            return text and re.sub(r"\b[a-z]{4,}\b", lambda word: names.get(word[0], word[0]), text)

        def rows(changes):
            return tuple(
                replace(c, table=renamed(c.table), before=renamed(c.before), after=renamed(c.after))
                for c in changes
            )

        def change(seen):
            calls = tuple(replace(t, call=replace(t.call, name=renamed(t.call.name))) for t in seen.calls)
            return replace(seen, changes=rows(seen.changes), calls=calls)

        context = replace(
            one.context, background=rows(one.context.background), of_reads=rows(one.context.of_reads),
            idle=tuple((a, b, renamed(name)) for a, b, name in one.context.idle),
            caches=one.context.feeds if seed % 2 else (),
        )  # fmt: skip
        assert KINDS[bug] in set.union(*one.changed(change, context).verdict()), names


@pytest.mark.parametrize("bug", KINDS)
def test_no_hidden_store_clears_a_bug(bug):
    one = saved(bug)
    for store in sorted({change.store for seen in (*one.samples, *one.struck) for change in seen.changes}):
        name = store if store in one.context.feeds else " /data"
        feeds = tuple(other for other in one.context.feeds if other != store)

        def change(seen, store=store):
            return replace(seen, changes=tuple(c for c in seen.changes if c.store != store))

        blind = one.changed(change, replace(one.context, feeds=feeds, hidden={name: "it is locked"}))
        assert KINDS[bug] in set.union(*blind.verdict()), store


@pytest.mark.parametrize(
    ("bug", "shown"), runpy.run_path(PROJECTS.parent / "everyday_bugs.py")["BUGS"].items()
)
def test_the_bug_of_a_whole_part_is_found_and_its_twin_is_not_blamed(bug, shown):
    def causes(name):
        products, fronts, links, seen = saved(name, tuple[dict, list, set[tuple[str, str]], Observed])
        seen.outage = LiveOutage(**vars(seen.outage))
        services = {
            name: Service(name=name, what=what, command=(), folder="") for name, what in products.items()
        }
        findings = Findings(Parts(services, [*services], {}), lambda *_: "", fronts, links)
        return {one.cause for one in findings.of(seen, Counter(), 0) if one.surprises}

    part, way, cause = shown
    assert cause in causes(bug)
    assert not causes(f"{way}-of-{part}-twin")
