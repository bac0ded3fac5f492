"""Waking a hook takes half a second, in each attempt to find a line."""

import asyncio
from types import SimpleNamespace

from polyarch.diagnosis.copy.stacks import Asking


def test_a_spare_that_is_not_running_is_not_asked():
    programs = {"web-0": SimpleNamespace(running=True), "web-1": SimpleNamespace(running=False)}
    services = dict.fromkeys(programs, "web")
    asking = Asking(SimpleNamespace(subject=SimpleNamespace(programs=programs), services=services))

    async def stacks(process):
        return []

    asking.stacks = stacks
    asyncio.run(asking.before("web"))
    assert [*asking.idle] == ["web-0"]
