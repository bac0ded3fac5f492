"""Checks in tests: the object returned by the pytest fixture ``polyarch_check`` (``plugin.py``)."""

from __future__ import annotations

import warnings
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

import pytest

from polyarch.core import Architecture, Job
from polyarch.experiment.check.loop.search import CheckRecord, check, command, load
from polyarch.experiment.check.simulated.fault_kinds import RANDOM_FAULTS
from polyarch.experiment.check.simulated.schedule import Setting
from polyarch.report.exhaustive import escapes
from polyarch.report.story import diagram, tell


class Check:
    """Callable: explores schedules, and fails the test when one breaks a promise."""

    def __init__(self, folder: Path, most: int | None = None) -> None:
        self.folder = folder
        """The folder for this test's failing schedules."""
        self.most = most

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
        """Try ``seeds`` schedules, previously failing ones first.  Fails the test with an explanation if one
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
        record, example = check(
            setting,
            self.most or seeds,
            first=first,
            again=self._failed_before(setting),
            workers=workers,
            folder=self.folder,
        )
        found = record.violation
        if found is None:
            if record.exit_code:
                pytest.fail(f"the check did not pass\n\n{record.text()}", pytrace=False)
            for caveat in _caveats(record):
                warnings.warn(caveat, stacklevel=2)
            for path in self.folder.glob("*.json"):  # fixed
                path.unlink()
            return record
        assert example is not None
        story = tell(example, (setting.architecture, setting.job))
        pytest.fail(
            "\n".join(
                [
                    f"{story.title}",
                    "",
                    *story.summary,
                    "",
                    *(line for _, line in diagram(story)),
                    "",
                    f"seed {found.seed}; reduced from {found.events} events to {found.shrunk_events}",
                    found.unsaved or command(found.file or "", example),
                ]
            ),
            pytrace=False,
        )

    def _failed_before(self, setting: Setting) -> list[int]:
        """The seeds of the schedules saved for this test."""
        seeds: list[int] = []
        for path in sorted(self.folder.glob("*.json")):
            try:
                seeds.append(load(path).found_with_seed)
            except ValueError:  # in an older format
                path.unlink()
        return seeds


def _caveats(record: CheckRecord) -> Iterator[str]:
    """What makes an all-clear doubtful.  A test that passes shows nothing but its warnings."""
    yield from (line.plain for line in escapes(record))
    if record.untested:
        yield f"Not tested: {'; '.join(record.untested)}"
    if record.perhaps_stuck:
        yield f"Perhaps stuck: when all was healed, {record.perhaps_stuck.evidence}"
