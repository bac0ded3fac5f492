"""The final audit of a run, and how it waits until replicas have converged (``Job.converged``)."""

from __future__ import annotations

import contextlib
import dataclasses
from collections.abc import Callable, Iterator, Sequence
from typing import Any

import msgspec

from polyarch.core.env import Env
from polyarch.core.errors import MalformedRule
from polyarch.core.messages import schema_of
from polyarch.core.node import Node
from polyarch.core.system import Architecture, System, Verdict
from polyarch.core.tasks import gather, running_task

CONVERGE = "replicas converge"
"""The verdict that ``Job.converged`` adds."""
_POLLS = 4  # reads of each replica in the time for which the values must be stable
_SHOWN = 3  # different values in the verdict
_LONG = 60  # characters of each
_ABSENT = "nothing"


@dataclasses.dataclass
class _Audit:
    auditor: Node
    architecture: Architecture
    verdicts: list[Verdict]


_running: dict[Env, _Audit] = {}


@contextlib.contextmanager
def auditing(auditor: Node, architecture: Architecture) -> Iterator[list[Verdict]]:
    """Let the tasks of ``auditor`` call ``converged``, and collect its verdicts."""
    audit = _running[auditor._env] = _Audit(auditor, architecture, [])
    try:
        yield audit.verdicts
    finally:
        _running.pop(auditor._env, None)


async def converged(
    read: Callable[..., Any], arguments: Sequence[Any], stable_for: float, within: float
) -> Any:
    """See ``Job.converged``.  Equal values are not enough: three counters that have each seen one add agree,
    although none has heard from the others."""
    audit = _running.get((await running_task()).env)
    if audit is None:
        raise RuntimeError("converged() can only be awaited in a job's audit or rules")
    if not 0 < stable_for <= within:
        raise MalformedRule(f"converged() requires 0 < stable_for <= within (got {stable_for} and {within})")
    x, replicas = audit.auditor, _replicas(audit.architecture, read)
    calls = [getattr(x.at(address, kind), read.__name__) for address, kind in replicas.items()]
    within *= max(1.0, getattr(x, "patience", 1.0))
    deadline, since, before = x.now + within, x.now, None
    while True:
        values = await gather(*(call(*arguments) for call in calls))
        if values != before:
            since, before = x.now, values
        equal = all(value == values[0] for value in values)
        stable = x.now - since >= stable_for
        if (equal and stable) or x.now >= deadline + (stable_for if equal else 0):
            break
        await x.sleep(stable_for / _POLLS)
    asked = f"{read.__name__}({', '.join(map(repr, arguments))})"
    if not equal:
        found = f"{asked} still differs after {within:g} s: {_differences(list(replicas), values)}"
    elif not stable:
        found = f"{asked} still changes after {within:g} s"
    else:
        found = f"{asked} = {_short(values[0])} on all {len(values)} replicas"
    if not any(verdict.holds is False for verdict in audit.verdicts):  # one verdict for all calls
        audit.verdicts[:] = [Verdict(CONVERGE, equal and stable, found)]
    return values[0]


def _replicas(architecture: Architecture, read: Callable[..., Any]) -> dict[str, type[Node]]:
    """The addresses and classes of the nodes that have or inherit a method."""
    name, system = getattr(read, "__name__", ""), System()
    architecture.build(system)
    found = {
        address: type(node)
        for role in system.roles.values()
        for node in role.nodes
        if not role.pooled and any(vars(base).get(name) is read for base in type(node).__mro__)
        for address in system.addresses(node)
    }
    methods = [schema_of(kind).methods.get(name) for kind in dict.fromkeys(found.values())]
    if not methods or any(method is None or method.is_oneway for method in methods):
        given = getattr(read, "__qualname__", repr(read))
        if any(vars(base).get(name) is read for base in type(system.client).__mro__) and not methods:
            raise MalformedRule(f"converged() asks the nodes of roles, but {given} belongs to the clients")
        raise MalformedRule(
            f"converged() takes an @rpc method of the replicas' class, such as Replica.read, not {given}"
        )
    return found


def _differences(addresses: Sequence[str], values: Sequence[Any]) -> str:
    """``2 on replica-0, 1 on replica-2``: the first replica with each value."""
    firsts = [at for at, value in enumerate(values) if values.index(value) == at] or [0]
    shown = [f"{_short(values[at])} on {addresses[at]}" for at in firsts[:_SHOWN]]
    text = ", ".join([*shown, *["…"] * (len(firsts) > _SHOWN)])
    if len(firsts) > 1 and any(len(repr(values[at])) > _LONG for at in firsts[:2]):
        where, one, other = _first_difference(values[firsts[0]], values[firsts[1]])
        text += f"; a difference{where and f' at {where}'}: {one} against {other}"
    return text


def _first_difference(one: Any, other: Any) -> tuple[str, str, str]:
    """A path such as ``['cart'][2]``, and what each of two unequal values has there."""
    if isinstance(one, set | frozenset) and isinstance(other, set | frozenset):
        first = min(one ^ other, key=repr)
        return "", _short(first) if first in one else _ABSENT, _short(first) if first in other else _ABSENT
    if isinstance(one, str) and isinstance(other, str) and max(len(one), len(other)) > _LONG - 2:
        at = next((at for at, (a, b) in enumerate(zip(one, other)) if a != b), min(len(one), len(other)))
        return f"[{at}:]" * bool(at), _short(one[at:]), _short(other[at:])
    ours, theirs = _parts(one), _parts(other)
    for step in {**ours, **theirs} if type(one) is type(other) else ():
        if step not in ours or step not in theirs:
            left, right = (_short(parts[step]) if step in parts else _ABSENT for parts in (ours, theirs))
            return step, left, right
        if ours[step] != theirs[step]:
            where, left, right = _first_difference(ours[step], theirs[step])
            return step + where, left, right
    return "", _short(one), _short(other)


def _parts(value: Any) -> dict[str, Any]:
    if isinstance(value, msgspec.Struct):
        return {f".{name}": part for name, part in msgspec.structs.asdict(value).items()}
    if isinstance(value, dict | list | tuple):
        pairs = value.items() if isinstance(value, dict) else enumerate(value)
        return {f"[{key!r}]": part for key, part in pairs}
    return {}


def _short(value: Any, most: int = _LONG) -> str:
    text = repr(value)
    return text if len(text) <= most else text[: most - 1] + "…"
