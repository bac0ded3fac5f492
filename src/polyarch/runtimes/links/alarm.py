"""A timer that epoll can watch.  Those of asyncio have a resolution of only a millisecond."""

from __future__ import annotations

import ctypes
import os
import struct
import time

_libc = ctypes.CDLL(None, use_errno=True)


class Alarm:
    """Its descriptor becomes readable at the time that was set last."""

    def __init__(self) -> None:
        self.fd: int = _libc.timerfd_create(time.CLOCK_MONOTONIC, os.O_NONBLOCK | os.O_CLOEXEC)

    def set(self, due: float) -> None:
        """``due`` is a monotonic time."""
        seconds, rest = divmod(max(1, int(due * 1e9)), 1_000_000_000)
        _libc.timerfd_settime(self.fd, 1, struct.pack("=qqqq", 0, 0, seconds, rest), None)

    def has_rung(self) -> bool:
        """Whether it has, since this was last asked."""
        try:
            os.read(self.fd, 8)
        except BlockingIOError:
            return False
        return True
