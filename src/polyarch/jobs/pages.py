"""Serve changing web objects: requested as on a real day of a web site, or by Zipf's law.

A response may come from a cache, and states how long it may be outdated (``Cache-Control``).  The history
alone can refute this promise: a response is too old if a newer version had been published for longer than
that when the client sent its request.  Only the clients' clock is trusted.
"""

from __future__ import annotations

import math
import statistics
from collections import Counter
from collections.abc import Iterator, Sequence
from importlib.resources import files
from itertools import accumulate
from pathlib import Path
from typing import Any, Literal

import msgspec

from polyarch.core import Done, Job, Measure, Node, Operation, Random, Record, Verdict, Visit, parameter, rpc
from polyarch.jobs.workload import web_log
from polyarch.jobs.workload.popularity import Popularity, at_quantile

LANGUAGES = ("en", "de", "es", "fr", "ja")
_BATCH = 1000  # objects supplied at a time
_LARGEST = 10_000_000  # bytes of an object in a log
_TRACE_BYTES = 5e6  # a second, at the default speed of a replay
_ENOUGH = 20  # minimum number of answers for a median
_ROUNDING = 1e-6  # seconds


class WebObject(Record, array_like=True):
    """A page, a picture, a video."""

    path: str
    size: int
    """Bytes."""


class Page(Record):
    """A client's response."""

    path: str
    version: int
    language: str
    size: int
    whole: bool
    """Whether it was complete."""
    promise: float
    """Seconds for which it may be outdated, according to its headers."""
    age: float | None
    """Minimum seconds since the origin validated it, according to its headers; None: not stated."""
    cached: bool
    """Whether it came from a cache."""
    region: str
    """The client's region; empty if there are no regions."""


class Pages(Node):
    """The port: the operations of a web site's readers and editors."""

    timeout = 15.0

    @rpc
    async def page(self, path: str, language: str = "") -> Page:
        """Read an object."""
        raise NotImplementedError

    @rpc
    async def publish(self, path: str) -> int:
        """Publish a new version of an object at the origin; returns its number."""
        raise NotImplementedError

    @rpc
    async def supply(self, objects: tuple[WebObject, ...], languages: int = 1) -> int:
        """Add objects to the origin, each in the first ``languages`` of ``LANGUAGES``; returns their
        number."""
        raise NotImplementedError


class PagesJob(Job):
    """Serve changing web objects: requested as on a real day of a web site, or by Zipf's law.

    What is checked: no response is older than it promises, or than its ``Age`` states; each is complete, and
    in the requested language.
    """

    name = "pages"
    port = Pages
    rate = 500.0
    trace_rate = 200.0  # a day's busiest hours must fit through the origin's link
    latency = "regions"
    figures_include_kills = False  # hits and the origin's load must be shares of the same requests
    measures = (
        Measure("hit_ratio", "its caches answer {} of the requests", "%", "high", 100.0),
        Measure("origin_load", "its origin gets {} of the requests", "%", "low", 100.0),
        Measure("outdated", "{} of its answers are outdated", "%", "low", 100.0),
        Measure("staleness_s", "at most {} s out of date", "s", "low"),
        Measure("stampede", "up to {} fetches of one object at the same time", better="low"),
        Measure("worst_region_ms", "the median in its worst region is {} ms", "ms", "low"),
    )
    small = {"objects": 5, "popularity": "zipf", "changes": 0.3, "languages": 2}

    profile: dict[str, Any] = msgspec.json.decode(
        files("polyarch.jobs").joinpath("pages_profile.json").read_bytes()
    )

    objects: int = parameter(profile["objects"], "web objects", least=1, most=100_000)
    popularity: Literal["day", "zipf"] = parameter(
        "day", "popularity of the objects: as on a real day (NASA, 1 August 1995), or by Zipf's law"
    )
    skew: float = parameter(1.0, "exponent of Zipf's law; 0: uniform", least=0, most=4)
    changes: float = parameter(0.01, "new versions, as a share of all operations", least=0, most=0.9)
    languages: int = parameter(
        1,
        "number of languages of each object: responses then depend on Accept-Language",
        least=1,
        most=len(LANGUAGES),
    )

    def __init__(self, **values: Any) -> None:
        super().__init__(**values)
        self.catalogue = list(self._invented())
        """The objects that ``prepare`` adds to the origin."""
        self.trace_notes: list[str] = []
        """What was left out of the trace that was read last, or changed."""

    # -- the workload ---------------------------------------------------------------------------------------

    def _invented(self) -> Iterator[WebObject]:
        """By rank: popular objects are small, as on that day."""
        random = Random(1995)
        ranks = [rank * self.profile["objects"] // self.objects for rank in range(self.objects)]
        bands = self.profile["bytes_by_rank"]
        for at, (first, quantiles) in enumerate(bands):
            end = bands[at + 1][0] if at + 1 < len(bands) else math.inf
            own = [i for i, rank in enumerate(ranks) if first <= rank < end]
            places = [(i + 0.5) / len(own) for i in range(len(own))]
            random.shuffle(places)
            for i, place in zip(own, places):
                yield WebObject(f"/pages/{i + 1}", round(at_quantile(quantiles, place)))

    def _popularity(self) -> Popularity:
        if self.popularity == "zipf":
            return Popularity(self.objects, self.skew)
        counts = [count for count, times in self.profile["requests_by_rank"] for _ in range(times)]
        return Popularity.of(counts[rank * len(counts) // self.objects] for rank in range(self.objects))

    def visits(self, random: Random) -> Iterator[Visit]:
        popularity = self._popularity()
        while True:
            path = self.catalogue[popularity.draw(random)].path
            yield self._changed(path) if random.chance(self.changes) else self._asked(path, random)

    def _asked(self, path: str, random: Random) -> Visit:
        language = LANGUAGES[random.below(self.languages)] if self.languages > 1 else ""
        return (Operation("page", (path, language)),)

    def _changed(self, path: str) -> Visit:
        return (Operation("publish", (path,)),)

    def trace(self, path: Path) -> Iterator[tuple[float, Visit]]:
        """Replay a web server's log: Common Log Format, or CSV (``workload/web_log.py``).  A log does not
        contain changes of its objects, so ``changes`` determines them.  An object's size is that of its
        largest response."""
        sizes: dict[str, int] = {}
        remarks = Counter[str]()
        for request in web_log.requests(path, remarks):
            if request.size > _LARGEST:
                remarks[f"cut to {_LARGEST // 10**6} MB, because every answer is held in memory"] += 1
            sizes[request.path] = max(sizes.get(request.path, 0), min(request.size, _LARGEST))
        if not sizes:
            raise ValueError(f"{path} has no GET with status 200 or 304")
        self.trace_notes = [
            f"{n:,} {'line is' if n == 1 else 'lines are'} {why}" for why, n in remarks.items()
        ]
        self.catalogue = [WebObject(name, size) for name, size in sizes.items()]
        return self._replayed(path)

    def replay_seconds(self, trace: str | Path | None) -> float:
        """Longer if the objects are large: answers that wait for the origin's link would fill the memory."""
        if not trace:
            return 0.0
        asked = Counter((visit[0].name, visit[0].arguments[0]) for _, visit in self.trace(Path(trace)))
        sent = sum(asked["page", one.path] * one.size for one in self.catalogue)
        return max(asked.total() / self.trace_rate, sent / _TRACE_BYTES)

    def _replayed(self, path: Path) -> Iterator[tuple[float, Visit]]:
        random = Random(1995)
        for request in web_log.requests(path):
            yield request.seconds, self._asked(request.path, random)
            if random.chance(self.changes / (1 - self.changes)):
                yield request.seconds, self._changed(request.path)

    async def prepare(self, client: Any) -> None:
        for i in range(0, len(self.catalogue), _BATCH):
            await client.supply(tuple(self.catalogue[i : i + _BATCH]), self.languages)

    # -- the correctness model ------------------------------------------------------------------------------

    def check(self, history: Sequence[Done], audit: Any) -> list[Verdict]:
        answers, published = _answers(history), _Published(history)
        late = [(done, page, published.outdated(done, page)) for done, page in answers]
        old = [(d, p, s, p.promise) for d, p, s in late if s > p.promise + _ROUNDING]
        aged = [(d, p, s, p.age + 1) for d, p, s in late if p.age is not None and s > p.age + 1 + _ROUNDING]
        broken = [done for done, page in answers if not page.whole or page.path != done.arguments[0]]
        foreign = [d for d, page in answers if d.arguments[1] and page.language != d.arguments[1]]

        def first(wrong: Sequence[tuple[Done, Page, float, float]]) -> str:
            if not wrong:
                return f"{len(answers)} answers, outdated by up to {max([0.0, *(s for *_, s in late)]):.3g} s"
            done, page, seconds, allowed = wrong[0]
            return (
                f"{len(wrong)} of {len(answers)} are; the first: {page.path}, asked for at "
                f"{done.start:.3f} s, was version {page.version}, outdated for {seconds:.3f} s, with "
                f"{allowed:.3g} s allowed"
            )

        fresh = True if answers and any(published.ends) else None
        verdicts = [
            Verdict("no answer is older than it promises", not old and fresh, first(old)),
            Verdict("no answer is older than its Age says", not aged and fresh, first(aged)),
            _none("every object arrives whole", broken, answers),
        ]
        if self.languages > 1:
            verdicts.append(_none("every answer is in the language that was asked for", foreign, answers))
        return verdicts

    def figures(self, history: Sequence[Done], audit: Any) -> dict[str, Any]:
        answers, published = _answers(history), _Published(history)
        if not answers:
            return {}
        late = [late for done, page in answers if (late := published.outdated(done, page))]
        asked, sent = len(answers), sum(page.size for _, page in answers)
        found: dict[str, Any] = {
            "hit_ratio": sum(page.cached for _, page in answers) / asked,
            "hit_ratio_of_bytes": sum(page.size for _, page in answers if page.cached) / sent,
            "outdated": len(late) / asked,
            "staleness_s": max(late, default=0.0),
        }
        regions: dict[str, list[float]] = {}
        for done, page in answers:
            if page.region:
                regions.setdefault(page.region, []).append(1e3 * (done.end - done.intended))
        medians = {
            region: round(statistics.median(times), 3)
            for region, times in sorted(regions.items())
            if len(times) >= _ENOUGH
        }
        if medians:
            found |= {"latency_by_region_ms": medians, "worst_region_ms": max(medians.values())}
        return found

    def conflict(self, history: Sequence[Done], audit: Any) -> Sequence[Done]:
        published = _Published(history)
        for done, page in _answers(history):
            if published.outdated(done, page) > page.promise + _ROUNDING:
                return [published.next(page), done]
        return ()


def _none(name: str, wrong: Sequence[Done], answers: Sequence[Any]) -> Verdict:
    """A promise that no response may break."""
    evidence = f"{len(wrong)} of {len(answers)} were not"
    return Verdict(name, not wrong if answers else None, evidence)


def _answers(history: Sequence[Done]) -> list[tuple[Done, Page]]:
    """The clients' responses."""
    return [(d, msgspec.convert(d.value, Page)) for d in history if d.name == "page" and d.outcome == "ok"]


class _Published:
    """The versions whose publication was confirmed."""

    def __init__(self, history: Sequence[Done]) -> None:
        known: dict[str, list[Done]] = {}
        for done in history:
            if done.name == "publish" and done.outcome == "ok":
                known.setdefault(done.arguments[0], []).append(done)
        self.known = {path: sorted(dones, key=lambda done: done.value) for path, dones in known.items()}
        self.ends = {
            path: list(accumulate((done.end for done in reversed(dones)), min))[::-1]
            for path, dones in self.known.items()
        }
        """For each version, in order, when it or a newer one was first confirmed."""

    def _after(self, page: Page) -> int:
        versions = [done.value for done in self.known.get(page.path, ())]
        return sum(version <= page.version for version in versions)

    def outdated(self, done: Done, page: Page) -> float:
        """Seconds for which a newer version had been published when this page was requested."""
        ends = self.ends.get(page.path, [])
        at = self._after(page)
        return max(0.0, done.start - ends[at]) if at < len(ends) else 0.0

    def next(self, page: Page) -> Done:
        """The publication of the version after the page's."""
        return min(self.known[page.path][self._after(page) :], key=lambda done: done.end)
