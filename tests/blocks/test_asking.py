"""Many peers are asked in pages, which grow in large overlays."""

from __future__ import annotations

import pytest

from polyarch.blocks.overlays.asking import in_pages
from polyarch.core import Node
from polyarch.runtimes.sim.kernel import Kernel


@pytest.mark.parametrize(
    ("peers", "seconds", "largest"), [(10_000, 0.002, 256), (100_000, 0.002, 2048), (100_000, 0.5, 256)]
)
def test_pages_grow_only_if_there_are_many_and_they_are_quick(
    peers: int, seconds: float, largest: int
) -> None:
    kernel = Kernel()
    kernel.add_process("a", [("a", Node())])
    kernel.boot()
    node, addresses, sizes = kernel.directory["a"].node, [f"peer-{i}" for i in range(peers)], []

    async def ask(page: tuple[str, ...]) -> tuple[str, ...]:
        sizes.append(len(page))
        await node.sleep(seconds)
        return page

    task = node.spawn(in_pages(tuple(addresses), ask))
    kernel.run()
    assert task.result == addresses
    assert max(sizes) == largest
