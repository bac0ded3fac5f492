"""Checks in tests: the object returned by the pytest fixture ``polyarch_check`` (``pytest_polyarch.py``)."""

from __future__ import annotations

import warnings
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any, NoReturn

import pytest

from polyarch.checking.loop.examples import command, load, paths_of, replay, with_classes
from polyarch.checking.loop.records import CheckRecord, Example
from polyarch.checking.loop.search import check
from polyarch.checking.simulated.schedule import Setting
from polyarch.core import Architecture, Job
from polyarch.report.checking.exhaustive import escapes
from polyarch.report.counterexample.space_time import diagram
from polyarch.report.counterexample.story import tell
from polyarch.runtimes.faults.random_kinds import RANDOM_FAULTS
from polyarch.runtimes.loading import ImportPath


class Check:
    """Callable: explores schedules, and fails the test when one breaks a promise."""

    def __init__(self, folder: Path, most: int | None = None) -> None:
        self.folder = folder
        """The folder for this test's failing schedules."""
        self.most = most
        self._passed: set[Path] = set()
        self._failing: set[Path] = set()

    def __call__(
        self,
        architecture: Architecture,
        job: Job | None = None,
        *,
        seeds: int = 100,
        first: int = 0,
        duration: float = 10.0,
        clients: int = 5,
        rate: float = 10.0,
        random: Sequence[str] = RANDOM_FAULTS,
        workers: int | None = None,
    ) -> CheckRecord:
        """Replay the saved schedules, and try ``seeds`` others.  Fails the test with an explanation if one
        breaks a promise, or if the check is inconclusive; otherwise returns the record."""
        kind: Any = architecture.jobs[0]
        setting = Setting(
            architecture,
            kind(**kind.small) if job is None else job,
            duration=duration,
            clients=clients,
            rate=rate,
            kinds=tuple(random),
        )
        for path in sorted(self.folder.glob("*.json")):
            self._replay(path, setting)
        record, example = check(setting, self.most or seeds, first=first, workers=workers, folder=self.folder)
        if (found := record.violation) is not None:
            assert example is not None
            self._failing.add(Path(found.file or ""))
            reduced = f"seed {found.seed}; reduced from {found.events} events to {found.shrunk_events}"
            made = setting.architecture, setting.job
            _fail(example, made, reduced, found.unsaved or command(found.file or "", example))
        if record.exit_code:
            pytest.fail(f"the check did not pass\n\n{record.text()}", pytrace=False)
        for caveat in _caveats(record):
            warnings.warn(caveat, stacklevel=2)
        return record

    def _replay(self, path: Path, setting: Setting) -> None:
        """Fail the test if a saved schedule still fails.  A file that cannot be replayed is kept."""
        try:
            example = load(path)
            saved = example.schedule
            if saved.job.name != type(setting.job).__qualname__:
                raise ValueError(f"it is for the job {saved.job.name}")
            if unwanted := _unwanted(example, setting):
                raise ValueError(f"this check leaves out its faults ({', '.join(unwanted)})")
            made = setting.architecture, type(setting.job)(**saved.job.values)  # which has made its visits
            result = replay(example, made)
        except ValueError as error:
            warnings.warn(f"{path} is kept, but was not replayed: {error}", stacklevel=3)
            return
        if result.violations:
            self._failing.add(path)
            again = f"seed {example.found_with_seed}; this saved schedule still fails"
            _fail(with_classes(example, paths_of(made)), made, again, command(path, example))
        if result.undecided or result.doubt:
            warnings.warn(f"{path} is kept, because its replay was inconclusive", stacklevel=3)
        elif _identity(saved.architecture) == _identity(paths_of(made)[0]):
            path.unlink()
        else:  # it may belong to a later check in the same test
            self._passed.add(path)

    def forget_passed(self) -> None:
        """When the test has passed, delete the schedules that passed with a changed architecture."""
        for path in self._passed - self._failing:
            path.unlink(missing_ok=True)


def _identity(named: ImportPath) -> tuple[object, ...]:
    """Without the path of its file, which a schedule in an unrelated folder does not keep."""
    return named.module, named.name, named.values


def _unwanted(example: Example, setting: Setting) -> list[str]:
    """The kinds of faults in a saved schedule that a check with this setting would not inject."""
    wanted = {*setting.kinds, *(["crash"] if {"torn", "client_crash"} & {*setting.kinds} else [])}
    return sorted({fault.kind for fault in example.schedule.faults}.intersection(RANDOM_FAULTS) - wanted)


def _fail(example: Example, made: tuple[Architecture, Job], *last_lines: str) -> NoReturn:
    story = tell(example, made)
    lines = [story.title, "", *story.summary, "", *(line for _, line in diagram(story)), "", *last_lines]
    pytest.fail("\n".join(lines), pytrace=False)


def _caveats(record: CheckRecord) -> Iterator[str]:
    """What makes an all-clear doubtful.  A test that passes shows nothing but its warnings."""
    yield from (line.plain for line in escapes(record))
    if record.untested:
        yield f"Not tested: {'; '.join(record.untested)}"
    if record.perhaps_stuck:
        yield f"Perhaps stuck: when all was healed, {record.perhaps_stuck.evidence}"
