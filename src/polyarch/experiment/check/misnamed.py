"""Finds what seems to be meant as a hook of a job or an architecture, but has another name.

Nothing calls ``invariant`` or ``final_ask``, so a check would pass without the rule that it holds.
"""

from __future__ import annotations

import difflib
import inspect
from collections.abc import Iterator

from polyarch.core import Architecture, Job, Record
from polyarch.experiment.check.own_code import codes_in, is_own_class

_ALIKE = 0.75


class Misnamed(Record):
    """A method or a value of a user's class that nothing seems to use."""

    name: str
    """With that of its class."""
    hook: str
    """The name that was probably meant."""


def misnamed(architecture: Architecture, job: Job) -> tuple[Misnamed, ...]:
    """A name that their own methods mention is a helper's."""
    own = [[*filter(is_own_class, type(one).__mro__)] for one in (architecture, job)]
    values = [value for classes in own for kind in classes for value in vars(kind).values()]
    inner = (getattr(value, "fget", None) or getattr(value, "__func__", value) for value in values)
    functions = filter(inspect.isfunction, map(inspect.unwrap, filter(inspect.isfunction, inner)))
    used = {name for one in functions for code in codes_in(one.__code__) for name in code.co_names}
    used |= {*architecture.values, *job.values}
    return (*_in(own[0], Architecture, used), *_in(own[1], Job, used))


def _in(classes: list[type], base: type, used: set[str]) -> Iterator[Misnamed]:
    defined = {name: kind for kind in classes for name in vars(kind) if not name.startswith("_")}
    known = {name for kind in classes[:1] for one in kind.__mro__ if one not in classes for name in vars(one)}
    hooks = [name for name in vars(base) if not name.startswith("_") and name not in defined]
    for name, kind in defined.items():
        if name not in known and name not in used:
            alike = [hook for hook in hooks if callable(vars(base)[hook]) == callable(vars(kind)[name])]
            close = difflib.get_close_matches(name, alike, 1, _ALIKE)
            longer = [hook for hook in alike if hook.removesuffix("s") in name and callable(vars(base)[hook])]
            yield from (Misnamed(f"{kind.__name__}.{name}", hook) for hook in (close or longer)[:1])
