"""Takes from Python what macOS lacks.  It is an imitation: the kernel is still Linux."""

import asyncio  # noqa: F401
import contextlib
import ctypes
import errno
import os
import platform
import select
import selectors
import socket
import subprocess
import sys
import sysconfig
import urllib.request  # noqa: F401
import uuid  # noqa: F401

with contextlib.suppress(ImportError):  # these have builds for macOS, so they keep what they need here
    import psutil  # noqa: F401
    import uvloop  # noqa: F401

sysconfig.get_config_vars()
selectors.DefaultSelector = selectors.PollSelector
for module, beginnings in (
    (select, "epoll EPOLL POLLRDHUP"),
    (
        os,
        "sched_geta sched_seta pidfd_ O_PATH fdatasync pipe2 splice memfd_ eventfd timerfd_ unshare setns",
    ),
    (socket, "AF_NETLINK SOCK_NONBLOCK SOCK_CLOEXEC SO_PEERCRED TCP_INFO TCP_KEEPIDLE TCP_USER_TIMEOUT"),
):
    for name in [name for name in vars(module) if name.startswith(tuple(beginnings.split()))]:
        delattr(module, name)
os.process_cpu_count = os.cpu_count  # as Python defines it where there is no sched_getaffinity
look_up, start = ctypes.CDLL.__getitem__, subprocess.Popen.__init__


def symbol(library, name):
    if name in ("prctl", "unshare", "setns", "timerfd_create", "timerfd_settime", "sched_getcpu"):
        raise AttributeError(f"symbol not found: {name}")
    return look_up(library, name)


def start_with_this_file(self, args, *more, **options):
    """The janitor runs without site-packages, and would not be affected."""
    if isinstance(args, tuple | list) and tuple(args[1:3]) == ("-I", "-S"):
        args = [args[0], "-P", *args[3:]]
    start(self, args, *more, **options)


def audit(event, arguments):
    if event in ("open", "os.listdir", "os.scandir") and str(arguments[0]).startswith(("/proc", "/sys/")):
        if "psutil" not in sys._getframe(1).f_code.co_filename:
            raise FileNotFoundError(errno.ENOENT, "No such file or directory", str(arguments[0]))
    elif event == "socket.bind":
        address = arguments[1]
        if isinstance(address, tuple):
            if address[0].startswith("127.") and address[0] != "127.0.0.1":
                raise OSError(errno.EADDRNOTAVAIL, "there is only one loopback address")
        elif len(os.fsencode(address)) > 103 or os.fsencode(address).startswith(b"\0"):
            raise OSError("the path of a Unix socket is too long, or abstract")


ctypes.CDLL.__getitem__, subprocess.Popen.__init__ = symbol, start_with_this_file
sys.addaudithook(audit)
sys.platform, platform.system, platform.machine = "darwin", lambda: "Darwin", lambda: "arm64"
