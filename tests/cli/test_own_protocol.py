"""A protocol with a job and a rule of its own: the guide, the audit's wait, and the words for outcomes."""

import pickle
import re
import shlex
import sys
from pathlib import Path

import msgspec
import pytest

import polyarch as pa
from polyarch.checking.loop import examples
from polyarch.core.convergence import _differences
from polyarch.experiment.results.evidence import comparable
from polyarch.report.view.telling import tell

ROOT = Path(__file__).parent.parent.parent
GUIDE = (ROOT / "docs/check/your-own-protocol.md").read_text()
COUNTER = (ROOT / "examples" / "counter.py").read_text()
STEPS = re.compile(
    r"^```(python|diff)\n((?:.*\n)*?)```$|^    \$ polyarch (.*)\n((?:    .*\n|\n(?=    ))*)", re.MULTILINE
)


@pytest.fixture
def changed(tmp_path, request):
    """The counter with a line replaced, in a file of its own."""

    def write(old="", new=""):
        assert old in COUNTER
        file = tmp_path / (re.sub(r"\W", "_", request.node.name)[-60:].strip("_") + ".py")
        file.write_text(COUNTER.replace(old, new))
        return file

    return write


@pytest.mark.slow
def test_the_guide_shows_the_example_and_what_its_commands_print(polyarch, monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    file = tmp_path / "counter.py"
    for language, code, command, shown in STEPS.findall(GUIDE):
        if language == "python":
            assert COUNTER.endswith(code)
            file.write_text(code)
        elif language == "diff":
            lines = code.splitlines(keepends=True)
            before, after = ("".join(line[1:] for line in lines if line[0] != sign) for sign in "+-")
            assert file.read_text().count(before) == 1
            file.write_text(file.read_text().replace(before, after))
        else:
            sys.modules.pop(file.stem, None)  # each command is a process of its own
            _, out, complaint = polyarch(*shlex.split(command))
            pattern = ".*".join(re.escape(" ".join(part.split())) for part in shown.split("…"))
            assert re.fullmatch(pattern, " ".join(out.split())), f"{command}\n{out}{complaint}"


def test_replicas_that_never_agree_break_a_rule_that_the_job_need_not_state(changed):
    run = pa.run(changed("self.every(", "self.after("), duration=1)
    verdict = next(verdict for verdict in run.verdicts if verdict.name == "replicas converge")
    assert verdict.broken
    assert re.fullmatch(r"read\(\) still differs after 30 s: \d+ on replica-0, \d+ on .*", verdict.detail)
    assert run.exit_code == 1


class Cart(pa.Record):
    items: list[str]


MANY = {f"key-{number}": number for number in range(20)}


@pytest.mark.parametrize(
    ("one", "other", "said"),
    [
        (MANY, MANY | {"key-17": 0}, " at ['key-17']: 17 against 0"),
        (MANY, dict(reversed(MANY.items())) | {"new": None}, " at ['new']: nothing against None"),
        ([1, Cart([*MANY])], [1, Cart([*MANY][:-1])], " at [1].items[19]: 'key-19' against nothing"),
        ({*MANY}, {*MANY} - {"key-3"}, ": 'key-3' against nothing"),
        (MANY | {"x": "v339"}, MANY | {"x": "v313"}, " at ['x']: 'v339' against 'v313'"),
        ("a" * 70 + "b", "a" * 70 + "c", " at [70:]: 'b' against 'c'"),
        ({"all": MANY, "x": [1]}, {"all": MANY, "x": None}, " at ['x']: [1] against None"),
    ],
)
def test_long_values_that_do_not_converge_are_shown_where_they_differ(one, other, said):
    text = _differences(["a", "b"], [one, other])
    assert text.endswith(f" on b; a difference{said}")
    assert comparable(text).endswith(" on b"), "as in schedules that earlier releases saved"


def test_replicas_that_agree_but_keep_changing_have_not_converged(changed):
    run = pa.run(changed("sum(self.counts.values())", "int(self.now * 2)"), duration=1)
    assert "read() still changes after 30 s" in [verdict.detail for verdict in run.verdicts]


def test_replicas_that_agree_by_chance_are_waited_for(changed):
    late = "self.after(0.8, self.every, 0.1, "
    file = changed("self.every(0.1, ", late)
    file.write_text(file.read_text().replace("dict[str, int], {})", "dict[str, int], {self.address: 1})"))
    file.write_text(file.read_text().replace('("add", "read")', '("read",)'))
    run = pa.run(file, duration=0.1)
    assert "read() = 3 on all 3 replicas" in [verdict.detail for verdict in run.verdicts]


@pytest.mark.parametrize("wrong", ["client.read", "Replica.merge", "Replica.start", "'read'"])
def test_what_is_no_request_of_the_replicas_is_refused(polyarch, changed, wrong):
    file = changed("(Replica.read)", f"({wrong})")
    file.write_text(file.read_text().replace("history, expect", "history, client, expect"))
    code, out, complaint = polyarch("run", file, "--duration", 0.1)
    assert code != 0
    assert "converged() takes an @rpc method" in " ".join((out + complaint).split())


def test_the_page_of_a_violation_that_the_audit_finds_opens_at_its_cause(changed, tmp_path):
    file = changed("        await self.disk.durable()\n", "")
    example = pa.check(file, random="crash", workers=1, folder=tmp_path).violation.example
    run = examples.recorded(example, examples.remake(example, [file]))
    told = tell(run)
    assert told.headline.startswith("Broken: every add counts once (got ")
    last = max(*run.operations.begin, *(crash.start for crash in run.disturbances))
    assert told.begin <= last <= told.end < run.violated.at


@pytest.mark.parametrize(("stored", "printed"), [("ok", "ok"), ("fail", "failed"), ("info", "unknown")])
def test_an_outcome_equals_both_its_words_and_is_stored_under_the_released_one(stored, printed):
    made = pa.Done(0, "add", (), 0.0, 0.0, 1.0, stored)
    data = msgspec.json.encode(made)
    assert f'"outcome":"{stored}"'.encode() in data
    for done in made, msgspec.json.decode(data, type=pa.Done), pickle.loads(pickle.dumps(made)):
        words = ["ok", "fail", "failed", "info", "unknown"]
        assert {word for word in words if done.outcome == word} == {stored, printed}
        assert {word for word in words if word != done.outcome} == set(words) - {stored, printed}
        assert [word for word in ("ok", "failed", "unknown") if getattr(done, word)] == [printed]
        assert done.outcome in {stored}
        assert (f"{done.outcome}", repr(done.outcome)) == (stored, repr(stored))
