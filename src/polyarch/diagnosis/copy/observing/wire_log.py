"""Joins the messages on the wires into calls."""

from __future__ import annotations

import hashlib
import math
import re
from collections.abc import Mapping, Sequence

from msgspec.structs import replace

from polyarch.diagnosis.oracle import hints
from polyarch.diagnosis.oracle.aims import Call
from polyarch.diagnosis.oracle.observation import Http, Timed
from polyarch.runtimes.links.call_faults import ANY_REPLY, Message, Point


def calls_in(
    request: str,
    messages: Sequence[Message],
    struck: Mapping[Point, str],
    texts: Mapping[Point, bytes],
    redirected: float,
    asked: float = math.inf,
) -> tuple[Timed, ...]:
    """``struck``: the faults that have hit, with their actions.  ``redirected``: when the user followed a
    redirection.  Times count from when the user ``asked``, like those of the answer, even if a poller's
    message came earlier.  Without a request, they count from the first message."""
    found: dict[Call, Timed] = {}
    origin = messages[0].time if messages and asked == math.inf else asked
    for message in messages:
        point, at = message.point, round(max(0.0, message.time - origin), 6)
        call = Call(request, point.caller, point.callee, point.name, point.occurrence)
        if message.answers and call in found:
            found[call] = replace(
                found[call], end=at, answered=True, struck=found[call].struck or point in struck
            )
        elif (
            call not in found
        ):  # the blocking read that follows a job has the name of the one that brought it
            found[call] = Timed(
                call, at, at, asked=not point.reply, answered=point.reply, 
                struck=point in struck or message.is_refused,
                arrived=point.reply or not (message.is_refused or struck.get(point) == "drop"),
                redirected=message.time >= redirected,
                http=_http(texts[point], texts.get(call.point(reply=True), b"")) if point in texts else None,
                form=message.size if message.size < ANY_REPLY and point.name != "EXECUTE" else 0,
            )  # fmt: skip
    return tuple(found.values())


def _http(request: bytes, reply: bytes) -> Http:
    head, _, body = request.partition(b"\r\n\r\n")
    content, key = head.partition(b"\r\n")[0] + body, hints.KEY_HEADER.search(head)
    answer = re.sub(rb"(?:^|\r\n)[0-9a-f]+\r\n", b"", reply.partition(b"\r\n\r\n")[2])  # sizes of chunks
    return Http(
        request=digest(content), key=digest(key[1]) if key else "",
        may_have_key=bool(hints.KEY_FIELD.search(content)),
        status=int(reply[9:12]) if reply[9:12].isdigit() else 0,
        reply=digest(answer) if re.search(rb"\d", answer) else "",
    )  # fmt: skip


def digest(data: bytes) -> str:
    """What stands for a text in an observation."""
    return hashlib.blake2b(data, digest_size=6).hexdigest()
