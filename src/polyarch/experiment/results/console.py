"""The console on which results are printed."""

from __future__ import annotations

from collections.abc import Iterable

from rich.console import Console, ConsoleOptions, RenderableType
from rich.segment import Segment

from polyarch.core.printable import printable
from polyarch.core.redaction import redacted


class SafeConsole(Console):
    """Prints no secret, and no text that could control a terminal, even if it does not come from a record."""

    def render(self, renderable: RenderableType, options: ConsoleOptions | None = None) -> Iterable[Segment]:
        for text, style, control in super().render(renderable, options):
            yield Segment(text if control else printable(redacted(text)), style, control)
