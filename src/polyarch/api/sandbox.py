"""Lets the functions of the API take a user's own system, whose modules are imported only then."""

from __future__ import annotations

import functools
import inspect
from collections.abc import Callable
from pathlib import Path
from typing import ParamSpec, TypeVar

from polyarch.experiment.settings.resolve import without_settings
from polyarch.own_systems.readers.detect import is_system

P = ParamSpec("P")
T = TypeVar("T")


def choosing_the_sandbox(verb: Callable[P, T]) -> Callable[P, T]:
    """A function whose first argument may be an own system, with ``on`` chosen if the caller left it open."""
    first = next(iter(inspect.signature(verb).parameters))

    @functools.wraps(verb)
    def chosen(*arguments: P.args, **keywords: P.kwargs) -> T:
        call: Callable[..., T] = verb
        target = arguments[0] if arguments else keywords.get(first)
        if not (isinstance(target, str | Path) and is_system(without_settings(target))):
            return call(*arguments, **keywords)
        from polyarch.api.own_system import in_a_sandbox

        return in_a_sandbox(target, keywords, lambda on: call(*arguments, **{**keywords, **on}))

    return chosen
