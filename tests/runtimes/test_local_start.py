"""The processes of a live system start as forks of one that has imported Polyarch."""

import psutil
import pytest

from polyarch.experiment import catalogue
from polyarch.runtimes.local.session import LocalSession

pytestmark = pytest.mark.local


def test_first_processes_are_forks_and_a_restart_is_a_program_of_the_same_size():
    async def restart(x):
        await x.control.crash("server-0")
        await x.control.restart("server-0")
        return await x.control.resources()

    session = LocalSession(catalogue.architecture("raft")(servers=5))
    try:
        used = session.perform(restart)
        programs = {name: psutil.Process(session.home.processes[name].pid).cmdline() for name in used}
        running = psutil.Process(session.home.janitor.pid).children()
    finally:
        session.close()
    assert "polyarch.runtimes.local.child" in programs["server-0"]
    assert "polyarch.runtimes.local.starter" in programs["server-1"]
    assert len(running) == len(used) == 6
    assert used["server-1"]["memory_mb"] == pytest.approx(used["server-0"]["memory_mb"], rel=0.3)


def test_a_restart_that_was_interrupted_is_completed_by_the_next():
    async def restart(x):
        await x.control.crash("server-0")
        interrupted = x.spawn(x.control.restart("server-0"))
        await x.sleep(0.01)
        interrupted.cancel()
        await x.control.restart("server-0")
        await x.client.put("key", 1)
        return await x.client.get("key")

    session = LocalSession(catalogue.architecture("single_server")())
    try:
        assert session.perform(restart) == 1
    finally:
        session.close()


def test_a_fork_has_only_the_drivers_that_it_needs():
    session = LocalSession(catalogue.architecture("three_tier")())
    try:
        maps = {name: psutil.Process(one.pid).memory_maps() for name, one in session.home.processes.items()}
    finally:
        session.close()
    assert [name for name in maps if any("asyncpg" in part.path for part in maps[name])] == ["logic-0"]


def test_a_kept_starter_forks_restarts_only_on_request():
    async def restart(x):
        await x.control.crash("server-0")
        await x.control.restart("server-0")
        await x.client.put("key", 1)
        return psutil.Process(session.home.processes["server-0"].pid).cmdline()

    with LocalSession(catalogue.architecture("single_server")(), keep_starter=True) as session:
        assert "polyarch.runtimes.local.child" in session.perform(restart)
        session.restart_by_fork()
        assert "polyarch.runtimes.local.starter" in session.perform(restart)


def test_processes_start_as_new_programs_if_the_starter_fails(monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setattr("polyarch.runtimes.local.starter.__name__", "missing_starter")
    with LocalSession(catalogue.architecture("single_server")()) as session:
        program = psutil.Process(session.home.processes["server-0"].pid).cmdline()
    assert "polyarch.runtimes.local.child" in program


async def crash_during_a_restart(x, session):
    await x.control.crash("server-0")
    killed = session.home.processes["server-0"]
    restart = x.spawn(x.control.restart("server-0"))
    while session.home.processes["server-0"] is killed:
        await x.sleep(0.001)
    await x.control.crash("server-0")
    await restart


async def crash_while_links_are_healed(x, session):
    await x.control.pause("server-0")  # so that it cannot answer before it dies
    healing = x.spawn(x.control.heal())
    await x.sleep(0.05)
    await x.control.crash("server-0")
    await healing


@pytest.mark.parametrize("crash", [crash_during_a_restart, crash_while_links_are_healed])
def test_a_crash_during_a_repair_does_not_end_the_run(crash):
    async def experiment(x):
        await crash(x, session)
        await x.control.restart("server-0")
        await x.client.put("key", 1)
        return await x.client.get("key")

    session = LocalSession(catalogue.architecture("single_server")())
    try:
        assert session.perform(experiment) == 1
        assert not session.deaths
    finally:
        session.close()
