"""Hooks: methods that a base class leaves to its subclasses.

A hook is a method whose body is only ``raise NotImplementedError``: an operation of a port, or a method that
a block needs from a protocol.  A node whose class does not implement every hook cannot be declared
(docs/decisions/0010).
"""

from __future__ import annotations

import dis
from collections.abc import Callable
from typing import Any, cast


def open_hooks(cls: type) -> tuple[str, ...]:
    """The hooks that a class does not implement, with the places that call for them: ``get
    (polyarch/jobs/kv.py:36)``."""
    cached = cls.__dict__.get("__polyarch_hooks__")
    if cached is None:
        withheld: frozenset[str] = getattr(cls, "withheld", frozenset())
        defined = {name: value for base in reversed(cls.__mro__) for name, value in vars(base).items()}
        cached = tuple(
            f"{name} ({_place(value)}){_exercise(value)}"
            for name, value in defined.items()
            if name not in withheld and _is_hook(value)
        )
        cls.__polyarch_hooks__ = cached  # type: ignore[attr-defined]
    return cast("tuple[str, ...]", cached)


def _is_hook(value: Any) -> bool:
    code = getattr(value, "__code__", None)
    # Compare names first, which is fast: only a hook refers to this one.
    return (
        code is not None
        and code.co_names == ("NotImplementedError",)
        and not any(i.opname in ("RETURN_VALUE", "RETURN_CONST") for i in dis.get_instructions(code))
    )


def _place(function: Callable[..., Any]) -> str:
    return f"{function.__module__.replace('.', '/')}.py:{function.__code__.co_firstlineno}"


def _exercise(function: Callable[..., Any]) -> str:
    """The exercise's text, if the docstring has one: ``Exercise: keep the text.``"""
    words = " ".join((function.__doc__ or "").replace("``", "").split())
    return f". {words.rstrip('.')}" if words.startswith("Exercise: ") else ""
