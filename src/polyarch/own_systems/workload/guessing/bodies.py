"""Guesses the body of a write from the source of its handler.  Nothing is executed or imported."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator, Mapping
from typing import Any, Literal, NamedTuple

Encoding = Literal["json", "form", "multipart"]
FILE = "@file"
"""In place of a value: an upload."""
PASSWORD = "Example-Pass-1!"
_BY_NAME: dict[str, Any] = {
    r"pass(word|wd)|^pass$|pwd": PASSWORD,
    r"e_?mail": "u{unique}@example.com",
    r"(^|_)(url|link|website)$": "https://example.com/{unique}",
    r"(^|_)(date|day|birthday|deadline|due)$": "2030-01-02",
    r"_at$": "2030-01-02T12:00:00Z",
    r"^(is_|has_)|^(done|completed?|published|active|enabled)$": False,
    r"_id$|(^|_)(price|amount|quantity|qty|count|age|total|stock|rating|score|number|priority|year)$": 1,
}
_BY_TYPE: dict[str, Any] = {
    r"upload|file": FILE, r"bool": False, r"\b(con|positive|big|small)?int|float|decimal|number": 1,
    r"datetime": "2030-01-02T12:00:00Z", r"\bdate": "2030-01-02", r"uuid": "{uuid}", r"dict": {},
}  # fmt: skip
_SOURCES: dict[str, Encoding] = {
    r"request\.files|request\.FILES": "multipart",
    r"request\.(?:form(?:\(\))?|POST|values)": "form",
    r"request\.(?:get_json\([^)]*\)|json(?:\(\))?|data)|json\.loads\(request[^)]*\)+": "json",
}
_KEY = r"(?: or \{\})?\)?(?:\[|\.get\(|\.pop\()'(\w+)'"
_OF_EXPRESS = r"\b(?:req|request)\.body"


class Body(NamedTuple):
    """The fields of a request, whose values may have placeholders."""

    fields: dict[str, Any] = {}
    encoding: Encoding = "json"


def value_for(name: str, kind: str = "") -> Any:
    """A likely value for a field, given the name of its type if that is known."""
    words, kind = re.sub(r"(?<=[a-z])(?=[A-Z])|\W", "_", name).lower().strip("_"), kind.lower()
    named = next((value for pattern, value in _BY_NAME.items() if re.search(pattern, words)), "{unique}")
    named = str(named) if re.search(r"\bstr", kind) else named
    value = next((value for pattern, value in _BY_TYPE.items() if re.search(pattern, kind)), named)
    return [value] if re.search(r"\b(list|array|set)", kind) else value


def of_python(function: ast.FunctionDef | ast.AsyncFunctionDef, classes: Mapping[str, ast.ClassDef]) -> Body:
    """What a handler of Flask or Django reads from its request, or what one of FastAPI declares."""
    code, fields, encodings = ast.unparse(function), dict[str, Any](), list[Encoding]()
    arguments = function.args.args
    defaults = [*[""] * len(arguments), *map(ast.unparse, function.args.defaults)][-len(arguments) :]
    holders = []
    for argument, default in zip(arguments, defaults):
        kind = ast.unparse(argument.annotation) if argument.annotation else ""
        if "Depends" in kind + default:
            continue
        if kind.rpartition(".")[2] in classes:
            fields |= _of_class(kind.rpartition(".")[2], classes, 0)
        elif re.search(r"\bForm\(|UploadFile", f"{kind} {default}"):
            fields[argument.arg] = value_for(argument.arg, kind)
            encodings.append("form")
        elif kind == "dict" or default.startswith("Body("):
            holders.append(argument.arg)
    for source, encoding in _SOURCES.items():
        names = re.findall(rf"\b(\w+) = (?:await )?(?:{source})(?: or .*)?$", code, re.MULTILINE)
        holder = "|".join((source, *names, *(holders if encoding == "json" else ())))
        for conversion, key in re.findall(rf"(?:\b(int|float)\()?\b(?:{holder}){_KEY}", code):
            if re.search(rf"(?s)\b(\w+) = [^\n]*'{key}'.*\b(?:int|float)\(\1\)", code):
                conversion = "int"
            fields.setdefault(key, FILE if encoding == "multipart" else value_for(key, conversion))
            encodings.append(encoding)
    return Body(fields, "multipart" if FILE in fields.values() else encodings[-1] if encodings else "json")


def _of_class(name: str, classes: Mapping[str, ast.ClassDef], depth: int) -> Iterator[tuple[str, Any]]:
    """The required fields of a model."""
    if name not in classes or depth > 3:
        return
    for base in classes[name].bases:
        yield from _of_class(ast.unparse(base), classes, depth + 1)
    for line in classes[name].body:
        if isinstance(line, ast.AnnAssign) and (line.value is None or isinstance(line.value, ast.Call)):
            field, kind = ast.unparse(line.target), ast.unparse(line.annotation)
            inner = next((word for word in re.findall(r"\w+", kind) if word in classes), "")
            if nested := dict(_of_class(inner, classes, depth + 1)):
                yield field, [nested] if kind.lower().startswith("list") else nested
            elif "None" not in kind and "Optional" not in kind:
                yield field, value_for(field, kind)


def of_javascript(code: str) -> Body:
    """What a handler of Express reads from its request."""
    holder = "|".join((_OF_EXPRESS, *re.findall(rf"\b(\w+)\s*=\s*{_OF_EXPRESS}\s*[;\n]", code)))
    names = re.findall(rf"""\b(?:{holder})(?:\??\.|\[['"])(\w++)(?!\()""", code)
    for group in re.findall(rf"\{{([^{{}}]*+)\}}\s*=\s*(?:{holder})\b(?!\.)", code):
        names += re.findall(r"(?:^|,)\s*(\w+)", group)
    files = dict.fromkeys(re.findall(r"""\.(?:single|array)\(\s*['"](\w+)""", code), FILE)
    return Body({name: value_for(name) for name in names} | files, "multipart" if files else "json")
