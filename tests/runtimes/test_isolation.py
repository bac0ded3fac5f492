"""Processes that are isolated do their work, see less of the machine, and leave nothing behind."""

from __future__ import annotations

import asyncio
import contextlib
import os
import shutil
from pathlib import Path

import pytest

import polyarch as pa
from polyarch.experiment.settings import resolve
from polyarch.experiment.settings.options import Conditions
from polyarch.experiment.trial.trial import Trial
from polyarch.runtimes.supervise.guardian import Janitor
from polyarch.runtimes.supervise.isolation import NotIsolated, check

KINDS = ["namespaces", pytest.param("container", marks=pytest.mark.systems)]

PROBE = """
echo processes $(ls /proc | grep -c '^[0-9]')
kill -0 {victim} 2>/dev/null && echo signals
cat {secret} 2>/dev/null
unshare --mount mount -t tmpfs none /mnt 2>/dev/null && echo mounts
sleep 60 &
"""


def told(kind: str, tmp_path: Path) -> tuple[list[str], bool]:
    """What a process says that looks around, and whether what it left behind still runs."""
    secret = tmp_path / "secret"
    secret.write_text("reads\n")

    async def look() -> tuple[list[str], bool]:
        async with await Janitor.start() as janitor:
            janitor.isolation = kind
            log = janitor.folder / "log"
            script = PROBE.format(victim=os.getpid(), secret=secret)
            process = await janitor.spawn(["sh", "-c", script], log=log, part="probe")
            assert await process.wait() == 0, log.read_text()
            return log.read_text().splitlines(), str(janitor.folder) in Path("/proc/mounts").read_text()

    return asyncio.run(look())


def test_without_isolation_a_process_sees_and_reaches_all_that_its_user_may(tmp_path: Path) -> None:
    said, _ = told("none", tmp_path)
    assert int(said[0].split()[1]) > 4
    assert {"signals", "reads"} <= set(said)


@pytest.mark.usefixtures("namespaces")
def test_in_namespaces_it_sees_and_reaches_no_process_but_its_own(tmp_path: Path) -> None:
    said, mounts = told("namespaces", tmp_path)
    assert int(said[0].split()[1]) <= 4
    assert "signals" not in said
    assert "reads" in said  # the files are the machine's
    assert not mounts


@pytest.mark.systems
@pytest.mark.skipif(shutil.which("runc", path="/usr/sbin:/usr/bin") is None, reason="needs runc")
def test_in_a_container_it_reaches_no_files_either_and_may_not_mount(tmp_path: Path) -> None:
    said, mounts = told("container", tmp_path)
    assert int(said[0].split()[1]) <= 4
    assert said[1:] == []
    assert not mounts


@pytest.mark.slow
@pytest.mark.local
@pytest.mark.parametrize("kind", KINDS)
def test_an_isolated_system_does_its_job_and_survives_a_crash(kind: str, served) -> None:
    question = resolve.question("single_server", "kv", Conditions(on="local", isolation=kind), {})
    with contextlib.closing(Trial(question)) as trial:
        assert {one.outcome for one in served(trial, 50)} == {"ok"}
        trial.perform(lambda x: x.control.crash("server-0"))
        assert "ok" not in {one.outcome for one in served(trial, 1)}
        trial.perform(lambda x: x.control.restart("server-0"))
        assert {one.outcome for one in served(trial, 50)} == {"ok"}
        assert trial.footprint()[1]
        verdicts, _ = trial.verdicts(trial.history())
    assert verdicts
    assert [verdict for verdict in verdicts if verdict.broken] == []


def test_what_is_asked_wrongly_is_one_line() -> None:
    for wrong, line in (
        ({"isolation": "jail"}, "takes one of none, namespaces, container, vm"),
        ({"isolation": "namespaces", "on": "sim"}, "use on"),
        ({"isolation": "vm"}, "requires a single server"),
    ):
        with pytest.raises(ValueError, match=line):
            pa.run("raft", "kv", **wrong)


def test_a_machine_without_the_programs_says_what_to_install(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(shutil, "which", lambda *_, **__: None)
    with pytest.raises(ValueError, match="apt-get install runc"):
        check("container")


@pytest.mark.systems
@pytest.mark.skipif(shutil.which("runc", path="/usr/sbin:/usr/bin") is None, reason="needs runc")
def test_a_container_has_the_users_own_code(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    for name in "store.py", "function.py":
        shutil.copy(Path(__file__).parents[2] / "examples" / name, f"own_{name}")
    assert pa.run("./own_store.py", isolation="container", duration=0.3).operations.ok
    assert pa.run(
        "functions", handler="own_function.handler", isolation="container", duration=0.3
    ).operations.ok


def has_virtual_machines() -> bool:
    """Whether this machine has QEMU and a kernel for its guests."""
    try:
        check("vm")
    except NotIsolated:
        return False
    return True


@pytest.mark.systems
@pytest.mark.further
@pytest.mark.skipif(not has_virtual_machines(), reason="needs QEMU and a Linux kernel for its guests")
def test_a_server_in_a_virtual_machine_answers() -> None:
    run = pa.run("client_server", "shop", isolation="vm", duration=5.0, rate=2.0)
    assert run.exit_code == 0
    assert run.operations.ok
