"""What a test asks of a result."""

from __future__ import annotations

from polyarch.diagnosis.findings.record import Diagnosis


class Examined:
    """What ``polyarch run`` found."""

    def __init__(self, found: Diagnosis, text: str) -> None:
        self.found = found
        self.text = text
        """As it was printed."""

    @property
    def single_points(self) -> set[str]:
        """The services without which some request does not succeed."""
        return {card.role for card in self.found.failures if card.way == "crash" and card.stopped}

    @property
    def round_trips(self) -> list[float]:
        """Of each kind of request."""
        return [cost.round_trips for cost in self.found.requests]

    @property
    def steps(self) -> list[str]:
        """What requests caused: ``redis INCR hits``."""
        return [f"{step.target} {step.what}" for cost in self.found.requests for step in cost.steps]
