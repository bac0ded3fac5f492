"""Shell commands and SQL in ``polyarch.yaml``.  They have variables of their own, which must stay."""

from __future__ import annotations

import re
import shutil
from collections.abc import Mapping

from polyarch.own_systems.description.variables import interpolate

_OF_THE_SHELL = re.compile(r"PWD|OLDPWD|IFS|PPID|OPTARG|OPTIND|REPLY|_|POLYARCH_URL|POLYARCH_PORT_\w+")
"""These have another value by the time the command uses them."""
_INCLUDES = re.compile(r"(?:^|[;&|({]|\bthen|\bdo|\belse)[ \t]*+(?:\.|source|eval)[ \t]", re.M)
_BARE_NAME = re.compile(r"(?<![\w$])(?<!\$\{)[A-Za-z_]\w*+|(?<=\$\{)\w++(?=:?=)")
_COMMENTS = re.compile(r"(?:[\s(;]|(?:--|#)[^\n]*+|/\*.*?\*/)*+", re.S)
_STATEMENT = re.compile(
    r"(?:select|with|table|values|insert|update|delete|drop|create|alter|merge|explain|show|call|do|begin"
    r"|use|describe|grant|revoke|copy|vacuum|analyze|(?:set|truncate)(?!\s+[-+]))(?![\w./=-])",
    re.I,
)
_CLAUSE = re.compile(r"\b(?:select|from|where)\s", re.I)
_SHELL_WORDS = (
    "!",
    "[",
    "{",
    ".",
    "if",
    "for",
    "while",
    "until",
    "case",
    "cd",
    "set",
    "export",
    "exec",
    "trap",
)


def expand_script(text: str, variables: Mapping[str, str]) -> str:
    """Replace ``$$`` and the variables that are set, unless the script may give them a value itself."""
    own, includes = {*_BARE_NAME.findall(text)}, _INCLUDES.search(text)
    if is_sql(text):
        own, includes = set(), None

    def keep(name: str, operator: str) -> bool:
        if includes or name in own or _OF_THE_SHELL.fullmatch(name):
            return True
        return name not in variables and not operator

    return interpolate(text, variables, strict=False, keep=keep)


def is_sql(text: str) -> bool:
    """Whether it begins as a statement or a comment of SQL does."""
    return text.lstrip().startswith(("--", "/*")) or bool(_STATEMENT.match(_COMMENTS.sub("", text, count=1)))


def may_be_sql(text: str) -> bool:
    """Whether it has clauses of SQL and begins with no program, as a query with a typing error does."""
    first = [*_COMMENTS.sub("", text, count=1).split(), ""][0]
    is_program = first in _SHELL_WORDS or re.search("[/=$]", first) or shutil.which(first)
    return bool(_CLAUSE.search(text)) and not is_program
