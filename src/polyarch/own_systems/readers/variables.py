"""Variables in files: ``${PORT:-8000}`` in a Compose file, and the files that define them (``.env``)."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from pathlib import Path

__all__ = ["interpolate", "read_variables", "variables_of"]

_REFERENCE = re.compile(
    r"\$(?:(?P<dollar>\$)|(?P<plain>[A-Za-z_]\w*)|\{(?P<name>[A-Za-z_]\w*)(?P<operator>:?[-?+]|\}))"
)

_VARIABLE = re.compile(
    r"""^[ \t]*(?:export[ \t]+)?(?P<name>[A-Za-z_][\w.-]*)[ \t]*
    (?:(?P<given>[=:])[ \t]*(?:'(?P<literal>[^']*)'|"(?P<quoted>(?:[^"\\]|\\.)*)"|(?P<plain>[^\n]*?)))?
    [ \t]*(?:(?<!\S)\#[^\n]*)?$""",
    re.MULTILINE | re.VERBOSE,
)
_ESCAPES = {"n": "\n", "r": "\r", "t": "\t"}


def interpolate(
    text: str,
    variables: Mapping[str, str],
    unset: Callable[[str], object] | None = None,
    *,
    strict: bool = True,
) -> str:
    """Replace the variables in ``text`` as Compose does: ``$X``, ``${X}``, ``${X:-default}``,
    ``${X-default}``, ``${X:?message}``, ``${X:+instead}``; ``$$`` is a dollar sign.

    ``unset`` is called with each name that has neither a value nor a default; its value is empty.
    ``ValueError`` if a required variable is missing or, if ``strict``, if a dollar sign does not begin a
    variable.
    """
    parts, position = [], 0
    while (dollar := text.find("$", position)) >= 0:
        parts.append(text[position:dollar])
        found = _REFERENCE.match(text, dollar)
        if found is None:
            if strict:
                raise ValueError(f"{text!r} has a $ that begins no variable: write $$ for a dollar sign")
            parts.append("$")
            position = dollar + 1
            continue
        position = found.end()
        name, operator = found["plain"] or found["name"], found["operator"] or "}"
        if found["dollar"]:
            parts.append("$")
            continue
        value, other = variables.get(name), ""
        if operator != "}":
            end = _closing_brace(text, position)
            other, position = text[position:end], end + 1
        is_set = bool(value) if operator.startswith(":") else value is not None
        if operator[-1] == "+":
            value = other if is_set else ""
            parts.append(interpolate(value, variables, unset, strict=strict))
        elif is_set:
            parts.append(value or "")
        elif operator[-1] == "-":
            parts.append(interpolate(other, variables, unset, strict=strict))
        elif operator[-1] == "?":
            reason = interpolate(other, variables, unset, strict=strict) or "it is required"
            raise ValueError(f"the variable {name} is not set: {reason}")
        elif unset is not None:
            unset(name)
    parts.append(text[position:])
    return "".join(parts)


def _closing_brace(text: str, position: int) -> int:
    """The position of the brace that closes the one before ``position``; nested references are skipped."""
    depth = 1
    for found in re.compile(r"\$\$|\$\{|\}").finditer(text, position):
        depth += {"${": 1, "}": -1}.get(found[0], 0)
        if not depth:
            return found.start()
    raise ValueError(f"{text!r} has a ${{ without its }}")


def read_variables(path: Path, around: Mapping[str, str]) -> dict[str, str]:
    """The variables of an ``.env`` file.  ``around`` holds those that it may refer to, and provides the value
    of a name without one."""
    return variables_of(path.read_text(encoding="utf-8-sig", errors="replace"), around)


def variables_of(text: str, around: Mapping[str, str]) -> dict[str, str]:
    """The variables in a text of that format."""
    found: dict[str, str] = {}
    for line in _VARIABLE.finditer(text):
        name = line["name"]
        if line["given"] is None:
            if name in around:
                found[name] = around[name]
        elif line["literal"] is not None:
            found[name] = line["literal"]
        else:
            value = line["plain"] or ""
            if line["quoted"] is not None:
                value = re.sub(r"\\([nrt\"\\])", lambda m: _ESCAPES.get(m[1], m[1]), line["quoted"])
            found[name] = interpolate(value, {**found, **around}, strict=False)
    return found
