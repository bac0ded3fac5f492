"""A single load on an own system (``--duration``, ``--fault``), judged with a look into its stores."""

from __future__ import annotations

import contextlib
from collections.abc import Sequence
from typing import Any

from polyarch.core import Done, Failure, Verdict
from polyarch.core.control import Experimenter
from polyarch.diagnosis.invariants import Invariants
from polyarch.diagnosis.rows import WAITING
from polyarch.diagnosis.stores import Stores, counted
from polyarch.diagnosis.subject import Subject, awaited
from polyarch.experiment.trial.trial import Trial
from polyarch.own_systems.workload.job import CONFIRMED, is_confirmed, names_of

_DRAINING = 30.0


class OwnTrial(Trial):
    """Work that waits in a queue is late, not lost; and the invariants must hold at the end."""

    def verdicts(self, history: Sequence[Done]) -> tuple[list[Verdict], dict[str, Any]]:
        verdicts, metrics = super().verdicts(history)
        if self.stopped or self.session.losses:
            return verdicts, metrics
        stores = Stores(Subject(self))
        if stores.names and any(one.name == CONFIRMED and one.broken for one in verdicts):
            self.phase("waiting for the queues")
            left = self.perform(lambda x: _still_queued(x, stores, history))
            verdicts, metrics = super().verdicts(history)
            said = f"the work of {counted(left, 'write')} still waits in a queue after {_DRAINING:g} s"
            late = Verdict(CONFIRMED, None, said, undecided=True)
            verdicts = [late if left and one.name == CONFIRMED and one.broken else one for one in verdicts]
        invariants = Invariants(self, stores)
        invariants.look(invariants.blame("", "", "After the load"))
        return [*verdicts, *invariants.verdicts()], metrics


async def _queued(stores: Stores, names: Sequence[str]) -> int:
    """How many of these writes may be in queues."""
    count = 0
    for store in stores.names:
        if (contents := await stores.look(store)) is None or not contents.queues:
            continue
        if (reader := await stores.reader(store)) is None:
            count += sum(contents.sizes[queue] for queue in contents.queues)
            continue
        with contextlib.suppress(Exception):  # each library has its own
            rows = [row for row in await reader.rows() if f"{row.database} {row.name}" in contents.queues]
            entries = " ".join(row.field for row in rows)
            count += sum(name in entries for name in names) + sum(row.unit == WAITING for row in rows)
            count += entries.count('"body_encoding": "base64"')  # Celery hides the arguments
        await reader.close()
    return count


async def _still_queued(x: Experimenter, stores: Stores, history: Sequence[Done]) -> int:
    """Wait while queues may hold all missing writes.  Returns their number if that does not end."""
    until, missing = x.now + _DRAINING, list[str]()
    while x.now < until:
        try:
            audit = await stores.subject.job.look(x.client, everything=False)
        except Failure:
            return 0
        before = missing
        missing = [name for d in history if is_confirmed(d) and audit.times(d) == 0 for name in names_of(d)]
        if not missing or (missing == before and await awaited(_queued(stores, missing)) < len(missing)):
            return 0
        await x.sleep(0.5)
    return len(missing)
