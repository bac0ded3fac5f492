"""The pictures of a run's nodes over time, and the sentences that tell their changes of structure."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence

import msgspec

from polyarch.core import System
from polyarch.core.picture import MOST_DELIVERED, Snapshot, has_picture
from polyarch.experiment.recording.format import (
    ANSWER,
    CALL,
    FAILURE,
    Change,
    Delivered,
    Pictures,
    Sent,
    in_words,
)

MOST_CHANGES = 20_000
"""Approximate number of changes in a recording."""
_MOST_NODES = 10_000
"""Larger systems are recorded without pictures."""
_NAMED = 3
"""The most nodes that a sentence lists by name."""
_SOON = 250_000_000
"""Nanoseconds after its arrival within which a message can explain a change."""
_SHARED_ROLES = ("backup", "seed", "spare", "superpeer")
"""Roles that take an indefinite article."""
_RESTARTED = Snapshot()
"""The picture of a node that has restarted, until it declares one.  It is recognised by its identity."""


class PictureLog:
    """Collects the changes of the nodes' pictures.  Times are nanoseconds of the session."""

    def __init__(self, system: System, begin: int) -> None:
        """``begin``: changes until then make up the first picture, and are no events."""
        self.addresses = pictured(system)
        self.numbers = {address: number for number, address in enumerate(self.addresses)}
        self._begin = begin
        self._latest: dict[str, Snapshot] = {}
        self._first: dict[int, Change] = {}
        self._changes: list[Change] = []
        self._unreported: list[Change] | None = None
        self._events = 0
        self._deliveries: list[Delivered] = []
        self._arcs: dict[str, tuple[float, float]] = {}
        """The last arc that each node has owned, in the order of their changes."""
        self._failures: dict[str, dict[str, Sent]] = {}
        """For each node since its last event: the latest failure of its calls on each other node."""

    def differs(self, address: str, picture: Snapshot) -> bool:
        """Whether a node's picture has changed."""
        return picture != self._latest.get(address)

    def note_failure(self, message: Sent) -> None:
        """Remember a failed call, in case its caller drops the link to that node."""
        if message.target in self.numbers:
            self._failures.setdefault(message.target, {})[message.sender] = message

    def note_restart(self, address: str) -> None:
        """Make a node's next picture begin from nothing, because a crash has erased its links."""
        if address in self._latest:
            self._latest[address] = _RESTARTED

    def _reason(
        self, at: int, address: str, before: Snapshot, after: Snapshot, handled: Sent | None
    ) -> Sent | None:
        """The message that explains a change; None if that is uncertain.  A node that asks several others
        acts on the last answer, so a recent failure explains why a link is gone.  A task that has slept is
        no longer acting on the message that started it."""
        failures = self._failures.pop(address, {}) if before.links != after.links else {}
        is_reply = handled is not None and (handled.kind in (ANSWER, FAILURE) or handled.sender == address)
        patience = 4 * _SOON if is_reply else _SOON // 5
        for other in _dropped(before, after):
            if other in failures and at - _arrival(failures[other]) <= patience:
                return failures[other]
        if handled is None or handled.kind == FAILURE or handled.sender == address:
            return handled
        return handled if at - _arrival(handled) <= _SOON else None

    def _former_owner(self, address: str, arc: tuple[float, float] | None) -> str:
        """Note a node's arc.  If it has grown, returns the node that owned the new part."""
        before = self._arcs.get(address)
        if arc is None or arc == before:
            return ""
        self._arcs.pop(address, None)
        self._arcs[address] = arc
        if before is None or _length(arc) <= _length(before):
            return ""
        gained = (arc[0], before[0]) if arc[0] != before[0] else (before[1], arc[1])
        middle = gained[0] + _length(gained) / 2
        owners = (
            other for other, its in reversed(self._arcs.items()) if (middle - its[0]) % 1 < _length(its)
        )
        return next((other for other in owners if other != address), "")

    def add(self, at: int, address: str, picture: Snapshot, cause: Sent | None) -> None:
        """Note a node's new picture.  ``cause``: the message that the node was handling."""
        before = self._latest.get(address)
        self._latest[address] = picture
        if picture.delivered:
            self._note_deliveries(at, address, before.delivered if before else (), picture.delivered)
            picture = msgspec.structs.replace(picture, delivered=())  # they would bloat a recording
        says, former = "", self._former_owner(address, picture.owns)
        if before is not None and at > self._begin:
            says = sentence(address, before, picture, self._reason(at, address, before, picture, cause))
            if former:
                says = f"{f'{says}; it' if says else address} takes over keys from {former}"
        change = Change(at, self.numbers[address], picture, says)
        self._events += bool(says)
        if at <= self._begin:
            self._first[change.node] = change
        else:
            self._changes.append(change)
        if self._unreported is not None:
            self._unreported.append(change)
        if len(self._changes) > 3 * MOST_CHANGES:
            self._changes = thinned_changes(self._changes, MOST_CHANGES)

    def _note_deliveries(self, at: int, address: str, before: Sequence[int], after: Sequence[int]) -> None:
        if self._unreported is None and len(self._deliveries) > 3 * MOST_CHANGES:  # nobody is watching
            self._deliveries = [Delivered(0, node, None) for node in range(len(self.addresses))]
        node, time, known = self.numbers[address], (at - self._begin) // 1000, set(before)
        new = [Delivered(time, node, message) for message in after if message not in known]
        self._deliveries += new
        if len(new) == MOST_DELIVERED:
            self._deliveries.append(Delivered(time, node, None))

    def deliveries(self) -> list[Delivered]:
        """All deliveries since the last call."""
        found, self._deliveries = self._deliveries, []
        return found

    def whole(self) -> Pictures:
        """All changes so far."""
        changes = (*self._first.values(), *thinned_changes(self._changes, MOST_CHANGES))
        return Pictures(self.addresses, changes=changes, events=self._events)

    def news(self, most: int) -> Pictures:
        """Approximately the ``most`` important changes since the last call."""
        unreported = self._unreported
        self._unreported = []
        if unreported is None:
            return self.whole()
        return Pictures(self.addresses, changes=tuple(thinned_changes(unreported, most)), events=self._events)


def pictured(system: System) -> tuple[str, ...]:
    """The addresses of the nodes that declare a picture."""
    roles = [role for role in system.roles.values() if role.component is None]
    nodes = [node for role in roles for node in role.nodes if has_picture(node)]
    addresses = tuple(address for node in nodes for address in system.addresses(node))
    return addresses if len(addresses) <= _MOST_NODES else ()


def thinned_changes(changes: Sequence[Change], most: int) -> list[Change]:
    """Reduce the changes to approximately ``most``, in the order of time.  Each node keeps its first and its
    last picture, and one in each interval between them.  Events are kept unless they alone are too many."""
    kept = sorted(changes, key=lambda change: change.at)
    if len(kept) <= most:
        return kept
    spare_events = sum(bool(change.says) for change in kept) <= most // 2
    span = kept[-1].at - kept[0].at
    interval = max(1, span // most)
    while len(kept) > most and interval <= 2 * span:
        first = {change.node: change for change in reversed(kept)}
        last = {(change.node, change.at // interval): change for change in kept}
        kept = [
            change
            for change in kept
            if change is first[change.node]
            or change is last[change.node, change.at // interval]
            or (spare_events and change.says)
        ]
        interval *= 2
    return kept


def _length(arc: tuple[float, float]) -> float:
    """An arc that ends where it begins is the whole ring."""
    return (arc[1] - arc[0]) % 1 or 1.0


def _arrival(message: Sent) -> int:
    return message.arrival or message.time


def _linked(picture: Snapshot) -> list[tuple[str, str]]:
    """The name and the target of each link."""
    links = picture.links.items()
    return [(name, other) for name, to in links for other in ([to] if isinstance(to, str) else to) if other]


def _dropped(before: Snapshot, after: Snapshot) -> list[str]:
    kept = set(_linked(after))
    return [other for name, other in _linked(before) if (name, other) not in kept]


def added(before: Snapshot, after: Snapshot) -> list[str]:
    """The targets of a node's new links."""
    return _dropped(after, before)


def words(text: str) -> list[str]:
    """The words of a sentence, among which are the addresses that it names."""
    return re.findall(r"[^\s,;:]+", text)


def sentence(address: str, before: Snapshot, after: Snapshot, cause: Sent | None) -> str:
    """The change of a node's role, links and news with its cause; empty if none has changed."""
    if (after.role, after.links, after.news) == (before.role, before.links, before.news):
        return ""
    new_role = bool(after.role) and after.role != before.role and not after.fleeting
    article = "a " if after.role in _SHARED_ROLES else ""
    clauses = [f"becomes {article}{after.role}"] if new_role else []
    if before.role and not after.role and not before.fleeting:
        clauses.append(f"stops being {before.role}")
    news = after.news if after.news != before.news else ""
    dropped = _dropped(before, after)
    changed = {*dropped, *added(before, after)}
    is_told = bool(news) and changed.issubset(words(news))  # "suspects b" says that b is added to a list
    for name in {**before.links, **after.links}:
        if not is_told or isinstance(after.links.get(name, ""), str):
            clauses += _relinked(name, before.links.get(name, ""), after.links.get(name, ""))
    if not clauses:
        return f"{address} {news}" if news else ""
    why = ""
    if new_role and after.because:
        why = f"because {after.because}"
    elif cause is not None and not news:  # news gives its own reason
        other = cause.target if cause.sender == address else cause.sender
        has_failed = cause.kind == FAILURE or cause.sender == address
        if other in dropped if has_failed else new_role or other in changed:
            why = _cause(address, cause)
    if not why and before is _RESTARTED:
        why = "after its restart"
    text = f"{address} {' and '.join(clauses)}"
    text = f"{text}, {why}" if why else text
    return f"{text}; it {news}" if news else text


def _relinked(name: str, before: str | tuple[str, ...], after: str | tuple[str, ...]) -> Iterator[str]:
    """The changes of one kind of link, each as the predicate of a sentence."""
    if isinstance(before, str) and isinstance(after, str):
        if after and before and after != before:
            yield f"takes {after} as its {name} instead of {before}"
        elif after and not before:
            yield f"takes {after} as its {name}"
        elif before and not after:
            yield f"drops its {name} {before}"
        return
    old = dict.fromkeys([before] if isinstance(before, str) else before)
    new = dict.fromkeys([after] if isinstance(after, str) else after)
    if dropped := [address for address in old if address and address not in new]:
        yield f"drops {_links(name, dropped)}"
    if gained := [address for address in new if address and address not in old]:
        yield f"adds {_links(name, gained)}"


def _links(name: str, addresses: Sequence[str]) -> str:
    if len(addresses) == 1:
        return f"the {name} {addresses[0]}"
    if len(addresses) > _NAMED:
        return f"{len(addresses):,} {name}s"
    return f"the {name}s {', '.join(addresses[:-1])} and {addresses[-1]}"


def _cause(address: str, message: Sent) -> str:
    """The message that led to a node's change, as the end of a sentence."""
    if message.sender == address and message.kind == CALL:
        return f"after its call of {message.method}() on {message.target} timed out"
    if message.target != address:
        return ""
    if message.kind == FAILURE:
        code = in_words(FAILURE, message.value)
        return f"after its call of {message.method}() on {message.sender} failed ({code})"
    if message.kind == ANSWER:
        return f"after {message.sender} answered {message.method}()"
    return f"on receiving {message.method}() from {message.sender}"
