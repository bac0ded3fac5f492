"""The page of a run that goes on: who may read and order, and what becomes of an order."""

from __future__ import annotations

import http.client
import json
import os
import re
import shlex
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from threading import Thread
from typing import Any
from urllib.parse import urlsplit

import pytest

import polyarch as pa
from polyarch.experiment.interrupts import Interrupted
from polyarch.experiment.recording import steering
from polyarch.experiment.recording.format import Disturbance, Run, load_recording
from polyarch.experiment.recording.news import Message
from polyarch.report.view import past
from polyarch.report.view.live import LivePage


@pytest.fixture
def page() -> Iterator[LivePage]:
    """A page without a run."""
    served = LivePage(
        lambda **_: "", frozenset(), architecture="raft", job="kv", runtime="sim", seed=0, parameters={}
    )
    yield served
    served.close(None)


def asked(address: str, method: str = "GET", body: Any = None, **headers: str) -> tuple[int, str]:
    """The status and the body of an answer."""
    url = urlsplit(address)
    connection = http.client.HTTPConnection(url.netloc, timeout=20)
    try:
        connection.request(method, url.path, None if body is None else json.dumps(body), headers)
        answer = connection.getresponse()
        return answer.status, answer.read().decode()
    finally:
        connection.close()


KILL = {"do": "crash", "what": "server-0"}


def test_only_who_knows_the_address_reads_and_orders(page: LivePage) -> None:
    assert asked(page.address)[0] == 200
    assert asked(page.address, "POST", KILL)[0] == 204
    guessed = page.address.replace(page.secret, "A" * len(page.secret))
    for address in f"http://{page.host}/", f"http://{page.host}/events", guessed, f"{guessed}events":
        assert asked(address) == (403, "")
        assert asked(address, "POST", KILL) == (403, "")


@pytest.mark.parametrize(
    "headers", [{"Origin": "http://evil.example"}, {"Origin": "null"}, {"Host": "evil.example:80"}]
)
def test_pages_of_other_origins_are_refused_even_if_they_know_it(
    page: LivePage, headers: dict[str, str]
) -> None:
    assert asked(page.address, **headers) == (403, "")
    assert asked(page.address, "POST", KILL, **headers) == (403, "")
    assert asked(page.address, "POST", KILL, Origin=f"http://{page.host}")[0] == 204


@pytest.mark.parametrize("order", [{"do": "remove"}, {"do": "crash", "whom": "x"}, [], "x" * 20_000])
def test_what_is_no_order_is_refused(page: LivePage, order: Any) -> None:
    assert asked(page.address, "POST", order)[0] in (400, 413)


def watch(
    orders: Sequence[dict[str, Any]], reports: list[dict[str, Any]], end: Callable[[], None] = lambda: None,
    **run: Any,
) -> Any:  # fmt: skip
    """A run during which something is ordered every 0.3 s; then it may be ended."""
    recorded = []

    def read(address: str) -> None:
        url, left, begin = urlsplit(address), [*orders, None], time.monotonic()
        events = http.client.HTTPConnection(url.netloc, timeout=60)
        events.request("GET", f"{url.path}events")
        for line in events.getresponse():
            recorded.append(line.startswith(b"event: recording"))
            if not line.startswith(b'data: {"now"'):
                continue
            reports.append(json.loads(line[6:]))
            if len(reports) == 1:
                begin = time.monotonic()
            if left and time.monotonic() - begin > 0.3 * (len(orders) - len(left) + 2):
                if order := left.pop(0):
                    assert asked(address, "POST", order)[0] == 204
                else:
                    end()
        events.close()

    readers: list[Thread] = []

    def opened(address: str) -> None:
        readers.append(Thread(target=read, args=(address,)))
        readers[0].start()

    try:
        return pa.run("raft", "kv", rate=50.0, view=opened, **run)
    finally:
        readers[0].join(10)
        assert not readers[0].is_alive()
        assert any(recorded)  # at last the page is given the recording


def steered(on: str, duration: float, *orders: dict[str, Any]) -> tuple[Any, list[dict[str, Any]]]:
    """Such a run, which ends by itself, and what its page was told."""
    reports: list[dict[str, Any]] = []
    return watch(orders, reports, on=on, duration=duration), reports


@pytest.mark.slow
@pytest.mark.parametrize("on", ["sim", pytest.param("local", marks=pytest.mark.local)])
def test_an_order_becomes_a_fault_that_does_the_same_again(on: str) -> None:
    duration = 2.0 if on == "sim" else 4.0
    record, reports = steered(on, duration, KILL, {"do": "crash", "what": "server-9"}, KILL)
    assert any("server-9" in report["problem"] for report in reports)
    assert any(report["messages"] for report in reports)
    (fault,) = record.faults
    found = re.fullmatch(r"crash:(?:server-0|leader)@([\d.]+)-([\d.]+)", fault)
    assert found is not None
    assert 0.2 < float(found[1]) < float(found[2]) <= duration
    words = shlex.split(reports[-1]["command"])
    assert words[:4] == ["polyarch", "run", "raft", "kv"]
    assert words[words.index("--fault") + 1] == fault
    if on == "sim":
        again = pa.run("raft", "kv", on="sim", duration=duration, rate=50.0, faults=fault)
        assert again.operations == record.operations
        assert again.latency_ms == record.latency_ms


def test_time_stands_still_and_goes_from_message_to_message() -> None:
    stop, step, on = {"do": "speed"}, {"do": "step"}, {"do": "speed", "amount": 1}
    _, reports = steered("sim", 1.5, stop, stop, step, stop, on)
    stopped = [report["now"] for report in reports if report["speed"] == 0]
    before, *after = dict.fromkeys(stopped[1:])
    assert stopped.count(before) > 2
    assert after[-1] - after[0] <= 1  # to a time that --fault can say
    assert 0 < after[0] - before < 100_000  # heartbeats are sent more often


@pytest.mark.slow
def test_a_command_repeats_each_message_of_a_simulation_that_was_broken_and_ended_by_hand(
    tmp_path: Path,
) -> None:
    watched, again = tmp_path / "watched.json", tmp_path / "again.json"
    orders = [
        {"do": "load", "amount": 4},
        {"do": "partition", "what": "server-1|server-2"},
        *({"do": "crash", "what": f"server-{i}"} for i in (0, 0, 4)),  # the second one undoes the first
        {"do": "load", "amount": 0.5},
    ]
    reports: list[dict[str, Any]] = []
    with pytest.raises(Interrupted):
        watch(orders, reports, end=lambda: os.kill(os.getpid(), signal.SIGINT), record=watched)
    (made,) = load_recording(watched).runs
    words = shlex.split(made.command)
    assert "--duration" not in words  # the usual one is longer than anybody has watched
    subprocess.run([sys.executable, "-m", *words, "--record", again], check=False, capture_output=True)
    (repeated,) = load_recording(again).runs
    assert {fault.kind for fault in made.disturbances} == {"crash", "load", "partition"}
    assert happened(repeated, made.duration) == happened(made, made.duration)


def happened(run: Run, until: int) -> list[tuple[Any, ...]]:
    """The messages that were sent until then."""
    m = run.messages
    columns = zip(m.sent, m.source, m.target, m.kind, (run.names[n] for n in m.name))
    return [one for one in columns if one[0] < until]


@pytest.mark.slow
def test_more_load_is_asked_for() -> None:
    record, reports = steered("sim", 2.0, {"do": "load", "amount": 10})
    assert record.operations.attempted > 300  # 100 without the order
    (fault,) = record.faults
    assert re.fullmatch(r"load:10x@[\d.]+-2", fault)
    assert f"--rate 50 --fault {fault}" in reports[-1]["command"]


def test_a_revival_is_told_after_the_operations_of_its_fault_are_forgotten(monkeypatch) -> None:
    monkeypatch.setattr(steering, "_RECENT", 10)
    reports: list[dict[str, Any]] = []
    watch([], reports, on="sim", duration=4.5, faults="crash:leader@0.2-2.5")
    last = [report["told"] for report in reports if "told" in report][-1]
    lines = [line["text"] for line in last["happened"]]
    assert re.fullmatch(r"server-\d, the leader, is killed", lines[0])
    assert re.fullmatch(r"a client notices that server-\d is gone: .*", lines[1])
    assert re.fullmatch(r"server-\d times out, and asks for votes", lines[3])
    assert any(re.fullmatch(r"server-\d runs again", line) for line in lines)


def test_a_long_past_keeps_its_latest_messages_and_those_near_faults(monkeypatch) -> None:
    monkeypatch.setattr(past, "LIMIT", 100)
    messages = [Message(i + 1, i * 100_000, 1, 0, 1, 0, "ping", 0, 0, 0, "", -1, -1) for i in range(300)]
    kept = past._thinned_messages(messages, [Disturbance("crash", (1,), start=5_000_000)])
    assert kept == messages[48:66] + messages[250:]
