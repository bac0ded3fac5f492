"""Finds the routes of Express and similar frameworks in JavaScript, without running it."""

from __future__ import annotations

import os
import re
from collections.abc import Iterator, Mapping
from pathlib import Path

from polyarch.own_systems.workload.guessing.bodies import Body, of_javascript, value_for

_PATH = r"""\s*['"`](/[^'"`]*)['"`]\s*"""
_CALL = re.compile(rf"\b(\w+)\s*\.(get|post|put|patch|delete|route|use)\({_PATH}[,)]")
_CHAINED = re.compile(r"(?:^|(?<=\)))\s*\.(get|post|put|patch|delete)\(")
_MOUNTED = re.compile(rf"""\.use\({_PATH},(?:\s*[\w.]+\s*,)*\s*(?:require\(\s*['"`]([^'"`]+)|(\w+))""")
_IMPORTED = re.compile(
    r"""(?:\b(\w+)[\s}]*(?:=\s*require\(|\bfrom\b)|require\(|\bfrom\b)\s*['"`](\.[^'"`]*)['"`]"""
)
_CLIENTS = ("axios", "http", "request", "client")
_ENDS = ("", ".js", ".ts", ".mjs", "/index.js", "/index.ts")
_NEXT = re.compile(r"\n(?:exports\.|module\.|export |const |function |async )")
_COLUMN = re.compile(
    r"\b(\w+)\s*:\s*(?:\{\s*type\s*:\s*)?(?:\w+\.)?((?i:string|text|number|integer|boolean))\b"
)


def imports(path: Path, text: str) -> Iterator[tuple[str, Path]]:
    """The project's files that a file imports, each with the name that it gets."""
    for name, source in _IMPORTED.findall(text):
        if file := _resolved(path, source):
            yield name, file


def _resolved(path: Path, source: str) -> Path | None:
    near = (os.path.normpath(f"{path.parent}/{source}{end}") for end in _ENDS)
    return next((Path(one) for one in near if os.path.isfile(one)), None)


def routes(texts: Mapping[Path, str]) -> Iterator[tuple[str, str, Body]]:
    """The method, path and body of each route; a router's prefix is that at which it is mounted."""
    mounts: dict[tuple[Path | None, str], tuple[Path, str]] = {}
    for path, text in texts.items():
        files = dict(imports(path, text))
        for prefix, source, name in _MOUNTED.findall(text):
            key = (
                (_resolved(path, source), "")
                if source
                else (files[name], "")
                if name in files
                else (path, name)
            )
            mounts[key] = path, prefix.rstrip("/")

    def prefix_of(path: Path, router: str, depth: int = 0) -> str:
        mount = mounts.get((path, router)) or mounts.get((path, ""))
        return prefix_of(mount[0], "", depth + 1) + mount[1] if mount and depth < 5 else ""

    for path, text in texts.items():
        _, *parts = _CALL.split(text)
        for router, verb, route, code in zip(*[iter(parts)] * 4):
            prefix, chain = (
                prefix_of(path, router),
                _CHAINED.split(code)[1:] if verb == "route" else [verb, code],
            )
            for method, handler in zip(chain[::2], chain[1::2]):
                if method != "use" and router not in _CLIENTS:
                    body = _body(path, handler, texts) if method in ("post", "put") else Body()
                    yield method.upper(), prefix if prefix and route == "/" else prefix + route, body


def _body(path: Path, code: str, texts: Mapping[Path, str]) -> Body:
    """The body that a handler reads: one that stands here, or one that is named."""
    if named := re.match(r"(?:\s*[\w.]+(?:\([^()]*\))?\s*,)*\s*(?:(\w+)\.)?(\w+)\s*,?\s*\)", code):
        own, name = dict(imports(path, texts[path])).get(named[1] or named[2]), named[2]
        definition = re.compile(rf"\b{name}\s*(?:[=:]\s*(?:\w+\()?\s*(?:async\s*)?(?:function\s*)?)?\(\s*req")
        for file in [own] if own in texts else [path, *texts]:
            assert file is not None
            if (found := definition.search(texts[file])) or own:
                rest = _NEXT.split(texts[file][found.start() :], maxsplit=1)[0] if found else texts[file]
                path, code = file, named[0] + rest
                break
    body = of_javascript(code)
    if not body.fields and (model := re.search(r"\b(\w+)(?:\.create)?\(\s*req\.body\s*[,)]", code)):
        schema = texts.get(dict(imports(path, texts[path])).get(model[1], path), "")
        return Body({name: value_for(name, kind) for name, kind in _COLUMN.findall(schema)})
    return body
