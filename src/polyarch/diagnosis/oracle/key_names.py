"""The names of keys, queues and tables in reports.  They often hold users' addresses or session ids."""

from __future__ import annotations

import re

from polyarch.core.redaction import redacted_data

_PRIVATE = re.compile(
    r"""[^:/|\s]*[@%][^:/|\s]*                             # an e-mail address, perhaps percent-encoded
    | (?<![A-Za-z0-9])(?:[0-9a-fA-F*]{0,4}:){3,}[0-9a-fA-F*]{0,4}(?![A-Za-z])  # an IPv6 address
    # A word that is too long, or mixes its letters too much, for a person to have chosen it:
    | [\w+=-]*(?:[A-Za-z]{16}|[a-z][A-Z]{2}|[A-Z][a-z]?[A-Z][a-z]?[A-Z][a-z]|[0-9][A-Za-z]+[0-9])[\w+=-]*
    """,
    re.VERBOSE,
)
_OWNER = re.compile(r"(?i)((?:sess(?:ion)?s?(?:_?id)?|\bsid|tokens?)[\W_]|users?[:/]).+")
"""What follows one of these words is an id, however it looks."""
_LONGEST = 40


def queue_name(name: str) -> str:
    """A name without the parts that look like an address or an id."""
    name = _OWNER.sub(r"\1*", _PRIVATE.sub("*", redacted_data(name[: 10 * _LONGEST])))
    return "".join(c if c.isprintable() else "?" for c in name[:_LONGEST])


def key_prefix(name: str) -> str:
    """``cart:*`` for ``cart:alice``: only the first word of a key is the program's own for certain."""
    return re.sub(r"([A-Za-z][^:/|\s]*[:/|\s]).+", r"\1*", queue_name(name))
