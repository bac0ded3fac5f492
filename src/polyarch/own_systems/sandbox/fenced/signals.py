"""Finds out whether a suspended system call would signal a process outside the run."""

import contextlib
import ctypes
import os
from pathlib import Path

from polyarch.runtimes.supervise.janitor import descendants
from polyarch.runtimes.supervise.seccomp import Call

CALLS = dict.fromkeys(("kill", "rt_sigqueueinfo", "pidfd_send_signal"))
"""The calls to suspend, as ``seccomp.intercept`` takes them."""
_OWN_GROUP, _EVERYBODY = 0, -1


def leaves_the_run(call: Call) -> bool:
    """Whether the target is any process other than the descendants of this one."""
    target = ctypes.c_int(call.arguments[0]).value
    if call.name == "pidfd_send_signal":
        about = Path(f"/proc/{call.thread}/fdinfo/{target}").read_text()
        target = int(about.partition("\nPid:")[2].partition("\n")[0] or _EVERYBODY)
    if target == _OWN_GROUP:  # each program starts in a session of its own
        return False
    if target == _EVERYBODY:
        return True
    own = descendants(os.getpid())
    return target not in own if target > 0 else -target not in _groups_of(own)


def _groups_of(processes: list[int]) -> set[int]:
    groups = set()
    for process in processes:
        with contextlib.suppress(ProcessLookupError):
            groups.add(os.getpgid(process))
    return groups - {os.getpgrp()}
