"""The first program of a service's process: it enters the service's namespaces, and starts the service there.

It remains the parent of all processes of the service, including those that detach themselves, so that signals
reach them all; it ends with the service's exit status.  It runs without site-packages (see ``ENTER``)."""

from __future__ import annotations

import json
import os
import signal
import sys

from polyarch.runtimes.supervise import kernel
from polyarch.runtimes.supervise.binds import report_binds
from polyarch.runtimes.supervise.landlock import confine_writes
from polyarch.runtimes.supervise.seccomp import Calls

ENTER = (
    sys.executable,
    "-I",
    "-S",
    "-c",
    f"import sys; sys.path.append({os.path.abspath(__file__ + '/../../../..')!r})\n"
    "from polyarch.runtimes.supervise.enter import main; main(sys.argv[1])",
)
"""The command; its argument is a JSON file with the arguments of ``run``."""

_FOR_THE_SERVICE = (
    signal.SIGTERM,
    signal.SIGINT,
    signal.SIGHUP,
    signal.SIGQUIT,
    signal.SIGUSR1,
    signal.SIGUSR2,
)
"""Signals that are meant for the service too, and must not end this process."""


def run(
    commands: list[list[str]],
    environment: dict[str, str],
    folder: str,
    host: str = "",
    network: str = "",
    files: str = "",
    user: int = 0,
    own: list[str] | None = None,
    binds: str = "",
    name: str = "",
    prepared: str = "",
    skips_syncs: bool = False,
    judged: Calls | None = None,
    writable: list[str] | None = None,
) -> int:
    """Run commands one after another until one fails; returns the last exit status.  ``network`` and
    ``files`` are namespaces (paths), ``host`` is a host name, ``user`` the uid as seen by the service, and
    ``own`` the folders that belong to that user.  ``binds``: the socket at which the ports that it binds are
    reported, under a ``name``.  ``prepared``: a file that is written to before the last command starts.
    ``judged`` and ``writable`` put it behind a fence (``own_systems/sandbox/fenced/``)."""
    mark = os.open(prepared or os.devnull, os.O_WRONLY | os.O_CREAT, 0o600)
    if binds:
        report_binds(name, binds, judged or {}, skips_syncs=skips_syncs)
    if writable is not None:
        confine_writes(writable)
    spaces = [(os.open(path, os.O_RDONLY), kind) for path, kind in
              ((network, kernel.NEW_NETWORK), (files, kernel.NEW_FILES)) if path]  # fmt: skip
    for descriptor, kind in spaces:
        kernel.setns(descriptor, kind)
        os.close(descriptor)
    if host:
        kernel.unshare(kernel.NEW_HOST_NAME)
        kernel.set_host_name(host)
    os.chdir(folder)
    if user:
        become(user, own or [])
    kernel.control_process(kernel.ADOPT, 1)
    for number in _FOR_THE_SERVICE:
        signal.signal(number, signal.SIG_IGN)
    for command in commands[:-1]:
        if status := finish(start(command, environment)):
            return status
    os.write(mark, b"+")
    os.close(mark)
    return finish(start(commands[-1], environment))


NOBODY = 65534


def become(user: int, own: list[str]) -> None:
    """Appear as another user in a nested user namespace, for programs that refuse to run as root.  Where such
    namespaces are not permitted, root becomes ``nobody``, who gets the folders ``own``."""
    us, group = os.geteuid(), os.getegid()
    try:
        kernel.unshare(kernel.NEW_USERS)
    except OSError:
        for top in own:
            for parent, _, names in os.walk(top):
                for path in (parent, *(os.path.join(parent, name) for name in names)):
                    os.chown(path, NOBODY, NOBODY, follow_symlinks=False)
        os.setgroups([])
        os.setgid(NOBODY)
        os.setuid(NOBODY)
        kernel.control_process(kernel.DIE_WITH_PARENT, signal.SIGKILL)  # changing the user has cleared it
    else:
        kernel.map_user(us, group, user)


def start(command: list[str], environment: dict[str, str]) -> int:
    """Start a program that is killed when this process ends."""
    pid = os.fork()
    if pid:
        return pid
    try:
        os.setsid()
        os.umask(0o022)  # as programs expect; they write only to a folder of the current user
        for number in range(1, 32):
            if number not in (signal.SIGKILL, signal.SIGSTOP):
                signal.signal(number, signal.SIG_DFL)
        kernel.control_process(kernel.DIE_WITH_PARENT, signal.SIGKILL)
        os.execvpe(command[0], command, environment)
    except OSError as error:
        print(f"{command[0]}: {error.strerror}", file=sys.stderr, flush=True)
    finally:
        os._exit(127)


def finish(main: int) -> int:
    """Wait for a program.  If it succeeds and leaves processes behind, it has become a daemon, and this
    function waits for them.  If it fails, they are killed."""
    status = 0
    while True:
        try:
            pid, ended = os.wait()
        except ChildProcessError:
            return status
        if pid == main:
            status = os.waitstatus_to_exitcode(ended)
        if status:  # their orphans become children of this process, and are killed next
            with open("/proc/thread-self/children") as children:
                for child in children.read().split():
                    os.kill(int(child), signal.SIGKILL)


def main(file: str) -> None:
    """Execute the instructions in a file, and exit with the service's status."""
    with open(file) as arguments:
        status = run(**json.load(arguments))
    sys.stdout.flush()
    os._exit(status if status >= 0 else 128 - status)
