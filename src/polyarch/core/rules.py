"""Declaring what must hold: ``@rule`` and ``progress`` in the body of a job.

A rule is registered where it is written, so it cannot be lost to a wrong name.  A declaration that could
never be judged fails when its class is made.
"""

from __future__ import annotations

import dataclasses
import inspect
import sys
from collections.abc import Callable
from typing import Any, TypeVar

from polyarch.core.messages import schema_of
from polyarch.core.node import Node
from polyarch.core.system import Architecture

F = TypeVar("F", bound=Callable[..., Any])

_DECLARED = "__polyarch_rules__"
_PARAMETERS = {"history", "client", "expect"}


@dataclasses.dataclass(frozen=True)
class RuleMethod:
    """A method under ``@rule``."""

    name: str
    function: Callable[..., Any]
    parameters: tuple[str, ...]
    eventually: bool
    asks: bool
    """Whether it is ``async``, and so may ask the healed system.  Otherwise it judges the history alone."""

    def call(self, job: object, history: object, expect: object, client: object = None) -> Any:
        """Call it with the arguments that it takes."""
        given = {"history": history, "client": client, "expect": expect}
        return self.function(job, **{name: given[name] for name in self.parameters})


@dataclasses.dataclass(frozen=True)
class ProgressRule:
    """The result of ``progress``."""

    name: str
    operation: str
    within: float | None


def rule(name: str, *, eventually: bool = False) -> Callable[[F], F]:
    """Make a method of a job a rule.  ``name`` is a statement that should be true.

    The method takes ``expect`` (an ``Expect``), and if it needs them ``history`` (a ``History``) and
    ``client``.  It is called after the load, when all faults are healed.  With ``eventually``, an ``async``
    rule is repeated until it holds, for the architecture's ``recovers_within``."""
    if not isinstance(name, str) or not name.strip():
        raise TypeError('a rule needs a name, as in @pa.rule("no confirmed item is lost")')
    declared = _declarations("@pa.rule")

    def register(function: F) -> F:
        if not inspect.isfunction(function):
            raise TypeError(f"the rule {name!r} must be an ordinary method")
        parameters, asks = _parameters(function), inspect.iscoroutinefunction(function)
        if "expect" not in parameters or not _PARAMETERS.issuperset(parameters):
            raise TypeError(f"the rule {name!r} must take self and expect, and may take history and client")
        if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
            raise TypeError(f"the rule {name!r} must not yield: state what must hold with expect")
        if "client" in parameters and not asks:
            raise TypeError(f"the rule {name!r} takes a client, so it must be an async def")
        declared.append(RuleMethod(name, function, parameters, eventually, asks))
        return function

    return register


def progress(operation: Callable[..., Any], *, within: float | None = None) -> ProgressRule:
    """In the body of a job: the rule that an operation, such as ``Log.add``, works again after all faults.

    New visits with that operation are tried after the other rules, and one must succeed within so many
    seconds.  Without ``within`` no wait is too long, so ``polyarch check`` only points out an operation that
    seems to be stuck."""
    if not inspect.isfunction(operation):
        raise TypeError(f"progress() takes a method of the port, such as Log.add, not {operation!r:.60}")
    if within is not None and not (type(within) in (int, float) and 0 < within <= 1e6):
        raise ValueError(f"progress() requires 0 < within <= 1,000,000 seconds (got {within!r:.60})")
    deadline = f" within {within:g} s" if within else ""
    made = ProgressRule(
        f"{operation.__name__} succeeds{deadline} when all is healed", operation.__name__, within
    )
    _declarations("pa.progress").append(made)
    return made


def operation_name(port: type, operation: Callable[..., Any] | str) -> str:
    """The name of a port's method; ``TypeError`` if the port has no such operation."""
    name = operation if isinstance(operation, str) else getattr(operation, "__name__", repr(operation))
    if name not in (methods := schema_of(port).methods):
        raise TypeError(f"{port.__name__} has no operation {name!r:.60}; it has: {', '.join(methods)}")
    return name


def rules_of(job: type) -> list[RuleMethod | ProgressRule]:
    """A job's own and inherited rules.  A subclass replaces one with a rule for the same method, and removes
    a method's rule by setting the method to None."""
    found: dict[tuple[type, str], RuleMethod | ProgressRule] = {}
    for base in reversed(job.__mro__):
        own = vars(base).get(_DECLARED, ())
        keys = [(type(r), r.operation if isinstance(r, ProgressRule) else r.function.__name__) for r in own]
        _refuse_repeats([name for kind, name in keys if keys.count((kind, name)) > 1], job, "for the method")
        found.update(zip(keys, own))
    rules = []
    for (_, method), one in found.items():
        if isinstance(one, ProgressRule):
            if port := getattr(job, "port", None):
                operation_name(port, method)
        elif (present := getattr(job, method, one.function)) is None:
            continue
        elif present is not one.function:
            raise TypeError(f"{job.__name__}.{method} replaces the rule {one.name!r}; put @pa.rule above it")
        rules.append(one)
    _refuse_repeats([one.name for one in rules], job, "named")
    _refuse_undecorated(job, [one.function for one in rules if isinstance(one, RuleMethod)])
    return rules


def _refuse_repeats(names: list[str], job: type, how: str) -> None:
    for name in names:
        if names.count(name) > 1:
            raise TypeError(f"{job.__name__} has two rules {how} {name!r}")


def _refuse_undecorated(job: type, decorated: list[Callable[..., Any]]) -> None:
    """In a job without rules, ``expect`` may also be an ordinary parameter of a helper."""
    members = {name: value for base in reversed(job.__mro__) for name, value in vars(base).items()}
    for name, value in members.items():
        if inspect.isfunction(value) and value not in decorated and "expect" in value.__code__.co_varnames:
            parameters = _parameters(value)
            if "expect" in parameters and (decorated or _PARAMETERS.issuperset(parameters)):
                raise TypeError(
                    f'{job.__name__}.{name} takes expect, but is not a rule: add @pa.rule("…"), '
                    "or make a helper a function outside the class"
                )


def _parameters(method: Callable[..., Any]) -> tuple[str, ...]:
    return tuple(inspect.signature(method).parameters)[1:]


class _Declarations(list[RuleMethod | ProgressRule]):
    """The rules in the body of one class, which is a job or a mixin."""

    def __set_name__(self, owner: type, name: str) -> None:
        if issubclass(owner, Node | Architecture):
            raise TypeError(f"a rule belongs in a job, not in {owner.__name__}")


def _declarations(caller: str) -> _Declarations:
    """Those of the class whose body is running.  The finished class would not show a rule that a later
    method of the same name has replaced."""
    body = sys._getframe(2).f_locals
    if "__qualname__" not in body:
        raise TypeError(f"{caller} belongs directly in the body of a job's class; check its indentation")
    declared: _Declarations = body.setdefault(_DECLARED, _Declarations())
    return declared
