"""Finds a system's routes in its source code.  Nothing is executed or imported."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from polyarch.own_systems.description import WEB_SERVERS, Description, Service, front_of
from polyarch.own_systems.workload.guessing import express
from polyarch.own_systems.workload.guessing.bodies import Body, of_python, value_for
from polyarch.own_systems.workload.guessing.proxies import configuration, mounts_of, through
from polyarch.own_systems.workload.guessing.writes import ID, Write

_MOST = 12
_EFFECT = re.compile(
    r"delete|remove|logout|reset|create|add|update|clear|admin|static|crash|shutdown|callback"
)
_SKIPPED = {"node_modules", ".venv", "venv", "env", "tests", "test", "migrations", "dist", "build", ".git"}
_PARAMETER = re.compile(
    r"<(?:(?P<kind>\w+):)?(?P<flask>\w+)>|\{(?P<fast>\w+)(?::\w+)?\}|:(?P<express>\w+)(?:\([^)]*\))?"
)
_LOCATION = re.compile(r"\blocation\s+(?:=\s+)?(/[\w./-]*)\s*\{")


class _Route(NamedTuple):
    method: str
    """``DOCUMENT`` for the place of an OpenAPI document."""
    path: str
    body: Body = Body()


def guessed(description: Description, name: str = "") -> list[str]:
    """Requests without side effects that the system probably supports: the routes of the service that
    receives the users' requests, or of the one with this name, or of the services behind it; ``GET /`` if
    none is found."""
    found = [_concrete(route.path) for route in _offered(description, name) if route.method == "GET"]
    return [f"GET {path}" for path in dict.fromkeys(found) if path][:_MOST] or ["GET /"]


def guessed_writes(description: Description, name: str = "") -> list[Write]:
    """Like ``guessed``, for the requests that add something.  A name in a path is a new one each time."""
    found = []
    for method, route, body in _offered(description, name):
        path, question, query = route.partition("?")
        ids = tuple(_name(one) for one in _PARAMETER.finditer(path) if _is_id(one))
        path = _PARAMETER.sub(_new_value, path)
        write = Write(method, path + question + query.replace("{word}", "{unique}"), body, ids=ids)
        found += [write] if write.is_harmless and "*" not in path and write not in found else []
    return found


def lookups(description: Description, name: str = "") -> list[str]:
    """The paths that read one thing, with ``ID`` in place of its id or name."""
    paths = (route.path for route in _offered(description, name) if route.method == "GET")
    return [
        _PARAMETER.sub(ID, one)
        for one in paths
        if not has_effect(one) and "?" not in one and len(_PARAMETER.findall(one)) == 1
    ]


def documents_of(description: Description, name: str) -> list[str]:
    """The paths at which a service's source says that it has an OpenAPI document."""
    service = next(one for one in description.services if one.name == name)
    return [route.path for route in _routes(service) if route.method == "DOCUMENT"]


def has_effect(target: str) -> bool:
    """Whether a GET may change something, as far as its words tell."""
    return bool(_EFFECT.search(target.lower()))


def _offered(description: Description, name: str) -> list[_Route]:
    """The routes of a service; those behind a proxy as users ask for them."""
    front = next(s for s in description.services if s.name == (name or front_of(description)))
    if front.what not in WEB_SERVERS:
        return _routes(front)
    mounts, found = mounts_of(front, description), list[_Route]()
    for service in (s for s in description.services if not s.what and not s.completes):
        own = _routes(service)
        passed = [one._replace(path=path) for one in own if (path := through(mounts, service.name, one.path))]
        found += passed or own
    locations = [
        one
        for one in _LOCATION.findall(configuration(front))
        if not any(r.path.startswith(one) for r in found)
    ]
    return [*(_Route("GET", path) for path in ("/", *locations)), *found]


def _name(parameter: re.Match[str]) -> str:
    return parameter["flask"] or parameter["fast"] or parameter["express"]


def _new_value(parameter: re.Match[str]) -> str:
    return ID if _is_id(parameter) else "1" if value_for(_name(parameter)) == 1 else "{unique}"


def _is_id(parameter: re.Match[str]) -> bool:
    return parameter["kind"] == "int" or _name(parameter).lower().endswith(("id", "pk", "number"))


def _concrete(route: str) -> str:
    """A route with placeholders; empty if its parameters cannot be guessed, or if it changes something."""
    path, question, query = route.partition("?")
    if has_effect(route) or "*" in route or not all(map(_is_id, _PARAMETER.finditer(path))):
        return ""
    return _PARAMETER.sub(ID, path) + question + query


def _routes(service: Service) -> list[_Route]:
    """The routes in the order of the files in which they are found."""
    folder = service.here(service.folder)
    if service.what or not service.folder or not folder.is_dir():
        return []
    files = _files(service, folder)
    texts = {path: path.read_text(errors="replace") for path in files}
    trees = {path: _tree(text) for path, text in texts.items() if path.suffix == ".py"}
    mounts = {key: mount for path, tree in trees.items() for key, mount in _mounts(path, tree)}
    classes = {
        node.name: node for tree in trees.values() for node in tree.body if isinstance(node, ast.ClassDef)
    }
    routes = [route for path, tree in trees.items() for route in _python(path, tree, mounts, classes)]
    scripts = {path: text for path, text in texts.items() if path not in trees}
    return routes + [_Route(*one) for one in express.routes(scripts)]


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
            near = [file for _, file in express.imports(path, text)]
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


def _python(
    path: Path,
    tree: ast.Module,
    mounts: dict[tuple[str, str], tuple[str, bool]],
    classes: dict[str, ast.ClassDef],
) -> list[_Route]:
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
                    verbs = call.func.attr
                    if verbs in ("route", "api_route"):
                        verbs = ast.unparse(methods) if methods else "get"
                    owner = ast.unparse(call.func.value)
                    # A package may make the blueprint that its modules fill.
                    prefix = prefixes.get(owner, mounts.get((path.parent.name, owner), ("", False))[0])
                    whole = prefix + _typed(route, node) + _query(route, node, call.func.attr)
                    for verb in (
                        re.findall(r"\b(?:GET|POST|PUT)\b", verbs.upper()) if whole[:1] == "/" else ()
                    ):
                        routes.append(
                            _Route(verb, whole, Body() if verb == "GET" else of_python(node, classes))
                        )
        elif isinstance(node, ast.Call) and isinstance(node.func, ast.Attribute) and len(node.args) > 1:
            routes += _of_resource(node.func.attr, node.args, included, classes)
        elif isinstance(node, ast.Call) and (document := _keyword(node, "openapi_url")):
            routes.append(_Route("DOCUMENT", document))
        elif isinstance(node, ast.Call) and isinstance(node.func, ast.Name) and node.func.id == "path":
            route = _text(node.args[0]) if node.args else ""
            if len(node.args) > 1 and "include" not in ast.unparse(node.args[1]) and "admin" not in route:
                routes.append(_Route("GET", f"/{included}{route}"))
    return routes


def _of_resource(
    function: str, arguments: list[ast.expr], included: str, classes: dict[str, ast.ClassDef]
) -> Iterator[_Route]:
    """A resource of Flask-RESTful, or a view set of Django's REST framework."""
    if function == "register" and _text(arguments[0]) and "View" in ast.unparse(arguments[1]):
        path = f"/{included}{_text(arguments[0])}/"
        yield from (_Route("GET", path), _Route("POST", path), _Route("GET", f"{path}<pk>/"))
    elif function == "add_resource" and (resource := classes.get(ast.unparse(arguments[0]))):
        for method in (one for one in resource.body if isinstance(one, ast.FunctionDef)):
            for path in filter(None, map(_text, arguments[1:])):
                yield _Route(method.name.upper(), path, of_python(method, classes))


def _typed(route: str, function: ast.FunctionDef | ast.AsyncFunctionDef) -> str:
    """Add the parameter types that FastAPI declares in the signature."""
    for argument in function.args.args:
        if argument.annotation is not None and ast.unparse(argument.annotation) == "int":
            route = route.replace(f"{{{argument.arg}}}", f"<int:{argument.arg}>")
    return route


def _query(route: str, function: ast.FunctionDef | ast.AsyncFunctionDef, decorator: str) -> str:
    """The required query parameters of a FastAPI function."""
    if decorator == "route":
        return ""
    arguments = function.args.args
    needed = arguments[: len(arguments) - len(function.args.defaults)]
    kinds = {"int": "{1-100}", "str": "{word}", "float": "1.5", "bool": "true"}
    fields = [
        f"{argument.arg}={kinds[kind]}"
        for argument in needed
        if argument.annotation is not None
        and (kind := ast.unparse(argument.annotation)) in kinds
        and not any(argument.arg in one[1:] for one in _PARAMETER.findall(route))
    ]
    return "?" + "&".join(fields) if fields else ""


def _keyword(call: ast.Call, name: str) -> str:
    return next((_text(word.value) for word in call.keywords if word.arg == name), "")


def _text(node: ast.expr) -> str:
    return node.value if isinstance(node, ast.Constant) and isinstance(node.value, str) else ""
