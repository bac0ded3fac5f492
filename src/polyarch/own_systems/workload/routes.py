"""Finds a system's routes in its source code.  Nothing is executed or imported."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator
from pathlib import Path

from polyarch.own_systems.description import WEB_SERVERS, Description, Service, front_of

__all__ = ["guessed"]

_MOST = 12
_EFFECT = re.compile(
    r"delete|remove|logout|reset|create|add|update|clear|admin|static|crash|shutdown|callback"
)
_SKIPPED = {"node_modules", ".venv", "venv", "env", "tests", "test", "migrations", "dist", "build", ".git"}
_PARAMETER = re.compile(
    r"<(?:(?P<kind>\w+):)?(?P<flask>\w+)>|\{(?P<fast>\w+)(?::\w+)?\}|:(?P<express>\w+)(?:\([^)]*\))?"
)
_EXPRESS = re.compile(r"""\b(\w+)\.get\(\s*(['"`])(/[^'"`]*)\2\s*,""")
_MOUNTED = re.compile(
    r"""\.use\(\s*(['"`])(/[^'"`]*)\1\s*,\s*(?:require\(\s*['"`]([^'"`]+)['"`]\s*\)|(\w+))"""
)
_REQUIRED = re.compile(
    r"""(?:const|let|var|import)\s+(\w+)\s*(?:=\s*require\(|from)\s*['"`](\.[^'"`]+)['"`]"""
)
_LOCATION = re.compile(r"\blocation\s+(?:=\s+)?(/[\w./-]*)\s*\{")


def guessed(description: Description, name: str = "") -> list[str]:
    """Requests without side effects that the system probably supports: the routes of the service that
    receives the users' requests, or of the one with this name, or of the services behind it; ``GET /`` if
    none is found."""
    front = next(s for s in description.services if s.name == (name or front_of(description)))
    if front.what in WEB_SERVERS:
        locations = _LOCATION.findall(" ".join(word for command in front.prepare for word in command))
        routes = [path for path in locations if path != "/"]
        for service in description.services:
            if service.what not in WEB_SERVERS and not service.completes:
                routes += _routes(service, description)
    else:
        routes = _routes(front, description)
    found = [path for path in map(_concrete, routes) if path]
    if front.what in WEB_SERVERS or not found:
        found.insert(0, "/")
    return [f"GET {path}" for path in dict.fromkeys(found)][:_MOST]


def _concrete(route: str) -> str:
    """A route with placeholders; empty if its parameters cannot be guessed, or if it changes something."""
    if _EFFECT.search(route.lower()) or "*" in route:
        return ""
    known = True

    def value(found: re.Match[str]) -> str:
        nonlocal known
        name = found["flask"] or found["fast"] or found["express"]
        known = known and (found["kind"] == "int" or name.lower().endswith(("id", "pk", "number")))
        return "{1-100}"

    path, question, query = route.partition("?")
    path = _PARAMETER.sub(value, path)
    return path + question + query if known else ""


def _routes(service: Service, description: Description) -> list[str]:
    """The routes in the order of the files in which they are found."""
    folder = service.here(service.folder)
    if not service.folder or not folder.is_dir():
        return []
    files = _files(service, folder)
    texts = {path: path.read_text(errors="replace") for path in files}
    trees = {path: _tree(text) for path, text in texts.items() if path.suffix == ".py"}
    mounts = {key: mount for path, tree in trees.items() for key, mount in _mounts(path, tree)}
    routes: list[str] = []
    for path, text in texts.items():
        routes += _python(path, trees[path], mounts) if path in trees else _javascript(path, text)
    return routes


def _module(path: Path) -> str:
    """The name by which a file is imported; for Django's ``urls.py`` that of its application."""
    return path.parent.name if path.stem in ("__init__", "urls") else path.stem


def _mounts(path: Path, tree: ast.Module) -> Iterator[tuple[tuple[str, str], tuple[str, bool]]]:
    """Where a file mounts blueprints, routers and lists of URLs.  By module and variable: the prefix, and
    whether it replaces their own."""
    origins = {
        alias.asname or alias.name: ((node.module or "").rpartition(".")[2], alias.name)
        for node in ast.walk(tree)
        if isinstance(node, ast.ImportFrom)
        for alias in node.names
    }
    for call in (node for node in ast.walk(tree) if isinstance(node, ast.Call) and node.args):
        function, first = ast.unparse(call.func).rpartition(".")[2], ast.unparse(call.args[0])
        if function in ("register_blueprint", "include_router"):
            module, _, name = first.rpartition(".")
            key = (module.rpartition(".")[2], name) if module else origins.get(name, (_module(path), name))
            if prefix := _keyword(call, "url_prefix") or _keyword(call, "prefix"):
                yield key, (prefix.rstrip("/"), function == "register_blueprint")
        elif function == "path" and isinstance(inner := call.args[-1], ast.Call) and inner.args:
            application = _text(inner.args[0]).removesuffix(".urls").rpartition(".")[2]
            yield (application, "urlpatterns"), (_text(call.args[0]), True)


def _files(service: Service, folder: Path) -> list[Path]:
    """The file in the command and the files that it imports; without such a file, all files in the folder."""
    for word in " ".join(service.command).replace('"', " ").split():
        names = (word, f"{word.partition(':')[0].replace('.', '/')}.py")
        start = next((folder / name for name in names if (folder / name).is_file()), None)
        if start and start.suffix in (".py", ".js", ".mjs", ".ts") and start.name != "manage.py":
            return _imported(start, folder)
    found = [path for path in sorted(folder.rglob("*")) if path.suffix in (".py", ".js", ".mjs", ".ts")]
    return [path for path in found if not _SKIPPED & {*path.relative_to(folder).parts}][:200]


def _imported(start: Path, folder: Path) -> list[Path]:
    found = {start: None}
    waiting = [start]
    while waiting:
        path = waiting.pop(0)
        text = path.read_text(errors="replace")
        if path.suffix == ".py":
            names = [name.replace(".", "/") for name in _python_imports(text)]
            near = [
                base / f"{name}{end}"
                for name in names
                for base in (folder, path.parent)
                for end in (".py", "/__init__.py")
            ]
        else:
            near = [
                path.parent / f"{name}{end}"
                for _, name in _REQUIRED.findall(text)
                for end in ("", ".js", "/index.js")
            ]
        for other in near:
            if other.is_file() and other not in found:
                found[other] = None
                waiting.append(other)
    return list(found)


def _python_imports(text: str) -> Iterator[str]:
    for node in ast.walk(_tree(text)):
        if isinstance(node, ast.Import):
            yield from (alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            yield node.module or ""
            yield from (f"{node.module}.{alias.name}" if node.module else alias.name for alias in node.names)


def _tree(text: str) -> ast.Module:
    try:
        return ast.parse(text)
    except (SyntaxError, ValueError, RecursionError):
        return ast.Module(body=[], type_ignores=[])


def _python(path: Path, tree: ast.Module, mounts: dict[tuple[str, str], tuple[str, bool]]) -> list[str]:
    """The decorators of Flask and FastAPI, and Django's ``path(…)``."""
    prefixes = {}
    for node in ast.walk(tree):
        if (
            isinstance(node, ast.Assign)
            and isinstance(node.value, ast.Call)
            and isinstance(node.targets[0], ast.Name)
        ):
            prefix = _keyword(node.value, "prefix") or _keyword(node.value, "url_prefix")
            name = node.targets[0].id
            outer, replaces = mounts.get((_module(path), name), ("", False))
            prefixes[name] = outer if replaces else outer + prefix
    included, _ = mounts.get((_module(path), "urlpatterns"), ("", True))
    routes = []
    for node in ast.walk(tree):
        if isinstance(node, (ast.FunctionDef, ast.AsyncFunctionDef)):
            for call in node.decorator_list:
                if isinstance(call, ast.Call) and isinstance(call.func, ast.Attribute):
                    route = _text(call.args[0]) if call.args else ""
                    methods = next((k.value for k in call.keywords if k.arg == "methods"), None)
                    gets = call.func.attr == "get" or (
                        call.func.attr == "route" and (methods is None or "GET" in ast.unparse(methods))
                    )
                    if gets and route.startswith("/"):
                        owner = ast.unparse(call.func.value)
                        routes.append(
                            prefixes.get(owner, "")
                            + _typed(route, node)
                            + _query(route, node, call.func.attr)
                        )
        elif isinstance(node, ast.Call) and isinstance(node.func, ast.Name) and node.func.id == "path":
            route = _text(node.args[0]) if node.args else ""
            if len(node.args) > 1 and "include" not in ast.unparse(node.args[1]) and "admin" not in route:
                routes.append(f"/{included}{route}")
    return routes


def _typed(route: str, function: ast.FunctionDef | ast.AsyncFunctionDef) -> str:
    """Add the parameter types that FastAPI declares in the signature."""
    for argument in function.args.args:
        if argument.annotation is not None and ast.unparse(argument.annotation) == "int":
            route = route.replace(f"{{{argument.arg}}}", f"<int:{argument.arg}>")
    return route


def _query(route: str, function: ast.FunctionDef | ast.AsyncFunctionDef, decorator: str) -> str:
    """The required query parameters of a FastAPI function."""
    if decorator != "get":
        return ""
    arguments = function.args.args
    needed = arguments[: len(arguments) - len(function.args.defaults)]
    kinds = {"int": "{1-100}", "str": "{word}", "float": "1.5", "bool": "true"}
    fields = [
        f"{argument.arg}={kinds[kind]}"
        for argument in needed
        if argument.annotation is not None
        and (kind := ast.unparse(argument.annotation)) in kinds
        and f"{{{argument.arg}" not in route
    ]
    return "?" + "&".join(fields) if fields else ""


def _keyword(call: ast.Call, name: str) -> str:
    return next((_text(word.value) for word in call.keywords if word.arg == name), "")


def _text(node: ast.expr) -> str:
    return node.value if isinstance(node, ast.Constant) and isinstance(node.value, str) else ""


def _javascript(path: Path, text: str) -> list[str]:
    """The routes of Express and similar frameworks; a router's prefix is that at which another file mounts
    it."""
    prefix = ""
    for other in path.parent.parent.glob("*.js"), path.parent.glob("*.js"):
        for file in other:
            if file != path:
                mounted = file.read_text(errors="replace")
                names = dict(_REQUIRED.findall(mounted))
                for _, route, direct, name in _MOUNTED.findall(mounted):
                    source = direct or names.get(name, "")
                    if source and (file.parent / source).with_suffix("") == path.with_suffix(""):
                        prefix = route
    return [
        prefix + route if route != "/" or not prefix else prefix for _, _, route in _EXPRESS.findall(text)
    ]
