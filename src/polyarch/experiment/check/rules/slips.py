"""Finds slips in the source of a user's job or architecture that Python accepts, and that disarm a rule.

A rule that looks for the outcome ``"success"`` finds no operation, and so holds whatever happens.
"""

from __future__ import annotations

import ast
import contextlib
import inspect
import itertools
import sys
from collections.abc import Collection, Iterator
from pathlib import Path
from typing import get_args

from polyarch.core import Job, Random
from polyarch.core.awaited import awaited_lines
from polyarch.core.system import Outcome
from polyarch.experiment.check.diagnostics.own_code import is_own_class, own_nodes
from polyarch.experiment.check.rules.misnamed import RULES, Misnamed
from polyarch.experiment.check.simulated.schedule import Setting
from polyarch.experiment.check.simulated.subjects import name_of

_OUTCOMES = ("ok", "fail", "info", "failed", "unknown")
_OF_OPERATIONS = {"arguments", "ok", "outcome"}
_VISITS = 5000  # that show the names of the operations
_Function = ast.FunctionDef | ast.AsyncFunctionDef
_Slips = Iterator[tuple[ast.expr | ast.stmt, str, str]]
"""For each: where it is, what is not used, and what was probably meant."""


def slips(setting: Setting, performed: Collection[str], judged: Collection[str]) -> Iterator[Misnamed]:
    """``performed`` and ``judged``: the names of the operations and of the verdicts in all schedules."""
    job = setting.job
    kinds = [*filter(is_own_class, (*type(job).__mro__, *type(setting.architecture).__mro__))]
    modules = _modules([*kinds, *map(type, own_nodes(setting.system))])
    words = {word for _, module in modules.values() for word in _words(module)}
    for kind in (kind for kind in kinds if kind.__module__ in modules):
        source, module = modules[kind.__module__]
        trees = [
            one for one in ast.walk(module) if isinstance(one, ast.ClassDef) and one.name == kind.__name__
        ]
        for tree in trees if len(trees) == 1 else ():
            found = [*_replaced(tree), *_indented(tree)]
            combines = any(getattr(one, "attr", "") in ("holds", "broken") for one in ast.walk(module))
            for function in _functions(tree, module) if issubclass(kind, Job) else ():
                overridden = vars(kind).get(function.name) is not inspect.getattr_static(
                    job, function.name, None
                )
                found += _dropped(function, () if overridden or combines else judged)
                found += _unawaited(function, kind, source)
                found += _never_equal(function, words, job, performed)
            file = Path(inspect.getfile(kind)).name
            yield from (Misnamed(f"{what} ({file}:{node.lineno})", meant) for node, what, meant in found)


def _modules(kinds: list[type]) -> dict[str, tuple[str, ast.Module]]:
    """The source and the tree of their modules by name, unless these have no file, or no longer compile."""
    found = {}
    for name in dict.fromkeys(kind.__module__ for kind in kinds):
        with contextlib.suppress(KeyError, OSError, TypeError, SyntaxError):
            source = inspect.getsource(sys.modules[name])
            found[name] = source, ast.parse(source)
    return found


def _functions(tree: ast.ClassDef, module: ast.Module) -> list[_Function]:
    """The methods of a class, and the functions of its module that they mention."""
    used = {one.id for one in ast.walk(tree) if isinstance(one, ast.Name)}
    outside = [one for one in module.body if isinstance(one, _Function) and one.name in used]
    return [one for one in tree.body if isinstance(one, _Function)] + outside


def _replaced(tree: ast.ClassDef) -> _Slips:
    """A second method of the same name replaces the first."""
    hooks = [one for one in tree.body if isinstance(one, _Function) and one.name in RULES]
    for first, second in itertools.combinations(hooks, 2):
        if first.name == second.name and not first.decorator_list:
            yield first, f"the first {tree.name}.{first.name}", "to join the two"


def _indented(tree: ast.ClassDef) -> _Slips:
    """A hook after the ``return`` of another method, which leaves no trace in compiled code."""
    for method in (one for one in tree.body if isinstance(one, _Function)):
        for one in itertools.dropwhile(lambda one: not isinstance(one, ast.Return), method.body):
            if isinstance(one, _Function) and one.name in RULES:
                yield one, f"{tree.name}.{method.name}.{one.name}", f"{RULES[one.name].__name__}.{one.name}"


def _dropped(function: _Function, judged: Collection[str]) -> _Slips:
    """Results that it discards, and verdicts that it always makes but that were never judged.  Others may be
    made only for a violation."""
    for one in ast.walk(function):
        match one:
            case ast.Expr(ast.Call(ast.Attribute(ast.Call(ast.Name("super")), "check"))):
                yield one, "the result of super().check", "to return it"
            case ast.Expr(call) if _is_verdict(call):
                yield one, "a Verdict", "to return it"
    for one in _always(function) if judged else ():
        match one:
            case ast.Call(_, [ast.Constant(name), holds, *_]) if _is_verdict(one):
                if name not in judged and not isinstance(holds, ast.Constant):
                    yield one, f"the Verdict {name!r}", "to return it"


def _is_verdict(node: ast.AST) -> bool:
    return isinstance(node, ast.Call) and ast.unparse(node.func).rpartition(".")[2] == "Verdict"


def _always(function: _Function) -> Iterator[ast.AST]:
    """Its parts that no condition guards, apart from discarded verdicts and values that a condition may
    select."""
    statements = []
    for one in function.body:
        if not (hasattr(one, "body") or isinstance(one, ast.Match)):
            statements += [] if isinstance(one, ast.Expr) and _is_verdict(one.value) else [one]
        elif not isinstance(one, _Function) and any(isinstance(part, ast.Return) for part in ast.walk(one)):
            break
    guarded = {*ast.walk(function)} - {part for one in statements for part in _unguarded(one)}
    selected = {one.id for one in guarded if isinstance(one, ast.Name)}
    for one in statements:
        holders = one.targets if isinstance(one, ast.Assign) else [getattr(one, "target", one)]
        if selected.isdisjoint(map(ast.unparse, holders)):
            yield from _unguarded(one)


def _unguarded(node: ast.AST) -> Iterator[ast.AST]:
    yield node
    if not isinstance(node, ast.IfExp | ast.ListComp | ast.GeneratorExp | ast.Lambda | ast.Subscript):
        for child in ast.iter_child_nodes(node):
            yield from _unguarded(child)


def _unawaited(function: _Function, kind: type, source: str) -> _Slips:
    """Calls of the job's own coroutines."""
    for one in ast.walk(function):
        match one:
            case ast.Call(ast.Attribute(ast.Name("self"), name) as called):
                helper = getattr(kind, name, None)
            case ast.Call(ast.Name(name) as called):
                helper = vars(sys.modules[kind.__module__]).get(name)
            case _:
                continue
        own = inspect.iscoroutinefunction(helper) and helper.__module__ == kind.__module__
        if own and (called.end_lineno, name) not in awaited_lines(source):
            yield one, f"the result of {name}", "to await it"


def _never_equal(function: _Function, words: set[object], job: Job, performed: Collection[str]) -> _Slips:
    """``words``: those that the user's own records may have, or operations with other parameters."""
    for field, texts in _compared(function):
        if field == "outcome":
            for text in (
                text for text in texts if text.value not in {*_OUTCOMES, *get_args(Outcome), *words}
            ):
                yield text, f"the outcome {text.value!r}", "'ok', 'failed' or 'unknown'"
        elif field == "name" and texts and not any(text.value in performed for text in texts):
            made = [one for visit in itertools.islice(job.visits(Random(0)), _VISITS) for one in visit]
            names = {*performed, *map(name_of, made)}
            possible = {*words, *dir(job.port)} - {one.name for one in made}  # histories have their kinds
            if (names | possible).isdisjoint(text.value for text in texts):
                yield texts[0], f"the operation {texts[0].value!r}", " or ".join(map(repr, sorted(names)))


def _compared(function: _Function) -> Iterator[tuple[str, list[ast.Constant]]]:
    """The texts that it compares with a field of what seems to be an operation."""
    nodes = list(ast.walk(function))
    operations = {
        ast.unparse(one.value)
        for one in nodes
        if isinstance(one, ast.Attribute) and one.attr in _OF_OPERATIONS
    }
    loops = (one for one in nodes if isinstance(one, ast.For | ast.comprehension))
    operations |= {ast.unparse(one.target) for one in loops if ast.unparse(one.iter) == "history"}
    for field, others in (pair for one in nodes for pair in _pairs(one)):
        match field:
            case ast.Attribute(ast.Name(variable), name) if variable in operations:
                yield (
                    name,
                    [one for one in others if isinstance(one, ast.Constant) and type(one.value) is str],
                )


def _pairs(node: ast.AST) -> Iterator[tuple[ast.expr, list[ast.expr]]]:
    """What a node compares, and with what."""
    match node:
        case ast.Compare(ast.Tuple(some), [ast.Eq() | ast.NotEq()], [ast.Tuple(others)]):
            yield from ((one, [other]) for one, other in zip(some, others))
        case ast.Compare(one, [ast.Eq() | ast.NotEq()], [other]):
            yield from ((one, [other]), (other, [one]))
        case ast.Compare(one, [_], [ast.Tuple(others) | ast.List(others) | ast.Set(others)]):
            yield one, others
        case ast.Match(one, cases):
            yield from (
                (one, [case.pattern.value]) for case in cases if isinstance(case.pattern, ast.MatchValue)
            )


def _words(module: ast.Module) -> set[object]:
    """Its constants outside comparisons."""
    nodes = list(ast.walk(module))
    tests = (one for one in nodes if isinstance(one, ast.Compare | ast.MatchValue))
    compared = {part for one in tests for part in ast.walk(one)}
    return {one.value for one in nodes if isinstance(one, ast.Constant) and one not in compared}
