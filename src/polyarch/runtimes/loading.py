"""Names classes for other processes and for saved files, and loads users' files for their definitions."""

from __future__ import annotations

import contextlib
import functools
import importlib
import importlib.util
import os
import re
import sys
import sysconfig
import traceback
from collections.abc import Iterator, Mapping
from pathlib import Path
from types import ModuleType
from typing import Any, TypeVar

import msgspec

from polyarch.core import Architecture, Job, Node, Record
from polyarch.runtimes.saved_modules import present_module

T = TypeVar("T")


class ImportPath(Record):
    """The location of a class, and the keyword arguments for creating an instance.

    It may come from an untrusted file.  Therefore ``make`` imports nothing, and calls nothing but a class of
    the expected kind."""

    module: str
    name: str
    file: str
    """Its module's file, for a module that is not on the path, such as a script."""
    values: dict[str, Any]

    def __post_init__(self) -> None:
        """Translate the path that an earlier release wrote."""
        msgspec.structs.force_setattr(self, "module", present_module(self.module))

    @classmethod
    def of(cls, instance: Any, values: dict[str, Any]) -> ImportPath:
        """A class that was generated at run time cannot be imported.  Its ``generated_from`` names one that
        can, and the further arguments that make it equivalent."""
        kind, arguments = getattr(type(instance), "generated_from", (type(instance), values))
        return cls.to(kind, {**arguments, **values})

    @classmethod
    def to(cls, kind: type, values: dict[str, Any] | None = None) -> ImportPath:
        return cls(kind.__module__, kind.__qualname__, file_of(sys.modules[kind.__module__]), values or {})

    def loaded(self, kind: type[T]) -> type[T] | None:
        """The class, if its module is loaded and it is of this kind."""
        found: Any = self._module()
        for part in self.name.split("."):
            found = vars(found).get(part) if isinstance(found, ModuleType | type) else None
        return found if isinstance(found, type) and issubclass(found, kind) else None

    def make(self, kind: type[T]) -> T:
        """The instance; ``ValueError`` unless the class is loaded, and of this kind."""
        found = self.loaded(kind)
        if found is None:
            raise ValueError(f"{self.module}.{self.name} is not a loaded {kind.__name__}")
        return found(**self.values)

    def load(self) -> ImportPath:
        """Import its module, if necessary from its file.  Only for paths that this run has written."""
        if self._module() is None and self.module != "__main__":
            with contextlib.suppress(ModuleNotFoundError, Enough), only_loading():
                importlib.import_module(self.module)
        if self._module() is None:
            file = Path(self.file)
            if not file.exists() and (found := importlib.util.find_spec(self._loaded_as)) is not None:
                file = Path(found.origin or file)  # on another machine
            load_file(self._loaded_as, file)
        return self

    @property
    def _loaded_as(self) -> str:
        """A script is called ``__main__`` only in its own process."""
        script = file_of(sys.modules["__main__"])
        if self.module == "__main__" and self.file not in (script, Path(script).name):
            return Path(self.file).stem
        return self.module

    def _module(self) -> ModuleType | None:
        return sys.modules.get(self._loaded_as)


def file_of(module: ModuleType) -> str:
    """The file that defines a module; empty if there is none, as in a notebook."""
    file = getattr(module, "__file__", None) or ""
    return str(Path(file).absolute()) if file and not file.startswith("<") else ""


def users_line(error: BaseException | None) -> str:
    """``/home/ada/mine.py:12``: the innermost line of a user's code that led to an error, also in a fork;
    empty if there is none."""
    if error is None:
        return ""
    own = [place for place in _places(error) if is_users(place) and Path(place).is_absolute()]
    return users_line(error.__cause__) or (own[-1] if own else "")


def is_users(file: str) -> bool:
    """Whether a file belongs neither to Polyarch, nor to Python or an installed library.  A distribution that
    defines a node, a job or an architecture is the user's, wherever it is installed."""
    package = _installed_as(file)
    if package is None:
        return bool(file) and not file.startswith((*_OTHERS, "<frozen"))
    if package == "msgspec":  # asked for every record, whose base class it defines
        return False
    kinds: list[type] = [Architecture, Job, Node]
    for kind in kinds:  # which grows
        kinds += kind.__subclasses__()
    files = (getattr(sys.modules.get(name), "__file__", None) for name in {kind.__module__ for kind in kinds})
    own = {*filter(None, map(_installed_as, filter(None, files)))}
    return package in own or any(_distributions().get(one) == _distributions().get(package) for one in own)


@functools.lru_cache(4096)
def _installed_as(file: str) -> str | None:
    """The top-level package of an installed file, unless that is Polyarch."""
    found = re.search(r".*[/\\](?:site|dist)-packages[/\\]([^/\\.]+)", file)
    return found[1] if found and not file.startswith(_PACKAGE) else None


@functools.cache
def _distributions() -> Mapping[str, list[str]]:
    from importlib.metadata import packages_distributions  # it takes long, and is seldom needed

    return packages_distributions()


def our_line(error: BaseException) -> str:
    """``cli/main.py:12``: the innermost line of Polyarch that led to an error; empty if there is none."""
    ours = [place for place in _places(error) if place.startswith(_PACKAGE)]
    return ours[-1].removeprefix(_PACKAGE) if ours else ""


def _places(error: BaseException) -> list[str]:
    lines = [(frame.filename, frame.lineno) for frame in traceback.extract_tb(error.__traceback__)]
    lines += _NOTED.findall("\n".join(getattr(error, "__notes__", ())))
    return [f"{file}:{line}" for file, line in lines]


_NOTED = re.compile(r'(?:in a forked process, |File ")(.+?)(?::|", line )(\d+)')
_PACKAGE = f"{Path(__file__).parents[1]}{os.sep}"
_OTHERS = (_PACKAGE, f"{sysconfig.get_path('stdlib')}{os.sep}")


class Enough(BaseException):
    """Raised when a module that is only being loaded starts a run: by then it has made all necessary
    definitions."""


_loading: list[None] = []
"""Not empty while a module is loaded only for its definitions."""


@contextlib.contextmanager
def only_loading() -> Iterator[None]:
    """In this context ``runs_are_asked_for`` raises ``Enough``."""
    _loading.append(None)
    try:
        yield
    finally:
        _loading.pop()


def runs_are_asked_for() -> None:
    """Called by each function that starts a run, because scripts call these functions without a guard, and
    other processes load the scripts for their definitions."""
    if _loading:
        raise Enough


def load_file(name: str, file: Path, **attributes: Any) -> ModuleType:
    """Execute a Python file as a module of this name, until it starts a run.  ``attributes``: initial
    attributes of the module."""
    spec = importlib.util.spec_from_file_location(name, file)
    if spec is None or spec.loader is None:
        raise ImportError(f"{file} is not a Python file: its name must end in .py")
    module = importlib.util.module_from_spec(spec)
    vars(module).update(attributes)
    before, sys.modules[name] = sys.modules.get(name), module
    try:
        with contextlib.suppress(Enough), only_loading():
            spec.loader.exec_module(module)
    except BaseException:
        del sys.modules[name]
        raise
    if before is not None:
        _replaced.append(before)
    return module


_replaced: list[ModuleType] = []
"""Replaced modules, which are kept because their functions may still run."""
