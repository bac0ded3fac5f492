"""Tells a poll from news.  A request can change what a poller finds, so that from then on it reads something
in each turn which the idle system never did."""

from collections import defaultdict
from collections.abc import Collection

from polyarch.diagnosis.copy import durations
from polyarch.runtimes.links.call_faults import Message
from polyarch.runtimes.links.protocols.names import may_write


class Polls:
    """The messages of one observation."""

    def __init__(self, known: Collection[tuple[str, str, str]]) -> None:
        """``known``: the caller, the callee and the name of each call of the idle system."""
        self._known = {*known}
        self._links = {call[:2] for call in known}
        self._times = defaultdict[tuple[object, ...], list[float]](list)

    def repeats(self, message: Message) -> bool:
        """Take note of a message.  Returns whether a poller has had the same one in two earlier turns."""
        point = message.point
        call = point.caller, point.callee, point.name
        times = self._times[*call, point.reply, message.size]
        is_a_new_turn = not times or message.time > times[-1] + durations.QUIET
        times.append(message.time)
        is_a_further_read = call[:2] in self._links and not may_write(point.name) and is_a_new_turn
        return len(times) > 2 and (call in self._known or is_a_further_read)
