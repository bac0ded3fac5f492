"""How much one process handles, if its reads use only one core."""

import asyncio
import functools
from collections import Counter
from types import SimpleNamespace
from unittest import mock

import pytest
from aiohttp import web

from polyarch.core import Request, Response
from polyarch.diagnosis.capacity import measuring
from polyarch.own_systems.requests.sending.connections import Door


def cost(name, seconds):
    step = SimpleNamespace(name=name, is_read=name.startswith("GET"))
    return measuring.Cost(step, SimpleNamespace(changes=()), [measuring.Timing({"web": seconds}, seconds, 0)])


@pytest.mark.parametrize(
    ("cores", "in_other_threads", "seconds"),
    [(2.0, 0.0, 0.025), (0.6, 0.0, 0.045), (None, 0.0, 0.045), (None, 0.1, 0.025), (None, 0.2, 0.015)],
    ids=[
        "hashing uses two cores",
        "the machine is busy",
        "it cannot be repeated",
        "half of its one run is in other threads",
        "no pool of threads is unlimited",
    ],
)
def test_a_login_counts_by_the_cores_that_it_was_seen_to_use(monkeypatch, cores, in_other_threads, seconds):
    costs = {"GET /": cost("GET /", 0.00625), "POST /login": cost("POST /login", 0.2)}
    bursts = {"GET /": measuring._Burst(1.0, True), "POST /login": cores and measuring._Burst(cores, True)}
    monkeypatch.setattr(measuring, "_burst", lambda rounds, step, program: bursts[step.name])
    monkeypatch.setattr(measuring, "_seconds_beside", lambda *_: in_other_threads)
    rounds = SimpleNamespace(programs=["web"], late=lambda step: 0.0)
    mix = Counter({"GET /": 4, "POST /login": 1})
    measured = measuring.Measurement(costs, mix, {}, on_one_core=measuring._on_one_core(rounds, costs))
    assert measured.in_one_process("web", mix) == pytest.approx(seconds)


@pytest.mark.parametrize("works_again", [True, False])
def test_only_a_kind_that_works_once_costs_a_restart(monkeypatch, works_again):
    page, login = cost("GET /", 0.01), cost("POST /login", 0.2)
    warm = {"GET /": page, **({"POST /login": login} if works_again else {})}
    cold = {"GET /": cost("GET /", 1.0), "POST /login": login}
    rounds = SimpleNamespace(kinds=cold, costs=dict, warm=warm, measured=cold)
    rounds.is_late, rounds.falling, rounds.unmeasured = False, 0.0, []
    rounds.is_compiling, rounds.speed = False, measuring.Speedometer()
    monkeypatch.setattr(measuring, "_Rounds", lambda *_: rounds)
    monkeypatch.setattr(measuring, "_lock", lambda *_: None)
    monkeypatch.setattr(measuring, "_on_one_core", lambda *_: {})
    examination = mock.Mock()
    examination.known.steps, examination.subject.sandbox.used = [], {}
    examination.subject.wait = lambda result: result
    measured = measuring.measure(examination)
    assert measured.costs == {"GET /": page, "POST /login": login}
    assert measured.cold == ([] if works_again else ["POST /login"])
    assert examination.perform.called != works_again


def rounds_that_send(exchange):
    sender = SimpleNamespace(message_of=lambda step: step.sent, exchange=exchange)
    rounds = SimpleNamespace(sender=sender, is_late=False)
    rounds.exchange = functools.partial(measuring._Rounds.exchange, rounds)
    rounds.play_up_to = mock.AsyncMock()
    return rounds


@pytest.mark.parametrize("workers", [1, 2, 4])
def test_workers_are_seen_although_one_has_accepted_the_first_connections(monkeypatch, workers):
    owners, served = {}, Counter()

    async def handle(request):
        is_early = len(owners) < measuring._CLIENTS
        served[owners.setdefault(request.protocol, 0 if is_early else len(owners) % workers)] += 1
        return web.Response()

    async def listen():
        await (server := web.ServerRunner(web.Server(handle))).setup()
        await web.TCPSite(server, "127.0.0.1", 0).start()
        return server

    monkeypatch.setattr(measuring, "_processor_times", lambda *_: (served.total(), dict(served)))
    step = SimpleNamespace(sent=Request("GET", "/"), renewed=(), response=Response(200, b""))
    with asyncio.Runner() as runner:
        server = runner.run(listen())
        door = Door(server.addresses[0][1])
        rounds = rounds_that_send(lambda _, request: door.exchange(request, None))
        subject = SimpleNamespace(wait=lambda work: runner.run(work()))
        rounds.examination = SimpleNamespace(subject=subject)
        burst = measuring._burst(rounds, step, "web")
        runner.run(door.close())
        runner.run(server.cleanup())
    assert burst.is_one_thread == (workers == 1)


@pytest.mark.parametrize("method", measuring.PROTOCOLS)
def test_only_http_is_told_to_close_its_connection(method):
    rounds = rounds_that_send(exchange := mock.AsyncMock())
    step = SimpleNamespace(sent=Request(method, "/"), renewed=())
    asyncio.run(rounds.exchange(step, keeps_connection=False))
    assert "connection" not in exchange.call_args.args[1].headers
