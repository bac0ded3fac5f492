"""Protocols made of frames: messages in a simulation, and live what any program can speak."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Any

import pytest
from talkers import Talker, Talkers

from polyarch.core.control import Experimenter
from polyarch.runtimes import open_session


async def until(x: Experimenter, talker: str, fits: Callable[[Any], bool]) -> Any:
    """What a talker has heard, as soon as it is enough."""
    for _ in range(500):
        told = await x.at(talker, Talker).told()
        if fits(told):
            return told
        await x.sleep(0.02)
    raise AssertionError(f"{talker} heard only {told}")


@pytest.mark.parametrize("runtime", ["sim", pytest.param("local", marks=pytest.mark.local)])
def test_nodes_answer_each_other_in_frames_and_hear_the_end(runtime: str) -> None:
    texts = tuple(f"ask {i}" for i in range(20))

    async def talk(x: Experimenter) -> Any:
        await x.at("talker-0", Talker).say("talker-1", texts)
        heard = await until(x, "talker-0", lambda told: len(told[0]) == 20)
        await x.at("talker-0", Talker).hang_up("talker-1")
        return heard, await until(x, "talker-1", lambda told: told[1] == 1)

    with open_session(runtime, Talkers(), seed=1) as session:
        (heard, _, at), _ = session.perform(talk)
    assert sorted(heard) == sorted(text[4:] + "!" for text in texts)
    assert at.startswith("127.0.") == (runtime == "local")


@pytest.mark.local
def test_any_program_can_speak_to_a_node_and_junk_ends_only_its_connection() -> None:
    async def dial(endpoint: str) -> tuple[bytes, bytes]:
        host, port = endpoint.split(":")
        reader, writer = await asyncio.open_connection(host, int(port))
        writer.write(b"ask wh")
        await writer.drain()
        writer.write(b"o\n")
        answer = await reader.readline()
        writer.write(b"\0\n")
        return answer, await reader.read()

    with open_session("local", Talkers(), seed=1) as session:
        told = session.perform(lambda x: x.at("talker-0", Talker).told())
        for _ in range(2):
            assert session.outside(dial(told[2])) == (b"who!\n", b"")
