"""The ``sitecustomize`` of the user's programs.  Any Python 3 must be able to read this file.

At first it only handles SIGURG, which a process without the hook ignores.  That signal starts a thread, which
can answer even while the main thread is blocked in C.  ``asking.py`` describes the exchange.
"""

import os
import sys
from _thread import start_new_thread  # before gevent replaces it
from time import sleep

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator
    from typing import Any

_FOLDER = os.environ.get("POLYARCH_STACKS", "")
_POLL = 0.02
"""Seconds.  A held call must be released before its caller times out."""
_DELEGATING = ("call_next", "to_thread", "wait_for")
"""Functions of Starlette and asyncio that wait for another task or thread."""
_answering = set()  # type: set[int]


def _callers(frame: "Any") -> "Iterator[Any]":
    while frame is not None:
        yield frame
        frame = frame.f_back


def _awaited(step: "Any") -> "Iterator[Any]":
    """The frames of a suspended coroutine, the outermost first."""
    import gc

    if type(step).__name__ in ("async_generator_asend", "async_generator_athrow", "coroutine_wrapper"):
        step = gc.get_referents(step)[0]
    for frame, inner in ("cr_frame", "cr_await"), ("ag_frame", "ag_await"), ("gi_frame", "gi_yieldfrom"):
        if getattr(step, frame, None) is not None:
            yield getattr(step, frame)
            yield from _awaited(getattr(step, inner, None))


def _may_have_tasks() -> bool:
    """A search of all objects is slow in a large program.  Python 3.7 to 3.13 lists its tasks."""
    tasks = sys.modules.get("asyncio.tasks")
    if tasks is None:
        return False
    listed = getattr(tasks, "_scheduled_tasks", getattr(tasks, "_all_tasks", True))
    return bool(listed) or sys.version_info >= (3, 14)


def _stacks() -> "Iterator[tuple[list[Any], bool]]":
    """The frames of each thread, task and greenlet, and whether it waits for another of them."""
    import gc

    for frame in sys._current_frames().values():
        yield list(_callers(frame)), False
    task = getattr(sys.modules.get("asyncio"), "Task", ())  # type: Any
    greenlet = getattr(sys.modules.get("greenlet"), "greenlet", ())  # type: Any
    if not greenlet and not _may_have_tasks():
        return
    # isinstance would evaluate lazy proxies.
    for one in [one for one in gc.get_objects() if issubclass(type(one), (task, greenlet))]:
        if isinstance(one, greenlet):
            yield list(_callers(one.gr_frame)), False
        elif not getattr(one._coro, "cr_running", False):
            frames = list(_awaited(one._coro))[::-1]
            has_children = isinstance(one._fut_waiter, task) or hasattr(one._fut_waiter, "_children")
            yield frames, has_children or any(frame.f_code.co_name in _DELEGATING for frame in frames)


def _described(frames: "list[Any]", checksums: "dict[str, int]") -> "Iterator[list[Any]]":
    from binascii import crc32

    for frame in frames:
        path = os.path.abspath(frame.f_code.co_filename)
        if path not in checksums and path.endswith(".py") and os.access(path, os.R_OK):
            with open(path, "rb") as file:
                checksums[path] = crc32(file.read())
        if path in checksums and frame.f_lineno:
            yield [path, frame.f_lineno, frame.f_code.co_name, checksums[path]]


def _answer() -> None:
    try:
        import json

        own = os.path.join(_FOLDER, str(os.getpid()))
        checksums = {}  # type: dict[str, int]
        open(own + ".ready", "wb").close()
        while True:
            while not os.path.exists(own + ".asked"):
                sleep(_POLL)
            stacks = [
                {"frames": list(_described(frames, checksums)), "delegates": delegates}
                for frames, delegates in _stacks()
            ]
            with open(own + ".json", "wb") as file:
                file.write(json.dumps(stacks).encode() + b"\n")
            os.rename(own + ".asked", own + ".ready")
    except Exception:  # the program's log is not ours
        _answering.clear()


def _wake(_: int, frame: "Any") -> None:
    try:
        import linecache

        line = linecache.getline(frame.f_code.co_filename, frame.f_lineno) if frame else ""
        if os.getpid() not in _answering:
            _answering.add(os.getpid())
            start_new_thread(_answer, ())
    except Exception:  # it would be raised in the program's own code
        return
    if line.strip().startswith("signal.pause()"):  # the only wait that Python does not resume
        sys.modules["signal"].pause()


def _install() -> None:
    try:
        signal = __import__("_signal")  # built in, so no file of the project can hide it
        if signal.getsignal(signal.SIGURG) == signal.SIG_DFL:
            signal.signal(signal.SIGURG, _wake)
    except Exception:  # a subinterpreter, or Python before 3.5
        pass
    sys.path[:] = [path for path in sys.path if path != os.path.dirname(__file__)]
    ours = sys.modules["_polyarch_stacks"] = sys.modules.pop(__name__)
    try:
        __import__(__name__)  # the project's or the system's own
    except ImportError as error:
        if error.name != __name__:
            raise
        sys.modules[__name__] = ours


if __name__ == "sitecustomize":
    _install()
