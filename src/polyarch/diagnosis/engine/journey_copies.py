"""Shows a journey to the first copy of a system, and to further ones if they are likely to pay off."""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import os
from collections.abc import AsyncIterator, Callable, Iterator
from typing import NamedTuple, cast

import psutil

from polyarch.diagnosis.copy.copy import Copy, Source
from polyarch.diagnosis.copy.journey import Shown
from polyarch.diagnosis.copy.recording.mirror import Relayed, mirror, remember_secrets
from polyarch.diagnosis.copy.recording.recorder import Recorder
from polyarch.diagnosis.engine.copies import LOOK, Share, Topic, shared
from polyarch.diagnosis.engine.scope import Scope
from polyarch.experiment.trial.spec import Question
from polyarch.experiment.workers.pool import can_fork, cores
from polyarch.own_systems.description.invariants import invariants_in
from polyarch.own_systems.system import OwnSystem

_HEAVY = 6.0
"""Seconds of processor time that the first copy and its users must take before another is started.  A system
that needs less for its start, its setup and its journey is tested before another could help."""
_MANY = 40
"""Groups of experiments for which even a light system gets another copy."""
_ROOM = 3
"""So many times the memory of the first copy must be free, since all will grow."""
_USUAL = 4
"""The most copies unless the user asks for more.  Each repeats the whole journey and its controls."""
_SAVING = 0.005
"""Seconds in which one recorded request becomes a step of a file."""

Examine = Callable[[Question, Source, Share], None]


class _Started(NamedTuple):
    """The first copy runs, and cannot reach anything that another could reach too."""

    logs: str
    mostly_waits: bool
    """Whether its experiments wait for workers and timeouts, so that even a light system is worth a copy."""


_STARTED, _STEP = Topic("started", _Started), Topic("step", Relayed)
_ENDED = Topic("ended", float)
"""The monotonic time at which the journey has ended."""


def number_of_copies(question: Question, scope: Scope) -> int:
    """The most that may run.  Only the first breach of an invariant counts, so a system that has some keeps
    all experiments in order."""
    description = cast("OwnSystem", question.architecture).description
    if not can_fork() or question.runtime == "cluster" or scope.call or scope.pair or scope.faults:
        return 1
    if description.outside or invariants_in(description):
        return 1
    return scope.copies or min(cores(), _USUAL)


def for_a_further_copy(question: Question, logs: str, share: Share) -> Question:
    """The same system, with a folder of its own below the ``logs`` of the first copy."""
    system = cast("OwnSystem", question.architecture).with_values(logs=f"{logs}/copy-{share.number + 1}")
    return dataclasses.replace(question, architecture=system, progress=lambda *_: None)


@contextlib.contextmanager
def copies_for(question: Question, source: Source, scope: Scope, examine: Examine) -> Iterator[Share]:
    """The share of the first copy.  Further ones call ``examine``."""
    copies = number_of_copies(question, scope)

    def work(share: Share) -> None:
        started = share.awaited(_STARTED)
        if not scope.copies and not _is_needed(share, started):
            return
        share.join()

        async def people(recorder: Recorder) -> None:
            try:
                await mirror(recorder, _steps(share))
            finally:
                remember_secrets(recorder)

        examine(
            for_a_further_copy(question, started.logs, share),
            dataclasses.replace(source, people=people if source.people else None, lifts_the_seal=False),
            share,
        )

    with shared(copies, work, fixed=bool(scope.copies)) as share:
        yield share


def lead(copy: Copy, share: Share, *, mostly_waits: bool = False) -> None:
    """Before the journey: let the further copies follow the first.  Copies must not meet, so a system that
    reaches anything outside its run stays alone."""
    subject = copy.subject
    if share.number:
        return
    if copy.way_out:
        share.stay_alone()
        return
    own = [name for name in subject.parts if not subject.services[name].what]
    share.say(_STARTED, _Started(subject.sandbox.description.logs, mostly_waits or len(own) > 1))

    def relay(step: Shown) -> None:
        share.say(
            _STEP, Relayed(step.service, step.person, step.sent, step.response, step.began, step.renewed)
        )

    def end() -> None:
        share.keeps_all = copy.recorder.was_bypassed  # the others lack that data
        share.say(_ENDED, copy.ended)

    copy.recorder.after_relaying, copy.after_the_journey = relay, end


def deadline_of(copy: Copy, share: Share, scope: Scope) -> float:
    """The monotonic time from which on no experiment begins.  The limit counts from the end of the first
    copy's journey, and includes the time to save what people have shown."""
    ended = share.awaited(_ENDED) if share.number else copy.ended
    saving = _SAVING * len(copy.journey.shown) if copy.source.people else 0.0
    return ended + max(scope.seconds - saving, scope.seconds / 2)


def _is_needed(share: Share, started: _Started) -> bool:
    """Wait until that is known."""
    while True:
        seconds, memory = _used_by_the_first_copy()
        offered = share.groups_on_offer
        is_heavy = seconds >= _HEAVY and not share.heard(_ENDED)
        if is_heavy or started.mostly_waits or (offered or 0) >= _MANY:
            return bool(psutil.virtual_memory().available > _ROOM * share.number * memory)
        if offered is not None:
            return False
        for _ in range(5):  # a look at all processes is not free
            share.pause()


def _used_by_the_first_copy() -> tuple[float, int]:
    """The seconds of processor time, and the bytes of memory."""
    seconds, memory = 0.0, 0
    for process in psutil.Process(os.getppid()).children(recursive=True):
        with contextlib.suppress(psutil.Error):
            if process.pid != os.getpid():
                seconds += sum(process.cpu_times()[:4])
                memory += process.memory_info().rss
    return seconds, memory


async def _steps(share: Share) -> AsyncIterator[Relayed]:
    """Those of the first copy's journey, as they come."""
    while True:
        has_ended, waiting = bool(share.heard(_ENDED)), share.heard(_STEP)
        if waiting:
            yield waiting.pop(0)
        elif has_ended:
            return
        else:
            await asyncio.sleep(LOOK)
