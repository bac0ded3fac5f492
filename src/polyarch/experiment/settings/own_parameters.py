"""Lets a parameter of a user's own class keep its name when Polyarch gains an option of the same name.

Such a parameter is passed on as ``view_`` instead of ``view``, which no option is called.  The options of the
first release always win: no class was ever able to use their names.
"""

from __future__ import annotations

import contextlib
import functools
import inspect
import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from pathlib import Path
from typing import Any, TypeVar, cast

from polyarch.core import Architecture, Job
from polyarch.experiment import catalogue
from polyarch.runtimes.loading import runs_are_asked_for

F = TypeVar("F", bound=Callable[..., Any])

_SHARED = "bandwidth clients disk-sync duration handler-cost json latency on per-process seed"
_FIRST = {
    "run": f"{_SHARED} churn fault port rate serve speedup trace",
    "compare": f"{_SHARED} architectures churn fault figure kills rate report rounds speedup trace vary",
    "scale": f"{_SHARED} nodes of report rounds",
    "check": "clients duration fault folder json random rate report seed seeds workers",
}
"""The options of the first release's commands."""
_LATER = ("place", "transparency", "calibrate", "export")
"""Commands that came later; they keep the options that ``run`` had."""


def classes_in(given: Any) -> Iterator[type[Architecture | Job]]:
    """The classes that an argument stands for, as far as they may be a user's."""
    if isinstance(given, list | tuple):
        yield from (kind for one in given for kind in classes_in(one))
    elif isinstance(given, str | Path):
        for file in re.findall(r"([^,]+?\.py)(?=$|[,:])", str(given)):
            for find in catalogue.architecture, catalogue.job:
                with contextlib.suppress(ValueError):  # the command itself reports that
                    yield from classes_in(find(file))
    elif issubclass(kind := given if isinstance(given, type) else type(given), Architecture | Job):
        yield kind
        yield from getattr(kind, "jobs", ())


def _shadowed(command: str, options: Iterable[str], named: Sequence[Any]) -> set[str]:
    """Those of a command's options that are parameters of the user's classes among ``named``."""
    later = set(options) - {*_FIRST.get(command, _FIRST["run"]).split(), "help"}
    own = [kind for kind in classes_in(named) if not kind.__module__.startswith("polyarch.")] if later else []
    return later & {parameter.option for kind in own for parameter in kind.parameters.values()}


def own_parameters_first(verb: F) -> F:
    """The function of the API, with the keywords that belong to a user's class passed on to that class."""
    keywords = {p.name for p in inspect.signature(verb).parameters.values() if p.kind is p.KEYWORD_ONLY}

    @functools.wraps(verb)
    def wrapped(*arguments: Any, **given: Any) -> Any:
        runs_are_asked_for()
        named = [*arguments, *(given.get(name) for name in ("architecture", "architectures", "job"))]
        options = {name.replace("_", "-"): name for name in given if name in keywords}
        theirs = {options[option] for option in _shadowed(verb.__name__, options, named)}
        return verb(*arguments, **{f"{n}_" if n in theirs else n: value for n, value in given.items()})

    wrapped.plain = verb  # type: ignore[attr-defined]
    return cast("F", wrapped)


def own_options_first(words: Sequence[str], options_of: Callable[[str], Iterable[str]]) -> list[str]:
    """A command line, with the options that belong to a user's class marked as its parameters.
    ``options_of``: a command's own options."""
    if not words or words[0] not in (*_FIRST, *_LATER):
        return list(words)
    options = [word[2:].partition("=")[0] if word.startswith("--") else "" for word in words]
    named = [
        word
        for word, before in zip(words[1:], words)
        if not word.startswith("-") and (before == "--architectures" or not before.startswith("-"))
    ]
    theirs = _shadowed(words[0], {*options} & {*options_of(words[0])}, named)
    return [
        word.replace(f"--{option}", f"--{option}_", 1) if option in theirs else word
        for word, option in zip(words, options)
    ]
