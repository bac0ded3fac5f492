"""Stops a tree of processes at each system call (ptrace(2), Linux 5.3).

Only the thread that has attached may use these objects.  When it ends, the kernel lets the processes run on.
"""

from __future__ import annotations

import contextlib
import ctypes
import errno
import os
import signal
import struct
from collections import defaultdict
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple


class _Processor(NamedTuple):
    architecture: int
    calls: dict[int, str]
    argument: int
    """The index of the register with the first argument."""
    result: int


_PROCESSORS = {
    "x86_64": _Processor(
        0xC000003E, {72: "fcntl", 1: "write", 18: "write", 35: "sleep", 230: "sleep"}, 14, 10
    ),
    "aarch64": _Processor(
        0xC00000B7, {25: "fcntl", 64: "write", 68: "write", 101: "sleep", 115: "sleep"}, 0, 0
    ),
}
_SYSCALL, _GETREGSET, _SETREGSET = 24, 0x4204, 0x4205
_SEIZE, _INTERRUPT, _LISTEN, _GET_SYSCALL_INFO = 0x4206, 0x4207, 0x4208, 0x420E
_OPTIONS = 0x1F
"""TRACESYSGOOD, TRACEFORK, TRACEVFORK, TRACECLONE and TRACEEXEC."""
_SYSCALL_STOP, _EVENT_STOP, _ENTRY, _WALL, _NT_PRSTATUS = signal.SIGTRAP | 0x80, 128, 1, 0x40000000, 1

_libc = ctypes.CDLL(None, use_errno=True)


def _ptrace(request: int, thread: int, address: int = 0, data: int = 0) -> None:
    if _libc.ptrace(request, thread, ctypes.c_void_p(address), ctypes.c_void_p(data)) < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


class SystemCall:
    """One that is about to be made."""

    def __init__(self, thread: int, name: str, arguments: tuple[int, ...]) -> None:
        self.thread, self.name, self.arguments = thread, name, arguments
        self.error = 0
        """The errno with which it is to fail.  Its first argument must be a descriptor."""
        self.is_held = False
        self.on_success: Callable[[], None] | None = None

    def read(self, address: int, size: int) -> bytes:
        """Bytes of the caller's memory."""
        with open(f"/proc/{self.thread}/mem", "rb", 0) as memory:
            return os.pread(memory.fileno(), size, address & (1 << 56) - 1)  # without ARM's pointer tag

    def path(self) -> str:
        """That of its descriptor, as the caller sees it."""
        return os.readlink(f"/proc/{self.thread}/fd/{self.arguments[0]}")


class Tracees:
    """The threads that are traced."""

    def __init__(self) -> None:
        self.threads: set[int] = set()
        self.held: list[int] = []
        self._entered: dict[int, SystemCall] = {}
        self._info = ctypes.create_string_buffer(88)
        self._processor = _PROCESSORS.get(os.uname().machine, _Processor(0, {}, 0, 0))

    def attach(self, root: int) -> None:
        """Trace a process and all its descendants, present and future.  ``OSError`` if that is refused."""
        if not self._processor.calls:
            raise OSError(errno.ENOSYS, "this processor is not supported")
        tried = set(self.threads)
        while new := _threads_below(root) - tried:
            tried |= new
            for thread in new:
                with contextlib.suppress(ProcessLookupError, FileNotFoundError):
                    self._seize(thread)

    def _seize(self, thread: int) -> None:
        try:
            _ptrace(_SEIZE, thread, 0, _OPTIONS)
        except PermissionError:
            status = status_of(thread)
            is_ours = os.path.exists(f"/proc/self/task/{status['TracerPid']}")
            if not is_ours and status["State"][0] not in "ZX":
                raise
        else:
            self.threads.add(thread)
            _ptrace(_INTERRUPT, thread)

    def serve(self, decide: Callable[[SystemCall], None]) -> bool:
        """Handle one stop.  False if no thread has stopped."""
        try:
            thread, status = os.waitpid(-1, os.WNOHANG | _WALL)
        except ChildProcessError:
            return False
        if not os.WIFSTOPPED(status):
            self.threads.discard(thread)
            self._entered.pop(thread, None)
            return thread != 0
        self.threads.add(thread)
        number, event = os.WSTOPSIG(status), status >> 16
        with contextlib.suppress(ProcessLookupError):  # it was killed meanwhile
            if number == _SYSCALL_STOP:
                self._at_call(thread, decide)
            elif event == _EVENT_STOP and number != signal.SIGTRAP:  # it stays paused until SIGCONT
                _ptrace(_LISTEN, thread)
            else:
                _ptrace(_SYSCALL, thread, 0, 0 if event else number)
        return True

    @property
    def is_failing_a_call(self) -> bool:
        """Whether a thread has a register that must still be restored."""
        return any(call.error for call in self._entered.values())

    def release(self) -> None:
        """Let the held threads make their calls."""
        while self.held:
            with contextlib.suppress(ProcessLookupError):
                _ptrace(_SYSCALL, self.held.pop())

    def _at_call(self, thread: int, decide: Callable[[SystemCall], None]) -> None:
        processor = self._processor
        _ptrace(_GET_SYSCALL_INFO, thread, len(self._info), ctypes.addressof(self._info))
        stage, architecture, number = struct.unpack_from("=B3xI16xq", self._info)
        if stage != _ENTRY:
            self._leave(thread, result=number)
        elif number in processor.calls and architecture == processor.architecture:
            call = SystemCall(thread, processor.calls[number], struct.unpack_from("=6Q", self._info, 32))
            decide(call)
            self._entered[thread] = call
            if call.error:  # a container's seccomp profile might punish an invalid number of the call
                _set_registers(thread, {processor.argument: -1})
            if call.is_held:
                self.held.append(thread)
                return
        _ptrace(_SYSCALL, thread)

    def _leave(self, thread: int, result: int) -> None:
        call, processor = self._entered.pop(thread, None), self._processor
        if call and call.error and result == -errno.EBADF:
            _set_registers(thread, {processor.argument: call.arguments[0], processor.result: -call.error})
        elif call and call.on_success and result >= 0:
            call.on_success()


def _set_registers(thread: int, values: dict[int, int]) -> None:
    registers = (ctypes.c_int64 * 64)()
    vector = (ctypes.c_size_t * 2)(ctypes.addressof(registers), ctypes.sizeof(registers))
    _ptrace(_GETREGSET, thread, _NT_PRSTATUS, ctypes.addressof(vector))
    for index, value in values.items():
        registers[index] = value
    _ptrace(_SETREGSET, thread, _NT_PRSTATUS, ctypes.addressof(vector))


def status_of(thread: int) -> dict[str, str]:
    """The fields of its ``status`` in /proc."""
    lines = Path(f"/proc/{thread}/status").read_text(errors="replace").split("\n")
    return dict(line.partition(":\t")[::2] for line in lines)


def _threads_below(root: int) -> set[int]:
    children = defaultdict[int, list[int]](list)
    for process in map(int, filter(str.isdigit, os.listdir("/proc"))):
        with contextlib.suppress(OSError):
            children[int(status_of(process)["PPid"])].append(process)
    threads, waiting = set[int](), [root]
    while waiting:
        process = waiting.pop()
        waiting += children[process]
        with contextlib.suppress(OSError):
            threads.update(map(int, os.listdir(f"/proc/{process}/task")))
    return threads
