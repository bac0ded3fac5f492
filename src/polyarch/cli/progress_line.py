"""The line on a terminal that shows a command's progress."""

from __future__ import annotations

import contextlib
import os
import threading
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


class _Animation:
    """Redraws a line from a thread, which ends before a fork: it may hold the lock of standard error."""

    def __init__(self, redraw: Callable[[], None]) -> None:
        self._redraw, self._ended = redraw, threading.Event()
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._thread.start()
        os.register_at_fork(before=self.end)

    def _run(self) -> None:
        while not self._ended.wait(0.1):
            self._redraw()

    def end(self) -> None:
        self._ended.set()
        self._thread.join()


@contextlib.contextmanager
def progress_line(err: Console, *, spins: bool) -> Iterator[Callable[[str, float, float | None], None]]:
    """See ``output.progress``."""
    what = TextColumn("{task.description}")
    columns = SpinnerColumn(), what, BarColumn(20), _Done(), TimeElapsedColumn()
    bar = Progress(*columns, console=err, transient=True, auto_refresh=False)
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

    animation = _Animation(bar.refresh) if spins else None
    try:
        yield tell
    finally:
        if animation:
            animation.end()
        bar.stop()
