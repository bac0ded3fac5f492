"""Runs a hook of a user's job, and refuses it if it has called its client without ``await``.

Such a call asks nothing, and counts as true.  A rule that rests on it would hold whatever happens.
"""

from __future__ import annotations

import inspect
import linecache
import os
import sys
from collections.abc import Awaitable, Callable
from typing import Any, TypeVar

from polyarch.core.awaited import awaited_lines
from polyarch.core.errors import MalformedRule

T = TypeVar("T")
_Calls = dict[tuple[str, int, str], list[Any]]
"""For each file, line and method: the first call and the latest."""


async def asking(hook: Callable[..., Awaitable[T]], client: Any, *arguments: Any) -> T:
    """``ValueError`` names a line of which no call was awaited, unless the source shows that one might have
    been.  A loop may well leave some of its calls."""
    if getattr(hook, "__module__", "").startswith("polyarch."):
        return await hook(client, *arguments)
    calls: _Calls = {}
    result = await hook(_Noting(client, calls), *arguments)
    for (file, line, name), made in calls.items():
        if all(map(_was_left, made)) and not _is_in_reserve(file, line, name):
            raise MalformedRule(
                f"{os.path.basename(file)}:{line}: client.{name}(…) does nothing without await"
            )
    if inspect.isawaitable(result) and _was_left(result):
        raise MalformedRule(f"{hook.__qualname__} returns a call without await")
    return result


def _is_in_reserve(file: str, line: int, name: str) -> bool:
    try:
        return (line, name) in awaited_lines("".join(linecache.getlines(file)))
    except SyntaxError:  # the file has changed since it was loaded
        return False


class _Noting:
    """Stands for a client, and returns its calls as they are."""

    def __init__(self, client: Any, calls: _Calls) -> None:
        self.__client, self.__calls = client, calls

    @property  # type: ignore[misc]
    def __class__(self) -> type:
        return type(self.__client)

    def __getattr__(self, name: str) -> Any:
        found = getattr(self.__client, name)
        if not inspect.ismethod(found):
            return found

        def noted(*arguments: Any, **named: Any) -> Any:
            call, caller = found(*arguments, **named), sys._getframe(1)
            if inspect.isawaitable(call):
                self.__calls.setdefault((caller.f_code.co_filename, caller.f_lineno, name), [])[1:] = [call]
            return call

        return noted


def _was_left(call: Any) -> bool:
    """Whether it has not begun.  It cannot be awaited afterwards."""
    if inspect.iscoroutine(call):
        if left := inspect.getcoroutinestate(call) == inspect.CORO_CREATED:
            call.close()  # or Python warns too
        return left
    if inspect.isgenerator(call):
        return inspect.getgeneratorstate(call) == inspect.GEN_CREATED
    return type(call).__module__ == "polyarch._fast" and next(call, None) is not None
