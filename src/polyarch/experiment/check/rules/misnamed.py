"""Finds what seems to be meant as a hook of a job or an architecture, but has another name or place.

Nothing calls ``invariant``, or ``invariants`` of a job, so a check would pass without the rule that it holds.
"""

from __future__ import annotations

import difflib
import inspect
from collections.abc import Iterator
from typing import Any

from polyarch.core import Architecture, Job, Record, System
from polyarch.experiment.check.diagnostics.own_code import codes_in, functions_of, is_own_class, own_nodes

_ALIKE = 0.75
RULES = {"invariants": Architecture, "audit": Job, "finally_ask": Job, "check": Job, "prepare": Job}


class Misnamed(Record):
    """A method or a value of the user's that nothing seems to use, or one of the ``slips``."""

    name: str
    """With that of its class, if it has one."""
    hook: str
    """What was probably meant.  A name has that of its base class if the place is wrong."""


def misnamed(architecture: Architecture, job: Job, system: System) -> tuple[Misnamed, ...]:
    """A name that their own methods mention is a helper's."""
    own = [[*filter(is_own_class, type(one).__mro__)] for one in (architecture, job)]
    values = [value for classes in own for kind in classes for value in vars(kind).values()]
    inner = (getattr(value, "fget", None) or getattr(value, "__func__", value) for value in values)
    functions = [*filter(inspect.isfunction, map(inspect.unwrap, filter(inspect.isfunction, inner)))]
    used = {name for one in functions for code in codes_in(one.__code__) for name in code.co_names}
    used |= {*architecture.values, *job.values}
    found = (*_in(own[0], Architecture, used), *_in(own[1], Job, used), *_astray(functions, used))
    return tuple(dict.fromkeys((*found, *_in_nodes(system, used))))


def _in_nodes(system: System, used: set[str]) -> Iterator[Misnamed]:
    for kind in map(type, own_nodes(system)):
        if callable(getattr(kind, "invariants", None)) and "invariants" not in used:
            codes = (code for one in functions_of(system) for code in codes_in(one.__code__))
            if not any("invariants" in code.co_names for code in codes):
                yield Misnamed(f"{kind.__name__}.invariants", "Architecture.invariants")


def _in(classes: list[type], base: type, used: set[str]) -> Iterator[Misnamed]:
    defined = {name: kind for kind in classes for name in vars(kind) if not name.startswith("_")}
    known = {name for kind in classes[:1] for one in kind.__mro__ if one not in classes for name in vars(one)}
    hooks = {
        name: one for name, one in vars(base).items() if not name.startswith("_") and name not in defined
    }
    for name, kind in defined.items():
        if name not in known and name not in used and (hook := _meant(name, vars(kind)[name], hooks)):
            yield Misnamed(f"{kind.__name__}.{name}", hook)
        elif (
            name in RULES and callable(hidden := vars(base).get(name)) and getattr(classes[0], name) is hidden
        ):
            yield Misnamed(f"{kind.__name__}.{name}", f"to inherit from {kind.__name__} first")


def _meant(name: str, value: Any, hooks: dict[str, Any]) -> str:
    """By a similar name, or by the same parameters."""
    if name in RULES and callable(value):
        return f"{RULES[name].__name__}.{name}"
    alike = [hook for hook in hooks if callable(hooks[hook]) == callable(value)]
    close = difflib.get_close_matches(name, alike, 1, _ALIKE)
    close += [hook for hook in alike if callable(value) and hook.removesuffix("s") in name]
    close += [hook for hook in alike if hook in RULES and _parameters(hooks[hook]) == _parameters(value)]
    return close[0] if close else ""


def _parameters(value: Any) -> tuple[str, ...]:
    code = getattr(value, "__code__", None)
    return code.co_varnames[: code.co_argcount] if code else ()


def _astray(methods: list[Any], used: set[str]) -> Iterator[Misnamed]:
    """Methods that are indented too far, or not at all."""
    attached = {method.__code__ for method in methods}
    for method in methods:
        outside = [getattr(method.__globals__.get(name), "__code__", None) for name in RULES.keys() - used]
        nested = [code for code in codes_in(method.__code__) if code.co_name not in used]
        for code in sorted(filter(None, [*outside, *nested]), key=lambda code: code.co_name):
            classless = code.co_qualname.split(".")[-2:-1] in ([], ["<locals>"]) and code not in attached
            if classless and code.co_name in RULES and code.co_varnames[:1] == ("self",):
                name = code.co_qualname.replace(".<locals>", "")
                yield Misnamed(name, f"{RULES[code.co_name].__name__}.{code.co_name}")
