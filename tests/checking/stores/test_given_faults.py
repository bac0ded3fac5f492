"""``--fault`` means the same for a store and for an application."""

import json

import msgspec
import pytest

import polyarch as pa
from polyarch.checking.stores.nemesis import Strike, given_faults
from polyarch.checking.stores.subject import subject_of
from polyarch.diagnosis.outages.runner import schedules
from polyarch.experiment.settings import resolve
from polyarch.experiment.settings.options import Conditions
from polyarch.runtimes.faults.kinds import FAULTS, OF_PROGRAMS

STORE, APPLICATION = {"members": "a,b,c"}, {"ask": "GET /"}


@pytest.fixture
def compose(tmp_path):
    services = "".join(f"  {name}: {{image: etcd, command: sleep 9, ports: ['80']}}\n" for name in "abc")
    (file := tmp_path / "compose.yaml").write_text(f"services:\n{services}")
    return file


@pytest.mark.parametrize("name", OF_PROGRAMS)
def test_each_kind_has_an_effect_and_all_its_words(name):
    kind = FAULTS[name]
    assert kind.process or (kind.link and kind.amount)
    assert all([*kind.words, *kind.clauses("db"), *(kind.traffic if kind.unit else ())])


@pytest.mark.parametrize(
    ("text", "victims", "links"),
    [
        ("crash:leader@1", "c", ""),
        ("pause:a-0,b@1-2", "ab", ""),
        ("partition:leader|others@1-2", "c", "ac bc ca cb"),
        ("partition:a>*@1-2", "a", "ab ac"),
        ("mute:a@1-2", "a", "aa ab ac"),
        ("loss:5%:a>b@1-2", "a", "ab"),
    ],
)
def test_what_it_strikes_in_a_store(compose, text, victims, links):
    subject = subject_of(compose)
    strike = Strike(given_faults([text], subject, 0)[0], subject, "c")
    assert ("".join(strike.victims), sorted(map("".join, strike.links))) == (victims, links.split())


@pytest.mark.parametrize(
    ("target", "faults", "words"),
    [
        (STORE, "crash:d@1-2", "unknown role or process 'd'"),
        (APPLICATION, "crash:d@1-2", "unknown role or process 'd'"),
        (STORE, "reorder:5%@1-2", "real programs take only crash"),
        (APPLICATION, "pause:a@1-1h", "must end within 600 s"),
        (STORE, "partition:client|a@1-2", "name the member"),
        (APPLICATION, ["crash:a@1-3", "pause:a@2-4"], "must end before its pause begins"),
    ],
)
def test_a_mistake_is_refused_before_anything_starts(compose, target, faults, words):
    with pytest.raises(ValueError, match=words):
        pa.check(compose, on="local", faults=faults, **target)


def test_a_saved_fault_keeps_its_links_and_cannot_have_an_impossible_amount(compose):
    question = resolve.question(str(compose), None, Conditions(on="local"), APPLICATION)
    faults = tuple(schedules.given_faults(["loss:25%:a>b@1-2", "crash:a,c@0-1"], question))
    assert [fault.process for fault in faults] == ["b-0", "a-0", "c-0"]
    saved = schedules.Saved("system check 1", "recovers", "", 0, 5.0, faults, "local")
    (file := compose.with_name("saved.json")).write_text(text := json.dumps(msgspec.to_builtins(saved)))
    assert schedules.load_schedule(file) == saved
    for old, new, words in ("0.25", "-7", "does not match its text"), ("check 1", "check 9", "upgrade"):
        file.write_text(text.replace(old, new))
        with pytest.raises(ValueError, match=words):
            pa.replay(file, compose)
