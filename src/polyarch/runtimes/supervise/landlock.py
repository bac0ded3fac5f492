"""Confines the writes of a process to some folders, without root or namespaces (landlock(7)).

This module imports the standard library only, like ``enter.py``."""

from __future__ import annotations

import os
import struct
from collections.abc import Iterable

from polyarch.runtimes.supervise import kernel

_CREATE_RULESET, _ADD_RULE, _RESTRICT_SELF = 444, 445, 446
_PATH_BENEATH = 1
_WRITE_FILE, _TRUNCATE = 1 << 1, 1 << 14
_FILE_RIGHTS = _WRITE_FILE | _TRUNCATE
_ENTRY_RIGHTS = sum(1 << bit for bit in range(4, 14))
"""The rights to make, remove, link and move the entries of a folder."""


def confine_writes(places: Iterable[str]) -> None:
    """Let this process and its descendants change only these files, and those below these folders.
    ``OSError`` before Linux 6.2, whose Landlock could not stop a truncation, and where it is switched off."""
    handled = struct.pack("=Q", _FILE_RIGHTS | _ENTRY_RIGHTS)
    ruleset = kernel.system_call(_CREATE_RULESET, handled, len(handled), 0)
    for place in filter(os.path.exists, places):
        rights = _FILE_RIGHTS | _ENTRY_RIGHTS if os.path.isdir(place) else _FILE_RIGHTS
        descriptor = os.open(place, os.O_PATH)
        kernel.system_call(_ADD_RULE, ruleset, _PATH_BENEATH, struct.pack("=Qi", rights, descriptor), 0)
        os.close(descriptor)
    kernel.control_process(kernel.NO_NEW_PRIVILEGES, 1)
    kernel.system_call(_RESTRICT_SELF, ruleset, 0)
    os.close(ruleset)
