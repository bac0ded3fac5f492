"""Copies take turns in the project's folder."""

import asyncio

from polyarch.diagnosis.copy.project_lock import turn
from polyarch.diagnosis.engine.copies import shared


def test_the_commands_of_copies_never_overlap(tmp_path):
    async def commands():
        with (tmp_path / "log").open("ab", buffering=0) as log:
            for _ in range(3):
                async with turn():
                    log.write(b"(")
                    await asyncio.sleep(0.1)
                    log.write(b")")

    with shared(3, lambda share: asyncio.run(commands()), fixed=True) as share:
        asyncio.run(commands())
        share.wait(lambda: asyncio.run(asyncio.sleep(0.02)), unclaimed=["anything"])
    assert (tmp_path / "log").read_text() == "()" * 9
