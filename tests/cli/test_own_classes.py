"""A user's own classes: their mistakes show their line, and their parameters can be set."""

import json
import re
import sys
from pathlib import Path

import pytest

import polyarch as pa
from polyarch.experiment import catalogue

FAULTY = """
from polyarch.catalogue.architectures.client_server.single_server import SingleServer
from polyarch.jobs.kv import Kv

class Mine(Kv):
    {}
        {{}}["oops"]; yield

class Faulty(SingleServer):
    jobs = (Mine,)
"""


@pytest.mark.parametrize("command", ["run", "check --seeds 2 --workers 2"])
@pytest.mark.parametrize("hook", ["def visits(self, random):", "def check(self, history, audit):"])
def test_a_mistake_in_a_job_shows_its_line(polyarch, tmp_path, hook, command):
    (tmp_path / "faulty.py").write_text(FAULTY.format(hook))
    code, out, err = polyarch(*command.split(), "faulty.py", "--duration", 0.2)
    assert code == (1 if "check" in hook else 2), "a wrong answer may be what makes a rule raise"
    line = " ".join((out if code == 1 else err).split())
    assert "faulty.py:7" in line
    assert "KeyError: 'oops'" in line


def test_a_bug_of_polyarch_is_not_blamed_on_the_user(polyarch, monkeypatch, tmp_path):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))  # or the list is remembered
    monkeypatch.setattr(catalogue, "matrix", {}.popitem)
    code, _, err = polyarch("list")
    assert code == 4
    assert "POLYARCH_DEBUG=1" in err
    file, number = re.search(r"internal error at (\S+):(\d+): KeyError", err).groups()
    assert "matrix(" in (Path(catalogue.__file__).parents[1] / file).read_text().splitlines()[int(number) - 1]


def test_a_parameter_with_the_name_of_an_option_is_set_after_its_file(polyarch, store):
    more = '    view: int = parameter(1, "its own")\n'
    store.write_text(store.read_text().replace("    source = ", more + "    source = "))
    _, out, err = polyarch("run", f"{store}:view=7", "--duration", 0.1, "--json", "-")
    assert json.loads(out or err)["parameters"]["view"] == 7


def test_an_instance_is_checked_without_the_safeguard_that_it_lacks(tmp_path):
    raft = catalogue.architecture("raft")(without="majority_commits", servers=3)
    found = pa.check(raft, "kv", seeds=1, duration=0.2, workers=1, folder=tmp_path)
    assert found.parameters.items() >= {"without": "majority_commits", "servers": 3}.items()


def test_what_an_instance_loses_is_said(capsys):
    server = catalogue.architecture("single_server")()
    server.careless = True
    pa.run(server, "kv", duration=0.1)
    assert "careless=True is not a parameter" in capsys.readouterr().err


def test_a_file_imports_those_beside_it(polyarch, store, monkeypatch):
    monkeypatch.setattr(sys, "path", list(sys.path))
    store.with_name("beside_the_store.py").write_text("SIZE = 7\n")
    text = store.read_text().replace("parameter(1,", "parameter(SIZE,")
    store.write_text(text.replace("class OneStore", "from beside_the_store import SIZE\nclass OneStore"))
    _, out, err = polyarch("run", store, "--duration", 0.1, "--json", "-")
    assert json.loads(out or err)["parameters"]["cache_size"] == 7


LATE_IMPORT = """
import polyarch as pa
from polyarch.jobs.kv import KeyValue, Kv

class Store(KeyValue):
    async def start(self):
        self.data = {}
    async def get(self, key: str) -> str | int | None:
        from needed_only_now import read
        return read(self.data, key)
    async def put(self, key: str, value: str | int) -> None:
        self.data[key] = value
    async def compare_and_set(self, key: str, expected: str | int | None, value: str | int) -> bool:
        return False

class LateImport(pa.Architecture):
    jobs = (Kv,)
    def build(self, system):
        system.role("server", store := Store())
        system.clients(store)
"""


@pytest.mark.parametrize("command", ["check --random none --seeds 2", "run --on local --duration 0.3"])
def test_a_method_imports_a_file_beside_its_own(polyarch, tmp_path, monkeypatch, command):
    monkeypatch.setattr(sys, "path", list(sys.path))
    monkeypatch.delitem(sys.modules, "needed_only_now", raising=False)
    (folder := tmp_path / "protocol").mkdir()
    (folder / "needed_only_now.py").write_text("read = dict.get\n")
    (folder / "late_import.py").write_text(LATE_IMPORT)
    first, *options = command.split()
    code, out, err = polyarch(first, folder / "late_import.py", *options, "--swaps", 0)
    assert code == 0, out + err


def test_a_schedule_is_replayed_and_shown_with_a_corrected_copy(polyarch, store, tmp_path):
    saved = pa.check(store, forgets=True, random="none", workers=1, folder=tmp_path).violation.file
    copy = store.with_name("corrected.py")
    copy.write_text(store.read_text().replace("None if self.forgets else ", ""))
    code, out, _ = polyarch("replay", saved, copy)
    assert code == 0
    assert "does not fail any more" in out
    assert "violated" not in out


def test_the_list_has_whole_summaries(polyarch):
    assert "finds the owner of any key through them." in " ".join(polyarch("list", "--full")[1].split())


ASKING = """
import polyarch as pa

class Echo(pa.Node):
    @pa.rpc
    def say(self, word: str, times: int = 1) -> None:
        self.at(word if times else 7)

class Saying(pa.Job):
    port = Echo

    def visits(self, random):
        while True:
            yield (pa.Operation("say", ("fine",)) if random.chance(0.9) else pa.Operation({}),)

    def check(self, history, audit):
        return [pa.Verdict("anything goes", True)]

class Echoing(pa.Architecture):
    jobs = (Saying,)

    def build(self, system):
        system.role("echo", echo := Echo())
        system.clients(echo)
"""


@pytest.mark.parametrize("command", ["run", "check", "check --exhaustive"])
@pytest.mark.parametrize(
    ("operation", "says"),
    [
        ('"sya", ("a",)', "the operation 'sya', but its port Echo has only: say"),
        ('"say"', "with the arguments (); Echo has say(word: str, times: int = 1) -> None"),
        ('"say", ("hello")', "with the arguments 'hello', which are no tuple"),
        ('"say", 3', "with the arguments 3, which are no tuple"),
    ],
)
def test_an_operation_that_the_port_cannot_perform_is_bad_use(polyarch, tmp_path, command, operation, says):
    (tmp_path / "asking.py").write_text(ASKING.format(operation))
    assert says in polyarch.complaint(*command.split(), "asking.py")


def test_a_number_is_no_address_and_a_replay_names_the_file_that_lacks_its_class(polyarch, store, tmp_path):
    (tmp_path / "asking.py").write_text(ASKING.format('"say", ("a", 0)'))
    _, out, _ = polyarch("check", "asking.py", "--workers", 1, "--json", "-")
    violation = json.loads(out)["violation"]
    assert "at() takes an address, such as 'echo-0', not 7" in violation["detail"]
    text = Path(violation["file"]).read_text()
    Path("renamed.json").write_text(text.replace("Echoing", "Gone"))
    assert f"Gone is not in {store}, and" in polyarch.complaint("replay", "renamed.json", store)


def test_an_exhaustive_check_says_which_options_it_ignores(polyarch, tmp_path):
    (tmp_path / "asking.py").write_text(ASKING.format('"say", ("a",)'))
    words = "check", "asking.py", "--exhaustive", "--deviations", 0
    assert "ignores --seeds" in polyarch(*words, "--clients", 3)[2]
    assert "ignores" not in polyarch(*words)[2]
