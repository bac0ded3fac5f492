"""The parameters of architectures and jobs: declared once, for Python and for the command line."""

from __future__ import annotations

import dataclasses
import keyword
import typing
from typing import Any, ClassVar, Literal

import msgspec

from polyarch.core.field_types import types_of


@dataclasses.dataclass(frozen=True)
class Parameter:
    """One parameter of an architecture: a command-line option, a line of its page, an axis of a sweep."""

    default: Any
    doc: str
    least: float | None = None
    most: float | None = None
    unit: str = ""
    name: str = ""
    type: Any = None
    formerly: str = ""
    """An earlier name, which is still accepted."""
    small: Any = None
    """A value at which rare code runs often.  ``check`` uses it in half of its schedules."""

    def parse(self, value: Any) -> Any:
        """Convert a command-line word or a Python value and check its type and range; ``ValueError`` says
        what is valid."""
        try:
            parsed = msgspec.convert(value, self.type, strict=not isinstance(value, str))
        except msgspec.ValidationError:
            raise ValueError(f"--{self.option} takes {self.wanted}, not {value!r}") from None
        for bound, wrong in ((self.least, "least"), (self.most, "most")):
            if bound is not None and (parsed < bound if wrong == "least" else parsed > bound):
                raise ValueError(f"--{self.option} takes {self.wanted}, not {value!r}")
        return parsed

    @property
    def option(self) -> str:
        """``servers_per_region`` -> ``servers-per-region``; ``with_``, a Python keyword -> ``with``"""
        return self.name.rstrip("_").replace("_", "-")

    @property
    def wanted(self) -> str:
        """``an integer from 1 to 9``"""
        if typing.get_origin(self.type) is Literal:
            return "one of " + ", ".join(map(str, typing.get_args(self.type)))
        names = {int: "an integer", float: "a number", str: "a text", bool: "true or false"}
        text = names.get(self.type, str(self.type))
        if self.least is not None and self.most is not None:
            text += f" from {self.least:.12g} to {self.most:.12g}"
        elif self.least is not None:
            text += f" of at least {self.least:.12g}"
        elif self.most is not None:
            text += f" of at most {self.most:.12g}"
        return text + (f" ({self.unit})" if self.unit else "")


def field_of(option: str) -> str:
    """The parameter's name for an option: ``servers-per-region`` -> ``servers_per_region``."""
    name = option.replace("-", "_")
    return f"{name}_" if keyword.iskeyword(name) else name


def parameter(
    default: Any,
    doc: str = "",
    *,
    least: float | None = None,
    most: float | None = None,
    unit: str = "",
    formerly: str = "",
    small: Any = None,
) -> Any:
    """A parameter of an architecture or a job: ``servers: int = parameter(3, "logic servers", least=1)``."""
    return Parameter(default, doc, least, most, unit, formerly=formerly, small=small)


class Parameterised:
    """A class whose annotated ``parameter(…)`` fields are passed by keyword, checked and listed."""

    parameters: ClassVar[dict[str, Parameter]] = {}

    def __init_subclass__(cls) -> None:
        super().__init_subclass__()
        own = {n: v for n, v in cls.__dict__.items() if isinstance(v, Parameter)}
        hints = types_of(cls, own) if own else {}
        for name, p in own.items():
            if name not in hints:
                raise TypeError(f"{cls.__name__}.{name}: a parameter needs a type annotation")
            own[name] = dataclasses.replace(p, name=name, type=hints[name])
            setattr(cls, name, p.default)
        cls.parameters = {**cls.parameters, **own}

    @classmethod
    def parameter_called(cls, name: str) -> str:
        """The current name of a parameter that may have been renamed."""
        renamed = (p.name for p in cls.parameters.values() if p.formerly == name)
        return name if name in cls.parameters else next(renamed, name)

    def __init__(self, **values: Any) -> None:
        for given, value in values.items():
            name = self.parameter_called(given)
            if name not in self.parameters:
                known = ", ".join(self.parameters) or "none"
                raise ValueError(f"{type(self).__name__} has no parameter {name!r}; it has: {known}")
            setattr(self, name, self.parameters[name].parse(value))

    @property
    def values(self) -> dict[str, Any]:
        """The values of all parameters, including defaults."""
        return {name: getattr(self, name) for name in self.parameters}
