"""English words that suggest what a link, a form or a field is for.  They never decide whether it worked."""

from __future__ import annotations

import re


def _words(pattern: str) -> re.Pattern[str]:
    return re.compile(pattern, re.IGNORECASE)


LOGS_OUT = _words(r"(log|sign)[ _-]?(out|off)|\bexit\b")
LOGS_IN = _words(r"(log|sign)[ _-]?in|authenticate")
SIGNS_UP = _words(r"sign[ _-]?up|regist|join|create")
INSTALLS = _words(r"\binstall|\bsetup\b")
CREATES = _words(r"add|new|create|submit|upload")
ENDS = _words(
    r"delete|remove|destroy|erase|purge|trash|archive|deactivate|disable|revoke|leave|merge|transfer|block"
    r"|unpublish|cancel"
)
LOCKS_OUT = _words(
    r"two.?factor|2fa|totp|(account|profile)\W(delete|close)|(delete|close)\W(account|profile)"
)
STOPS_THE_SERVER = _words(r"shutdown|restart|reboot")
OPENAPI = _words(r"openapi|swagger|api-docs")
ASSET = _words(r"\.(css|m?js|png|jpe?g|gif|svg|ico|woff2?|map|zip|gz|bundle|pdf|rss|atom|xml|csv|xlsx)$")

IDENTITY = _words(r"user|login|mail|slug|path|^(id|log|name)$|(?<!first)(?<!last)(?<!full)_name$")
"""Fields that stay as they are in an edit, because addresses and logins depend on them."""
PROSE = _words(r"title|descr|subject|what|(full|first|last).?name")
URL = _words(r"url|uris?\b|link|web.?site|homepage|endpoint|hook|clone|remote|proxy|openid|callback|https?:")
HOST = _words(r"host|server|domain|\bip\b")

ERROR = _words(r"error|invalid|danger|negative")
MISSING = _words(r"not (exist|found)|n.t exist|unknown|no such|incorrect")
NOTICE = _words(r"alert|message|flash|toast|notice")
BOOKKEEPING = _words(r"session|cache|migration|sqlite_|_seq$")
"""Tables whose changes do not show that a request has done its work."""
TRANSIENT = _words(r"session|cache|queue|\.log$")
"""Files of which the same is true."""
CLOCK = _words(r"stamp$|modified|updated|^last_?(seen|login|activ|access)")
"""Columns that change even if an edit changes nothing."""


def stems_of(text: str) -> set[str]:
    """The nouns of a name or a path, without their plural endings."""
    words = (word.lower() for word in re.findall(r"[A-Z]?[a-z]{2,}", text))
    return {re.sub(r"(?<=...)(ies|y|e?s|e)$", "", word) for word in words}
