"""Figures for how much there is to operate and to understand in an architecture."""

from __future__ import annotations

from polyarch.experiment.results.run import Comparison, RunRecord
from polyarch.report.figures import Figure

_LINKS = Figure("links between roles", "", None, lambda run: sum(map(len, run.wires.values())) or None)
_TOGETHER = Figure(
    "modules that restart together", "", None, lambda run: max(map(len, run.modules.values()), default=None)
)
"""The most that share a process, so that a new version of one interrupts them all."""


def complexity(comparison: Comparison) -> tuple[Figure, ...]:
    """Links, ways to fail, and what a change restarts."""

    def ways(run: RunRecord) -> int | None:
        """Two kills count as one way to fail if the same operations stop."""
        cards = [card for card in comparison.blast_radius if card.architecture == run.architecture]
        effects = {
            (card.stopped, card.partly) if card.working else None
            for card in cards
            if card.stopped or card.partly
        }
        return len(effects) if cards else None

    return _LINKS, Figure("ways to fail", "", None, ways), _TOGETHER
