"""A file of one's own: the mistakes of a first hour are explained, and short systems work."""

from __future__ import annotations

import gc
import json
import textwrap
from pathlib import Path
from typing import Any

import pytest

import polyarch as pa
from polyarch.core.forgotten import read
from polyarch.core.node import Node, fields_of
from polyarch.experiment import catalogue

CONFIRM = """
    from polyarch.core import Architecture, Job, Node, Operation, System, Verdict, oneway, rpc

    class Log(Node):
        @rpc
        def note(self, text: str) -> None: ...
        @oneway
        def hint(self, text: str) -> None: ...

    class Confirmer(Node):
        log: Log
        @rpc
        async def confirm(self, text: str) -> str:
            {body}
            return f"got {{text}}"

    class Confirm(Job):
        port = Confirmer
        def visits(self, random):
            while True:
                yield (Operation("confirm", (str(random.below(100)),)),)
        def check(self, history, audit):
            return [Verdict("messages are confirmed", all(d.outcome == "ok" for d in history))]

    class Confirming(Architecture):
        "One server."
        jobs = (Confirm,)
        def build(self, system: System) -> None:
            log = Log()
            server = Confirmer(log=log)
            system.role("log", log)
            system.role("server", server)
            system.clients(server)
    """


@pytest.fixture
def write(tmp_path: Path):
    def write(body: str) -> Path:
        file = tmp_path / f"mine_{abs(hash(body))}.py"
        file.write_text(
            textwrap.dedent(CONFIRM).replace("{body}", body).replace("{{", "{").replace("}}", "}")
        )
        return file

    return write


@pytest.mark.parametrize("runtime", ["sim", "local"])
def test_clients_that_are_given_a_server_call_it(polyarch, write, runtime):
    code, out, _ = polyarch(
        "run", write("await self.log.note(text)"), "--on", runtime, "--duration", 1, "--json", "-"
    )
    record = json.loads(out)
    assert code == 0
    assert record["job"] == record["architecture"] == Path(write("await self.log.note(text)")).stem
    assert record["cost_per_operation"]["messages"] == 4


def test_show_and_check_take_a_file_with_a_job_of_its_own(polyarch, write):
    file = write("pass")
    assert "One server." in polyarch("show", file)[1]
    assert polyarch("check", file, file.stem, "--random", "none", "--seeds", 2, "--workers", 1)[0] == 0


@pytest.mark.parametrize(
    ("body", "says"),
    [
        ("import asyncio; await asyncio.sleep(0.1)", "self.sleep"),
        (
            "import asyncio; await asyncio.gather(self.log.note(text))",
            "instead of asyncio, nodes use pa.gather",
        ),
        ("from polyarch import gather; await gather([self.log.note(text)])", "as in pa.gather(*calls)"),
    ],
)
@pytest.mark.filterwarnings("ignore:coroutine .*_wrap_awaitable")  # asyncio's own word on this mistake
def test_who_waits_in_another_way_learns_how_nodes_do_it(polyarch, write, body, says):
    code, out, _ = polyarch("run", write(body), "--duration", 0.1, "--expect", "p99<9ms")
    assert code == 1
    assert says in " ".join(out.split())
    assert "p99<9ms was not measured: no operation succeeded." in out
    gc.collect()


@pytest.mark.parametrize(
    "call",
    [
        "self.log.note(text)",
        "self.at('log-0', Log).note(text)",
        "log = self.at('log-0', Log); log.note(text)",
        "text += 'x' if self.log.note(text) else 'y'",
        "note = self.log.note(text); text += str(note)",
        "self.last = text or self.log.note(text)",
        "self.sleep(1)",
        "self.disk.sync()",
        "self.disk.durable()",
        "text += str(sum(self.log.note(text) for _ in text))",
    ],
)
def test_a_forgotten_await_is_named_with_its_line(polyarch, write, call):
    code, _, err = polyarch("run", write(call))
    assert code == 2
    assert f"{write(call).name}:14: " in err
    assert "without await" in err


@pytest.mark.parametrize(
    "call",
    [
        "self.log.hint(text)",
        "self.spawn(self.confirm(text)) if not text else None",
        "note = self.log.note(text); await note",
        "notes = [self.log.note(text)]; await notes[0]",
    ],
)
def test_what_is_not_to_be_awaited_is_left_alone(polyarch, write, call):
    assert polyarch("run", write(call), "--duration", 1)[0] == 0


@pytest.mark.slow
def test_the_catalogue_forgets_no_await():
    catalogue.architectures()
    kinds, seen = [Node], []
    while kinds:
        kind = kinds.pop()
        kinds += kind.__subclasses__()
        if kind.__module__.startswith("polyarch."):
            seen.append(kind)
    assert len(seen) > 100
    assert [call for kind in seen for call in read(kind, fields_of(kind))] == []


def test_an_exception_in_a_node_is_reported_with_its_line(polyarch, write):
    file = write("import json; json.loads('{')")
    for command in (("run", file, "--duration", 1), ("check", file, "--seeds", 1, "--workers", 1)):
        code, out, _ = polyarch(*command)
        assert code == 1
        assert f"{file.name}:14" in out.replace("\n", "")


@pytest.mark.parametrize("command", [("run",), ("check", "--seeds", 1), ("show",)])
@pytest.mark.parametrize(
    ("right", "wrong", "says"),
    [
        (
            "jobs = (Confirm,)",
            "jobs = Confirm",
            ": TypeError: Confirming.jobs takes classes, such as (Kv,), ",
        ),
        ("log = Log()", "log = Log(size=self.size)", " cannot be built: mine.py:29: AttributeError: "),
        ("system.clients(server)", "pass", " cannot be built: build() must call system.clients"),
        ("system.clients(server)", "system.clients(Confirmer)", "not its class: write Confirmer()"),
        ("def build", "async def build", "mine.py:28: Confirming.build is not awaited"),
        ("log: Log", "log: Log\n    def start(self): pass", "mine.py:12: Confirmer.start is awaited"),
        (
            "    def build",
            "    def observe(self, x): return {}, []\n    def build",
            "async def observe",
        ),
        ("log = Log()", "raise SystemExit(0)", "mine.py:29: sys.exit(0) ended the command"),
    ],
)
def test_what_cannot_be_built_is_told_in_one_line(polyarch, write, tmp_path, command, right, wrong, says):
    file = tmp_path / "mine.py"
    file.write_text(write("pass").read_text().replace(right, wrong))
    assert says in polyarch.complaint(command[0], file, *command[1:])


def test_a_file_that_was_edited_is_read_again_in_the_same_program(write: Any) -> None:
    file = write('await self.log.note("one")')
    first, same = catalogue.architecture(str(file)), catalogue.architecture(str(file))
    file.write_text(file.read_text().replace("One server.", "Another text."))
    edited = catalogue.architecture(str(file))
    assert first is same
    assert (first.__doc__, edited.__doc__) == ("One server.", "Another text.")


@pytest.mark.parametrize("command", [("run", "--duration", 1), ("check", "--seeds", 4, "--workers", 2)])
def test_a_node_that_exits_does_not_pass(polyarch, write, command):
    said = polyarch.complaint(command[0], write("raise SystemExit(0)"), *command[1:])
    assert ".py:14: sys.exit(0) ended the command" in said


def test_a_hook_of_a_job_that_is_not_async_is_told(polyarch, write):
    file = write("pass")
    file.write_text(file.read_text().replace("    def check", "    def audit(self, c): pass\n    def check"))
    assert ".py:22: Confirm.audit is awaited" in polyarch.complaint("run", file)


def test_a_plain_hook_may_return_a_coroutine(polyarch, write):
    file = write("pass")
    plain = "log: Log\n    def start(self): return super().start()"
    file.write_text(file.read_text().replace("log: Log", plain))
    assert polyarch("run", file, "--duration", 1)[0] == 0


@pytest.mark.parametrize("arguments", ["self", "self, key: str, default: int"])
def test_an_operation_must_take_the_arguments_of_the_port(polyarch, tmp_path, monkeypatch, arguments):
    monkeypatch.chdir(tmp_path)
    polyarch("new", "example", "store")
    file = tmp_path / "store.py"
    file.write_text(file.read_text().replace("get(self, key: str)", f"get({arguments})"))
    assert "Store.get must take (self, key), as in KeyValue" in polyarch.complaint("run", file)


def test_none_stands_for_the_default_seed(write):
    assert pa.run(write("pass"), seed=None, per_process=None, duration=1).seed == 0
