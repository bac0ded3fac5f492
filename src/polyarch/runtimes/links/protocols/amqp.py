"""AMQP 0-9-1, as RabbitMQ speaks it."""

from __future__ import annotations

import re
from collections import Counter

from polyarch.runtimes.links.protocols.decoder import Framed
from polyarch.runtimes.links.protocols.job_calls import enqueue
from polyarch.runtimes.links.protocols.names import (
    SESSION,
)

_CALLS = {
    (60, 40): "basic.publish", (60, 70): "basic.get", (60, 80): "basic.ack", (60, 90): "basic.reject",
    (60, 120): "basic.nack", (90, 20): "tx.commit",
}  # fmt: skip
_OPEN, _CLOSE_CHANNEL = (10, 40), (20, 40)
_CONSUME, _CONSUME_OK, _DELIVER, _GET, _GET_OK = (60, 20), (60, 21), (60, 60), (60, 70), (60, 71)
_ACK, _REJECT, _RECOVER, _NACK = (60, 80), (60, 90), (60, 110), (60, 120)
_PUBLISH = 60, 40
_TASK = re.compile(rb"\x04langS.*?\x04taskS\0\0\0(.)", re.DOTALL)
"""Among the headers of a message of Celery."""
_OF_A_RESULT = b'"task_id": "', b'"status": "', b'"traceback": ', b'"children": '


class _Channel:
    def __init__(self) -> None:
        self.asked = ""
        """The queue of the latest request for messages; empty if they need no acknowledgement."""
        self.consumers: dict[str, str] = {}
        self.delivered: dict[int, str] = {}
        """Queues by delivery tag."""


class Amqp(Framed):
    """Follows the deliveries, because the broker does not count them in the length of a queue."""

    label, multiplexed = "AMQP", False
    length, overhead, preface = slice(3, 7), 8, 8

    def __init__(self) -> None:
        super().__init__()
        self.host = "/"
        self.channels: dict[bytes, _Channel] = {}

    @staticmethod
    def opens(data: bytes) -> bool:
        return data.startswith(b"AMQP")

    def request(self, data: bytes, new_turn: bool) -> str | None:
        if (method := _method(data)) == _PUBLISH:
            if task := _TASK.search(data):
                return enqueue(data[task.end() : task.end() + ord(task[1])])
            if _is_celerys_own(data):
                return SESSION
        return _CALLS.get(method, SESSION) if method else ""

    def is_delivery(self, data: bytes) -> bool:
        return _method(data) == _DELIVER and bool(_TASK.search(data) or not _is_celerys_own(data))

    def is_reply(self, data: bytes) -> bool:
        return not data.startswith(b"\x08\0\0\0\0\0\0\xce") and _method(data) != _DELIVER

    def frame(self, data: bytes, from_client: bool) -> None:
        if data[-1] != 0xCE:
            raise ValueError("the frame has no end")
        if (method := _method(data)) is None:
            return
        channel, fields = self.channels.setdefault(data[1:3], _Channel()), data[11:]
        if method == _OPEN:
            self.host = short_string(fields)[0]
        elif method in (_CLOSE_CHANNEL, _RECOVER):
            channel.delivered.clear()
        elif method == _CONSUME:
            queue, rest = short_string(fields[2:])
            tag, flags = short_string(rest)
            channel.asked = channel.consumers[tag] = "" if flags[0] & 2 else queue
        elif method == _CONSUME_OK:  # the broker may have chosen the tag
            channel.consumers.setdefault(short_string(fields)[0], channel.asked)
        elif method == _GET:
            queue, flags = short_string(fields[2:])
            channel.asked = "" if flags[0] & 1 else queue
        elif method == _GET_OK and channel.asked:
            channel.delivered[int.from_bytes(fields[:8])] = channel.asked
        elif method == _DELIVER:
            tag, rest = short_string(fields)
            if queue := channel.consumers.get(tag, ""):
                channel.delivered[int.from_bytes(rest[:8])] = queue
        elif from_client and method in (_ACK, _REJECT, _NACK):
            number = int.from_bytes(fields[:8])
            channel.delivered.pop(number, None)
            if method != _REJECT and fields[8] & 1:  # all up to this one; 0 means all
                channel.delivered = {n: queue for n, queue in channel.delivered.items() if n > number > 0}

    def unacknowledged(self) -> dict[str, int]:
        queues = (queue for channel in self.channels.values() for queue in channel.delivered.values())
        return dict(Counter(f"{self.host} {queue}" for queue in queues))


def _is_celerys_own(data: bytes) -> bool:
    """Whether a message is an event, remote control, or a result."""
    return b"\x08celeryev" in data or b".pidbox" in data or all(field in data for field in _OF_A_RESULT)


def _method(frame: bytes) -> tuple[int, int] | None:
    return (int.from_bytes(frame[7:9]), int.from_bytes(frame[9:11])) if frame[:1] == b"\x01" else None


def short_string(fields: bytes) -> tuple[str, bytes]:
    """A short string, and what follows it."""
    return fields[1 : 1 + fields[0]].decode(errors="replace"), fields[1 + fields[0] :]
