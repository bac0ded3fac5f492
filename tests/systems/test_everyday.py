"""Timeouts and everyday events: an application with bugs, and its correct twin."""

import resource
import shutil
import subprocess
from pathlib import Path

import pytest
from everyday_bugs import BUGS, alarms

import polyarch as pa

pytestmark = [pytest.mark.systems, pytest.mark.usefixtures("namespaces", "without_lines")]

PROJECTS = Path(__file__).with_name("projects")


def examined(monkeypatch, bugs, *, planted, **options):
    """The experiments for these bugs.  A Compose file is read once, so each run gets a copy."""
    monkeypatch.setenv("BUGS", ",".join(bugs) * planted)
    monkeypatch.setenv("POLYARCH_LONGEST_TIMEOUT", "5s")
    folder = shutil.copytree(PROJECTS / "everyday", Path(f"planted-{planted}").absolute())
    parts, ways, _ = zip(*(BUGS[bug] for bug in bugs))
    return pa.run(folder / "compose.yaml", on="local", parts=parts, fault_kinds=ways, **options)


@pytest.fixture
def twins(monkeypatch, tmp_path):
    def run(*bugs):
        monkeypatch.chdir(tmp_path)
        sound, flawed = (examined(monkeypatch, bugs, planted=planted) for planted in (False, True))
        assert (alarms(sound), sound.exit_code) == (set(), 3), sound.text()
        assert [*sound.unjudged] == ["POST /orders/{unique}"]  # its worker leaves nothing that can be read
        assert alarms(flawed) >= {BUGS[bug] for bug in bugs}, flawed.text()
        return sound, flawed

    return run


def effects(found):
    return {need.request: need.effect for need in found.needs}


@pytest.mark.further
def test_a_hanging_dependency_shows_timeouts_and_shared_threads(twins):
    sound, flawed = twins("missing-timeout", "all-threads-taken")
    (wait,) = sound.timeouts
    assert (wait.caller, wait.request, wait.attempts) == ("web", "GET /home", 2)
    assert wait.timeout_s == pytest.approx(1, abs=0.5)
    assert [wait.words for wait in flawed.timeouts] == ["no timeout within 5 s"]
    assert (effects(sound)["GET /home"], effects(flawed)["GET /cart"]) == ("degrades", "hangs")


@pytest.fixture
def as_few_files_as_on_ubuntu():
    before = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (1024, before[1]))
    yield
    resource.setrlimit(resource.RLIMIT_NOFILE, before)


@pytest.mark.usefixtures("as_few_files_as_on_ubuntu")
@pytest.mark.parametrize(("threads", "effect"), [(150, "hangs"), (1000, "works")])
@pytest.mark.further
def test_calls_without_a_timeout_fill_a_large_pool_at_any_rate(monkeypatch, tmp_path, threads, effect):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("THREADS", str(threads))
    found = examined(monkeypatch, ["missing-timeout"], planted=True, rate=10)
    assert effects(found)["GET /cart"] == effect, found.text()
    assert (BUGS["all-threads-taken"] in alarms(found)) == (effect == "hangs")


@pytest.mark.further
def test_everyday_events_show_their_bugs(twins):
    sound, _ = twins("dead-pool", "dropped-on-sigterm", "dies-at-start")
    assert [bool(card.working) for card in sound.events] == [True] * 3


@pytest.mark.further
def test_a_polling_worker_is_stuck_and_a_later_step_meets_the_kill(twins):
    sound, _ = twins("never-reconnects")
    assert effects(sound)["POST /orders/{unique}"] == "fails"


@pytest.mark.parametrize("project", ["everyday"], indirect=True)
@pytest.mark.parametrize(
    ("bug", "visit"),
    [("all-threads-taken", "GET /home, GET /cart"), ("dies-at-start", "GET /home")],
    ids=["a step after the one that hangs", "a dependency that only the start needs"],
)
@pytest.mark.further
def test_what_the_load_does_not_reach_is_tried_too(project, monkeypatch, bug, visit):
    monkeypatch.setenv("BUGS", f"missing-timeout,{bug}")
    monkeypatch.setenv("POLYARCH_LONGEST_TIMEOUT", "2s")
    (project / "polyarch.yaml").write_text(f"visits: {{only: [{visit}]}}")
    found = pa.run(project / "compose.yaml", on="local", parts=BUGS[bug][0], fault_kinds=BUGS[bug][1])
    assert BUGS[bug] in alarms(found), found.text()


def test_a_service_that_calls_its_own_gateway_is_deployed_without_an_alarm():
    found = pa.run(PROJECTS / "everyday/gateway.yaml", on="local", ask="GET /home", fault_kinds="deploy")
    assert ([card.role for card in found.events], alarms(found)) == (["web"], set()), found.text()


def test_the_address_of_a_killed_replica_does_not_answer():
    found = pa.run(
        PROJECTS / "everyday/balanced.yaml", on="local", ask="GET /", parts="web1", fault_kinds="crash"
    )
    assert [one.kind for one in found.findings] in (["slow"], ["down"])
    assert "notice nothing" not in found.text()


def test_rabbitmq_forgets_only_the_messages_that_are_not_persistent():
    if not Path("/usr/lib/rabbitmq").exists() and not shutil.which("rabbitmq-server"):
        pytest.skip("needs RabbitMQ")
    if subprocess.run(["python3", "-c", "import pika"]).returncode:
        pytest.skip("needs pika")
    found = pa.run(
        PROJECTS / "rabbitmq/compose.yaml", on="local", ask="POST /", rate=4, fault_kinds="backlog"
    )
    assert found.proof.indirect == {"shipper": "broker", "mailer": "broker"}
    (lost,) = found.findings
    assert (lost.kind, lost.cause) == ("lost", "transient-messages")
    assert "the queue mails has 0 of" in lost.evidence
    assert "orders" not in lost.evidence
