"""Statements of SQL, for the decoders of databases.

They are named while their caller waits, in any dialect, and sometimes from their beginning alone.  A parser
such as sqlglot is too slow and too strict for that."""

from __future__ import annotations

import functools
import re
import zlib

from polyarch.runtimes.links.protocols.names import (
    SESSION,
    without_values,
)

_CHANGE = re.compile(
    r"\b(INSERT(?: IGNORE)? INTO|REPLACE INTO|DELETE FROM"
    r"|(?<!FOR )(?<!KEY )(?<!\bON )(?<!THEN )UPDATE(?= \S+ .*?\bSET\b))"
    r"(?: ONLY| LOW_PRIORITY| IGNORE)* ([\w.]+)",
    re.I,
)
_ESCAPED = r"'(?:[^'\\]++|\\.)*+'?"
_NOISE = re.compile(rf"(?s)/\*.*?\*/|--[^\n]*|[\"`]|'(?<=\W[Ee]'){_ESCAPED[1:]}|'[^']*'")
_NOISE_OF_MYSQL = re.compile(rf"(?s)/\*.*?\*/|--[^\n]*|#[^\n]*|[\"`]|{_ESCAPED}")
"""Comments, the quotes around names, and strings.  A backslash escapes in MySQL's, and in ``E'…'``."""
_NOT_OF_THE_FORM = re.compile(rb"(?s)/\*.*?\*/|'(?:[^'\\]++|\\.)*+'?|\b(?i:true|false|null)\b|[^A-Za-z]")
_NEXT_ID = re.compile(r"(?i)select (nextval ?\([\w.]*\)|next value for [\w.]+);?$")
_STRUCTURE = re.compile(r"[()]|\b(?:SELECT\b|DISTINCT FROM\b|FROM (?:ONLY )?([\w.]+))", re.I)
_BUILT_IN = re.compile(r"(?i)unnest|generate_series|jsonb?_|pg_|now$|lateral$")
"""Functions that are known to write nothing."""
_STATEMENT = re.compile(
    rb"\b(?:BEGIN|COMMIT|ROLLBACK|SELECT|INSERT|UPDATE|DELETE|SAVEPOINT|CREATE|DROP|TRUNCATE)\b[^\0]*", re.I
)
_REMEMBERED = 2048
"""Statements.  After each rewind a request sends the same ones again, and waits while they are parsed."""


def first_words(data: bytes) -> str:
    """The beginning of the first statement in a message; empty if it has none."""
    found = _STATEMENT.search(data)
    return " ".join(word.decode(errors="replace") for word in found[0].split()[:3]) if found else ""


@functools.lru_cache(_REMEMBERED)
def statement_name(sql: bytes, is_mysql: bool = False) -> str:
    """``UPDATE stock``, ``SELECT FROM users``."""
    noise = _NOISE_OF_MYSQL if is_mysql else _NOISE
    text = " ".join(noise.sub("", sql.decode(errors="replace")).split())
    verb: str = (re.findall("[A-Za-z]+", text[:100]) or ["SET"])[0].upper()
    if change := _CHANGE.search(text):
        return f"{change[1].upper()} {without_values(change[2])}"
    if verb in ("SET", "SHOW", "DEALLOCATE", "DISCARD", "RESET") or re.match(
        r"(?i)select (1;?$|@@[\w.]+;?$|pg_advisory_unlock_all|set_config\([^()]*\);?$)", text
    ):
        return SESSION
    if _NEXT_ID.match(text):  # an ORM that allocates ids ahead asks only now and then
        return SESSION
    if verb in ("COPY", "TRUNCATE", "MERGE", "CALL", "DO", "CREATE", "ALTER", "DROP", "LOAD", "DELETE"):
        return verb
    source = _source(text)
    if source and text[source.end() :].lstrip().startswith("(") and not _BUILT_IN.match(source[1]):
        return f"SELECT {without_values(source[1])}()"
    return f"SELECT FROM {without_values(source[1])}" if source else verb


def _source(text: str) -> re.Match[str] | None:
    """The first ``FROM`` that belongs to a query, unlike that of ``EXTRACT(year FROM created)``."""
    is_query = [True]  # for the statement, and for each open parenthesis
    for found in _STRUCTURE.finditer(text):
        if found[0] == "(":
            is_query.append(False)
        elif found[0] == ")":
            is_query = is_query[:-1] or [True]
        elif found[0].upper() == "SELECT":
            is_query[-1] = True
        elif found[1] and is_query[-1]:
            return found
    return None


@functools.lru_cache(_REMEMBERED)
def form_of(sql: bytes) -> int:
    """A checksum of a statement without its values, which tells two queries of one table apart."""
    return zlib.crc32(_NOT_OF_THE_FORM.sub(b"", sql))
