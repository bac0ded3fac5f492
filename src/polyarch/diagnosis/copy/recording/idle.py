"""Learns what a system does without any request."""

import itertools
from collections.abc import Collection

from msgspec.structs import replace

from polyarch.diagnosis.copy import durations
from polyarch.diagnosis.copy.settle import Settler
from polyarch.diagnosis.oracle.usual.background import idle_messages, pauses_in
from polyarch.diagnosis.oracle.usual.facts import UNIQUE, Place, place_of
from polyarch.own_systems.instruments.feeds.feed import WAITING, net
from polyarch.runtimes.links.protocols.names import DELIVERY


async def watch_the_idle_system(
    settler: Settler, seconds: float, filled: Collection[Place] | None = None
) -> bool:
    """Add to the known polls, and to the background.  Returns False if queues do not drain.
    ``filled``: where requests have added rows, if that is known.  Only those can be their queues."""
    observer = settler.observer
    began = observer.now
    first_job: int | None = None
    await observer.changes.read()
    for turn in itertools.count():
        await observer.watch()
        await settler.let_pass(seconds)
        changes = net(await observer.changes.read())
        gone = (
            change for change in changes if change.after is None and change.unit in ("entry", WAITING, "row")
        )
        is_draining = any(filled is None or place_of(change) in filled for change in gone)
        is_late_work = any(UNIQUE.search(f"{change.table} {change.after}") for change in changes)
        await observer.look()
        has_a_job = any(message.point.name == DELIVERY for message in observer.messages)
        if has_a_job and first_job is None:
            first_job = turn
        # A worker that has connected late gets the journey's job only now, and may end it in the next turn.
        last_turn = max(3 if is_late_work else 1, 0 if first_job is None else first_job + 2)
        if not (changes or has_a_job) or (not is_draining and turn >= last_turn):
            break
        if observer.now > began + durations.DRAINING + 3 * seconds:
            return False
    observer.idle |= idle_messages(observer.messages)
    observer.context = replace(
        observer.context,
        idle=tuple(sorted({message[:3] for message in observer.idle})),
        background=(*observer.context.background, *changes),
        pauses=(*observer.context.pauses, *pauses_in(observer.messages, seconds)),
    )
    return True
