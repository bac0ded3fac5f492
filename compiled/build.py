"""Compiles the simulator's hot path: the same Python files, with the types that ``*.pxd`` and LOCALS add.

Modules that need each other's types become one extension module, a *unit*.  ``polyarch.compiled`` says which
they are, and lets Python import them in place of the files.
"""

from __future__ import annotations

import argparse
import ast
import importlib.util
import os
import re
import shlex
import shutil
import subprocess
import sys
import sysconfig
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from polyarch.compiled import SOURCE, SUFFIX, UNITS, is_current, stamp

HERE = Path(__file__).parent

LOCALS = {
    "Links.delay": "delay=int arrival=int last=int",
    "Links._arrival": "wait=int",
    "PlainEnv.call": "target=SimEnv deadline=int token=int",
    "PlainEnv.send": "target=SimEnv reference=Reference method=Method",
    "PlainEnv.give": "back=SimEnv arrival=int",
    "LinkEnv.call": "target=SimEnv token=int deadline=int depth=int operation=int size=int time=int "
    "arrivals=tuple",
    "LinkEnv.send": "target=SimEnv reference=Reference method=Method depth=int operation=int size=int "
    "time=int arrivals=tuple",
    "LinkEnv.give": "back=SimEnv operation=int size=int time=int arrivals=tuple",
    "SimEnv.peek": "env=SimEnv method=Method own=Method at=int",
    "SimEnv.answer": "method=Method",
    "SimEnv._settle": "bucket=dict",
    "unsynced": "env=SimEnv",
    "Kernel.add_process": "process=SimProcess",
    "Kernel._started": "task=Task env=SimEnv",
    "Kernel.boot": "process=SimProcess env=SimEnv task=Task",
    "Until.suspend": "task=Task kernel=Nodes",
    "Kernel.crash": "process=SimProcess env=SimEnv fresh=SimEnv task=Task",
    "Links.travel": "loss=cython.double duplicate=cython.double reorder=cython.double extra=int arrival=int",
    "Links.carry": "sent=int",
    "Nodes.guard": "bucket=dict",
    "Host.occupy": "end=int",
    "SimEnv.sleep": "seconds=cython.double delay=int",
    "SimEnv.start_timer": "delay=int",
    "Env.spawn": "task=Task",
    "Future._resume": "task=Task",
    "settle": "me=Task child=Task",
    "_children": "me=Task",
    "first": "me=Task child=Task quorum=_Quorum",
    "_Quorum.count": "child=Task",
    "Nodes.same_message": "own=Method",
    "SimDisk._write": "env=SimEnv",
    "SimEnv.now": "clock=Spec",
    "apply": "state=dict",
    "on_deadline": "event=tuple caller=Task method=Method",
    "on_timer": "event=tuple env=SimEnv timer=Timer",
    "on_wake": "event=tuple env=SimEnv task=Task",
    "on_function": "event=tuple env=SimEnv",
    "on_arrival": "event=tuple env=SimEnv caller=Task turn=int deadline=int",
    "on_request": "event=tuple caller=Task token=int env=SimEnv method=Method deadline=int depth=int "
    "task=Task kernel=Nodes trace=Trace",
    "on_deep_answer": "event=tuple caller=Task",
    "on_answer": "event=tuple caller=Task token=int env=SimEnv kernel=Nodes trace=Trace",
    "on_failure": "event=tuple caller=Task token=int env=SimEnv trace=Trace",
    "on_oneway_arrival": "event=tuple env=SimEnv",
    "on_oneway": "event=tuple env=SimEnv method=Method operation=int depth=int kernel=Nodes trace=Trace",
}
"""Types of variables that do not follow from the types of attributes; ``int``: 64 bits."""


FAST = re.findall(r"^(?:cdef class|def|cpdef \w+) (\w+)", (HERE / "_fast.pyx").read_text(), re.M)
"""What is written in C: it takes the place of the Python classes and functions of these names."""

FROM_C = ("cos", "log", "sqrt")
"""Functions of ``math`` that are called directly in C's library, as Python itself calls them."""

SUBSCRIPTABLE = """
@classmethod
def __class_getitem__(cls, item):
    from types import GenericAlias
    return GenericAlias(cls, item)
"""


class Typed(ast.NodeTransformer):
    """A module as a part of its unit, without what an extension type cannot have."""

    def __init__(self, types: set[str], unit: tuple[str, ...]) -> None:
        self.types = types
        self.unit = unit
        self.within = ""

    def visit_ImportFrom(self, node: ast.ImportFrom) -> ast.AST | None:
        if node.module == "__future__" or (node.module or "").removeprefix("polyarch.") in self.unit:
            return None
        node.names = [name for name in node.names if name.name not in (*self.types, *FROM_C)]
        return node if node.names else None

    def visit_Try(self, node: ast.Try) -> ast.AST | list[ast.stmt]:
        """``step`` tells whether a coroutine has ended, which costs less than a StopIteration."""
        self.generic_visit(node)
        ran, sent = node.body[-1], None
        caught = [ast.unparse(handler.type) for handler in node.handlers if handler.type]
        if caught[:1] == ["StopIteration"] and isinstance(ran, ast.Assign):
            sent = re.fullmatch(r"(.+)\.send\((.+)\)", ast.unparse(ran.value))
        if sent is None:
            return node
        result = ast.unparse(ran.targets[0])
        ran.value = expression(f"step({sent[1]}, {sent[2]}, cython.address(ended))")
        end = ast.parse(ast.unparse(node.handlers.pop(0).body).replace("stop.value", result)).body
        node.orelse = [ast.If(ast.Name("ended"), end, node.orelse)]
        return node if node.handlers else [*node.body, *node.orelse]

    def visit_AugAssign(self, node: ast.AugAssign) -> ast.AST:
        """What happened goes into an array, not into a list."""
        if ast.unparse(node.target) != "trace":
            return node
        return ast.Expr(expression(f"trace.add{ast.unparse(node.value)}"))

    def visit_AnnAssign(self, node: ast.AnnAssign) -> ast.AST:
        if node.value is None:
            return node
        return ast.copy_location(ast.Assign([node.target], node.value), node)

    def visit_ClassDef(self, node: ast.ClassDef) -> ast.AST | None:
        if node.name in FAST:
            return None
        self.within = f"{node.name}."
        self.generic_visit(node)
        self.within = ""
        if node.name in self.types:
            if "Generic[T]" in map(ast.unparse, node.bases):
                node.body += ast.parse(SUBSCRIPTABLE).body
            node.bases = [base for base in node.bases if ast.unparse(base) not in ("abc.ABC", "Generic[T]")]
            node.body = [part for part in node.body if not is_declaration(part)] or [ast.Pass()]
        return node

    def visit_FunctionDef(self, node: ast.FunctionDef) -> ast.AST | None:
        if not self.within and node.name in FAST:
            return None
        self.generic_visit(node)
        node.decorator_list = [d for d in node.decorator_list if ast.unparse(d) != "abc.abstractmethod"]
        if ast.unparse(node.body[-1]) == "return (yield self)":  # an object costs less than a generator
            node.body[-1] = ast.Return(expression("awaiting(self)"))
        if node.name.startswith("on_"):  # handlers know the layout of their events
            unchecked = ("boundscheck", "wraparound", "always_allow_keywords")
            node.decorator_list += [expression(f"cython.{check}(False)") for check in unchecked]
        local = LOCALS.get(self.within + node.name, "")
        if "address(ended)" in ast.unparse(node):
            local += " ended=cython.bint"
        if local:
            types = re.sub(r"=int\b", "=cython.longlong", local.strip()).replace(" ", ", ")
            node.decorator_list.append(expression(f"cython.locals({types})"))
        return node

    def visit_Call(self, node: ast.Call) -> ast.AST:
        """Arguments and results are checked in C."""
        self.generic_visit(node)
        checked = re.fullmatch(r"method\.(invoke|as_sent|check|check_result)\((.*)\)", ast.unparse(node))
        return expression(f"{checked[1]}(method, {checked[2]})") if checked else node

    def visit_Constant(self, node: ast.Constant) -> ast.AST:
        if type(node.value) is not int or node.value < 1 << 63:
            return node
        # Cython takes large literals for Python's integers, and small ones for C's.
        high, middle, low = node.value >> 42, node.value >> 21 & 0x1FFFFF, node.value & 0x1FFFFF
        long = "cython.cast(cython.ulonglong, {})"
        return expression(f"{long.format(high)} << 42 | {long.format(middle)} << 21 | {low}")


def is_declaration(part: ast.stmt) -> bool:
    """Whether it only names attributes, as the ``.pxd`` file does."""
    if isinstance(part, ast.Assign):
        return ast.unparse(part.targets[0]) == "__slots__"
    return isinstance(part, ast.AnnAssign) and part.value is None


def expression(text: str) -> ast.expr:
    return ast.parse(text, mode="eval").body


def declared(unit: str) -> list[str]:
    """The types and functions of a unit that others use as C does."""
    text = (HERE / f"{unit}.pxd").read_text()
    return re.findall(r"^(?:cdef class|cpdef [\w ]*?) ?(\w+)(?=[(:])", text, re.M)


def joined(unit: str) -> str:
    """The modules of a unit as one."""
    types = {name for other in UNITS for name in declared(other) if other <= unit}  # _core before _sim
    typed = Typed(types, UNITS[unit])
    trees = [ast.parse((SOURCE / f"{module.replace('.', '/')}.py").read_text()) for module in UNITS[unit]]
    first = "import cython\n"
    last = "foresee_with(foresee)" if unit == "_sim" else ""
    return "\n\n".join([first, *(ast.unparse(typed.visit(tree)) for tree in trees), last])


def find_compiler() -> list[str]:
    """The machine's C compiler, or else that of the ``ziglang`` wheel; empty if there is neither."""
    own = shlex.split(os.environ.get("CC") or "cc")
    if shutil.which(own[0]):
        return own
    if importlib.util.find_spec("ziglang"):
        return [sys.executable, "-m", "ziglang", "cc", "-mcpu=baseline", "-w"]  # for wheels: any processor
    return []


def build() -> str:
    """Compile the kernel; returns what prevented that, if anything did."""
    if not Path(sysconfig.get_path("include"), "Python.h").exists():
        return "Python's headers are missing (install python3-dev, then run make fast)"
    if not (compiler := find_compiler()):
        return "there is no C compiler (make fast installs one)"
    print("Compiling the simulator's kernel (once; about a minute)", flush=True)
    try:
        compile_with(compiler)
    except subprocess.CalledProcessError:
        return "compiling failed"
    return ""


def compile_with(compiler: list[str]) -> None:
    """Compile all units, and put them beside the source."""
    options = [f"-X{word}" for word in ("annotation_typing=False", "nonecheck=True", "infer_types=True")]
    # Fused multiply-adds round differently from Python, which would change latencies and with them traces.
    flags = [
        "-O2",
        "-ffp-contract=off",
        "-fno-math-errno",
        "-fPIC",
        "-fno-plt",
        "-shared",
        "-g0",
        "-DNDEBUG",
        f"-I{sysconfig.get_path('include')}",
    ]
    if sys.platform == "darwin":
        flags += ["-undefined", "dynamic_lookup"]
    made = stamp()
    with tempfile.TemporaryDirectory() as folder:
        package = Path(folder, "polyarch")
        package.mkdir()
        (package / "__init__.py").touch()
        for source in HERE.glob("_*.p*"):
            shutil.copy(source, package)
        for unit in UNITS:
            if UNITS[unit]:
                (package / f"{unit}.py").write_text(joined(unit))

        def compile_unit(unit: str) -> None:
            source = f"polyarch/{unit}.{'py' if UNITS[unit] else 'pyx'}"
            checked = ["-Xoverflowcheck=True"] if unit == "_sim" else []  # time must not wrap around
            cython = [sys.executable, "-m", "cython", "-3", *options, *checked, source]
            subprocess.run(cython, cwd=folder, check=True)
            library = package / f"{unit}{SUFFIX}"
            subprocess.run([*compiler, *flags, package / f"{unit}.c", "-o", library], check=True)

        with ThreadPoolExecutor() as pool:
            list(pool.map(compile_unit, UNITS))
        for unit in UNITS:  # not before all are there; a process that uses the old ones keeps them
            (SOURCE / f"{unit}{SUFFIX}").unlink(missing_ok=True)
            shutil.copy(package / f"{unit}{SUFFIX}", SOURCE)
    (SOURCE / f"_made_from{SUFFIX}.txt").write_text(made)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--optional", action="store_true", help="succeed even if nothing can be compiled")
    optional = parser.parse_args().optional
    made = SOURCE / f"_made_from{SUFFIX}.txt"
    if is_current() and all(file.stat().st_mtime <= made.stat().st_mtime for file in HERE.glob("*.p*")):
        return 0
    made.unlink(missing_ok=True)
    if obstacle := build():
        print(f"polyarch: {obstacle}; using the Python kernel, which gives the same results", file=sys.stderr)
    return 1 if obstacle and not optional else 0


if __name__ == "__main__":
    sys.exit(main())
