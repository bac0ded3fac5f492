"""Notes what an application leaves in its sessions of PostgreSQL, and the errors that show it missing."""

from __future__ import annotations

import dataclasses
import re
from typing import Literal

from polyarch.own_systems.products.catalogue.postgresql.wire import Message

Feature = Literal["setting", "lock", "cursor", "listen", "prepared", "unnamed", "temporary", "startup"]

_CARRIED = (
    "client_encoding",
    "names",
    "datestyle",
    "timezone",
    "time",
    "standard_conforming_strings",
    "application_name",
)
"""The settings that every version of PgBouncer gives to a client's next session."""
_CARRIED_SINCE = {"intervalstyle": (1, 20)}
_OF_THE_TRANSACTION = ("local", "transaction", "constraints")
_SET = re.compile(r'(?i)SET\s+(?:SESSION\s+)?"?([\w.]+)')
_SET_CONFIG = re.compile(
    r"(?is)\bset_config\s*\(\s*(?:'([\w.]+)'|\$\d+)[^,]*,(?:'[^']*'|[^,'])*+,\s*'?f(alse)?\b"
)
_USES: dict[Feature, re.Pattern[str]] = {
    "lock": re.compile(r"(?i)\b(pg_(try_)?advisory_lock(_shared)?)\s*\("),
    "cursor": re.compile(r"(?is)^DECLARE\b.*?\b(CURSOR\s+WITH\s+HOLD)"),
    "listen": re.compile(r"(?i)^(LISTEN)\b"),
    "prepared": re.compile(r"(?i)^(PREPARE)\s+(?!TRANSACTION)"),
    "temporary": re.compile(r"(?is)^(CREATE\s+(LOCAL\s+)?TEMP(ORARY)?\s+\w+)(?!.*\bON\s+COMMIT\s+DROP)"),
}
_SYMPTOMS: dict[str, Feature] = {
    "26000": "prepared", "42P05": "prepared", "34000": "cursor", "42P03": "cursor", "42P07": "temporary",
}  # fmt: skip
"""By SQLSTATE: something is missing from a session, or is there already."""
_NO_SUCH_TABLE = "42P01"


def setting_in(statement: str) -> str:
    """The setting that a statement changes for its whole session; empty if there is none."""
    if found := _SET.match(statement):
        return "" if found[1].lower() in _OF_THE_TRANSACTION else found[1].lower()
    found = _SET_CONFIG.search(statement)
    return (found[1] or "set_config").lower() if found else ""


@dataclasses.dataclass
class SessionState:
    """That of all connections.  It holds names, but no values."""

    used: dict[Feature, set[str]] = dataclasses.field(default_factory=dict)
    errors: list[Feature] = dataclasses.field(default_factory=list)
    statements: int = 0
    pooler_version: tuple[int, ...] = ()

    def _is_carried(self, setting: str) -> bool:
        if setting in _CARRIED_SINCE:
            return self.pooler_version >= _CARRIED_SINCE[setting]
        return setting in _CARRIED

    def hear_client(self, message: Message) -> None:
        """Take in a message to the server."""
        if message.kind in (b"Q", b"E"):
            self.statements += 1
        if message.kind == b"P" and message.text(0):
            self.used.setdefault("prepared", set()).add("named statements")
        for statement in message.statements:
            if (name := setting_in(statement)) and not self._is_carried(name):
                self.used.setdefault("setting", set()).add(name)
            code = re.sub(r"'[^']*'", "''", statement)
            for feature, pattern in _USES.items():
                if found := pattern.search(code):
                    self.used.setdefault(feature, set()).add(" ".join(found[1].split()))

    def hear_server(self, message: Message) -> None:
        """Take in a message to the client."""
        if message.kind in (b"E", b"N") and (feature := self._missed(message)):
            self.errors.append(feature)

    def _missed(self, message: Message) -> Feature | None:
        code, text = message.complaint
        if text.startswith("unsupported startup parameter"):
            name = re.findall(r"[\w.]+", text.partition("=")[0])[-1]
            self.used.setdefault("startup", set()).add(f"the parameter {name}")
            return "startup"
        if text.startswith("unnamed prepared statement") or 'prepared statement "" requires' in text:
            self.used["unnamed"] = {"one transaction to prepare a statement, and another to run it"}
            return "unnamed"
        if message.kind == b"N":
            is_not_owned = text.startswith("you don't own a lock") and "lock" in self.used
            return "lock" if is_not_owned else None
        if code == _NO_SUCH_TABLE and "search_path" in self.used.get("setting", ()):
            return "setting"
        feature = "temporary" if code == _NO_SUCH_TABLE else _SYMPTOMS.get(code)
        return feature if feature in self.used else None
