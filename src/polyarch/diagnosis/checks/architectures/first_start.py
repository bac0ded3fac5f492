"""Hides from the second instance what the first start has written, such as a generated key.

Both instances mount the same folders here.  On another machine, the second would make such a file anew."""

import posixpath
from collections.abc import Collection, Sequence

from polyarch.core.redaction import redacted
from polyarch.diagnosis.checks.architectures.findings import finding, some
from polyarch.diagnosis.checks.architectures.plays import distinct, probe
from polyarch.diagnosis.checks.architectures.unchanged import Difference, Unchanged
from polyarch.diagnosis.copy.journey import Shown
from polyarch.diagnosis.copy.scenario import (
    SECOND,
    NewFiles,
    NoStart,
    Outcomes,
    Restart,
    Restore,
    Send,
    Steps,
)
from polyarch.diagnosis.engine.steps import Report, Require

CAUSE = "files-of-the-first-start"
_SINGLY = 10
"""More files than this are put back with their whole folder."""


def try_another_first_start(
    known: Unchanged, run: Outcomes, affected: Collection[Shown], place: str
) -> Steps[None]:
    """A volume may be shared, so it is a condition.  The folder with the code stands for the image."""
    steps = [step for step in distinct(known) if step not in affected]
    if not steps or not known.mounts:
        return
    yield Restore(known.start)
    by_mount: dict[str, list[str]] = {}
    for path in (yield from NewFiles()):
        if mount := known.mount_of(path):
            by_mount.setdefault(mount, []).append(path)
    for mount, written in by_mount.items():
        try:
            files = yield from _made_anew(known, written)
            differences = yield from _with_own_files(known, run, steps, files)
        except NoStart:
            yield Require(f"each machine gets {_names(written)} in {mount}, without which no instance starts")
            continue
        if not differences:
            continue
        first, names = differences[0], _names(files)
        if not known.mounts[mount]:
            yield Require(f"all instances share the volume {mount}, which {first.step.name} needs", [mount])
        elif any(known.is_of_the_project(path.removeprefix(f"{mount}/")) for path in files):
            yield Require(f"all instances have the same {names}, which their start changes")
        else:
            found = finding(
                differences,
                cause=CAUSE,
                title=f"Each machine makes its own {names}",
                evidence=f"{place} that has made its own {names} at its start, {first.clause}.",
                advice="Make this once, and give it to all instances, for example as a secret in a variable.",
            )
            yield Report(found)
    if by_mount:
        yield Restart(known.start)


def _made_anew(known: Unchanged, written: Sequence[str]) -> Steps[list[str]]:
    """The others come from a build or from the setup, so every machine would get them."""
    yield Restart(known.start, (SECOND,), without=written)
    present = {*(yield from NewFiles())}
    return [path for path in written if path in present]


def _with_own_files(
    known: Unchanged, run: Outcomes, steps: Sequence[Shown], files: Sequence[str]
) -> Steps[list[Difference]]:
    """The steps that differ twice on an instance with its own files, and not on one with the first's."""
    if not files:
        return []
    found: list[Difference] = []
    for _ in range(2):
        yield Restart(known.start, (SECOND,), without=files)
        own = (yield from Send(known.steps[0], SECOND, is_aside=True)).before
        found = []
        for step in reversed(steps):
            yield Restore(run[step].before)
            for folder in files if len(files) <= _SINGLY else [posixpath.commonpath(files)]:
                yield Restore(own, folder)
            outcome = yield from Send(step, SECOND)
            if difference := known.difference(outcome, run[step]):
                found.insert(0, difference)
        if not (steps := [difference.step for difference in found]):
            return []
    yield Restart(known.start, (SECOND,))
    for difference in found[::-1]:
        if (yield from probe(known, run[difference.step], SECOND)):
            found.remove(difference)
    return found


def _names(files: Sequence[str]) -> str:
    return some(redacted(posixpath.basename(path)) for path in files)
