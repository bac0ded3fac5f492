"""Intercepts bind(2), so that a service can use ports that are occupied by forwarded ones.

Other services are reachable on a service's localhost, where old code expects them; but the service may need
one of these ports itself, which is not known in advance.  So the kernel suspends its calls of bind(2) until
Polyarch has handled them (``seccomp.py``).  A process can have only one such listener, so its syncs arrive
there too.  This module imports the standard library only, like ``enter.py``."""

from __future__ import annotations

import contextlib
import os
import select
import socket
import struct
from collections.abc import Callable

from polyarch.runtimes.supervise.seccomp import SYNCS, UNSUSPENDED, Call, Calls, intercept


def report_binds(name: str, path: str, judged: Calls, *, skips_syncs: bool = False) -> None:
    """Have all binds and syncs of this process and its descendants reported at a Unix socket, with the calls
    that a fence judges.  It has no effect where that is not supported, unless a call must be judged."""
    skipped = ("fsync", "fdatasync") if skips_syncs else ()
    # Without power cuts, no rename or write need wait for the listener, which may still refuse io_uring.
    calls = dict.fromkeys((*skipped, "io_uring_setup")) if skips_syncs else SYNCS
    try:
        descriptor = intercept(_either({"bind": None, **calls}, judged), skipped)
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as way:
            rights = socket.SOL_SOCKET, socket.SCM_RIGHTS, struct.pack("i", descriptor)
            way.sendmsg([name.encode()], [rights], UNSUSPENDED, path)
        os.close(descriptor)
    except OSError:
        if judged:
            raise


def _either(first: Calls, second: Calls) -> Calls:
    """The calls that at least one of two tables asks for."""
    both = {**first, **second}
    for name in first:
        if name in second:
            ours, theirs = first[name], second[name]
            both[name] = (ours[0], ours[1] | theirs[1]) if ours and theirs else None
    return both


def hear_binds(
    descriptor: int, taken: Callable[[int], None], other: Callable[[Call], None] = lambda _: None
) -> bool:
    """Handle a notification of a process: pass its call to ``other``, report the port that it binds, and
    let it continue.  False: the process has ended."""
    poll = select.poll()
    poll.register(descriptor, select.POLLIN)
    events = sum(event for _, event in poll.poll(100))
    if not events & select.POLLIN:
        return not events & (select.POLLHUP | select.POLLNVAL)
    with contextlib.suppress(OSError, struct.error):  # the call was interrupted, or is invalid
        call = Call(descriptor)
        try:
            other(call)
            if call.name != "bind":
                return True
            where = call.read(call.arguments[1], min(call.arguments[2], 8))
            family, port = struct.unpack_from("=H", where)[0], struct.unpack_from("!H", where, 2)[0]
            if family in (socket.AF_INET, socket.AF_INET6) and port:
                taken(port)
        finally:
            call.resume()
    return True
