"""The commands that talk to the hooks from inside a service, and their answers.

After SIGURG, each process with a hook creates ``PID.ready``.  When ``PID.asked`` appears, it writes its
stacks to ``PID.json``, and renames the question to ``PID.ready``.
"""

from __future__ import annotations

import asyncio
import contextlib
import time
from pathlib import Path
from typing import NamedTuple

import msgspec

from polyarch.core.records import Record

PREPARE = '[ -n "$POLYARCH_STACKS" ] && mkdir -p -m 777 "$POLYARCH_STACKS"'
"""It fails in a service without hooks.  Workers may run as another user than their master."""
WAKE_CONTAINER = PREPARE + " && cd /proc && { kill -s URG [0-9]*; true; }"
ASK = """
[ -n "$POLYARCH_STACKS" ] && cd "$POLYARCH_STACKS" || exit
rm -f ./*.json
for one in *.ready; do [ -e "$one" ] && rm "$one" && : > "${one%.ready}.asked"; done
tries=50  # a second: a process that takes longer has ended, or is blocked
while set -- *.asked; [ -e "$1" ] && [ $((tries -= 1)) -gt 0 ]; do sleep 0.02; done
cat ./*.json
"""
_PATIENCE, _POLL = 1.0, 0.003
"""Seconds: as long as ``ASK`` waits, and well below the interval at which the hooks look."""


async def ask_in(folder: Path) -> bytes:
    """What ``ASK`` does, for a folder that this process can reach."""
    for old in folder.glob("*.json"):
        old.unlink()
    asked = [ready.replace(ready.with_suffix(".asked")) for ready in [*folder.glob("*.ready")]]
    until = time.monotonic() + _PATIENCE
    while any(one.exists() for one in asked) and time.monotonic() < until:
        await asyncio.sleep(_POLL)
    return b"".join(one.read_bytes() for one in folder.glob("*.json"))


class Frame(NamedTuple):
    """A line as the service sees it."""

    path: str
    line: int
    function: str
    checksum: int | None
    """The CRC-32 of the whole file; None if a source map names it, and the service does not have it."""
    package: str = ""
    """In a compiled program, which has no checksums."""


class Stack(Record, frozen=True):
    """Where a thread, a task or a greenlet is waiting."""

    frames: tuple[Frame, ...]
    """The innermost first."""
    delegates: bool = False
    """Whether it waits for another task or thread."""
    is_write: bool = False
    """Whether it led to a write to a socket that has had no reply, as in Node.js."""


def stacks_in(output: bytes) -> list[Stack] | None:
    """Those in the output of ``ASK``; None if no process has answered."""
    answers = []
    for line in output.splitlines():
        with contextlib.suppress(msgspec.DecodeError, UnicodeError):
            answers.append(msgspec.json.decode(line, type=list[Stack]))
    return [stack for answer in answers for stack in answer] if answers else None
