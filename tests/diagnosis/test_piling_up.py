"""The requests that pile up in front of a hanging part."""

import asyncio
from types import SimpleNamespace

from polyarch.diagnosis.outages.load import users


def test_the_earlier_steps_of_a_backlog_do_not_overload_the_healthy_parts(monkeypatch):
    steps, open_now, seen = ("log in", "pay"), [], []
    script = SimpleNamespace(steps=[SimpleNamespace(request=one) for one in steps], weight=1)
    monkeypatch.setattr(users, "label", str)
    monkeypatch.setattr(users, "Subject", lambda _: SimpleNamespace(job=SimpleNamespace(scripts=[script])))
    load = users.Scripted(SimpleNamespace(question=SimpleNamespace(seed=0)))

    async def send(x, step):
        open_now.append(step)
        seen.append((step, open_now.count(step)))
        await asyncio.sleep(0.15)
        open_now.remove(step)
        return SimpleNamespace(outcome="ok", code="")

    async def run():
        load.catch_up(SimpleNamespace(now=0, sleep=asyncio.sleep, spawn=asyncio.create_task), {"pay"}, 16)
        for task in load._tasks:
            await task

    load._send, load._open, load.operations = send, True, lambda _: steps
    asyncio.run(run())
    assert max(n for step, n in seen if step == "log in") <= 3
    assert sum(step == "pay" for step, _ in seen) == 8
