"""The janitor: a small process that starts all other processes of a run, and cleans up after them.

The main process of a run may be stopped by Ctrl-C, fail, or be killed with SIGKILL, and then cannot clean up.
So it starts a janitor (``guardian.Janitor``), which spawns the nodes and components on its behalf.  The
janitor outlives the main process by a moment: when the other end of its control socket is closed, it kills
every descendant, removes the run's folders, and exits.  If the janitor itself is killed, the kernel kills its
children (PR_SET_PDEATHSIG), and the main process removes the folders (``janitor.py --sweep``); if that has
ended too, the next run does.

Other users of the machine have no access: the run's folder and all files below it belong to its user alone,
and a process that runs as another user (PostgreSQL, if started by root) does not inherit the environment.

Control is JSON lines: commands on standard input, replies and events on standard output.

    {"id": 1, "do": "spawn", "argv": [...], "env": {...}, "cwd": null, "log": "/run/x.log",
     "user": null, "stop_signal": 15}                                -> {"id": 1, "pid": 123}
    {"id": 2, "do": "kill", "pid": 123, "signum": 9, "whole": true}  -> {"id": 2, "sent": true}
    {"id": 3, "do": "free_memory", "data": "/run/pg/data"}           -> {"id": 3}
    {"id": 4, "do": "open_folder", "root": "/tmp"}                   -> {"id": 4, "folder": "/tmp/..."}
    {"id": 5, "do": "adopt", "pid": 124}                             -> {"id": 5, "pid": 124}
    {"id": 6, "do": "shutdown", "grace": 1.0}                        -> {"event": "ended"}, and it exits
    events: {"event": "ready", "folder": ...}, {"event": "exited", "pid": 123, "status": -9}

It runs as a plain file with ``python -I -S`` and imports only the standard library, so that it starts in
about 20 ms.  It must be single-threaded for two reasons: it forks, and PDEATHSIG is sent when the *thread*
that forked ends.

macOS has neither that signal nor the adoption of orphans.  There the janitor also kills the process group of
each child, and its children outlive it if it is killed itself.
"""

from __future__ import annotations

import contextlib
import ctypes
import errno
import fcntl
import json
import os
import select
import shutil
import signal
import stat
import sys
import tempfile
import time
from collections.abc import Callable, Iterable

PREFIX = "polyarch-"
LOCK = ".lock"
PUBLIC = "/tmp"
"""A folder that is accessible to all users, unlike perhaps the user's own temporary folder."""
PR_SET_PDEATHSIG = 1
PR_SET_CHILD_SUBREAPER = 36
PR_SET_NO_NEW_PRIVS = 38
IPC_RMID = 0
_LINUX = sys.platform == "linux"
_LONGEST_ROOT = 40
"""On macOS the path of a Unix socket has at most 103 bytes, and the usual temporary folder takes 48."""

_libc = ctypes.CDLL(None, use_errno=True)


def _control(option: int, value: int) -> None:
    """prctl(2), where it exists."""
    if _LINUX:
        _libc.prctl(option, value, 0, 0, 0)


def parents() -> dict[int, int]:
    """The parent of every process of the machine, by pid."""
    if not _LINUX:
        with os.popen("exec /bin/ps -A -o pid= -o ppid=") as table:
            return {int(pid): int(parent) for pid, parent in map(str.split, table)}
    found = {}
    for name in os.listdir("/proc"):
        if name.isdigit():
            try:
                with open(f"/proc/{name}/stat", "rb") as stat:
                    # The command's name is in parentheses and may contain any character; the parent follows.
                    found[int(name)] = int(stat.read().rpartition(b")")[2].split()[1])
            except OSError, IndexError:
                pass  # it has ended in the meantime
    return found


def descendants(pid: int) -> list[int]:
    """All processes below ``pid``, parents before their children."""
    listed = _LINUX and os.path.exists("/proc/thread-self/children")  # otherwise all processes must be read
    children: dict[int, list[int]] = {}
    for child, parent in () if listed else parents().items():
        children.setdefault(parent, []).append(child)
    found = [pid]
    for each in found:  # grows during the iteration
        found += _children(each) if listed else children.get(each, ())
    return found[1:]


def _children(pid: int) -> list[int]:
    found: set[int] = set()
    with contextlib.suppress(OSError):  # the process or the thread has ended
        for thread in os.listdir(f"/proc/{pid}/task"):
            with contextlib.suppress(OSError), open(f"/proc/{pid}/task/{thread}/children", "rb") as file:
                found.update(map(int, file.read().split()))
    return sorted(found)


def send(signum: int, pids: Iterable[int]) -> None:
    """Send a signal to those processes that still exist."""
    for pid in pids:
        try:
            os.kill(pid, signum)
        except ProcessLookupError, PermissionError:  # the latter: on macOS, a group of zombies
            pass


def _exists(pid: int) -> bool:
    try:
        os.kill(pid, 0)
    except OSError as error:
        return error.errno != errno.ESRCH
    return True


def free_memory(data: str) -> None:
    """Have the kernel free the shared memory of the PostgreSQL server with this data folder as soon as no
    process uses it.

    The server keeps a System V segment of 56 bytes as a lock on its data, which would survive a SIGKILL.  Its
    id is in a file of the server, so it is removed with the rights of that file's owner (which root in a
    container needs, because it may not remove the segments of others)."""
    us = os.geteuid()
    try:
        name = os.path.join(data, "postmaster.pid")
        with open(os.open(name, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK)) as file:
            segment = int(file.read(4096).splitlines()[6].split()[1])
            os.seteuid(os.fstat(file.fileno()).st_uid)
        _libc.shmctl(segment, IPC_RMID, None)
    except OSError, ValueError, IndexError:
        pass  # no server is running there, or it has no segment yet
    finally:
        os.seteuid(us)


def remove_folder(folder: str, seconds: float = 2.0) -> None:
    """Remove a run's folder recursively; retries for a while if a process still writes to it.

    The lock is removed last: if this process is killed before, the next run recognizes the folder as
    abandoned."""
    for parent, below, names in os.walk(folder):
        if "PG_VERSION" in names:
            free_memory(parent)
            below.clear()
    deadline = time.monotonic() + seconds
    while not _is_removed(folder) and time.monotonic() < deadline:
        time.sleep(0.02)


def _is_removed(folder: str) -> bool:
    try:
        for entry in os.scandir(folder):
            if entry.is_dir(follow_symlinks=False):
                shutil.rmtree(entry.path, onerror=_open_up)
            elif entry.name != LOCK:
                os.unlink(entry.path)
        if set(os.listdir(folder)) <= {LOCK}:
            shutil.rmtree(folder)
    except OSError:
        pass  # another process writes to it or also removes it
    return not os.path.exists(folder)


def _open_up(_: object, path: str, __: object) -> None:
    """A file could not be removed, perhaps because its folder is read-only: make it writable for the next
    attempt."""
    for each in (os.path.dirname(path), path):
        try:
            if not os.path.islink(each):
                os.chmod(each, 0o700)
        except OSError:
            pass


def make_folder(root: str, main: int) -> tuple[str, int]:
    """Create a folder for the run of process ``main``, which only the current user can access; returns it and
    the file descriptor that holds its lock.

    The lock shows that the run is alive, even across pid namespaces: if the lock of a folder can be acquired,
    its janitor was killed, and ``sweep`` removes the folder."""
    folder = tempfile.mkdtemp(prefix=f"{PREFIX}{main}-", dir=root)
    new = os.path.join(folder, LOCK + ".new")
    lock = os.open(new, os.O_CREAT | os.O_RDWR, 0o600)
    fcntl.flock(lock, fcntl.LOCK_EX)
    os.rename(new, os.path.join(folder, LOCK))  # so that the lock is held before it becomes visible
    return folder, lock


def sweep() -> None:
    """Remove the folders of runs whose janitor was killed."""
    for root in {tempfile.gettempdir(), PUBLIC}:
        for name in os.listdir(root) if os.access(root, os.R_OK) else ():
            if name.startswith(PREFIX):
                _remove_if_abandoned(os.path.join(root, name))


def _remove_if_abandoned(folder: str) -> None:
    try:
        found = os.lstat(folder)
        if found.st_uid != os.getuid() or not stat.S_ISDIR(found.st_mode):
            return
        lock = os.open(os.path.join(folder, LOCK), os.O_RDWR | os.O_NOFOLLOW)
    except OSError:
        return  # of another user, not a run's folder, or already removed
    try:
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        remove_folder(folder)
    except BlockingIOError:
        pass
    finally:
        os.close(lock)


def spawn(
    argv: list[str],
    *,
    env: dict[str, str],
    cwd: str | None,
    log: str,
    user: int | None = None,
) -> int:
    """Start a process and return its pid.

    It has its own process group, no standard input, its output appended to ``log``, and is killed when the
    janitor ends.  ``user`` is its uid and gid, permanently: none of its programs can gain privileges.  It
    starts in ``cwd`` even if that user could not enter it.  Raises OSError if it cannot be started."""
    janitor = os.getpid()
    # Its folder must be writable only for the current user, with whose rights the file is opened.
    output = os.open(log, os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_NOFOLLOW, 0o600)
    read, write = os.pipe()  # closed by a successful exec; otherwise transmits the errno
    pid = os.fork()
    if pid == 0:
        try:
            os.setpgid(0, 0)
            os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
            os.dup2(output, 1)
            os.dup2(output, 2)
            signal.signal(
                signal.SIGPIPE, signal.SIG_DFL
            )  # Python ignores these two signals, and exec would preserve that
            signal.signal(signal.SIGINT, signal.SIG_DFL)
            if cwd is not None:
                os.chdir(cwd)
            if user is not None:
                os.setgroups([])
                os.setgid(user)
                os.setuid(user)
                _control(PR_SET_NO_NEW_PRIVS, 1)
            # After setuid, which would clear it.
            _control(PR_SET_PDEATHSIG, signal.SIGKILL)
            if os.getppid() != janitor:  # the janitor died before the previous call
                os._exit(1)
            os.execvpe(argv[0], argv, env)
        except OSError as error:
            os.write(write, str(error.errno or errno.EINVAL).encode())
        finally:
            os._exit(127)
    os.close(output)
    os.close(write)
    with os.fdopen(read, "rb") as outcome:
        failed = outcome.read()
    if failed:
        os.waitpid(pid, 0)
        raise OSError(int(failed), os.strerror(int(failed)), argv[0])
    return pid


class Run:
    """The processes of one run."""

    def __init__(self, main: int, tell: Callable[[dict[str, object]], None]) -> None:
        self.main = main
        self.tell = tell
        self.folders: dict[str, int] = {}  # with the file descriptors that hold their locks
        self.children: dict[int, int] = {}  # pid -> the signal that asks it to stop

    def obey(self, command: dict[str, object]) -> float | None:
        """Execute a command; returns the grace period in seconds for a shutdown."""
        args = dict(command)
        number, do = args.pop("id"), args.pop("do")
        if do == "shutdown":
            return float(args["grace"])  # type: ignore[arg-type]
        commands: dict[str, Callable[..., dict[str, object]]] = {
            "spawn": self.spawn,
            "adopt": self.adopt,
            "kill": self.kill,
            "free_memory": self.free_memory,
            "open_folder": self.open_folder,
        }
        try:
            answer = commands[do](**args)  # type: ignore[index]
        except OSError as error:
            answer = {"errno": error.errno, "error": error.strerror, "file": error.filename}
        self.tell({"id": number, **answer})
        return None

    def spawn(
        self,
        argv: list[str],
        env: dict[str, str],
        cwd: str | None,
        log: str,
        user: int | None,
        stop_signal: int,
    ) -> dict[str, object]:
        ours = os.environ if user is None else {}  # which may contain secrets
        pid = spawn(argv, env={**ours, **env}, cwd=cwd, log=log, user=user)
        self.children[pid] = stop_signal
        return {"pid": pid}

    def adopt(self, pid: int) -> dict[str, object]:
        """Manage a process that was forked and abandoned by a child."""
        if pid <= 0 or os.waitpid(pid, os.WNOHANG) != (0, 0):
            raise ChildProcessError(errno.ECHILD, "it has ended", str(pid))
        self.children[pid] = signal.SIGTERM
        return {"pid": pid}

    def kill(self, pid: int, signum: int, whole: bool) -> dict[str, object]:
        """Signal a child, if ``whole`` also its descendants.  Its pid cannot be reused before the janitor
        reaps it."""
        if pid not in self.children:
            return {"sent": False}
        family = [pid, *self.freeze(pid)] if whole else [pid]
        send(signum, family)
        if whole and signum == signal.SIGKILL:
            self.await_end(family)
        elif whole and signum != signal.SIGSTOP:
            send(signal.SIGCONT, family)
        return {"sent": True}

    def free_memory(self, data: str) -> dict[str, object]:
        """Have the kernel free the shared memory of a PostgreSQL server, even if the janitor ends first."""
        free_memory(data)
        return {}

    def make_folder(self, root: str) -> str:
        folder, lock = make_folder(root, self.main)
        self.folders[folder] = lock
        return folder

    def open_folder(self, root: str) -> dict[str, object]:
        """Create another folder for the run, which other users can traverse."""
        folder = self.make_folder(root)
        os.chmod(folder, 0o711)
        return {"folder": folder}

    def freeze(self, pid: int) -> list[int]:
        """Stop ``pid`` and all its descendants, so that no process is forked while they are listed; returns
        the descendants."""
        family: list[int] = []
        send(signal.SIGSTOP, [pid])
        while len(found := descendants(pid)) > len(family):
            family = found
            send(signal.SIGSTOP, family)
        return family

    def await_end(self, family: list[int]) -> None:
        """Wait briefly until all have really ended, including orphans: a server that is restarted with the
        same data would find it still in use."""
        deadline = time.monotonic() + 1
        while any(map(_exists, family)) and time.monotonic() < deadline:
            self.reap()
            time.sleep(0.001)

    def reap(self) -> bool:
        """Reap ended children and report their ends; False if no child is left."""
        while True:
            try:
                pid, status = os.waitpid(-1, os.WNOHANG)
            except ChildProcessError:
                return False
            if pid == 0:
                return True
            if self.children.pop(pid, None) is not None:
                if not _LINUX:  # its orphans could not be found later
                    send(signal.SIGKILL, [-pid])
                self.tell({"event": "exited", "pid": pid, "status": os.waitstatus_to_exitcode(status)})

    def end(self, grace: float) -> None:
        """Request the end of all processes, kill the remaining ones after ``grace`` seconds, and remove all
        files."""
        deadline = time.monotonic() + grace
        if grace > 0:
            for pid, stop in self.children.items():
                send(stop, [pid])
                send(signal.SIGCONT, [pid])
        while self.reap() and time.monotonic() < deadline:
            time.sleep(0.005)
        deadline = time.monotonic() + 5  # only a process stuck in the kernel takes longer
        while self.reap() and time.monotonic() < deadline:
            send(signal.SIGKILL, descendants(os.getpid()))
            time.sleep(0.002)
        for folder in self.folders:
            remove_folder(folder)


def main() -> None:
    """Serve the main process until it requests a shutdown or ends."""
    parent = os.getppid()
    os.umask(0o077)  # for all processes of the run: their logs, journals and data are private
    sweep()
    if "--sweep" in sys.argv:
        return
    _control(PR_SET_CHILD_SUBREAPER, 1)
    wake, waker = os.pipe()
    os.set_blocking(wake, False)
    os.set_blocking(waker, False)
    signal.set_wakeup_fd(waker, warn_on_full_buffer=False)
    ended: list[int] = []
    signal.signal(signal.SIGCHLD, lambda *_: None)  # a handler is necessary for the wake-up descriptor
    signal.signal(signal.SIGTERM, lambda number, _: ended.append(number))
    signal.signal(signal.SIGINT, signal.SIG_IGN)

    gone = False

    def tell(message: dict[str, object]) -> None:
        nonlocal gone
        data = json.dumps(message).encode() + b"\n"
        try:
            while data:
                data = data[os.write(1, data) :]
        except OSError:
            gone = True

    run = Run(parent, tell)
    grace: float | None = None
    try:
        root = tempfile.gettempdir()
        folder = run.make_folder(root if _LINUX or len(os.fsencode(root)) <= _LONGEST_ROOT else PUBLIC)
        poll = select.poll()
        for descriptor in (0, wake):
            poll.register(descriptor, select.POLLIN)
        look_every = None
        try:
            # Also if a forked copy of the parent still holds the control socket open.
            poll.register(os.pidfd_open(parent), select.POLLIN)
        except OSError, AttributeError:  # an old kernel, a Python that was built for one, or no parent
            look_every = 200  # ms
        tell({"event": "ready", "folder": folder})
        pending = b""
        while not (gone or ended or grace is not None):
            for descriptor, _ in poll.poll(look_every):
                if descriptor == wake:
                    os.read(wake, 4096)
                elif descriptor == 0 and (data := os.read(0, 1 << 16)):
                    *lines, pending = (pending + data).split(b"\n")
                    for line in lines:
                        grace = run.obey(json.loads(line)) if grace is None else grace
                else:
                    gone = True
            gone = gone or (look_every is not None and os.getppid() != parent)
            run.reap()
    finally:  # even after an exception
        run.end(grace or 0.0)
    tell({"event": "ended"})


if __name__ == "__main__":
    main()
