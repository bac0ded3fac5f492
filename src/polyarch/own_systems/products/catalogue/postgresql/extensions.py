"""The extensions of PostgreSQL that a project needs.  Its image has many, and Polyarch's own copy few."""

from __future__ import annotations

import contextlib
import re
from pathlib import Path

from polyarch.own_systems.description.project_files import entries_below

_SOURCE = re.compile(r"\.(sql|py|rb|[cm]?js|ts|php|go|exs?|sh|xml|ya?ml|java|kt|cs|rs|prisma)$")
_CREATES = re.compile(r"(?i)(?:create|enable)[\s_]*extension\W+(?:if\s+not\s+exists\W+)?([\w-]+)")
_OF_DJANGO = {
    "BtreeGin": "btree_gin", "BtreeGist": "btree_gist", "CIText": "citext", "Crypto": "pgcrypto",
    "HStore": "hstore", "Trigram": "pg_trgm", "Unaccent": "unaccent",
}  # fmt: skip
_USES = {
    "uuid-ossp": re.compile(r"""uuid_generate_v\d|Generated(Column)?\(\s*["']uuid"""),
    "citext": re.compile(r"""["']citext["']|@db\.Citext"""),
    "hstore": re.compile(r"""["']hstore["']|DataTypes\.HSTORE"""),
    "pg_trgm": re.compile(r"gi(n|st)_trgm_ops"),
}
"""What shows a need for an extension that a library, such as TypeORM, creates when the application starts."""
_HEAD = 1 << 14
"""Bytes that are read of each file.  Migrations and dumps create their extensions first."""


def created_in(project: str) -> set[str]:
    """Those that the project's own files create or use."""
    found = set()
    for entry in entries_below(project):
        if _SOURCE.search(entry.name) and entry.is_file():
            with contextlib.suppress(OSError), open(entry, errors="replace") as file:
                text = file.read(_HEAD)
                found |= {name for name, use in _USES.items() if use.search(text)}
                if "extension" in text.lower():
                    found |= {name.lower() for name in _CREATES.findall(text)}
                    found |= {name for step, name in _OF_DJANGO.items() if f"{step}Extension(" in text}
    return found


def available_to(programs: Path) -> set[str]:
    """Those of the PostgreSQL whose programs are in this folder."""
    prefix = programs.parent
    shares = prefix / "share", prefix / "share/postgresql", Path("/usr/share/postgresql", prefix.name)
    return {file.stem for share in shares for file in share.glob("extension/*.control")}
