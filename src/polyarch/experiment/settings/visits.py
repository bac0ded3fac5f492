"""Finds operations of a user's job that its port cannot perform, before they fail in a run."""

from __future__ import annotations

import contextlib
import difflib
import inspect
import itertools
from collections.abc import Sized

from polyarch.core import Failure, Job, Operation, Random
from polyarch.core.messages import schema_of
from polyarch.experiment.errors import BadUse
from polyarch.runtimes.hints import say

_VISITS = 200


def check_visits(job: Job) -> None:
    """``BadUse`` if one of its first visits has such an operation."""
    if type(job).__module__.startswith("polyarch."):
        return
    _check_rules(type(job))
    operations: list[Operation] = []
    with contextlib.suppress(Exception):  # the run tells where its own code has failed
        visits = itertools.islice(type(job)(**job.values).visits(Random(0)), _VISITS)
        operations = [one for visit in visits for one in visit if isinstance(one, Operation)]
    for operation in operations:
        methods, port = schema_of(job.port).methods, job.port.__name__
        made = f"{type(job).__name__}.visits makes the operation {operation.name!r}"
        if (method := methods.get(operation.name)) is None:
            raise BadUse(f"{made}, but its port {port} has only: {', '.join(methods)}")
        count = len(given) if isinstance(given := operation.arguments, Sized) else -1
        if not method.required() <= count <= len(method.parameters):
            how = "" if isinstance(given, tuple | list) else ", which are no tuple"
            raise BadUse(f"{made} with the arguments {given!r:.60}{how}; {port} has {method.signature()}")
    _check_names(job, operations)


def _check_rules(kind: type[Job]) -> None:
    """A job needs no ``check``, so a misspelled one would be taken for none."""
    if kind.check is Job.check and not kind.declared_rules:
        for name, method in inspect.getmembers(kind, inspect.isfunction):
            if name not in vars(Job) and difflib.get_close_matches(name.lower(), ["check"], 1, 0.75):
                raise BadUse(f"nothing calls {method.__qualname__}; name it check, or write it with @pa.rule")


def _check_names(job: Job, operations: list[Operation]) -> None:
    """A name that matches nothing would switch a rule off.  A rare operation may not be among these."""
    known = {one.kind or one.name for one in operations}
    for field in ("must_succeed", "may_block"):
        names, where = getattr(job, field), f"{type(job).__name__}.{field}"
        if not isinstance(names, set | frozenset | tuple | list) or not all(type(n) is str for n in names):
            raise BadUse(f"{where} must be a set of names, such as {{'put'}}, not {names!r:.60}")
        unused = schema_of(job.port).methods.keys() - {one.name for one in operations} if names else set()
        if operations and (unknown := {*names} - known - unused):
            raise BadUse(
                f"{where} names {min(unknown)!r}, but its operations are: {', '.join(sorted(known))}"
            )
    if codes := [repr(code) for code in job.expected_refusals if code not in Failure._by_code]:
        say(f"{type(job).__name__}.expected_refusals: no class of refusals has the code {min(codes):.60}")
