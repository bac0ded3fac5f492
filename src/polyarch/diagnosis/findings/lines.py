"""Turns stacks into lines of the project, and chooses those that tell most about a call."""

from __future__ import annotations

import contextlib
import itertools
import os
import re
import zlib
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path

from polyarch.core.redaction import redacted
from polyarch.diagnosis.findings.record import Location
from polyarch.diagnosis.oracle.aims import Call
from polyarch.own_systems.description.model import Service
from polyarch.own_systems.description.project_files import entries_below
from polyarch.own_systems.instruments.stacks import dumps
from polyarch.own_systems.instruments.stacks.asking import Frame, Stack
from polyarch.own_systems.instruments.stacks.hooks import SUFFIXES
from polyarch.own_systems.instruments.stacks.packages import closest_to, function_of, modules_in, source_of

Lines = tuple[Location, ...]
"""The project's frames of a stack, the innermost first."""

_FRAMES = 3
"""Enough to lead from a model through a service to its view."""
_FORWARDING = re.compile(r"(?<![.\w])\w+\((\w+, )*\*args, \*\*\w+\)$")
"""How a decorator calls the function that it wraps."""
_WIDTH = 200
"""Characters of a line.  A minified file may be a single line."""


class Sources:
    """A frame belongs to a file of the project that has the same name and content, wherever an image has put
    it."""

    def __init__(self, root: str, services: Iterable[Service] = ()) -> None:
        self.root, self._named = root, defaultdict[str, list[Path]](list)
        for folder in dict.fromkeys([root, *_code_beside(root, services)]):
            for entry in entries_below(folder):
                is_installed = "/lib/python3" in entry.path.removeprefix(folder)
                if not is_installed and entry.is_file(follow_symlinks=False):
                    self._named[entry.name].append(Path(entry.path))
            if os.path.isfile(folder):  # it is copied or mounted by itself
                self._named[os.path.basename(folder)].append(Path(folder))
        self.has_hooked_code = any(name.endswith(SUFFIXES) for name in self._named)
        self.has_compiled_code = any(name.endswith(dumps.SUFFIXES) for name in self._named)
        self.modules = modules_in(self._named["go.mod"])
        self._known: dict[tuple[str, Frame], Location | None] = {}

    def named(self, name: str) -> list[Path]:
        """The project's files with this name."""
        return self._named[name]

    def waiting(self, service: Service, held: Sequence[Stack], idle: Sequence[Stack]) -> Lines:
        """The only stack that the idle service lacks; empty if there are several."""
        known = {(), *(self._lines(service, one) for one in idle)}
        new = [(lines, one) for one in held if (lines := self._lines(service, one)) not in known]
        found = {lines for lines, one in new if not one.delegates} or {lines for lines, _ in new}
        if len(found) != 1:
            return ()
        lines = found.pop()
        is_asleep = re.search(r"[sS]leep(\(|$)|^sleep ", lines[0].source)  # it waits to retry, or polls
        return () if is_asleep else lines

    def _lines(self, service: Service, stack: Stack) -> Lines:
        for frame in stack.frames:
            if (service.name, frame) not in self._known:
                self._known[service.name, frame] = self._location(service, frame)
        return tuple(filter(None, (self._known[service.name, frame] for frame in stack.frames)))

    def _location(self, service: Service, frame: Frame) -> Location | None:
        equal, named = {}, self._named[Path(frame.path).name]
        is_compiled = bool(frame.package) or frame.checksum is None
        compiled = source_of(frame, named, self.modules) if frame.package else closest_to(frame, named)
        for file in named:
            with contextlib.suppress(OSError):
                content = file.read_bytes()
                if file == compiled if is_compiled else zlib.crc32(content) == frame.checksum:
                    equal[file] = content.splitlines()
        file = next(iter(equal)) if len(equal) == 1 else service.here(frame.path)
        if not 0 < frame.line <= len(equal.get(file, ())):
            return None
        source = redacted(equal[file][frame.line - 1].decode(errors="replace").strip())
        function = function_of(frame) if frame.package else frame.function
        function = function if function.isprintable() else ""
        return Location(os.path.relpath(file, self.root), frame.line, function[:_WIDTH], source[:_WIDTH])


def _code_beside(root: str, services: Iterable[Service]) -> Iterator[str]:
    """The paths outside the Compose file's folder that the user's programs mount, or are built from."""
    for service in (service for service in services if not service.what):
        build = service.container.get("build") or {}
        context = build.get("context", "") if isinstance(build, Mapping) else build
        for source in context, *(volume.source for volume in service.volumes):
            folder = os.path.normpath(os.path.join(root, source or ""))
            if not Path(folder).is_relative_to(root):
                yield folder


def has_shifted(call: Call, usual: Sequence[Call], made: Sequence[Call]) -> bool:
    """Whether its number may now belong to another statement of the same name.  A middleware may update a
    user's row only when a minute has passed, which no rewind undoes."""
    if call not in usual:  # a later control did not make it
        return True
    if call not in made:
        return False
    link = call.caller, call.callee
    then, now = ([one for one in calls if (one.caller, one.callee) == link] for calls in (usual, made))
    if sum(one.name == call.name for one in then) == sum(one.name == call.name for one in now):
        return False
    return then[: then.index(call)] != now[: now.index(call)]


def telling(call: Call, stacks: Mapping[Call, Lines]) -> Lines:
    """Without the inner frames that other statements pass too, which are helpers, and without the outer ones
    that other requests pass, which are the server."""
    own = stacks.get(call, ())
    others = {other: lines for other, lines in stacks.items() if lines != own}
    statements = [one for one in others if one.name != call.name and others[one]]
    # One line may read and write its table, as in get_or_create, without being a helper.
    elsewhere = [one for one in statements if one.name != f"SELECT FROM {call.name.split()[-1]}"]
    helpers = _shared(own, (others[one] for one in elsewhere or statements))
    own = own[helpers:] or own[-1:]
    server = _shared(own[::-1], (lines[::-1] for one, lines in others.items() if one.request != call.request))
    callers = [one for one in own[1 : len(own) - server] if not _FORWARDING.search(one.source)]
    return (*own[:1], *callers)[:_FRAMES]


def _shared(own: Lines, others: Iterable[Lines]) -> int:
    """The length of the longest beginning that it has in common with any of the others."""
    common = (itertools.takewhile(lambda pair: pair[0] == pair[1], zip(own, other)) for other in others)
    return max((len([*pairs]) for pairs in common), default=0)
