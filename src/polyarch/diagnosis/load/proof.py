"""Proves the experiment before any fault: which requests work, what they cost, and what they reach."""

from __future__ import annotations

import bisect
import functools
import re
import statistics
import time
from collections import Counter, defaultdict
from collections.abc import Sequence

import msgspec
import psutil

from polyarch.components.ledger import Exchange
from polyarch.core import Done
from polyarch.core.control import Experimenter
from polyarch.core.printable import printable
from polyarch.core.redaction import redacted
from polyarch.diagnosis.load.first_aid import MIGRATE, SHOW, error_since, logs_of
from polyarch.diagnosis.load.guessing import Guesser, way_out
from polyarch.diagnosis.load.traffic import Traffic
from polyarch.diagnosis.load.users import Scripted, Users
from polyarch.diagnosis.record import Asked, Diagnosis, Proof
from polyarch.diagnosis.subject import Subject, awaited
from polyarch.diagnosis.usual.costs import RequestCost, cost_of, service_of
from polyarch.diagnosis.usual.reach import Reach
from polyarch.experiment.load.generator import Load, LoadResult
from polyarch.experiment.trial.aggregate import never_done
from polyarch.experiment.trial.trial import Trial
from polyarch.own_systems.description import chosen_front, members_with, possible_fronts
from polyarch.own_systems.workload.guessing.routes import guessed
from polyarch.own_systems.workload.job import is_confirmed, label, refusal
from polyarch.own_systems.workload.shapes import ERROR_ANSWER
from polyarch.own_systems.workload.statuses import NO_VERDICT, NOT_HTTP
from polyarch.own_systems.workload.templates import TCP
from polyarch.own_systems.workload.visits import USERS, Script
from polyarch.runtimes.hints import say

__all__ = ["Prover"]

_IDLE = 1.5
"""Seconds for which the system is observed without requests."""
_WARM_UP, _WRONG = 30.0, 2.0
"""Seconds for which a system may return only errors at first; the second value: if they show that it is
broken."""
_LASTING = ("http-500", "no-capture", "unexpected-value", ERROR_ANSWER, NOT_HTTP)
"""The failures that show it."""
_ONE_BY_ONE, _FIRST_FIGURES = 1.5, 3.0
"""Seconds in which requests are sent one at a time, for each kind of request and for all together."""
_FEWEST, _MOST = 4, 60
"""Number of visits of each kind in that time.  More would only fill the system's queues."""
_CALM = 3.0
"""Seconds at a steady rate with all parts in order."""
_SHARE = 0.3
"""Maximum load while parts are broken, relative to the rate of sequential requests."""
_FEW = 5.0
"""Requests per second below which the mean request decides the load, and not the slowest."""
_HOPS, _PATH = 3, re.compile(r"/[\w./-]+")
"""Number of redirections that are followed, and the paths that are."""
_SHAKY, _GENTLE = 0.2, 2.0
"""The share of failures in the steady load that would hide the effects of faults, and the requests per
second that are then tried instead."""
_REGULAR = 3
"""Number of times from which a request of the user's own tool is expected to come again."""
_QUOTED = 3
"""Number of failing requests for which the logs are read."""
_TOGETHER = 10
"""Maximum number of overlapping requests whose calls can be told from those of timers."""


class Prover:
    """The steps before the first fault, and their results."""

    def __init__(self, trial: Trial, users: Users) -> None:
        self.trial, self.users, self.subject = trial, users, Subject(trial)
        system = self.subject.system
        self.members = members_with(self.subject.description, system.front_service)
        front, why = chosen_front(self.subject.description)
        self.fronts = {system.front_service: why if front == system.front_service else "it was named"}
        self.links: set[tuple[str, str]] = set()
        """The pairs of services that have talked to each other."""
        self.remarks: list[str] = []
        self.costs: list[RequestCost] = []
        self.load = Load(duration=_CALM)
        self.result: LoadResult
        self.calm: list[Done] = []
        """The requests of the steady load."""
        self.first = 0
        """The beginning of the history after the warm-up."""
        self.busy: set[str] = set()
        """The processes that work under a steady load."""
        self.ended: dict[str, str] = {}
        """The services that have failed by themselves, for good or again and again, with the causes."""
        self.utilisation = 1.0
        """The share of this machine's cores that is in use under a steady load."""
        self.hindrance = ""
        """What has kept requests of the steady load from counting."""
        self._given = list(users.scripts) if isinstance(users, Scripted) else []
        self.may_write = False
        """Whether guessed writes are sent, where that is safe."""
        self._logged = ""
        self._ends: dict[str, str] = {}
        """All that have ended, with the latest causes."""
        self.reach = Reach(*self._rest(_IDLE))

    def _rest(self, seconds: float) -> tuple[list[Exchange], float]:
        """The traffic between services while no request is sent, and for how long it was watched."""
        self.exchanges()
        self.trial.phase("watching it without requests")
        begin = time.monotonic()
        self.trial.perform(lambda x: _slept(x, seconds))
        return self.exchanges(), time.monotonic() - begin

    def exchanges(self) -> list[Exchange]:
        """The traffic between services since the last call, in order."""
        found = sorted(self.subject.wait(self.subject.sandbox.exchanges), key=lambda e: e.start)
        self.links |= {(service_of(e.source), service_of(e.target)) for e in found}
        return found

    def allow_writes(self, baseline: Diagnosis | None) -> None:
        """Guess writes too, unless a baseline was made without any: all that they show would be new."""
        asked = baseline.proof.asked if baseline and baseline.proof else ()
        self.may_write = baseline is None or any(not one.request.startswith("GET ") for one in asked)

    async def _look_for_ends(self, _: Experimenter) -> None:
        """Note the services that have ended, so that no fault is blamed for that."""
        ends = await awaited(self.subject.sandbox.ended())
        for name, one in {service_of(one.process): one for one in ends}.items():
            cause, returns = one.cause.rstrip("."), self.subject.services[name].returns_after(one.status)
            has_failed = one.status or self.subject.programs[one.process].started.ports
            # One that is restarted may only have waited for another, unless it still ends under the load.
            if has_failed and (not returns or (self.calm and name in self._ends)):
                self.ended[name] = cause
            self._ends[name] = cause

    def _explain_failures(self, history: Sequence[Done]) -> None:
        """Name the services that have ended, or else a front that never speaks HTTP."""
        self.trial.perform(self._look_for_ends)
        if not any(done.outcome == "ok" for done in history):
            self.ended = self._ends
        self.remarks += [
            f"{name} ended without any fault: {cause}"
            for name, cause in self._ends.items()
            if name not in self.ended
        ]
        unanswered = [d for d in history if d.code in ("broken", "timeout") and not d.name.startswith(TCP)]
        if history and not self.ended and len(unanswered) == len(history):
            self.remarks.append(
                f"{self.members[0]} gave no answer in HTTP; if it speaks another protocol, send it a line "
                "with --ask 'tcp: …'"
            )

    def run(self) -> Proof:
        """Send the requests, one at a time and then steadily."""
        if isinstance(self.users, Traffic):
            exchanges, seconds = self._foreign(self.users)
        else:
            assert isinstance(self.users, Scripted)
            exchanges, seconds = self._scripted(self.users)
        history = self.users.history[self.first :]
        self._explain_failures(history)
        by_kind: dict[str, list[Done]] = {kind: [] for kind in self._kinds()}
        for done in history:
            by_kind.setdefault(done.name, []).append(done)
        self.never = never_done(history)
        self.refused = {kind: how for kind, those in by_kind.items() if (how := refusal(those))}
        self.usual = {
            kind: statistics.median(took)
            for kind, those in by_kind.items()
            if kind not in self.refused and (took := [d.end - d.start for d in those if d.outcome == "ok"])
        }
        """The median duration of each kind of request that gives a verdict."""
        if isinstance(self.users, Scripted):
            self._give_first_aid(self.users)
        least = _REGULAR if isinstance(self.users, Traffic) else 1
        late = Counter(done.name for done in history[len(history) // 2 * (least > 1) :])
        self.regular = {kind for kind in self.usual if late[kind] >= least} or set(self.usual)
        """The kinds that come again and again."""
        for kind in self.usual:  # the traffic of the fronts cannot always be seen
            host = next(done.arguments[4].get("service") for done in by_kind[kind])
            reached = self.reach.direct.get(kind, [])
            self.reach.direct[kind] = reached or [host or self.members[0]]
            if host:
                self.fronts.setdefault(host, "requests name it")
        from_all = not self.refused or isinstance(self.users, Traffic)
        self.reach.follow(exchanges, seconds, from_all=from_all, links=self.links)
        if isinstance(self.users, Scripted) and (doubt := self.reach.doubt(exchanges, seconds)):
            self._rest(_IDLE)  # queues drain
            self.reach.rested(*self._rest(min(doubt, _WARM_UP)))
            self.reach.follow(exchanges, seconds, from_all=from_all, links=self.links)
        self.busy = self.reach.busy(exchanges)
        self.fronts |= dict.fromkeys(self.members[1:], f"it is in a cluster with {self.members[0]}")
        return Proof(
            fronts=self.fronts,
            asked=tuple(self._asked(kind, those) for kind, those in by_kind.items()),
            indirect={k: v for k, v in self.reach.indirect.items() if k in self.subject.services},
            unreached=tuple(name for name in self.subject.parts if name not in self.reach.services),
        )

    def _give_first_aid(self, users: Scripted) -> None:
        """Quote what services log for the requests that always fail, and say at once if no write works."""
        subject, kept, quoted = self.subject, len(users.history), self._logged

        async def logged(x: Experimenter, script: Script) -> str:
            before = await awaited(logs_of(subject))
            await users.visit(x, script)
            return await awaited(error_since(subject, before))

        broken = [kind for kind, how in self.never.items() if how.startswith(("http-5", "broken"))]
        for kind in broken[:_QUOTED]:
            script = next(s for s in users.scripts if kind in (label(step.request) for step in s.steps))
            if error := self.trial.perform(functools.partial(logged, script=script)):
                self.never[kind], quoted = f"{self.never[kind][:60].rstrip()} ({error})", error
        del users.history[kept:]
        writes = [kind for kind in self._kinds() if not kind.startswith(("GET ", "HEAD ", TCP))]
        was_tried = writes or (subject.job.is_guessed and self.may_write and not way_out(subject.sandbox))
        if was_tried and not self.ended and not any(kind in self.usual for kind in writes):
            said = quoted or next(filter(None, map({**self.never, **self.refused}.get, writes)), "")
            what = "no write works" if writes or said else "no write that works was found"
            self.remarks.append(f"{what}{f' ({said})' if said else ''}: {SHOW}; {MIGRATE}")
            say(printable(redacted(self.remarks[-1])))

    def _kinds(self) -> list[str]:
        scripts = self.users.scripts if isinstance(self.users, Scripted) else []
        return [label(step.request) for script in scripts for step in script.steps]

    def _asked(self, kind: str, those: Sequence[Done]) -> Asked:
        statuses = Counter(
            str(d.value["status"]) if d.outcome == "ok" else d.code.removeprefix("http-") for d in those
        )
        why = "" if those else self.hindrance or "an earlier step always fails"
        if kind in self.refused:
            why = f"it always gets {self.refused[kind]}"
        elif kind in self.never:
            why = f"it always fails: {self.never[kind]}"
        reaches = tuple(self.reach.direct.get(kind, ()))
        return Asked(request=kind, statuses=dict(statuses.most_common()), reaches=reaches, no_verdict=why)

    # -- scripts ------------------------------------------------------------------------------------------

    def _scripted(self, users: Scripted) -> tuple[list[Exchange], float]:
        trial, subject = self.trial, self.subject
        trial.phase("first requests")
        is_accepted = trial.perform(lambda x: self._warm_up(x, users))
        speaks_http = any(done.outcome == "ok" or done.code.startswith("http-") for done in users.history)
        if subject.job.is_guessed and speaks_http and not self.ended:
            trial.phase("finding requests")
            trial.perform(lambda x: self._guess(Guesser(subject, users, x)))
        if not is_accepted and users.scripts == self._given:
            self._try_other_fronts(users)
            self._follow_redirections(users)
        trial.perform(lambda x: x.client.learn(True))
        self.first = len(users.history)
        self.exchanges()
        begin = time.monotonic()
        exchanges = self._one_by_one(users, users.scripts)
        for name in subject.open_to_users if subject.job.is_guessed else ():
            if name not in self.reach.services and name not in self.members:
                exchanges += self._ask_too(users, name)
        given, seconds = trial.question.rate, time.monotonic() - begin
        rate = given or self._bearable_rate()
        steady = self._steady(rate, _CALM if given else max(_CALM, _REGULAR / rate))
        while self.hindrance and not given and trial.perform(users.slow_down):
            self.exchanges()
            steady = self._steady(users.rate, max(_CALM, _FEWEST * len(self._kinds()) / users.rate))
            if not self.hindrance:
                self.remarks.append(f"a rate limit refused requests (429), so the load is {users.rate:g}/s")
        if not given and not self.ended and users.rate > _GENTLE and (failing := self.failing(_SHAKY)):
            self.remarks.append(f"at {users.rate:.3g} requests/s, {failing}, so the load is {_GENTLE:g}/s")
            trial.perform(lambda x: self._begin_again(x, users))
            self.exchanges()
            steady = self._steady(_GENTLE, 2 * _CALM)
        users.history += self.calm
        trial.perform(lambda x: x.client.learn(False))
        return exchanges + self.exchanges(), seconds + steady

    async def _guess(self, guesser: Guesser) -> None:
        self.remarks += await guesser.run(self.members[0], may_write=self.may_write)
        self._logged = guesser.error

    def _bearable_rate(self) -> float:
        """A load that builds no queue, even if the system serves one request at a time."""
        took = [max(cost.latency_ms / 1e3, 1e-4) for cost in self.costs] or [1e-3]
        mean = statistics.fmean(took)
        rate = max(_SHARE / max(took), min(_FEW, _SHARE / mean), min(1.0, 0.5 / mean))
        return min(self.subject.job.rate, rate)

    def _steady(self, rate: float, duration: float) -> float:
        """Put the whole system under a steady load.  Returns the seconds that this took."""
        trial, begin = self.trial, time.monotonic()
        self.users.rate = trial.question.rate = rate
        self.load = Load(duration=duration, rate=rate, name="calm")
        users, aside = self.users, len(self.users.set_aside)
        psutil.cpu_percent()  # the next call measures from here
        if aside or (isinstance(users, Scripted) and users.scripts != self._given):
            trial.phase("all parts in order")
            self.calm = trial.perform(lambda x: self._evenly(x, duration))
            self.result = users.result(self.calm, duration)
        else:
            self.result = trial.load(self.load, phase="all parts in order")
            made = trial.history(self.result.first)
            self.calm = [done for done in made if done.code not in NO_VERDICT]
            users.set_aside += [done for done in made if done.code in NO_VERDICT]
        self.utilisation = psutil.cpu_percent() / 100
        self.hindrance = next((NO_VERDICT[done.code] for done in users.set_aside[aside:]), "")
        return time.monotonic() - begin

    async def _evenly(self, x: Experimenter, duration: float) -> list[Done]:
        """The load of the experiments.  The load generator has bursts, and lacks the scripts found since."""
        users, kept = self.users, len(self.users.history)
        await users.begin(x)
        await x.sleep(duration)
        await users.end(x)
        made, users.history[kept:] = users.history[kept:], []
        return made

    async def _begin_again(self, x: Experimenter, users: Scripted) -> None:
        """Undo what too much load has done to the user's own programs."""
        subject, kept = self.subject, len(users.history)
        await self._look_for_ends(x)
        own = [name for name in subject.parts if not subject.services[name].what]
        self.ended = {name: cause for name, cause in self.ended.items() if name not in own}
        await subject.restart(x, own)
        await subject.set_up_again(x)
        await self._warm_up(x, users)
        del users.history[kept:]

    def failing(self, share: float) -> str:
        """A sentence if more than this share of the steady load fails, apart from what never works."""
        working = {
            done.name for done in (*self.users.history[self.first :], *self.calm) if done.outcome == "ok"
        }
        asked = [done for done in self.calm if done.name in working]
        failed = sum(done.outcome != "ok" for done in asked)
        return (
            f"{failed} of {len(asked)} requests fail without any fault" if failed > share * len(asked) else ""
        )

    @property
    def unsteady(self) -> str:
        """Why no fault could be told from the failures of the steady load; empty if it could."""
        ends = (f"{name} ended without any fault ({cause})" for name, cause in self.ended.items())
        return " and ".join(ends) or self.hindrance or self.failing(_SHAKY)

    async def _warm_up(self, x: Experimenter, users: Scripted) -> bool:
        """Wait until requests succeed, since some services listen long before they are ready, and let every
        user log in.  Returns whether any request is accepted."""
        await x.client.learn(True)
        begin = x.now
        while True:
            made = [done for script in users.scripts for done in await users.visit(x, script, "0")]
            codes = {done.code or (ERROR_ANSWER if done.value["error"] else "") for done in made} - {""}
            starting = {code for code in codes if code[:6] != "http-4" and code not in _LASTING}
            await self._look_for_ends(x)
            if not codes or self.ended or x.now > begin + (_WARM_UP if starting else _WRONG):
                break
            await x.sleep(0.2)
        if len(users.scripts) > 1:
            for user in map(str, range(1, USERS)):
                for script in (one for one in users.scripts if not one.new_user):
                    made += await users.visit(x, script, user)
        return any(map(is_confirmed, made))

    def _try_other_fronts(self, users: Scripted) -> None:
        """If the front accepts none of the given requests and nobody named it, they may be for another."""
        subject, first = self.subject, self.members
        if subject.job.is_guessed or subject.system.front or subject.description.front:
            return

        async def accepts(x: Experimenter, members: list[str]) -> bool:
            await x.client.turn_to(tuple(members))
            made = [done for script in users.scripts for done in await users.visit(x, script, "0")]
            return any(map(is_confirmed, made))

        for name in (name for name in possible_fronts(subject.description) if name not in first):
            members = members_with(subject.description, name)
            if self.trial.perform(lambda x, members=members: accepts(x, members)):  # type: ignore[misc]
                self.members, self.fronts = (
                    members,
                    {name: f"it accepts the requests, and {first[0]} does not"},
                )
                self.trial.perform(lambda x: self._warm_up(x, users))
                return
        self.trial.perform(lambda x: x.client.turn_to(tuple(first)))

    def _follow_redirections(self, users: Scripted) -> None:
        """If no guessed request is accepted, guess the places to which they lead."""
        asked = set[str]()
        for _ in range(_HOPS if self.subject.job.is_guessed else 0):
            places = [done.value["place"] for done in users.history if done.outcome == "ok"]
            if not (place := next((p for p in places if _PATH.fullmatch(p) and p not in asked), "")):
                return
            asked.add(place)
            if scripts := self._accepted(users, [f"GET {place}"], forget=False):
                users.scripts += scripts
                return

    def _accepted(self, users: Scripted, lines: Sequence[str], *, forget: bool) -> list[Script]:
        """Those of these requests that succeed.  ``forget``: they leave no trace in the history."""

        async def ask(x: Experimenter) -> list[Script]:
            kept, found = len(users.history), []
            for script in self.subject.job.scripts_for(lines):
                found += [script] if all(map(is_confirmed, await users.visit(x, script))) else []
            if forget:
                del users.history[kept:]
            return found

        return list(self.trial.perform(ask))

    def _ask_too(self, users: Scripted, name: str) -> list[Exchange]:
        """Add the guessed requests that another published service accepts."""
        lines = [
            line.replace(" /", f" http://{name}/", 1) for line in guessed(self.subject.description, name)
        ]
        if not (scripts := self._accepted(users, lines, forget=True)):
            return []
        self.fronts[name] = "it has a published port, and no other request reaches it"
        users.scripts += scripts
        return self._one_by_one(users, scripts)

    def _one_by_one(self, users: Scripted, scripts: Sequence[Script]) -> list[Exchange]:
        """Send one request at a time, and observe the traffic between services."""
        self.trial.phase("one request at a time")
        seconds = min(_FIRST_FIGURES, _ONE_BY_ONE * sum(len(script.steps) for script in scripts))

        async def ask(x: Experimenter) -> list[Done]:
            made, begin = list[Done](), x.now
            for turn in range(_MOST):
                if x.now > begin + (seconds if turn >= _FEWEST else _WARM_UP):
                    break
                for script in scripts:
                    made += await users.visit(x, script)
            return made

        used = self.subject.sandbox.used
        before, made, after = self.subject.wait(used), self.trial.perform(ask), self.subject.wait(used)
        spent: dict[str, float] = defaultdict(float)
        for name, usage in after.items():
            if name in before:
                spent[service_of(name)] += 1e3 * (usage.cpu_s - before[name].cpu_s) / len(made)
        exchanges = self.exchanges()
        self._attribute(made, exchanges, spent)
        return exchanges

    def _attribute(
        self, alone: Sequence[Done], exchanges: Sequence[Exchange], spent: dict[str, float]
    ) -> None:
        """Learn from requests during which no other was under way."""
        by_kind: dict[str, list[Done]] = defaultdict(list)
        for done in (done for done in alone if done.outcome == "ok"):
            by_kind[done.name].append(done)
        for kind, those in sorted(by_kind.items()):
            own = self.reach.own([self._during(exchanges, done.start, done.end) for done in those])
            if samples := [(d.value["seconds"], chain) for d, chain in zip(those, own) if chain]:
                cost = cost_of(kind, samples, spent if len(by_kind) == 1 else {})
                self.costs.append(msgspec.structs.replace(cost, refused=refusal(those)))
                if not refusal(those):
                    self.reach.learn(kind, [chain for _, chain in samples])

    def _during(self, exchanges: Sequence[Exchange], begin: float, end: float) -> Sequence[Exchange]:
        """Those that start between two times of the history."""

        def start(exchange: Exchange) -> float:
            return exchange.start - self.subject.epoch

        first = bisect.bisect_left(exchanges, begin, key=start)
        return exchanges[first : bisect.bisect_right(exchanges, end, key=start)]

    # -- the user's own tool ------------------------------------------------------------------------------

    def _foreign(self, users: Traffic) -> tuple[list[Exchange], float]:
        self.trial.phase("waiting for the first request")
        self.trial.perform(users.start)
        self.trial.phase("all parts in order")
        begin = time.monotonic()
        self.calm = self.trial.perform(users.calm)
        seconds, exchanges = time.monotonic() - begin, self.exchanges()
        self.load = Load(duration=seconds, rate=users.rate)
        self.result = users.result(self.calm, seconds)
        if len(users.set_aside) > _SHAKY * len(self.calm):
            self.hindrance = NO_VERDICT[users.set_aside[-1].code]
        groups = overlapping(self.calm)
        self._attribute([group[0] for group in groups if len(group) == 1], exchanges, {})
        self._attribute_groups(groups, exchanges)
        return exchanges, seconds

    def _attribute_groups(self, groups: Sequence[Sequence[Done]], exchanges: Sequence[Exchange]) -> None:
        """Users who keep in step hardly send a request alone.  A few requests of one kind together still show
        what it reaches, though not what it costs."""
        by_kind: dict[str, list[Sequence[Exchange]]] = defaultdict(list)
        for group in groups:
            alike = all(done.outcome == "ok" and done.name == group[0].name for done in group)
            if alike and len(group) <= _TOGETHER and not refusal(group):
                end = max(done.end for done in group)
                by_kind[group[0].name].append(self._during(exchanges, group[0].start, end))
        for kind, samples in sorted(by_kind.items()):
            if len(samples) >= _FEWEST and (chains := [*filter(None, self.reach.own(samples))]):
                self.reach.learn(kind, chains)


def overlapping(history: Sequence[Done]) -> list[list[Done]]:
    """The requests in groups, between which none was under way."""
    groups: list[list[Done]] = []
    until = 0.0
    for done in sorted(history, key=lambda done: done.start):
        if not groups or done.start >= until:
            groups.append([])
        groups[-1].append(done)
        until = max(until, done.end)
    return groups


async def _slept(x: Experimenter, seconds: float) -> None:
    await x.sleep(seconds)
