"""When the seal is lifted, and what is kept back where it would not hold."""

import asyncio
import json
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pytest

import polyarch as pa
from polyarch.diagnosis.copy.observing.stopped import StoppedCalls
from polyarch.diagnosis.copy.recording.playing import Playing
from polyarch.diagnosis.copy.recording.safety import lift_the_seal, protect_real_data
from polyarch.diagnosis.oracle.aims import Call
from polyarch.diagnosis.oracle.observation import Answer, Observation, Timed
from polyarch.experiment.settings import resolve
from polyarch.experiment.settings.options import Conditions
from polyarch.own_systems.description.model import Description, Service
from polyarch.own_systems.description.outside import OutsideHost
from polyarch.own_systems.instruments.feeds.feed import Change
from polyarch.own_systems.requests.visits import Script, step_of
from polyarch.own_systems.sandbox.fenced.shared_network import PortsLaboratory
from polyarch.own_systems.system import RunningProgram, _opened
from polyarch.runtimes.component import ComponentError

PRIVILEGED = SimpleNamespace(allow=("network",))
LEAKY = [
    ({"mode": "ports", "allow": ("files",)}, "--allow files"),
    ({"project": PRIVILEGED}, "--allow network"),
]
OUTSIDE = ("ledger.test:80",)
VISITS, JOURNEY = {"visits": {"buy": ["POST /orders"]}}, {"journey": ["POST /orders"]}


def sandbox(mode="namespaces", **fields):
    description = Description(name="shop", file="compose.yaml", root="/", services=(), **fields)
    return SimpleNamespace(mode=mode, description=description)


def protected(box, shared=()):
    """A write to ``db`` after the end of the user's own use, and whether the sandbox was sealed."""
    visitor = Mock(subject=Mock(sandbox=box, operations=AsyncMock()))
    visitor.stores.ignored = []
    visitor.changes.shared, visitor.context.feeds = shared, ("db",)
    seen = Observation(changes=(Change("db", "orders", "row", "1", None, "{}"),))
    write = Mock(seen=seen, route=Mock(observer=visitor), is_unsafe=False, is_read=False, untested="")
    asyncio.run(protect_real_data(Mock(observer=visitor, shown=[write])))
    return write, visitor.subject.operations.seal.called


@pytest.mark.parametrize("resend", [False, True])
def test_a_write_is_repeated_behind_the_seal_unless_it_is_resent(resend):
    write, is_sealed = protected(sandbox(outside=OUTSIDE, resend=resend))
    assert (write.is_unsafe, is_sealed) == (False, not resend)


def test_the_seal_stays_for_processes_that_may_be_waiting_to_migrate(monkeypatch):
    monkeypatch.setattr("polyarch.diagnosis.copy.recording.safety.SEALED_RETRY", 0)
    box = sandbox(outside=OUTSIDE)
    box.outside_hosts = AsyncMock(
        side_effect=[
            [OutsideHost(name="ledger.test", process=process, stopped=count) for process, count in counts]
            for counts in ([("web-0", 1), ("retries-0", 1)], [("web-0", 1), ("retries-0", 2)])
        ]
    )
    ports = {"web-0": (80,), "retries-0": (80,), "worker-0": (), "sleeps-0": ()}
    programs = {process: Mock(running=True, started=Mock(ports=own)) for process, own in ports.items()}
    programs["spare-1"] = Mock(running=False)
    connections = AsyncMock(return_value=[Mock(source="worker-0")])
    subject = Mock(sandbox=box, operations=AsyncMock(), programs=programs, connections=connections)
    asyncio.run(lift_the_seal(subject))
    subject.operations.unseal.assert_called_once_with(["web-0", "worker-0"])


@pytest.mark.parametrize(("fields", "reason"), LEAKY)
def test_nothing_is_sent_again_where_programs_can_pass_the_wires(fields, reason):
    write, _ = protected(sandbox(**fields))
    assert write.is_unsafe
    assert reason in write.untested
    assert "--resend" in write.cure


@pytest.mark.parametrize("ignored", [[], ["ledger.test"]])
@pytest.mark.parametrize("callee", ["ledger.test", "db"])
def test_a_page_that_needs_a_sealed_host_is_no_evidence_of_harm(callee, ignored):
    visitor = Mock(subject=Mock(sandbox=sandbox(outside=OUTSIDE), operations=AsyncMock()))
    visitor.stores.ignored = ignored
    call = Timed(Call("GET /rates", "web", callee, "GET rates"), 0.1, 0.2)
    seen = Observation(answers=(Answer("GET /rates", "accepted", "200", 0.3),), calls=(call,))
    page = Mock(seen=seen, is_read=True, untested="")
    asyncio.run(protect_real_data(Mock(observer=visitor, shown=[page])))
    assert bool(page.untested) == (callee == "ledger.test" and not ignored)


def test_a_write_to_shared_data_is_not_sent_again():
    assert protected(sandbox(), shared=("db",))[0].is_unsafe
    assert not protected(sandbox(), shared=("other",))[0].is_unsafe


@pytest.mark.parametrize(("fields", "reason"), LEAKY)
def test_a_saved_journey_is_not_played_where_programs_can_pass_the_wires(fields, reason, tmp_path):
    watcher = Mock(client=Mock(doors={}))
    watcher.subject = Mock(question=Mock(seed=0), sandbox=sandbox(**fields), job=Mock(secrets={}))
    playing = Playing(watcher)
    asyncio.run(playing.journey(Script(steps=(step_of({"ask": "POST /orders"}, set(), tmp_path),))))
    assert reason in playing.problems()["POST /orders"]
    assert not watcher.played.called


def test_a_sealed_copy_does_not_start_where_programs_can_pass_the_wires(tmp_path, monkeypatch):
    monkeypatch.setattr("polyarch.own_systems.sandbox.containers.containers.Containers.open", AsyncMock())
    fields = {"outside": OUTSIDE, "logs": str(tmp_path)}
    with pytest.raises(ComponentError, match=r"ledger\.test:80, because its programs .* --resend"):
        PortsLaboratory.make_places(Mock(description=sandbox(allow=("network",), **fields).description))
    with pytest.raises(ComponentError, match=r"ledger\.test:80, because its containers .* --resend"):
        asyncio.run(_opened(Mock(), sandbox(project=PRIVILEGED, **fields).description))


def test_only_new_attempts_of_the_services_that_took_part_are_a_gap():
    box, host = sandbox(outside=OUTSIDE), OutsideHost(name="ledger.test", process="web-0", stopped=1)
    box.outside_hosts = AsyncMock(return_value=[host])
    stopped = StoppedCalls(box, {"web-0": "web"}, {})
    asyncio.run(stopped.begin())
    assert asyncio.run(stopped.gap(["web"])) == ""
    host.stopped += 1
    assert asyncio.run(stopped.gap(["web"])).endswith("ledger.test without --resend")
    assert asyncio.run(stopped.gap(["worker"])) == ""
    assert asyncio.run(StoppedCalls(box, {"web-0": "web"}, {}, ["ledger.test"]).gap(["web"])) == ""


@pytest.mark.parametrize("attempts", [0, 1])
def test_nothing_is_judged_once_the_seal_has_kept_a_service_from_starting(attempts, tmp_path, monkeypatch):
    box, host = sandbox(outside=OUTSIDE), OutsideHost(name="ledger.test", process="worker-0")
    box.outside_hosts = AsyncMock(return_value=[host])

    async def fail(process):
        host.stopped += attempts
        raise ComponentError("worker ended with status 1")

    worker = Service(name="worker", command=("work",), folder="/")
    box.start, program = fail, RunningProgram(Mock(description=box.description, service=worker))
    monkeypatch.setattr("polyarch.own_systems.system.laboratory", AsyncMock(return_value=box))
    with pytest.raises(ComponentError):
        asyncio.run(program.start(Mock(), tmp_path / "worker-0"))
    stopped = StoppedCalls(box, {"worker-0": "worker"}, {"worker-0": program})
    asyncio.run(stopped.begin())
    assert ("worker did not start again" in asyncio.run(stopped.gap(["web"]))) == bool(attempts)


def project(folder, settings):
    (folder / "polyarch.yaml").write_text(json.dumps({"outside": OUTSIDE, **settings}))
    (folder / "compose.yaml").write_text("services: {web: {image: python, command: python3 -V, ports: [80]}}")
    return str(folder / "compose.yaml")


@pytest.mark.parametrize("resend", [False, True])
def test_further_copies_are_sealed_like_the_first(tmp_path, resend):
    system = resolve.question(project(tmp_path, VISITS), None, Conditions(on="local"), {"resend": resend})
    copy = system.architecture.with_values(logs="copy")
    assert system.architecture.description.sealed == copy.description.sealed == (not resend)


@pytest.mark.local
@pytest.mark.parametrize("settings", [VISITS, JOURNEY])
@pytest.mark.parametrize("resend", [False, True])
def test_no_saved_finding_lifts_the_seal(tmp_path, monkeypatch, settings, resend):
    monkeypatch.setattr("polyarch.api.repeating.diagnose", diagnose := Mock(side_effect=pa.BadUse("enough")))
    saved = {"polyarch": "finding 1", "system": "", "on": "local", "kind": "down", "fault": "crash"}
    saved |= {"request": "", "parts": ["web"], "rewinds": False, "sealed": False}
    (file := tmp_path / "down.json").write_text(json.dumps(saved))
    with pytest.raises(pa.BadUse, match="enough"):
        pa.replay(file, project(tmp_path, settings), resend=resend)
    assert diagnose.call_args.args[0].architecture.description.sealed == (not resend)
