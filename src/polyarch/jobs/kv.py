"""Store values under keys, for clients that read and write concurrently."""

from __future__ import annotations

import math
from collections.abc import Iterator, Sequence
from typing import Any

from polyarch.core import Done, Job, Measure, Node, Operation, Random, Verdict, Visit, gather, parameter, rpc
from polyarch.jobs.consistency.calls import Call
from polyarch.jobs.workload.popularity import Popularity

LINEARIZABLE = "linearizable"
FRESH = "no read is stale"
NOTHING_LOST = "no acknowledged write is lost"
NOTHING_INVENTED = "only written values are read"

Value = str | int | None
"""A key's value; None if it has none."""

_AUDITED = 1000  # keys that are read in the end


class KeyValue(Node):
    """The port of a key-value store."""

    timeout = 10.0

    @rpc
    async def get(self, key: str) -> Value:
        """The value of a key; None if it has none."""
        raise NotImplementedError

    @rpc
    async def put(self, key: str, value: str | int) -> None:
        """Set the value of a key."""
        raise NotImplementedError

    @rpc
    async def compare_and_set(self, key: str, expected: Value, value: str | int) -> bool:
        """Set a key to ``value`` if its value is ``expected`` (None: it has none); returns whether it was."""
        raise NotImplementedError


class Kv(Job):
    """Store values under keys: get, put, compare and set.

    What is checked: the history of each key is linearizable, including its final value.  All writes have
    different values, so each read identifies its write.  If the history is not linearizable (which not every
    architecture guarantees), weaker properties are checked: no read missed a write that was acknowledged
    before, and every acknowledged write is still there in the end, unless it was overwritten.  Nor may
    a read return a value that nobody tried to write to its key.
    """

    port = KeyValue
    must_succeed = frozenset({"get", "put"})
    lagging = frozenset({NOTHING_LOST})
    measures = (
        Measure("lost_keys", "{} keys lost an acknowledged write", better="low"),
        Measure("stale_reads", "{} reads were stale", better="low"),
        Measure("copies", "{} copies of each key", better="high"),
        Measure("hops", "over {} hops"),
        Measure("timeouts", "{} dead peers tried on the way", better="low"),
        Measure("upkeep", "each sends {} messages/s without requests", "messages/s", "low"),
        Measure("imbalance", "the busiest handles {} times the mean", better="low"),
    )
    small = {"keys": 3, "swaps": 0.2}
    keys: int = parameter(100, "different keys", least=1)
    skew: float = parameter(0.0, "Zipf exponent of key popularity; 0: uniform", least=0, most=4)
    reads: float = parameter(0.5, "share of operations that read", least=0, most=1)
    swaps: float = parameter(0.1, "share of the writes that compare and set", least=0, most=1)
    budget: int = parameter(3_000_000, "maximum steps of the linearizability check", least=1)

    def visits(self, random: Random) -> Iterator[Visit]:
        popularity = Popularity(self.keys, self.skew)
        latest: dict[str, int] = {}
        written = 0
        while True:
            key = f"key-{popularity.draw(random)}"
            if random.chance(self.reads):
                yield (Operation("get", (key,)),)
                continue
            written += 1
            if random.chance(self.swaps):
                yield (Operation("compare_and_set", (key, latest.get(key), written)),)
            else:
                yield (Operation("put", (key, written)),)
            latest[key] = written

    def chained(self, visit: Visit, history: Sequence[Done], running: Sequence[Operation]) -> Visit:
        """A put repairs a replica that has gone wrong, and one of unknown outcome explains a read at any
        later time.  So each change compares with the value that its key probably has."""
        if not self.swaps or type(self).visits is not Kv.visits or visit[0].name == "get":
            return visit
        key, value = visit[0].arguments[0], visit[0].arguments[-1]
        guesses = _guesses(key, history, running)
        return (Operation("compare_and_set", (key, guesses[0], value)),) if guesses else visit

    def elsewhere(self, visit: Visit, number: int) -> Visit:
        """A user who has chosen the number of keys may have a system without room for more, and the rules
        of a subclass may expect the audit to have every key."""
        own = any(getattr(type(self), name) is not getattr(Kv, name) for name in ("visits", "audit", "check"))
        if own or self.keys != Kv.small["keys"]:
            return ()
        name, key, value = visit[0].name, f"key-{self.keys + number}", visit[0].arguments[-1]
        return (Operation(name, {"get": (key,), "put": (key, value)}.get(name, (key, None, value))),)

    async def audit(self, client: Any) -> dict[str, Value]:
        """The final values of the keys."""
        keys = [f"key-{i}" for i in range(min(self.keys, _AUDITED))]
        final: dict[str, Value] = {}
        for i in range(0, len(keys), 50):
            some = keys[i : i + 50]
            final.update(zip(some, await gather(*map(client.get, some))))
        return final

    def check(self, history: Sequence[Done], audit: Any) -> list[Verdict]:
        # Every server of a store imports this module for its port, and needs no checker.
        from polyarch.jobs.consistency.linearizability import KV, check
        from polyarch.jobs.consistency.staleness import lost_writes, stale_reads

        calls, final = calls_of(history), audit or {}
        outcome = check([*calls, *_looks(history, final)], KV, budget=self.budget)
        # An undecided property is not reported as holding.
        verdicts = [Verdict(LINEARIZABLE, outcome.holds, outcome.detail, undecided=outcome.holds is None)]
        if outcome.holds is not True:
            stale, reads = stale_reads(calls), sum(call.name == "get" for call in calls)
            first = f"; first: {stale[0]}" if stale else ""
            verdicts.append(
                Verdict(
                    FRESH, not stale if reads else None, f"{len(stale)} of {reads} reads are stale{first}"
                )
            )
            lost = lost_writes(calls, final)
            first = f"; first: {lost[0]} holds {final[lost[0]]!r}" if lost else ""
            verdicts.append(
                Verdict(NOTHING_LOST, not lost if final else None, f"{len(lost)} of {len(final)} keys{first}")
            )
            plain = (type(self).prepare, type(self).visits) == (Job.prepare, Kv.visits)
            if plain and (invented := _invented(history)):
                key, value = invented[0].arguments[0], invented[0].value
                verdicts.append(Verdict(NOTHING_INVENTED, False, f"nobody wrote {value!r} to {key}"))
        return verdicts

    def figures(self, history: Sequence[Done], audit: Any) -> dict[str, Any]:
        """The number of keys whose final value is older than their last acknowledged write, and of reads that
        returned a value which had been overwritten before they began."""
        from polyarch.jobs.consistency.staleness import lost_writes, stale_reads

        calls = calls_of(history)
        return {"lost_keys": len(lost_writes(calls, audit or {})), "stale_reads": len(stale_reads(calls))}

    def conflict(self, history: Sequence[Done], audit: Any) -> Sequence[Done]:
        from polyarch.jobs.consistency.linearizability import KV, check, explain

        looks = _looks(history, audit or {})
        calls = [*calls_of(history), *looks]
        outcome = check(calls, KV, budget=self.budget)
        if outcome.holds is not False:
            return ()
        chosen = {(c.client, c.start, c.key) for c in explain(calls, KV, outcome)}
        seen = [Done(-1, "get", (c.key,), c.start, c.start, c.end, "ok", c.result) for c in looks]
        found = [d for d in (*history, *seen) if (d.client, d.start, d.arguments[0]) in chosen]
        return [*_denied(history, found), *found]


def _guesses(key: str, history: Sequence[Done], running: Sequence[Operation]) -> list[Value]:
    """The value that was last seen, and then those of changes in doubt, unless they were found wrong."""
    doubtful: list[Done | Operation] = [*running]
    seen, since, wrong = None, -math.inf, []
    for done in reversed(history):
        if done.end < since:
            break
        if done.arguments[0] != key or done.failed:
            continue
        if done.unknown:
            doubtful.append(done)
        elif done.value is False:
            wrong.append(done.arguments[1])
        elif done.start > since:
            seen, since = done.value if done.name == "get" else done.arguments[-1], done.start
    later = [one.arguments[-1] for one in doubtful if one.name != "get" and one.arguments[0] == key]
    return [value for value in (seen, *later) if value not in wrong]


def _invented(history: Sequence[Done]) -> list[Done]:
    """The reads of values that were never sent to their keys."""
    sent = {(done.arguments[0], done.arguments[-1]) for done in history if done.name != "get"}
    reads = (done for done in history if done.name == "get" and done.ok and done.value is not None)
    return [d for d in reads if isinstance(d.value, list | dict) or (d.arguments[0], d.value) not in sent]


def _denied(history: Sequence[Done], found: Sequence[Done]) -> list[Done]:
    """The changes that are said not to have happened, although only they explain one of these reads."""
    read = [(done.arguments[0], done.value) for done in found if done.name == "get" and done.outcome == "ok"]
    changes = [(d, (d.arguments[0], d.arguments[-1])) for d in history if d.name != "get"]
    possible = [written for d, written in changes if d.outcome != "fail" and d.value is not False]
    return [d for d, written in changes if written in read and written not in possible and d not in found]


def _looks(history: Sequence[Done], final: dict[str, Value]) -> list[Call]:
    """The final values, as reads of client -1 after all other operations."""
    over = max((done.end for done in history), default=0.0) + 1.0
    return [Call("get", (), over, over + 1.0, value, key, -1) for key, value in final.items()]


def calls_of(history: Sequence[Done]) -> list[Call]:
    """The operations of a history in the checker's format.  Refused ones did not happen; those that timed out
    may have happened at any time since."""
    return [
        Call(
            done.name,
            done.arguments[1:],
            done.start,
            done.end if done.outcome == "ok" else math.inf,
            done.value,
            done.arguments[0],
            done.client,
        )
        for done in history
        if done.outcome != "fail"
    ]
