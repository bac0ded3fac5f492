"""Examines a user's own file before it is executed.

``polyarch run ./app.py`` must not start a web application only to find that it defines no architecture.  So
its syntax tree is searched for a class that may derive from the required one.  Only Polyarch's own modules
are imported for that.
"""

from __future__ import annotations

import ast
import functools
import pkgutil
import sys
from importlib.machinery import PathFinder
from pathlib import Path

from polyarch.core.forgotten import statements


def may_define(file: Path, kinds: tuple[type, ...]) -> bool:
    """Whether a class in this file may derive from one of ``kinds``.  True if only Python itself can report
    the problem (a syntax error, a base class from a module that is not installed)."""
    search = _Search(kinds)
    names = search.names(file)
    return names is None or any(search.derives(file, name) for name in names.bases)


def imports_a_neighbour(file: Path) -> bool:
    """Whether a file imports a module from its own folder, even in a method or in a ``try``."""
    nodes = [*ast.walk(ast.parse(file.read_bytes()))]
    names = {alias.name for node in nodes if isinstance(node, ast.Import) for alias in node.names}
    names |= {node.module or "" for node in nodes if isinstance(node, ast.ImportFrom) and not node.level}
    tops = {name.partition(".")[0] for name in names} - sys.stdlib_module_names - sys.modules.keys()
    return any(PathFinder.find_spec(top, [str(file.parent)]) for top in tops)


class _Names:
    """The classes and imports of a module."""

    def __init__(self, tree: ast.Module) -> None:
        self.bases: dict[str, list[str]] = {}
        """Names among the bases of each class."""
        self.origins: dict[str, str] = {}
        """The source of each imported name: ``package.module.Name``, with leading dots if relative."""
        self.stars: list[str] = []
        self.assigned: set[str] = set()
        for node in statements(tree):
            if isinstance(node, ast.Assign):
                parts = [part for target in node.targets for part in ast.walk(target)]
                self.assigned |= {part.id for part in parts if isinstance(part, ast.Name)}
            elif isinstance(node, ast.ClassDef):
                parts = [part for base in node.bases for part in ast.walk(base)]
                self.bases[node.name] = [
                    ast.unparse(part) for part in parts if isinstance(part, ast.Name | ast.Attribute)
                ]
            elif isinstance(node, ast.Import):
                for alias in node.names:
                    self.origins[alias.asname or alias.name.partition(".")[0]] = (
                        alias.name if alias.asname else alias.name.partition(".")[0]
                    )
            elif isinstance(node, ast.ImportFrom):
                module = "." * node.level + (f"{node.module}." if node.module else "")
                for alias in node.names:
                    if alias.name == "*":
                        self.stars.append(module)
                    else:
                        self.origins[alias.asname or alias.name] = module + alias.name


@functools.lru_cache(maxsize=16)
def _names_in(source: bytes) -> _Names:
    return _Names(ast.parse(source))


class _Search:
    """Follows base classes from file to file."""

    def __init__(self, kinds: tuple[type, ...]) -> None:
        self.kinds = kinds
        self._names: dict[Path, _Names | None] = {}
        self._asked: set[tuple[Path, str]] = set()

    def names(self, file: Path) -> _Names | None:
        """The names in a file; None if it is not valid Python."""
        if file not in self._names:
            try:
                self._names[file] = _names_in(file.read_bytes())
            except SyntaxError, ValueError, RecursionError:
                self._names[file] = None
        return self._names[file]

    def derives(self, file: Path, name: str) -> bool:
        """Whether a name in a file may refer to a class that derives from the required one."""
        names = self.names(file)
        if names is None or (file, name) in self._asked:
            return False
        self._asked.add((file, name))
        if name in names.bases:
            return any(self.derives(file, base) for base in names.bases[name])
        first, dot, rest = name.partition(".")
        if first in names.origins:
            return self._imported(file, names.origins[first] + dot + rest)
        if first in names.assigned:  # it could be anything, but a web application has no use for Polyarch
            return any(origin.partition(".")[0] == "polyarch" for origin in names.origins.values())
        return any(self._imported(file, module + name) for module in names.stars)

    def _imported(self, file: Path, place: str) -> bool:
        """The same for a name in another module."""
        if place.startswith("polyarch."):
            try:
                found = pkgutil.resolve_name(place)
            except ImportError, AttributeError:
                return True  # Python will report the line
            return isinstance(found, type) and issubclass(found, self.kinds)
        parts = place.lstrip(".").split(".")
        if parts[0] in sys.stdlib_module_names:
            return False
        level = len(place) - len(place.lstrip("."))
        folders = [str(file.parents[level - 1])] if level else [str(file.parent), *sys.path]
        for i in range(1, len(parts)):
            spec = PathFinder.find_spec(parts[i - 1], folders)
            if spec is None:
                return i == 1  # Python will report that it is not installed
            if spec.submodule_search_locations is None or i == len(parts) - 1:
                source = spec.origin if spec.origin and spec.origin.endswith(".py") else None
                return source is not None and self.derives(Path(source), ".".join(parts[i:]))
            folders = list(spec.submodule_search_locations)
        return False
