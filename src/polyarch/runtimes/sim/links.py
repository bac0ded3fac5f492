"""Messages between simulated hosts: their arrival times, losses and sizes."""

from __future__ import annotations

from collections.abc import Callable
from math import log

from polyarch.core.randomness import Random
from polyarch.runtimes.base import PACKET, Rule
from polyarch.runtimes.sim.agenda import Agenda, ns
from polyarch.runtimes.sim.host import Host
from polyarch.runtimes.sim.network import Exponential, Network, Uniform
from polyarch.runtimes.sim.transfers import UNORDERED, Transfers

_Disturbance = tuple[float, float, float, int, tuple[float, ...]] | tuple[()]
"""The probabilities of loss, duplication and reordering of a message, its delay in ns, and the additional
probabilities of losing an answer.  Empty if all are zero."""

REVISION = 21
"""Of the simulator's behaviour.  A saved schedule is replayed with the one that found it."""
_MOST_WAYS = 10_000  # for which disturbances are cached


class Links(Agenda):
    """The network of a simulation."""

    __slots__ = (
        "_calm", "_chance", "_disturbed", "_fifo", "_least", "_mean", "_sample", "_steady", "_width",
        "by_method", "bytes", "caused", "constant", "disturbable", "legacy", "meddle", "messages", "muting",
        "network", "observer", "punctual", "random", "revision", "rules", "tardy", "transfers", "unconnected",
    )  # fmt: skip

    def __init__(self, seed: int, network: Network | None, *, disturbable: bool, trace: bool = True) -> None:
        """``disturbable``: its messages can be lost, delayed, duplicated, reordered and observed."""
        super().__init__(trace=trace)
        self.random = Random(seed)
        self.network = network or Network()
        self.transfers = Transfers(self)
        """Large messages in transit, if links have limited bandwidth."""
        self.rules: list[Rule] = []
        """The active disturbances of the network (``disturb``)."""
        self.muting = False
        """Whether one of them loses answers only."""
        self._disturbed: dict[tuple[Host, Host], _Disturbance] = {}
        """Their effect on messages from one process to another, computed on demand."""
        self.messages = 0
        self.bytes = 0
        self.by_method: dict[str, int] = {}
        self.caused = [0, 0]
        """The fields of a ``Caused``."""
        self.observer: Callable[..., None] | None = None
        """``observer(kind, time, sender, target, method, arguments, arrivals)``; not with ``PlainEnv``."""
        self.meddle: Callable[..., tuple[int, ...]] | None = None
        """``meddle(kind, sender's env, target's env, method, value, arrivals)`` returns the arrival times
        that a message between processes gets instead; not with ``PlainEnv``, nor for large messages.  The
        value of a ``call`` or ``send`` is the event that delivers it.  It is also told when a disk begins to
        write: ``meddle("flush", env, env, None, changes, ())``."""
        self.disturbable = disturbable
        self.revision = REVISION
        self.legacy = False
        """Whether to behave as the first simulator did, so that its saved schedules replay exactly: messages
        were copied only on arrival, and could overtake delayed ones."""
        self.tardy = False
        """The same for the first two: a request that was delayed beyond its deadline timed out on arrival."""
        self.punctual = False
        """Whether a request that waits for a core beyond its deadline times out then, and not at its turn,
        which saved schedules need."""
        self.unconnected: set[int] | None = None
        """When messages arrive that were held back before they had a connection.  They reach the process that
        runs then, even if it has restarted meanwhile."""
        self._chance = self.random.fork("network")
        self._sample = self.network.latency.sample
        seconds = getattr(self.network.latency, "seconds", None)
        self.constant = -1 if seconds is None else ns(seconds)
        """The latency of all links if it is constant; otherwise -1."""
        self._least = self._width = self._mean = 0.0
        if type(self.network.latency) is Uniform:  # frequent cases, inlined
            self._least = self.network.latency.low
            self._width = self.network.latency.high - self._least
        elif type(self.network.latency) is Exponential:
            self._least, self._mean = self.network.latency.least, self.network.latency.mean
        steady = getattr(self.network.latency, "steady", False)
        self._steady: dict[tuple[Host, Host], int] | None = {} if steady else None
        """The latency of each link, if it never changes."""
        self._fifo = self.constant < 0 and not steady
        self._calm = not (self.network.loss or self.network.duplicate or self.network.reorder)
        if not self.disturbable and not self._calm:
            raise ValueError("loss, duplication and reordering need a simulation with links")

    def delay(self, source: Host, target: Host, wait: int) -> int:
        """The time from now until a message arrives that leaves after ``wait``.  A slow message delays those
        behind it on the same link, as on a TCP connection."""
        if self._width:
            delay: int = round((self._least + self._width * self._chance.random()) * 1e9)
        elif self._mean:
            delay = round((self._least - self._mean * log(1.0 - self._chance.random())) * 1e9)
        elif self._steady is None:
            delay = self._sample(source, target, self._chance)
        elif (known := self._steady.get((source, target))) is not None:
            delay = known
        else:
            delay = self._steady[source, target] = self._sample(source, target, self._chance)
        delay += wait
        if self._fifo:
            arrival = self.now + delay
            last = source.latest_arrival if target is source.latest_target else source.reach(target)
            if arrival < last:
                arrival, delay = last, last - self.now
            source.latest_arrival = arrival
        return delay

    def _arrival(self, source: Host, target: Host, sent: int) -> int:
        """When a message arrives that leaves at the time ``sent``."""
        wait = sent - self.now
        if wait and not self.legacy:
            self._fifo = True  # from now on, even a constant latency does not keep the order
            return self.now + self.delay(source, target, wait)
        return sent + (self.delay(source, target, 0) if self.constant < 0 or self._fifo else self.constant)

    def carry(
        self, source: Host, target: Host, size: int, operation: int, method: str, bulk: bool, answer: bool
    ) -> tuple[int, ...] | None:
        """Send ``size`` bytes; returns the arrival times (none if lost, two if duplicated).  None: the
        arrival depends on other messages, because it is large or behind a large one; ``Nodes.transfer`` has
        to send it."""
        if operation:
            self.caused[0] += 1
            self.caused[1] += size
        if source.spec.beside or target.spec.beside:
            return (self.now + (self.delay(source, target, 0) if self.constant < 0 else self.constant),)
        self.messages += 1
        self.bytes += size
        self.by_method[method] = self.by_method.get(method, 0) + 1
        sent = self.now
        if source._usage is None and target._usage is None:
            return self.travel(source, target, sent)
        usage = source.usage()
        up, down = usage.uplink, target.usage().downlink
        if usage.thread > sent:
            sent = usage.turn if usage.turn >= sent else usage.thread
        if up is not None or down is not None:
            if bulk or size > PACKET:
                return None
            if down is not None:
                down.small += size
            if up is not None:
                up.small += size
                sent = usage.link_free = max(sent, usage.link_free) + round(size / up.rate * 1e9)
            if method not in UNORDERED and (source, target, answer) in self.transfers.connections:
                return None
        return self.travel(source, target, sent)

    def travel(self, source: Host, target: Host, sent: int) -> tuple[int, ...]:
        """Send a message at a time; returns its arrival times."""
        disturbance = () if self._calm and not self.rules else self._disturbance(source, target)
        if not disturbance:
            return (self._arrival(source, target, sent),)
        chance = self._chance
        loss, duplicate, reorder, extra, _ = disturbance
        if loss and (loss >= 1.0 or chance.random() < loss):
            return ()
        if reorder and chance.chance(reorder):
            # Delayed by up to four times the latency, outside the order of its link.
            late = self._sample(source, target, chance)
            return (sent + extra + round(late * (1 + 3 * chance.random())),)
        arrival = self._arrival(source, target, sent + extra)
        if duplicate and chance.chance(duplicate):
            return (arrival, arrival + round((arrival - self.now) * chance.random()))
        return (arrival,)

    def mutes(self, source: Host, target: Host) -> bool:
        """Whether an answer is lost because of a rule for answers only."""
        disturbance = self._disturbance(source, target)
        if disturbance:
            for probability in disturbance[4]:
                if self._chance.chance(probability):
                    return True
        return False

    def disturb(self, rules: list[Rule]) -> None:
        """Replace all disturbance rules."""
        self.rules = rules
        self.muting = any(rule.mute for rule in rules)
        self._disturbed = {}

    def _disturbance(self, source: Host, target: Host) -> _Disturbance:
        """The effect of the network and its rules on messages from one process to another."""
        way = source, target
        found = self._disturbed.get(way)
        if found is None:
            if len(self._disturbed) == _MOST_WAYS:
                self._disturbed = {}
            found = self._disturbed[way] = self._combine(source, target)
        return found

    def _combine(self, source: Host, target: Host) -> _Disturbance:
        loss, duplicate, reorder = self.network.loss, self.network.duplicate, self.network.reorder
        extra = 0
        mutes: tuple[float, ...] = ()
        for rule in () if source.spec.beside or target.spec.beside else self.rules:
            if rule.applies(source.name, target.name):
                loss = 1 - (1 - loss) * (1 - rule.loss)
                duplicate = max(duplicate, rule.duplicate)
                reorder = max(reorder, rule.reorder)
                extra += ns(rule.delay)
                if rule.mute:
                    mutes += (rule.mute,)
        return (
            (loss, duplicate, reorder, extra, mutes) if loss or duplicate or reorder or extra or mutes else ()
        )
