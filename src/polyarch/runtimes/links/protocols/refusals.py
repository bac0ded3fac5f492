"""Reads the error with which a server refuses a request, in the server's own words."""

from __future__ import annotations

import re

_LONGEST = 200
"""Characters.  The cause comes first, and a quoted statement may be of any length."""
_PATTERNS = (
    rb"E\0\0..S[^\0]+\0(?:[VC][^\0]*\0)+M([^\0]+)",  # PostgreSQL
    rb"\A.{4}\xff..#\w{5}(.+)",  # MySQL
    rb"\x02errmsg\0.{4}([^\0]+)",  # MongoDB
    rb"(?:\A|\r\n)-([A-Z]{3,} [^\r\n]+)\r\n\Z",  # Redis
    rb"\AHTTP/1\.[01] ([45]\d\d[^\r\n]*)",
)
_REFUSAL = re.compile(b"|".join(_PATTERNS), re.DOTALL)


def refusal_in(reply: bytes) -> str:
    """Empty if these bytes tell of no error."""
    found = _REFUSAL.search(reply)
    text = b"".join(filter(None, found.groups())) if found else b""
    return " ".join(text.decode(errors="replace").split())[:_LONGEST]
