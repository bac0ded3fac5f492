"""The commands that Polyarch suggests: they keep the user's options, and can be pasted into a shell.

The functions of the API remember their options while they run, so a new option is kept without further code.
Build a suggestion during that call, put it into the record, and show it with ``report.table.Command``.
"""

from __future__ import annotations

import functools
import inspect
import shlex
from collections.abc import Callable, Collection, Iterator, Mapping
from contextvars import ContextVar
from typing import Any, ParamSpec, TypeVar

P = ParamSpec("P")
T = TypeVar("T")

_OUTPUTS = ("record", "junit", "summary", "sarif", "save_fix", "output", "describe", "logs", "view")
"""Never kept, because a suggestion must not overwrite what the first command wrote."""
_FLAGS = {"faults": "fault", "final": "audit"}
_REPEATED = ("fault", "churn", "ask", "expect")
"""Options that are repeated for each value.  Others take several values in one word."""

_given: ContextVar[Mapping[str, Any]] = ContextVar("given")


def remembering_options(verb: Callable[P, T]) -> Callable[P, T]:
    """A function of the API, during which ``suggested`` knows the options that differ from its defaults."""
    known = inspect.signature(verb).parameters

    def is_option(name: str, value: Any) -> bool:
        if name in _OUTPUTS or callable(value):
            return False
        if (own := known.get(name)) is None:
            return True
        return own.kind is own.KEYWORD_ONLY and value not in (own.default, "", ())

    @functools.wraps(verb)
    def remembering(*arguments: P.args, **keywords: P.kwargs) -> T:
        given = {name: value for name, value in keywords.items() if is_option(name, value)}
        token = _given.set(given)
        try:
            return verb(*arguments, **keywords)
        finally:
            _given.reset(token)

    return remembering


def given_options() -> Mapping[str, Any]:
    """The options of the running function that differ from its defaults."""
    return _given.get({})


def suggested(
    *words: object, options: Mapping[str, Any] = {}, only: Collection[str] | None = None, program: str = ""
) -> str:
    """``polyarch WORDS`` with the user's options.

    ``options`` add to them or replace them, and None removes one.  ``only``: the user's options that the
    command takes, if it does not take all.  ``program``: the command line after ``--``."""
    replaced, taken = {*map(_flag, options)}, None if only is None else {*map(_flag, only)}
    kept = {
        name: value
        for name, value in _given.get({}).items()
        if _flag(name) not in replaced and (taken is None or _flag(name) in taken)
    }
    return shell_line(*words, options={**kept, **options}, program=program)


def shell_line(*words: object, options: Mapping[str, Any] = {}, program: str = "") -> str:
    """``polyarch WORDS`` with exactly these options, which are named like the keywords of the API."""
    line = ["polyarch"]
    for word in map(str, words):
        if word.startswith("$ "):  # a system that was given as a command line
            program = word[2:]
        else:
            line.append(word)
    line += [word for name, value in options.items() for word in _option(_flag(name), value)]
    return shlex.join(line) + (f" -- {program}" if program else "")


def _flag(name: str) -> str:
    return _FLAGS.get(name, name).rstrip("_").replace("_", "-")


def _option(flag: str, value: Any) -> Iterator[str]:
    if value is None:
        return
    texts = [_text(one) for one in (value if isinstance(value, tuple | list) else [value])]
    if flag in _REPEATED:
        texts = [line for text in texts for line in text.splitlines()]
    elif texts:
        texts = [("\n" if flag == "overrides" else ",").join(texts)]
    for text in texts:
        yield from [f"--{flag}={text}"] if isinstance(value, bool) or text[:1] == "-" else [f"--{flag}", text]


def _text(value: Any) -> str:
    if isinstance(value, bool):
        return str(value).lower()
    return repr(float(value)).removesuffix(".0") if isinstance(value, float) else str(value)
