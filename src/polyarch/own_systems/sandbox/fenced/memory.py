"""Tells the shared memory of a run from that of the user's own programs.

All programs of a machine share the names in ``/dev/shm`` and the keys of System V.  A run may use those that
were free when it first asked for them.  Each such *claim* is an empty file, so that the memory can be removed
after the laboratory has been killed."""

import contextlib
import ctypes
import os
import shutil
from pathlib import Path

from polyarch.runtimes.supervise.seccomp import Call

FOLDER = "/dev/shm"
CALLS = dict.fromkeys(("shmget", "semget", "msgget"))
"""The calls of System V to suspend, as ``seccomp.intercept`` takes them."""
_REMOVING = "unlink", "unlinkat"
_PRIVATE_KEY = _REMOVE = 0


class Claims:
    """The shared memory that the processes of one laboratory have made."""

    def __init__(self, laboratory: Path) -> None:
        self._names = laboratory / "claimed-names"
        self._keys = laboratory / "claimed-keys"

    def admits(self, call: Call, path: str) -> bool:
        """Whether a call may change this file, because it lies in the run's part of ``/dev/shm``."""
        if path == FOLDER:
            return call.name in ("open", "openat")  # for a file without a name
        if not path.startswith(f"{FOLDER}/"):
            return False
        name = Path(path).relative_to(FOLDER).parts[0]
        entry, claim = Path(FOLDER, name), self._names / name
        if not _claim(claim, is_free=not os.path.lexists(entry)):
            return False
        if call.name in _REMOVING and path == str(entry) and not entry.is_dir():
            claim.unlink(missing_ok=True)
        return True

    def foreign_key(self, call: Call) -> str:
        """A name for the object of System V that a call asks for, if that is not the run's."""
        kind, key = call.name.removesuffix("get"), ctypes.c_int(call.arguments[0]).value
        if key == _PRIVATE_KEY or _claim(self._keys / f"{kind} {key}", is_free=key not in _objects(kind)):
            return ""
        return f"the System V key {key}"

    def release(self) -> None:
        """Remove all claimed memory.  The laboratory's processes must have ended."""
        for claim in self._names.glob("*"):
            entry = Path(FOLDER, claim.name)
            if entry.is_dir(follow_symlinks=False):
                shutil.rmtree(entry, ignore_errors=True)
            with contextlib.suppress(OSError):
                entry.unlink()
            claim.unlink()
        for claim in self._keys.glob("*"):
            kind, key = claim.name.split()
            if (number := _objects(kind).get(int(key))) is not None:
                getattr(ctypes.CDLL(None), f"{kind}ctl")(number, _REMOVE, _REMOVE)
            claim.unlink()


def _claim(claim: Path, *, is_free: bool) -> bool:
    """Take what is free.  Returns whether it belongs to the run."""
    if is_free:
        claim.parent.mkdir(exist_ok=True)
        claim.touch()
    return claim.exists()


def _objects(kind: str) -> dict[int, int]:
    """The ids of the machine's segments, semaphores or queues, by their keys."""
    rows = (line.split() for line in Path("/proc/sysvipc", kind).read_text().splitlines()[1:])
    return {int(key): int(number) for key, number, *_ in rows}
