"""Names the variables that hold the secrets of a recording."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Mapping
from urllib.parse import quote

from polyarch.core.redaction import is_secret
from polyarch.own_systems.requests.secrets import made_up_value, shape_of
from polyarch.own_systems.requests.sending.sessions import URL_ENCODED

_PREFIX = "POLYARCH_"


class Variables(dict[str, str]):
    """The values of the variables that a recording uses, by name."""

    def __init__(self, stored: Mapping[str, str]) -> None:
        """``stored``: the variables that the project has.  A secret that one of them holds gets its name."""
        super().__init__()
        self._stored = stored
        self._has_optional = True
        self._counts = Counter[str]()
        self._names: dict[tuple[bool, str], str] = {}
        """By whether a value is percent-encoded, and that value."""
        for name, value in stored.items():
            is_chance = value.isdigit() and not name.startswith(_PREFIX) and not is_secret(name, value)
            if name.isidentifier() and not is_chance:  # a PIN that equals a port is not named after it
                self._names.setdefault((name.startswith(URL_ENCODED), value), name)

    def require_all(self) -> None:
        """Begin again without optional variables, because made-up values were refused."""
        self.clear()
        self._counts.clear()
        required = {name for name in self._stored if not made_up_value(name)}
        self._names = {value: name for value, name in self._names.items() if name in required}
        self._has_optional = False

    def name_for(self, secret: str, field: str, *, may_be_made_up: bool = False) -> str:
        """The name of the variable with this secret, which is added if it is new."""
        is_encoded = not secret.isprintable()  # a line of a file could not hold it
        value = quote(secret, safe="", errors="surrogateescape") if is_encoded else secret
        if (is_encoded, value) not in self._names:
            shape = shape_of(secret) if may_be_made_up and self._has_optional else ""
            words = re.findall("[A-Z]+", field.upper()) or ["SECRET"]
            prefix = URL_ENCODED if is_encoded else _PREFIX
            self._names[is_encoded, value] = self._unused(prefix + "_".join(filter(None, [shape, *words])))
        name = self._names[is_encoded, value]
        self[name] = value
        return name

    def _unused(self, stem: str) -> str:
        name = stem
        while name in self or name in self._stored:
            self._counts[stem] += 1
            name = f"{stem}_{self._counts[stem] + 1}"
        return name
