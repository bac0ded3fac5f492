"""Tells the page of a live run when other programs take the processors."""

import threading

from polyarch.runtimes.processors import BUSY, Elsewhere

_PERIOD = 3.0
"""Seconds over which their share is averaged."""


class Crowding:
    """The largest share of the processors that other programs have taken."""

    def __init__(self) -> None:
        self.percent = 0.0

    def watch(self, ended: threading.Event) -> None:
        """Measure one period after another, until the run has ended."""
        while not ended.is_set():
            elsewhere = Elsewhere()
            with elsewhere.watch():
                ended.wait(_PERIOD)
            if not ended.is_set():  # a short period is inexact
                self.percent = max(self.percent, elsewhere.percent or 0.0)

    def remark(self) -> str:
        """A sentence for the page; empty on a quiet machine."""
        if self.percent <= BUSY:
            return ""
        return (
            f"Other programs on this machine have taken up to {self.percent:.0f} % of the processors' time, "
            "which can slow operations down without any fault."
        )
