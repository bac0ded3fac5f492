"""What the programs do to empty stores at their first start."""

from __future__ import annotations

import contextlib
import copy
import dataclasses
from typing import cast

from polyarch.diagnosis.lab.instances.steps import Beginning
from polyarch.diagnosis.lab.runner.changes import Unreadable
from polyarch.diagnosis.lab.stores import Stores
from polyarch.diagnosis.lab.subject import Subject
from polyarch.diagnosis.oracle.usual.costs import service_of
from polyarch.experiment.trial.spec import Question
from polyarch.experiment.trial.trial import Trial
from polyarch.own_systems.requests.job import Requests
from polyarch.own_systems.system import OwnSystem
from polyarch.runtimes.base import SessionError
from polyarch.runtimes.component import ComponentError

_SLOWER, _LONGEST = 3.0, 0.8
"""Seconds by which all calls of a start are delayed together, and each at most.  Without a delay, one
instance would often have finished before the other looks."""


async def calls_at_start(subject: Subject) -> int:
    """The number of calls that the programs with a second instance have made so far."""
    exchanges = await subject.sandbox.exchanges()
    return sum(service_of(exchange.source) in subject.system.doubled for exchange in exchanges)


async def beginning_of(stores: Stores) -> Beginning:
    """That of a system which has got no request yet."""
    rows: dict[tuple[str, str], int] = {}
    for name in stores.names:
        if contents := await stores.look(name, patience=1.0):
            rows |= {(name, table.partition(" ")[2]): size for table, size in contents.sizes.items()}
    return Beginning(rows)


def start_together(question: Question, calls: int) -> Beginning:
    """An instance that fails while the other starts gets another try, as it would in production."""
    system, job = copy.copy(cast("OwnSystem", question.architecture)), Requests(**question.job.values)
    system.start_delay, job.leaves_the_setup = min(_LONGEST, _SLOWER / calls), True
    try:
        with contextlib.closing(Trial(dataclasses.replace(question, architecture=system, job=job))) as trial:
            stores = Stores(Subject(trial))
            return stores.subject.wait(lambda: beginning_of(stores))
    except (SessionError, ComponentError) as error:
        why = " ".join(str(error).split())
        raise Unreadable(f"a copy with two instances from its start fails: {why}") from None
