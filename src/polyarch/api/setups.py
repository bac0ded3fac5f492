"""What a comparison learns about the setups of a user's own system before it measures them."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from polyarch.choosing.studies.sweep import Sweep
from polyarch.experiment.results.run import Comparison, RunRecord
from polyarch.experiment.settings.resolve import is_own
from polyarch.experiment.trial.spec import Question
from polyarch.report.own_system.setups import with_breakage, with_open_question


class Setups:
    """For other architectures, it does nothing, and imports nothing more."""

    def __init__(self, questions: Sequence[Question]) -> None:
        self.doubts: list[str] = []
        self._breakages: dict[tuple[str, str], str] = {}
        self._open: dict[tuple[str, str], str] = {}
        if any(is_own(question.architecture) for question in questions):
            from polyarch.diagnosis.capacity.setups import check_questions, doubts_in
            from polyarch.diagnosis.capacity.unchanged import judge_by_unchanged

            checked = check_questions(questions)
            self.doubts = doubts_in({setup: found for (_, setup), found in checked.items() if found.doubt})
            self._breakages = {key: found.breakage for key, found in checked.items() if found.breakage}
            self._open = {key: found.doubt for key, found in checked.items() if found.is_open}
            judge_by_unchanged(questions)

    def in_comparison(self, found: Comparison) -> Comparison:
        """With a verdict for each setup that breaks the application."""
        return replace(found, runs=tuple(map(self._in_run, found.runs)))

    def in_sweep(self, found: Sweep) -> Sweep:
        """Likewise."""
        points = (replace(point, runs=tuple(map(self._in_run, point.runs))) for point in found.points)
        return replace(found, points=tuple(points))

    @property
    def sentences(self) -> list[str]:
        """All that is known, for a result that does not name each run."""
        broken = [
            f"The application breaks with {setup}: {why}." for (_, setup), why in self._breakages.items()
        ]
        return [*broken, *self.doubts]

    def _in_run(self, run: RunRecord) -> RunRecord:
        if not self._breakages and not self._open:
            return run
        from polyarch.diagnosis.capacity.setups import setups_in

        for setup in setups_in(run.parameters):
            key = run.parameters["file"], setup
            run = with_breakage(run, self._breakages.get(key, ""))
            run = with_open_question(run, self._open.get(key, ""))
        return run
