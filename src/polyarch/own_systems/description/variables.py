"""Variables in files: ``${PORT:-8000}`` in a Compose file, and the files that define them (``.env``)."""

from __future__ import annotations

import codecs
import re
from collections import ChainMap
from collections.abc import Callable, Mapping
from pathlib import Path

from polyarch.core.limits import ENV_FILE

_REFERENCE = re.compile(
    r"\$(?:(?P<dollar>\$)|(?P<plain>[A-Za-z_]\w*)|\{(?:(?P<name>[A-Za-z_]\w*)(?P<operator>:?[-?+]|\}))?)",
    re.ASCII,
)
_BRACE = re.compile(r"\{.?|\}|\n")

_BLANK = r"[ \t\v\f\r\x85\xa0]"
_BETWEEN = re.compile(r"(?:\s+|#[^\n]*)*+")
_NAME = re.compile(
    rf"(?:export{_BLANK}++)?(?P<name>[\w.\[\]-]++){_BLANK}*+(?:(?P<given>[=:]){_BLANK}*|$)", re.M
)
_QUOTED = {quote: re.compile(rf"{quote}((?:[^{quote}\\]++|\\.)*+){quote}", re.DOTALL) for quote in "'\""}
_LINE = re.compile(r"[^\n]*")
_ESCAPE = re.compile(r'\\(?:0([0-3][0-7]{2})|([abfnrtv$"\\]))')
_ESCAPES = dict(zip("abfnrtv", "\a\b\f\n\r\t\v", strict=True)) | {"$": "$$"}


def interpolate(
    text: str,
    variables: Mapping[str, str],
    unset: Callable[[str], object] | None = None,
    *,
    strict: bool = True,
    keep: Callable[[str, str], bool] | None = None,
) -> str:
    """Replace the variables in ``text`` as Compose does: ``$X``, ``${X}``, ``${X:-default}``,
    ``${X-default}``, ``${X:?message}``, ``${X:+instead}``; ``$$`` is a dollar sign.

    ``unset`` is called with each name that has neither a value nor a default; its value is empty.
    ``ValueError`` if a required variable is missing or, if ``strict``, if ``${`` does not begin a variable.
    ``keep`` gets each name and its operator, if any, and says whether the reference stays as it is written.
    """

    def replaced(text: str, depth: int) -> str:
        ENV_FILE.check_depth(depth, "a variable")
        parts, position, size = [], 0, 0
        while found := _REFERENCE.search(text, position):
            parts.append(text[position : found.start()])
            name, operator, position = found["plain"] or found["name"], found["operator"] or "}", found.end()
            end = position - 1 if operator == "}" else _closing_brace(text, position)
            if found["dollar"]:
                parts.append("$")
            elif name and keep and keep(name, operator.removesuffix("}")):
                parts.append(found[0])
            elif name and end >= 0:
                parts.append(value_of(name, operator, text[position:end], depth))
                position = end + 1
            elif strict:
                problem = "has a ${ without its }" if name else "has a ${ that begins no variable"
                raise ValueError(f"{text[:80]!r} {problem}: write $$ for a dollar sign")
            else:
                parts.append(found[0])
            ENV_FILE.check_size(size := size + len(parts[-1]), "a variable")
        return "".join(parts) + text[position:]

    def value_of(name: str, operator: str, other: str, depth: int) -> str:
        value = variables.get(name)
        is_set = bool(value) if operator.startswith(":") else value is not None
        if operator[-1] == "+":
            return replaced(other, depth + 1) if is_set else ""
        if is_set:
            return value or ""
        if operator[-1] == "-":
            return replaced(other, depth + 1)
        if operator[-1] == "?":
            raise ValueError(
                f"the variable {name} is not set: {replaced(other, depth + 1) or 'it is required'}"
            )
        if unset is not None:
            unset(name)
        return ""

    return replaced(text, 0)


def _closing_brace(text: str, position: int) -> int:
    """The position of the brace that closes the one before ``position``, or else of the last one in its
    line; -1 if there is none.  Like Compose, it skips the character after an opening brace."""
    depth, end = 1, len(text)
    for found in _BRACE.finditer(text, position):
        if found[0] == "\n":
            end = found.start()
            break
        depth += -1 if found[0] == "}" else 1
        if not depth:
            return found.start()
    return text.rfind("}", position, end)


def read_variables(
    path: Path,
    around: Mapping[str, str],
    *,
    raw: bool = False,
    earlier: Mapping[str, str] | None = None,
    skip: Callable[[str], object] | None = None,
) -> dict[str, str]:
    """The variables of an ``.env`` file.  ``around`` holds those that it may refer to, and provides the value
    of a name without one; ``earlier``: those of the files before it.  ``raw``: values stay as they are
    written.  ``ValueError`` names a line that cannot be read, unless ``skip`` takes that message."""
    try:
        text = _text_of(path)
    except OSError as error:
        raise ValueError(f"{path}: {error.strerror}") from None
    found = _raw(text, around) if raw else variables_of(text, around, str(path), earlier, skip)
    for name, value in found.items():
        try:
            value.encode()
        except UnicodeEncodeError:
            raise ValueError(
                f"{path}: the value of {name} is not UTF-8 text; save the file as UTF-8"
            ) from None
    return found


def _text_of(path: Path) -> str:
    text = ENV_FILE.text(path, errors="surrogateescape")  # comments may have any encoding
    return text if "\n" in text.rstrip() else re.sub(r"\r(?!\n)", "\n", text)  # CR alone ends all its lines


def is_plain(path: Path) -> bool:
    """Whether an env file is missing, or is in UTF-8 with LF or CRLF, which is all that Compose can read."""
    try:
        return _text_of(path).encode() == ENV_FILE.read(path).removeprefix(codecs.BOM_UTF8)
    except OSError:
        return True
    except ValueError:
        return False


def _raw(text: str, around: Mapping[str, str]) -> dict[str, str]:
    found = {}
    for line in text.split("\n"):
        name, given, value = line.removesuffix("\r").lstrip().partition("=")
        if name and not name.startswith("#") and (given or name in around):
            found[name] = value if given else around[name]
    return found


def variables_of(
    text: str,
    around: Mapping[str, str],
    file: str = ".env",
    earlier: Mapping[str, str] | None = None,
    skip: Callable[[str], object] | None = None,
) -> dict[str, str]:
    """The variables in a text of that format."""
    found: dict[str, str] = {}
    known = ChainMap(dict(around), found, dict(earlier or {}))
    position = size = counted = 0
    line = 1
    while (position := _end(_BETWEEN, text, position)) < len(text):
        line, counted, head = (
            line + text.count("\n", counted, position),
            position,
            _NAME.match(text, position),
        )
        try:
            if head is None:
                raise ValueError("write a variable as NAME=value, and begin a comment with #")
            position = head.end()
            if head["given"]:
                found[head["name"]], position = _value(text, position, known, strict=skip is None)
            elif head["name"] in around:
                found[head["name"]] = around[head["name"]]
        except ValueError as error:
            if skip is None:
                raise ValueError(f"{file}:{line}: {error}") from None
            skip(f"{file}:{line}: {error}")
            position = _end(_LINE, text, position)
        else:
            ENV_FILE.check_size(size := size + len(found.get(head["name"], "")), f"{file}:{line}")
    return found


def _end(pattern: re.Pattern[str], text: str, position: int) -> int:
    found = pattern.match(text, position)
    return found.end() if found else position


def _value(text: str, position: int, known: Mapping[str, str], *, strict: bool) -> tuple[str, int]:
    """The value at a position, and where it ends."""
    quote = text[position : position + 1]
    if quote not in _QUOTED:
        end = _end(_LINE, text, position)
        return interpolate(text[position:end].partition(" #")[0].rstrip(), known, strict=strict), end
    quoted = _QUOTED[quote].match(text, position)
    if quoted is None:
        raise ValueError(f"the quote {quote} is not closed")
    if quote == "'":
        return re.sub(r"\\.", lambda m: "'" if m[0] == "\\'" else m[0], quoted[1], flags=re.S), quoted.end()
    value = _ESCAPE.sub(lambda m: chr(int(m[1], 8)) if m[1] else _ESCAPES.get(m[2], m[2]), quoted[1])
    return interpolate(value, known, strict=strict), quoted.end()
