"""Writes the entries of api.md from the docstrings, so that it reads well without Sphinx: ``make reference``.

Each stands between ``<!-- NAME -->`` and ``<!-- end -->``.  Members may follow the name; ``*`` means all.
"""

from __future__ import annotations

import ast
import inspect
import itertools
import pkgutil
import re
import textwrap
from collections.abc import Iterator
from pathlib import Path

PAGE = Path(__file__).parent / "reference/api.md"
_SOURCE = Path(__file__).parents[1] / "src"
_ENTRY = re.compile(r"(<!-- (polyarch[\w.]*)([^>]*) -->\n).*?(<!-- end -->)", re.DOTALL)
_PRIVATE_DEFAULT = re.compile(r"(?<==)_[A-Z_]+")
Function = ast.FunctionDef | ast.AsyncFunctionDef


def _markdown(text: str | None) -> str:
    blocks = []
    for block in inspect.cleandoc(text or "").split("\n\n"):
        if block.startswith("    "):
            blocks.append(f"```text\n{textwrap.dedent(block)}\n```")
        else:
            blocks.append(re.sub(r"(?<=\S)  ", " ", block.replace("``", "`")).replace("::", ":"))
    return "\n\n".join(blocks)


def _signature(function: Function, prefix: str = "") -> str:
    """As it is called: with defaults, but without types."""
    if any("property" in ast.unparse(one) for one in function.decorator_list):
        return function.name
    for argument in ast.walk(function.args):
        if isinstance(argument, ast.arg):
            argument.annotation = None
    arguments = re.sub(r"^(self|cls)(, |$)", "", ast.unparse(function.args))
    return f"{'async ' * isinstance(function, ast.AsyncFunctionDef)}{prefix}{function.name}({arguments})"


def _members(kind: ast.ClassDef) -> Iterator[tuple[str, str, str]]:
    """The name, the signature and the description of each public member."""
    for one, following in itertools.pairwise([*kind.body, None]):
        if isinstance(one, Function) and (text := ast.get_docstring(one)):
            yield one.name, _signature(one), text
        elif isinstance(one, ast.AnnAssign):
            text = ast.literal_eval(following.value) if isinstance(following, ast.Expr) else ""
            yield ast.unparse(one.target), ast.unparse(one.target), text or ""


def entry(name: str, wanted: list[str]) -> Iterator[str]:
    """The paragraphs about a module, a function or a class."""
    thing = pkgutil.resolve_name(name)
    if inspect.ismodule(thing):
        yield _markdown(thing.__doc__)
        return
    source = _SOURCE.joinpath(*thing.__module__.split(".")).with_suffix(".py")
    files = [source] if source.exists() else sorted(_SOURCE.glob("polyarch/core/*.py"))  # it is compiled
    tree = ast.parse("\n".join(file.read_text() for file in files))
    *_, found = (one for one in tree.body if getattr(one, "name", "") == thing.__name__)
    assert isinstance(found, Function | ast.ClassDef)
    yield f"### {name.rpartition('.')[2]}"
    if isinstance(found, Function):
        constants = vars(inspect.getmodule(thing))
        signature = _PRIVATE_DEFAULT.sub(lambda name: repr(constants[name[0]]), _signature(found, "pa."))
        yield f"```text\n{textwrap.fill(signature, 100, subsequent_indent='    ')}\n```"
    yield _markdown(ast.get_docstring(found))
    for member, signature, text in _members(found) if isinstance(found, ast.ClassDef) else ():
        if member in wanted or (wanted == ["*"] and not member.startswith("_")):
            yield f"- `{signature}`{': ' * bool(text)}{textwrap.indent(_markdown(text), '  ').lstrip()}"


def page() -> str:
    """The page as it should be."""
    return _ENTRY.sub(
        lambda m: "\n\n".join([m[1].strip(), *entry(m[2], m[3].split()), m[4]]), PAGE.read_text()
    )


if __name__ == "__main__":
    PAGE.write_text(page())
