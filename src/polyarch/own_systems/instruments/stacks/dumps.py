"""Gets the stacks of a local program in Java or Go, which prints them when it gets a signal.

A JVM goes on afterwards.  A Go program ends, so it must be started again.
"""

from __future__ import annotations

import asyncio
import contextlib
import mmap
import os
import re
import signal
import time
from collections.abc import Callable, Collection
from pathlib import Path
from typing import NamedTuple

from polyarch.own_systems.instruments.stacks.asking import Frame, Stack

SUFFIXES = (".java", ".kt", ".go")
_PATIENCE, _POLL = 3.0, 0.01
"""Seconds.  A JVM prints only when all its threads have reached a safepoint."""
_JAVA_FRAME = re.compile(r"^\tat (?:\S+/)?([\w.]+)\.[\w$]+\.([\w$<>-]+)\(([\w.-]+):(\d+)\)", re.MULTILINE)
_GO_FRAME = re.compile(r"^((?:[^\s(]*/)?[^\s./]+)\.(\S+)\(.*\)\n\t(.+\.go):(\d+)", re.MULTILINE)


def threads_in(text: str) -> list[Stack]:
    """Those of a JVM's dump."""
    threads = (_JAVA_FRAME.findall(part) for part in re.split(r'(?m)^(?=")', text))
    return [
        Stack(tuple(Frame(file, int(line), method, 0, package) for package, method, file, line in frames))
        for frames in threads
        if frames
    ]


def goroutines_in(text: str) -> list[Stack]:
    """Those of Go's traceback, without the lines that have created them."""
    goroutines = (_GO_FRAME.findall(part) for part in re.split(r"(?m)^goroutine \d+", text)[1:])
    return [
        Stack(tuple(Frame(file, int(line), name, 0, package) for package, name, file, line in frames))
        for frames in goroutines
        if frames
    ]


class Runtime(NamedTuple):
    """How it is made to print its stacks."""

    signum: int
    descriptor: int
    last_line: re.Pattern[bytes] | None
    """None if the program ends."""
    stacks_in: Callable[[str], list[Stack]]


JAVA = Runtime(signal.SIGQUIT, 1, re.compile(rb"\nJNI global ref"), threads_in)
GO = Runtime(signal.SIGABRT, 2, None, goroutines_in)
"""Many Go programs take SIGQUIT for a request to shut down."""


def runtime_of(pid: int, modules: Collection[str]) -> Runtime | None:
    """``modules``: those of the project, so that no tool in Go is ended."""
    with contextlib.suppress(OSError, ValueError):
        if "/libjvm.so" in Path(f"/proc/{pid}/maps").read_text(errors="replace"):
            caught = Path(f"/proc/{pid}/status").read_text().partition("SigCgt:")[2].split()[0]
            return JAVA if int(caught, 16) >> (JAVA.signum - 1) & 1 else None  # with -Xrs, it would end
        with open(f"/proc/{pid}/exe", "rb") as file, mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as code:
            if any(code.find(f"\nmod\t{module}\t".encode()) >= 0 for module in modules):
                return GO
    return None


async def dump(pid: int, runtime: Runtime) -> list[Stack] | None:
    """None if its output goes to no file, or is incomplete."""
    output, text = f"/proc/{pid}/fd/{runtime.descriptor}", b""
    with contextlib.suppress(OSError):
        if not os.path.isfile(output):
            return None
        with open(output, "rb") as log:
            log.seek(0, os.SEEK_END)
            os.kill(pid, runtime.signum)
            until = time.monotonic() + _PATIENCE
            while time.monotonic() < until:
                await asyncio.sleep(_POLL)
                has_ended = not os.path.exists(output)
                text += log.read()
                if runtime.last_line.search(text) if runtime.last_line else has_ended:
                    return runtime.stacks_in(text.decode(errors="replace")) or None
    return None
