"""The types of the fields of a class."""

from __future__ import annotations

import inspect
import typing
from collections.abc import Collection
from typing import Any


def types_of(cls: type, names: Collection[str]) -> dict[str, Any]:
    """The annotated types of some fields.  Evaluating those of all base classes would slow every import."""
    written = {name: text for name, text in inspect.get_annotations(cls).items() if name in names}
    if len(written) < len(names):
        return typing.get_type_hints(cls)
    alone = type(cls.__name__, (), {"__annotations__": written, "__module__": cls.__module__})
    try:
        return typing.get_type_hints(alone)
    except NameError:  # a type that is defined inside the class
        return typing.get_type_hints(cls)


def hide_methods_from_annotations(cls: type) -> None:
    """Python 3.14 evaluates annotations late, and in the scope of their class.  A message called ``list`` or
    ``set`` would then take the place of the type in ``list[int]``."""
    members = vars(cls)
    methods = {name: member for name, member in members.items() if inspect.isfunction(member)}
    for method in methods.values():
        # The function that evaluates the annotations of the fields is itself a member.
        annotate = getattr(method, "__annotate__", None) or method
        if inspect.isfunction(annotate) and "__classdict__" in annotate.__code__.co_freevars:
            scope = dict(zip(annotate.__code__.co_freevars, annotate.__closure__ or ()))["__classdict__"]
            scope.cell_contents = {k: v for k, v in scope.cell_contents.items() if k not in methods}
