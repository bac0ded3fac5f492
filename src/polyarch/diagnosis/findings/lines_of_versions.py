"""The lines of the old or the new code at which a step fails."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Sequence
from pathlib import Path

from polyarch.core.redaction import redacted
from polyarch.diagnosis.findings.lines import Lines, Sources
from polyarch.diagnosis.findings.record import Location
from polyarch.own_systems.description.model import Description, Service

_PYTHON = re.compile(r'File "(?P<path>[^"]+)", line (?P<line>\d+), in (?P<function>\S+)')
_OTHERS = re.compile(r"(?P<path>[\w./@+-]+\.(?:[cm]?js|ts|rb|go|php|java|kt|exs?|rs)):(?P<line>\d+)")
_INSTALLED = re.compile(r".*/(site-packages|dist-packages|node_modules|gems|vendor|lib/python[\d.]+)/")
_FRAMES, _WIDTH = 3, 200
"""As for the other findings."""


class Code:
    """The files of one version."""

    def __init__(self, description: Description, changed: Collection[Path]) -> None:
        """``changed``: those that differ in the other version."""
        self.root, self.changed = Path(description.root), changed
        self.services = {service.name: service for service in description.services}
        self.sources = Sources(description.root, description.services)

    def telling(self, lines: Lines) -> Lines:
        """A frame in a changed file says more than the helpers that it calls."""
        changed = (at for at, line in enumerate(lines) if self._has_changed(self.root / line.file))
        return lines[next(changed, 0) :][:_FRAMES]

    def _has_changed(self, file: Path) -> bool:
        return any(file.is_relative_to(path) for path in self.changed)

    def in_a_traceback(self, service: Service, log: str) -> Lines:
        """The project's frames in the last traceback of a log, the innermost first."""
        if frames := [*_PYTHON.finditer(log.rpartition("Traceback (most recent call last)")[2])]:
            frames.reverse()
        else:
            frames = [*_OTHERS.finditer(log)]
        return tuple(dict.fromkeys(self._locations(service, frames)))

    def _locations(self, service: Service, frames: Sequence[re.Match[str]]) -> Iterator[Location]:
        for frame in frames:
            file, number = self._file(service, frame["path"]), int(frame["line"])
            lines = file.read_text(errors="replace").splitlines() if file else []
            if file and 0 < number <= len(lines):
                function = frame.groupdict().get("function", "")
                source = redacted(lines[number - 1].strip())[:_WIDTH]
                yield Location(str(file.relative_to(self.root)), number, function[:_WIDTH], source)

    def _file(self, service: Service, path: str) -> Path | None:
        """One that is not mounted is known by the end of its path, or by its whole path in a package."""
        named = [file for file in self.sources.named(Path(path).name) if file.is_relative_to(self.root)]
        if (mounted := service.here(path)) in named:
            return mounted
        if _INSTALLED.match(path):
            inner = _INSTALLED.sub("/", path)
            fitting = [file for file in named if str(file).endswith(inner) and inner.count("/") > 1]
        else:
            fitting = [file for file in named if f"/{path}".endswith(f"/{file.relative_to(self.root)}")]
        return fitting[0] if len(fitting) == 1 else None
