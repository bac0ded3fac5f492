"""Redis's protocol.  It also accepts lines of text, as NATS and memcached do, so it serves for those too."""

from __future__ import annotations

import re

from polyarch.runtimes.links.protocols.decoder import Decoder
from polyarch.runtimes.links.protocols.job_calls import (
    MAY_BE_OF_A_LIBRARY,
    Command,
    brings_a_job,
    is_a_celery_message,
    roles_of,
)
from polyarch.runtimes.links.protocols.names import (
    DELIVERY,
    SESSION,
    command_name,
    first_write,
)
from polyarch.runtimes.links.protocols.private import without_private

_ARRAY = re.compile(rb"\*\d+\r\n\$\d+\r\n([A-Za-z][.\w]*)\r\n(?:\$\d+\r\n([^\r]*)\r\n)?")
_LINE = re.compile(rb"(\+?[A-Za-z]{3,12})(?: ([!-~]{1,200})[^\r\n]*)?\r\n")
_WHOLE_LINE = re.compile(rb"([A-Za-z]{3,12})(?: ([!-~]{1,80})[ -~]*)?\r\n$")
_PUSH = re.compile(rb"H?MSG |[*>][34]\r\n\$[78]\r\n[ps]?message\r")
_TO_CELERY = re.compile(rb"(?:[^\r]*\r\n){4}[^\r]*(celery-task-meta-|celeryev[./]|\.pidbox\r)")
"""A result, an event or a command of its remote control."""
_SECRETS = (b"AUTH", b"PASS", b"LOGIN")
_COUNT, _SIZE = re.compile(rb"\*([1-9]\d{0,8})\r\n"), re.compile(rb"\$(\d{1,10})\r\n")
_FRAME = (b"MULTI", b"EXEC", b"UNWATCH")


def commands_in(data: bytes) -> tuple[list[Command], int]:
    """The commands at the start of these bytes, of which the last may be cut short, and the number of bytes
    that the whole ones take."""
    commands, at, whole = list[Command](), 0, 0
    while count := _COUNT.match(data, at):
        words, at = list[bytes](), count.end()
        while len(words) < int(count[1]) and (size := _SIZE.match(data, at)):
            at = size.end() + int(size[1]) + 2
            words.append(data[size.end() : at - 2])
        if words:
            commands.append([words[0].upper(), *words[1:]])
        if len(words) < int(count[1]) or at > len(data):
            break
        whole = at
    return commands, whole


class Commands(Decoder):
    """A call is named by its command and its key, unless a job library makes it."""

    _latest: Command = (b"",)
    _takes_a_job = False
    """Whether the latest request notes that a worker holds a job."""

    @staticmethod
    def summary(head: bytes) -> str:
        if not (command := _ARRAY.match(head) or _WHOLE_LINE.match(head)):
            return ""
        name, key = command[1].upper(), command[2]
        if key and len(key) > 40:  # an address that is cut short would not be recognised later
            key = without_private(key[:300].decode(errors="replace"), keep_ids=True).encode()
        return (name + b" " + key[:40] if key and name not in _SECRETS else name).decode(errors="replace")

    def request(self, data: bytes, new_turn: bool) -> str | None:
        if first := _ARRAY.match(data):
            self._latest, self._takes_a_job = [first[1].upper()], False
            if MAY_BE_OF_A_LIBRARY.search(data) and (name := self._of_a_library(data)):
                return name
            return first_write(command_name(one[1].decode().upper(), one[2]) for one in _ARRAY.finditer(data))
        line = _LINE.match(data)
        return command_name(line[1].decode().upper(), line[2]) if line else None

    def _of_a_library(self, data: bytes) -> str:
        """Empty if no command is a library's.  A write of the application's own outranks them."""
        commands = [command for command in commands_in(data)[0] if command[0] not in _FRAME]
        roles = roles_of(commands)
        if not any(roles):
            return ""
        own = first_write(
            command_name(command[0].decode(errors="replace"), command[1] if command[1:] else None)
            for command, role in zip(commands, roles)
            if role is None
        )
        self._latest, self._takes_a_job = commands[-1], DELIVERY in roles
        named = (role for role in roles if role and role != DELIVERY)
        return first_write(filter(None, [own, *named]), SESSION)

    def is_delivery(self, data: bytes) -> bool:
        is_taken, self._takes_a_job = self._takes_a_job, False
        if _PUSH.match(data):
            return not _TO_CELERY.match(data)
        return is_taken or brings_a_job(data, self._latest)

    def is_reply(self, data: bytes) -> bool:
        is_not_yet_taken = self._latest[0] == b"BRPOP" and is_a_celery_message(data)
        return not data.startswith(b"PING\r") and not is_not_yet_taken
