"""The fixture forgets no failure, and the plugin leaves other projects alone."""

import subprocess
import sys

import pytest

import polyarch as pa
from polyarch.cli.testing import Check


class Echo(pa.Node):
    wrong: int = -1

    @pa.rpc
    async def echo(self, number: int) -> int:
        return number + (number == self.wrong)


class Echoing(pa.Job):
    port, number = Echo, 1

    def visits(self, random):
        while True:
            yield (pa.Operation("echo", (self.number,)),)

    @pa.rule("it echoes")
    def echoes(self, history, expect):
        for one in history.ok:
            expect.equal(one.value, one.args.number)


class Echoes(pa.Architecture):
    jobs, wrong = (Echoing,), 1
    careful: bool = pa.parameter(False, "whether it is right anyway")

    def build(self, system):
        system.role("echo", echo := Echo(wrong=-1 if self.careful else self.wrong))
        system.clients(echo)


def test_a_schedule_is_kept_until_it_passes_although_no_seed_finds_it_again(tmp_path, monkeypatch):
    def check(**parameters):
        Check(tmp_path)(Echoes(**parameters), seeds=2, workers=1, random=())

    with pytest.raises(pytest.fail.Exception, match="it echoes"):
        check()
    monkeypatch.setattr(Echoing, "number", 2)
    check(careful=True)
    with pytest.raises(pytest.fail.Exception, match="still fails"):
        check()
    monkeypatch.setattr(Echoes, "wrong", -1)
    (unreadable := tmp_path / "cut.json").write_text("{")
    with pytest.warns(UserWarning, match="cut.json is kept"):
        check()
    assert [*tmp_path.glob("*.json")] == [unreadable]


def test_the_plugin_does_not_import_the_package():
    program = "import sys, pytest_polyarch; sys.exit('polyarch' in sys.modules)"
    assert subprocess.run([sys.executable, "-c", program]).returncode == 0
