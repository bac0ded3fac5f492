"""What is said of a torn crash is what the simulated disk does."""

import pytest

from polyarch.report.counterexample.story_losses import lost_writes
from polyarch.runtimes.sim.disk import SimDisk

PART = "a part of its unsynced writes to"


@pytest.mark.parametrize(
    ("share", "said", "left"),
    [
        (0.0, "its unsynced writes to 'term', 'log'", (0, [])),
        (0.2, "its unsynced writes to 'term', 'log'; this crash keeps none", (0, [])),
        (
            0.5,
            f"{PART} 'log'. Kept: put('term', 7), append('log', 1). "
            "Lost: append('log', 2), truncate('log', 0)",
            (7, [1]),
        ),
        (
            1.0,
            f"{PART} 'log'. Kept: put('term', 7), append('log', 1, 2). Lost: truncate('log', 0)",
            (7, [1, 2]),
        ),
    ],
)
def test_the_writes_that_are_said_to_be_kept_are_on_the_disk(share, said, left):
    disk = SimDisk(None)
    disk.put("term", 7)
    disk.append("log", 1, 2)
    disk.truncate("log", 0)
    assert lost_writes([disk._journal, []], share) == said
    disk.crash(None, share)
    assert (disk.get("term", int, 0), disk.entries("log", int)) == left


def test_writes_far_from_the_tear_are_counted():
    disk = SimDisk(None)
    for number in range(10):
        disk.put("n", number)
    assert lost_writes([disk._journal], 0.5).endswith(
        "Kept: 2 earlier, put('n', 2), put('n', 3), put('n', 4). "
        "Lost: put('n', 5), put('n', 6), put('n', 7), 2 later"
    )
