"""Scenarios and saved findings as tests: what ``pytest_polyarch.py`` collects."""

from collections.abc import Iterator
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from polyarch.experiment.errors import BadUse

if TYPE_CHECKING:
    from polyarch.api.scenarios import Outcome

_OUTCOMES = pytest.StashKey["dict[Path, Outcome]"]()


class ScenarioFile(pytest.File):
    """A file with a scenario or a saved finding, which holds one test."""

    def collect(self) -> Iterator[pytest.Item]:
        yield ScenarioTest.from_parent(self, name=self.path.name.partition(".scenario.")[0])


class ScenarioTest(pytest.Item):
    """The test of one file, which passes if ``polyarch replay`` would exit with 0."""

    def runtest(self) -> None:
        outcome = self._outcomes()[self.path]
        if isinstance(outcome, Exception):
            pytest.fail(outcome.line if isinstance(outcome, BadUse) else str(outcome), pytrace=False)
        if outcome.exit_code:
            pytest.fail(outcome.text(), pytrace=False)

    def _outcomes(self) -> dict[Path, Outcome]:
        """The first test runs all that were selected, so that they share a copy which outlives none."""
        from polyarch.api.scenarios import judge_together  # collecting need not wait for this import
        from polyarch.experiment.interrupts import Interrupted

        outcomes = self.session.stash.setdefault(_OUTCOMES, {})
        if self.path not in outcomes:
            files = [item.path for item in self.session.items if isinstance(item, ScenarioTest)]
            on = self.config.getoption("--polyarch-on")
            try:
                outcomes.update(judge_together(files, **({"on": on} if on else {})))
            except Interrupted:
                raise KeyboardInterrupt from None
        return outcomes

    def reportinfo(self) -> tuple[Path, int, str]:
        return self.path, 0, f"scenario {self.name}"
