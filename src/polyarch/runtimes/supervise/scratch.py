"""Temporary folders that are removed even if this process is killed."""

from __future__ import annotations

import contextlib
import json
import os
import subprocess
from collections.abc import Iterator
from pathlib import Path

from polyarch.runtimes.supervise.guardian import PROGRAM


@contextlib.contextmanager
def scratch_folder() -> Iterator[Path]:
    """An empty folder with a janitor of its own, for files that must outlast single runs of a system."""
    pipe = subprocess.PIPE
    with subprocess.Popen(PROGRAM, stdin=pipe, stdout=pipe, start_new_session=True) as janitor:
        assert janitor.stdout is not None
        try:
            folder = Path(os.path.realpath(json.loads(janitor.stdout.readline())["folder"]), "scratch")
            folder.mkdir()
            yield folder
        finally:
            # Forked workers may still hold its input open, so closing that would not end it.
            janitor.communicate(b'{"id": 0, "do": "shutdown", "grace": 0}\n')
