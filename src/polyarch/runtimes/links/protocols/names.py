"""The names of calls.  A name has the first words of a request without its values."""

from __future__ import annotations

import functools
import re
from collections.abc import Iterable

SESSION = "(session)"
"""The name of logins, heartbeats and other messages that only maintain a connection."""
OPAQUE = ("TLS message", "HTTP/2 request", "message")
"""The names of calls that can be told apart only by their order."""
DELIVERY = "delivery"
"""The name of a message that a broker sends to a subscriber."""
MAIL = "send mail"
ENQUEUE, FINISH = "enqueue", "finish"
"""What a job library does with a job, whose name follows."""

_VALUE = re.compile(
    r"[\w.+-]+@[\w.-]+|[0-9a-f]{8}-[0-9a-f-]{27}|(?<![^\W_])(?!v\d\b)[^\W_]*\d[^\W_]*|[^\W_]{20,}"
)
_TOKEN = re.compile(r"(?<![\w-])(?=[\w-]*[A-Z][\w-]*[A-Z])(?=[\w-]*[a-z])[\w-]{20,}")
_OWNER = re.compile(r"(?i)(?:(?<=session:)|(?<=sess:)|(?<=token:)|(?<=user:))[^:]+|[\w.+-]+%40[\w.-]+")
_UPKEEP = re.compile(
    r"(AUTH|PASS|LOGIN|HELLO|CLIENT|CONNECT|SELECT|PING|PONG|QUIT|INFO|COMMAND|isMaster|sasl\w+|endSessions)$",
    re.I,
)
_WITHOUT_KEY = ("EVAL", "EVALSHA", "XREAD", "XREADGROUP", "SCRIPT")
_READ = re.compile(
    r"(\w?GET\w*|HEAD|OPTIONS|SELECT FROM|BEGIN|START|ROLLBACK|SAVEPOINT|RELEASE|PREPARE|MULTI|(UN)?WATCH"
    r"|H?EXISTS|P?TTL|TYPE|KEYS|\w?SCAN|\wLEN|\wCARD|(?!ZREM|SET|ZRANGESTORE)\w+RANGE\w*|LINDEX|S\w*MEMBERS?|ZSCORE|HMGET"
    r"|P?(UN)?SUBSCRIBE|(UN)?SUB|find|aggregate|count|distinct|finish)( |$)"
    r"(?<!GETSET )(?<!GETDEL )(?<!GETEX )"
)
_LONGEST = 60
_WORD = re.compile(r"[A-Z]?[a-z]{2,}|[A-Z][a-z]|[A-Z]{2,3}(?![a-z])")
_SHORT_WORD = 4
"""Letters of an abbreviation at most, and of a name's words on average at least."""


def without_values(text: str) -> str:
    """``order:*`` for ``order:17``."""
    return _masked(text[:300])


@functools.lru_cache(maxsize=4096)  # the same few tables and keys are named again and again
def _masked(text: str) -> str:
    plain = re.sub(r"\*(?:[-_.:]?\*)+", "*", _VALUE.sub(_star, _TOKEN.sub(_star, _OWNER.sub("*", text))))
    return "".join(c if c.isprintable() else "?" for c in plain[:_LONGEST])


def _star(found: re.Match[str]) -> str:
    return found[0] if is_made_of_words(found[0]) else "*"


def is_made_of_words(text: str) -> bool:
    """Whether it is a name such as ``updateCustomerAddress``.  Random letters change their case too often."""
    words = _WORD.findall(text)
    if len(words) < 2 or "".join(words) != re.sub("[-_]", "", text):
        return False
    are_spoken = all(re.search("(?i)[aeiouy]", word) or len(word) <= _SHORT_WORD for word in words)
    return are_spoken and sum(map(str.isupper, text)) * _SHORT_WORD <= len(text)


@functools.lru_cache(maxsize=4096)
def may_write(name: str) -> bool:
    """Whether a call is not known to be a read."""
    return not _READ.match(name)


def command_name(verb: str, key: bytes | None) -> str:
    """The name of a command with a key, as in Redis."""
    if _UPKEEP.match(verb):
        return SESSION
    return (
        f"{verb} {without_values(key.decode(errors='replace'))}" if key and verb not in _WITHOUT_KEY else verb
    )


def first_write(names: Iterable[str], default: str = "") -> str:
    """The name of requests that are sent together."""
    return min(names, key=lambda name: (name == SESSION, not may_write(name)), default=default)
