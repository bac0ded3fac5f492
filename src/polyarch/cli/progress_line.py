"""The line on a terminal that shows a command's progress."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterator

from rich.console import Console
from rich.markup import escape
from rich.progress import (
    BarColumn,
    Progress,
    ProgressColumn,
    SpinnerColumn,
    Task,
    TextColumn,
    TimeElapsedColumn,
)
from rich.text import Text

from polyarch.core.printable import printable
from polyarch.core.redaction import redacted


class _Done(ProgressColumn):
    """``12.3 of 60 s``, ``400 of 1,000``, or nothing if there is no clock."""

    def render(self, task: Task) -> Text:
        if not task.completed and task.total is None:
            return Text("")
        if isinstance(task.total, int):
            return Text(f"{task.completed:,.0f} of {task.total:,}")
        total = "" if task.total is None else f" of {task.total:g}"
        return Text(f"{task.completed:.1f}{total} s")


@contextlib.contextmanager
def progress_line(err: Console, *, spins: bool) -> Iterator[Callable[[str, float, float | None], None]]:
    """See ``output.progress``."""
    what = TextColumn("{task.description}")
    columns = SpinnerColumn(), what, BarColumn(20), _Done(), TimeElapsedColumn()
    bar = Progress(*columns, console=err, transient=True, auto_refresh=spins)
    line = bar.add_task("starting", total=None)

    def tell(phase: str, done: float, total: float | None) -> None:
        if not phase:
            bar.stop()
            return
        bar.start()
        said = escape(printable(redacted(phase)))
        # A total of None would keep the previous total, so reset the bar for the next phase.
        if total != (task := bar.tasks[0]).total or done < task.completed:
            bar.reset(line, description=said, total=total, completed=int(done))
        bar.update(line, description=said, completed=done, refresh=True)

    try:
        yield tell
    finally:
        bar.stop()
