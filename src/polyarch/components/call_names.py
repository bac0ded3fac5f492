"""Names the messages of a connection, so that the same call is found again in another visit.

A name has the first words of a request without its values.  Bytes that continue a message have no name.
"""

from __future__ import annotations

import re

SESSION = "(session)"
"""The name of logins, heartbeats and other messages that only maintain a connection."""
OPAQUE = ("TLS message", "HTTP/2 request", "message")
"""The names of calls that can be told apart only by their order."""

_VALUE = re.compile(
    r"[\w.+-]+@[\w.-]+|[0-9a-f]{8}-[0-9a-f-]{27}|(?<![^\W_])(?!v\d\b)[^\W_]*\d[^\W_]*|[^\W_]{20,}"
)
_TOKEN = re.compile(r"(?<![\w-])(?=[\w-]*[A-Z][\w-]*[A-Z])(?=[\w-]*[a-z])[\w-]{20,}")
_OWNER = re.compile(r"(?i)(?:(?<=session:)|(?<=sess:)|(?<=token:)|(?<=user:))[^:]+|[\w.+-]+%40[\w.-]+")
_HTTP = re.compile(rb"([A-Z]{3,7}) ([^\s?]+)\S* HTTP/1")
_REDIS = re.compile(rb"\*\d+\r\n\$\d+\r\n([A-Za-z][.\w]*)\r\n(?:\$\d+\r\n([^\r]*)\r\n)?")
_LINE = re.compile(rb"(\+?[A-Za-z]{3,12})(?: ([!-~]{1,200})[^\r\n]*)?\r\n")
_CHANGE = re.compile(
    r"\b(INSERT(?: IGNORE)? INTO|REPLACE INTO|DELETE FROM|UPDATE(?= \S+ .*?\bSET\b)) ([\w.]+)", re.I
)
_SOURCE = re.compile(r"\bFROM ([\w.]+)", re.I)
_MONGODB = re.compile(rb".{12}\xdd\x07\0\0.{4}\0.{4}(?:\x02(\w+)\0.{4}([^\0]*)|.(\w+)\0)", re.DOTALL)
_PUSH = re.compile(rb"H?MSG |[*>][34]\r\n\$[78]\r\n[ps]?message\r|\x01.{6}\0\x3c\0\x3c|A\0\0", re.DOTALL)
"""A delivery of NATS, Redis, AMQP or PostgreSQL."""
_AMQP = {
    (60, 40): "basic.publish", (60, 70): "basic.get", (60, 80): "basic.ack", (60, 90): "basic.reject",
    (60, 120): "basic.nack", (90, 20): "tx.commit",
}  # fmt: skip
_UPKEEP = re.compile(
    r"(AUTH|PASS|LOGIN|HELLO|CLIENT|CONNECT|SELECT|PING|PONG|QUIT|INFO|COMMAND|isMaster|sasl\w+|endSessions)$",
    re.I,
)
_WITHOUT_KEY = ("EVAL", "EVALSHA", "XREAD", "XREADGROUP", "SCRIPT")
_READ = re.compile(
    r"(\w?GET\w*|HEAD|OPTIONS|SELECT FROM|BEGIN|START|ROLLBACK|SAVEPOINT|RELEASE|PREPARE|MULTI|(UN)?WATCH"
    r"|H?EXISTS|P?TTL|TYPE|KEYS|\w?SCAN|\wLEN|\wCARD|\w+RANGE\w*|LINDEX|S\w*MEMBERS?|ZSCORE|HMGET"
    r"|P?(UN)?SUBSCRIBE|(UN)?SUB|find|aggregate|count|distinct)( |$)(?<!GETSET )(?<!GETDEL )"
)
_MOST_STATEMENTS, _LONGEST = 1000, 60


def without_values(text: str) -> str:
    """``order:*`` for ``order:17``."""
    plain = re.sub(r"\*(?:[-_.:]?\*)+", "*", _VALUE.sub("*", _TOKEN.sub("*", _OWNER.sub("*", text[:300]))))
    return "".join(c if c.isprintable() else "?" for c in plain[:_LONGEST])


def may_write(name: str) -> bool:
    """Whether a call is not known to be a read."""
    return not _READ.match(name)


class Namer:
    """The state of one connection that its names depend on."""

    def __init__(self, opening: bytes) -> None:
        """``opening``: the first bytes that the client sent."""
        self.opening = opening[:40]
        self.statements: dict[bytes, bytes] = {}
        """PostgreSQL's prepared statements, by name."""
        self.written = ""
        """The latest write.  It tells the end of its transaction from those of others."""

    def prepare(self, data: bytes) -> None:
        """Remember the statement in a Parse message of PostgreSQL."""
        name, _, rest = data[5:].partition(b"\0")
        if len(self.statements) >= _MOST_STATEMENTS:
            del self.statements[next(iter(self.statements))]
        self.statements[name] = rest.partition(b"\0")[0]

    def request(self, data: bytes, *, new_turn: bool) -> str | None:
        """The name of the request that these bytes begin.  ``new_turn``: whether the server spoke last."""
        name = self._recognised(data, new_turn)
        if name is None and new_turn:
            name = (
                OPAQUE[0]
                if data.startswith(b"\x17\x03")
                else SESSION
                if data[:2] == b"\x16\x03"
                else OPAQUE[2]
            )
        if name in ("COMMIT", "EXEC", "ROLLBACK"):
            name, self.written = f"{name} of {self.written}" if self.written else name, ""
        elif name and name != SESSION and may_write(name):
            self.written = name
        return name or None

    def is_delivery(self, data: bytes) -> bool:
        """Whether the server sends a message to a subscriber."""
        return bool(_PUSH.match(data))

    def is_reply(self, data: bytes) -> bool:
        """Whether bytes of the server are more than flow control or a heartbeat."""
        if self.opening.startswith(b"PRI * "):
            return _has_headers(data)
        return not data.startswith((b"PING\r", b"HTTP/1.1 100 ", b"\x08\0\0\0\0\0\0\xce"))

    def _recognised(self, data: bytes, new_turn: bool) -> str | None:
        """Empty for bytes that begin no request, and None for an unknown protocol."""
        opening = self.opening
        if data[:2] in (b"\x16\x03", b"\x17\x03"):
            return None
        if opening.startswith(b"PRI * "):
            return OPAQUE[1] if _has_headers(data[24:] if data.startswith(b"PRI * ") else data) else ""
        if opening.startswith(b"AMQP"):
            method = int.from_bytes(data[7:9]), int.from_bytes(data[9:11])
            return _AMQP.get(method, SESSION) if data[:1] == b"\x01" else ""
        if opening[4:6] in (b"\x04\xd2", b"\0\3") and opening[:2] == b"\0\0":
            return self._of_postgresql(data, new_turn)
        if opening[3:4] == b"\x01" and opening[13:32] == bytes(19):
            return self._of_mysql(data, new_turn)
        if http := _HTTP.match(data):
            return f"{http[1].decode()} {without_values(http[2].decode(errors='replace'))}"
        if mongo := _MONGODB.match(data):
            return _command((mongo[1] or mongo[3]).decode(), mongo[2])
        if data[12:16] == b"\xd4\x07\0\0":  # MongoDB's handshake
            return SESSION
        if _REDIS.match(data):  # a pipeline is named by its first write
            names = [_command(one[1].decode().upper(), one[2]) for one in _REDIS.finditer(data)]
            return min(names, key=lambda name: (name == SESSION, not may_write(name)))
        if not _HTTP.match(opening) and (line := _LINE.match(data)):
            return _command(line[1].decode().upper(), line[2])
        return None

    def _of_postgresql(self, data: bytes, new_turn: bool) -> str:
        names, at = [], 0
        while data[at + 1 : at + 2] == b"\0" and data[at] in b"QPBDECSH":
            end = at + 1 + max(4, int.from_bytes(data[at + 1 : at + 5]))
            kind, fields = data[at : at + 1], [*data[at + 5 : end].split(b"\0", 2), b""]
            if kind == b"P":
                self.prepare(data[at:end])
            elif kind in b"QB":
                names.append(
                    _statement(fields[0] if kind == b"Q" else self.statements.get(fields[1], b"EXECUTE"))
                )
            at = end
        return min(names, key=lambda name: (name == SESSION, not may_write(name)), default=SESSION * new_turn)

    def _of_mysql(self, data: bytes, new_turn: bool) -> str:
        if data[3:5] == b"\0\x03":
            return _statement(data[5:])
        return "EXECUTE" if data[3:5] == b"\0\x17" else SESSION * new_turn


def _command(verb: str, key: bytes | None) -> str:
    if _UPKEEP.match(verb):
        return SESSION
    return (
        f"{verb} {without_values(key.decode(errors='replace'))}" if key and verb not in _WITHOUT_KEY else verb
    )


def _statement(sql: bytes) -> str:
    text = " ".join(re.sub(r"/\*.*?\*/|'[^']*'|[\"`]", "", sql.decode(errors="replace")).split())
    verb = (re.findall("[A-Za-z]+", text[:100]) or ["SET"])[0].upper()
    if change := _CHANGE.search(text):
        return f"{change[1].upper()} {without_values(change[2])}"
    if verb in ("SET", "SHOW", "DEALLOCATE", "DISCARD", "RESET") or re.match(
        r"(?i)select (1;?$|pg_advisory_unlock_all)", text
    ):
        return SESSION
    source = _SOURCE.search(text)
    return f"SELECT FROM {without_values(source[1])}" if source else verb


def _has_headers(frames: bytes) -> bool:
    """Whether frames of HTTP/2 begin a request or a response."""
    at = 0
    while at + 9 <= len(frames) and frames[at + 3] != 1:
        at += 9 + int.from_bytes(frames[at : at + 3])
    return at + 9 <= len(frames)
