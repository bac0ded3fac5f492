"""Describes a recording in sentences: the headline, the events, and the most interesting moment.

Every sentence follows by a rule from the recording's data.  A rule without enough data is silent: for
example, a time without successful operations is mentioned only if several were waiting, and if it was much
longer than the usual pauses.
"""

from __future__ import annotations

import dataclasses
import math
import re
from collections import Counter
from collections.abc import Sequence

import msgspec

from polyarch.experiment.recording.format import CALL, ONEWAY, Run
from polyarch.experiment.results.evidence import broken
from polyarch.report.view.blame import Blame, Incident, is_alike, median_between
from polyarch.report.view.misreads import claim
from polyarch.report.view.moment import FirstMoment
from polyarch.report.view.reactions import Reactions, reactions_in
from polyarch.report.view.reasons import reasons
from polyarch.report.view.structure import (
    OFFICES,
    chosen_changes,
    lines_of,
    role_at,
    routine_lines,
    with_article,
)
from polyarch.report.view.ties import tied, untied
from polyarch.runtimes.faults.kinds import FAULTS, SECONDS

_TOGETHER = 20_000
"""Faults that begin within this many microseconds are described together."""
_BOTH_WAYS = 500_000
"""The same for two one-way faults of a link, because a busy machine may be slow."""
_FAULTS = 200
"""The most faults that are listed."""
_NEEDED = 5
"""Operations that are listed for a violation if the job names none."""
_THINGS = {
    "PostgreSQL": "the database", "Nats": "the message queue", "Caddy": "the switch", "Traefik": "the switch",
    "Redis": "the message queue",
}  # fmt: skip
_NOUNS = (
    "broker", "coordinator", "directory", "front", "gateway", "index", "master", "module", "monitor",
    "origin", "portal", "program", "project", "registry", "resource", "scheduler", "server", "store",
    "switch", "tracker",
)  # fmt: skip
"""Roles that take an article if they have a single process."""
_SINGLES = {"broker": "the broker", "logic": "the logic server", "names": "the name server"}
"""The names of single processes that depend only on their roles."""
_ABOUT = 1.25
"""A longest duration that has grown by less than this factor is no news."""
_COUNTABLE = (
    "broadcast",
    "download",
    "get",
    "lookup",
    "put",
    "read",
    "request",
    "search",
    "transfer",
    "write",
)
"""Names of operations that are also nouns."""
VOTES = ("request_vote", "pre_vote", "election", "prepare")
"""Messages by which a process becomes a candidate in an election."""
_WHEN = {"crash": "died", "pause": "was paused", "partition": "was cut off", "skew": "had a wrong clock"}


@dataclasses.dataclass
class Happened:
    """One line about an event."""

    at: int
    text: str
    tone: str = ""
    """``bad``, ``good`` or nothing."""
    effect_of: int | None = None
    """For a line about operations, the beginning of the fault that affected them."""
    pinned: bool = False
    """Whether the line stays in sight while the later ones scroll."""


@dataclasses.dataclass
class Told:
    """The description of a run, and the moment to show first (microseconds)."""

    headline: str
    note: str
    happened: list[Happened]
    incidents: list[Incident]
    begin: int
    end: int
    at: int
    operation: int = -1
    """An operation to highlight; -1: none."""
    has_failures: bool = False
    """Whether the headline tells of operations that have failed."""


def tell(run: Run, *, latest: bool = False, known_since: int = 0, reactions: Reactions | None = None) -> Told:
    """Describe a recording, with a focus on the worst fault, or on the ``latest``.  The effects of faults
    before ``known_since`` are not told, because the run lacks their operations.  ``reactions``: those
    in the messages that it lacks."""
    return _Teller(run, latest, known_since).told(reactions or reactions_in(run))


def process_names(run: Run) -> dict[str, str]:
    """What sentences call each process of the system: ``the server`` for a single ``server-0``."""
    named = _Teller(run, latest=False)._named
    return {part.name: named([i]) for i, part in enumerate(run.parts) if part.role != "client"}


def seconds(us: float) -> str:
    """A duration with at most three digits: ``0.46 s``, ``3.1 ms``, ``850 µs``."""
    for unit, size in (("s", 1e6), ("ms", 1e3), ("µs", 1.0)):
        if abs(us) >= 0.0995 * 1e6 if unit == "s" else abs(round(us, 3)) >= size:
            value = round(us, 3) / size
            digits = max(0, 1 - math.floor(math.log10(abs(value)))) if value else 0
            return f"{value:,.{min(digits, 2)}f} {unit}"
    return "no time"


def _clause(name: str, verb: str) -> str:
    return f"{name} {verb.replace('was ', 'were ') if ' and ' in name else verb}"


def _count(number: int, thing: str) -> str:
    plural = "es" if thing.endswith(("s", "sh", "ch")) else "s"
    if thing.endswith(("data", "logic")):
        plural = " servers"
    return f"{number:,} {thing}" + ("" if number == 1 else plural)


class _Teller:
    def __init__(self, run: Run, latest: bool, known_since: int = 0) -> None:
        self.run = run
        self.latest = latest
        self.known_since = known_since
        self.incidents = self._incidents()
        self.blame = Blame(run, [incident for incident in self.incidents if incident.start >= known_since])
        self.took = self.blame.took
        self.moment = FirstMoment(run, self.blame, [one for one in self.incidents if one.kind in _WHEN])
        self.happened: dict[tuple[int, str], Happened] = {}

    # -- who and what -----------------------------------------------------------------------------------

    def _incidents(self) -> list[Incident]:
        found: list[Incident] = []
        for d in sorted(self.run.disturbances, key=lambda d: (d.start, d.kind)):
            if d.end is not None and d.end >= self.run.duration:  # all faults are healed after the load
                d = msgspec.structs.replace(d, end=None)
            last = next((i for i in reversed(found) if i.kind == d.kind), None)
            back = (
                last is not None and bool(d.to) and (set(d.who), set(d.to)) == (set(last.to), set(last.who))
            )
            together = _BOTH_WAYS if back else _TOGETHER
            if last is None or d.start - last.start > together or not is_alike(last, d):
                found.append(Incident(d.kind, d.who, d.to, d.start, d.end, d.amount))
                continue
            last.both_ways |= back
            if not d.to:
                last.who = (*last.who, *(w for w in d.who if w not in last.who))
            last.end = None if d.end is None or last.end is None else max(last.end, d.end)
        for incident in found:
            alone, _ = self._sides(incident) if incident.to else (incident.who, ())
            incident.led = incident.kind in _WHEN and self._led(incident) in alone
            incident.name = self._named(alone)
        return found

    def _led(self, incident: Incident) -> int:
        """The leader at its beginning; -1: none."""
        led = [leads.who for leads in self.run.leaders if leads.at < incident.start or leads.at == 0]
        return led[-1] if led else -1

    def _sides(self, incident: Incident) -> tuple[tuple[int, ...], tuple[int, ...]]:
        """For a partition: the isolated processes (the smaller side, or the leader's), and the others."""
        # In a partitioned network there are clients on both sides.
        a, b = (
            tuple(i for i in side if self.run.parts[i].role != "client") or side
            for side in (incident.who, incident.to)
        )
        other = len(a) > len(b) or (len(a) == len(b) and self._led(incident) in b)
        return (b, a) if other else (a, b)

    def _named(self, who: Sequence[int]) -> str:
        """Processes, in words."""
        parts = self.run.parts
        if len(who) == 1:
            part = parts[who[0]]
            name = part.name
            if self._alone(part.role) and part.role in _SINGLES:
                return _SINGLES[part.role]
            if self._alone(part.role):
                name = f"the {part.role}" if part.role in _NOUNS else name.removesuffix("-0")
            thing = _THINGS.get(part.component, "")
            same = [other for other in parts if _THINGS.get(other.component) == thing]
            return name if not thing else thing if len(same) == 1 else f"{thing} {name}"
        roles = {parts[i].role for i in who}
        if len(roles) == 1 and len(who) > 3:
            role = roles.pop()
            every = sum(part.role == role for part in parts)
            return f"all {every:,} {role}s" if every == len(who) else f"{len(who):,} of {every:,} {role}s"
        names = [parts[i].name for i in who]
        if len(names) > 4:
            return f"{len(names):,} processes"
        return f"{', '.join(names[:-1])} and {names[-1]}" if names else "nobody"

    def _actor(self, part: int) -> str:
        return "a client" if self.run.parts[part].role == "client" else self._named([part])

    def _alone(self, role: str) -> bool:
        return sum(part.role == role for part in self.run.parts) == 1

    def _office(self, incident: Incident) -> str:
        """What the picture calls the leader that a fault has struck, such as ``tail``.  Empty for any other
        process, and for a leader that is the only process of its role."""
        if not incident.led or self._alone(self.run.parts[leader := self._led(incident)].role):
            return ""
        role = role_at(self.run, leader, incident.start)
        return role if role in OFFICES else "leader"

    def _title(self) -> str:
        """The architecture as a name: ``Raft``, ``Multi-Paxos``."""
        return "-".join(word.capitalize() for word in self.run.architecture.partition(":")[0].split("_"))

    def _when(self, incident: Incident) -> str:
        """``when Raft's leader died``."""
        if incident.kind == "load":
            return f"under {incident.amount:g} times the load"
        if past := FAULTS[incident.kind].traffic[1]:
            return f"while {past.format(amount=amount_in_words(incident))}"
        name, office = incident.name, self._office(incident)
        if office and len(incident.who) == 1:
            name = f"{self._title()}'s leader" if office == "leader" else f"the {office} {name}"
        when = f"when {_clause(name, _WHEN[incident.kind])}"
        dead = self.blame.already_dead(incident)
        if not dead:
            return when
        return f"{when} while {self._named(dead)} {'was' if len(dead) == 1 else 'were'} down"

    # -- sentences --------------------------------------------------------------------------------------

    def told(self, reactions: Reactions) -> Told:
        run = self.run
        incident = self.blame.worst(latest=self.latest)
        if run.violated is not None or any(check.broken for check in run.checks):
            headline = self._problem()
        elif not run.operations.begin:
            headline = "No operation has ended yet." if self.latest else "No operation was requested."
        elif incident is not None:
            headline = self._consequence(incident, tied(self.blame, incident, reactions))
        else:
            headline = self._calm()
        begin, end, at, operation = self.moment.look_at(incident)
        self._tell_happened(reactions)
        lines = sorted(self.happened.values(), key=lambda line: line.at)
        concerned = self.blame.bad if incident is None else self.blame.hit(incident)
        has_failures = any(run.operations.outcome[i] for i in concerned)
        note = self._note(headline, reactions)
        return Told(headline, note, lines, self.incidents, begin, end, at, operation, has_failures)

    def _consequence(self, incident: Incident, own: set[int]) -> str:
        """The effects of a fault.  ``own``: the operations that evidence ties to it."""
        run, hit, when = self.run, self.blame.hit(incident), self._when(incident)
        lost = [i for i in hit if run.operations.outcome[i] != 0]
        gap = self.blame.gap(incident)
        if hit and lost:
            every = len(lost) == len(hit)
            share = (
                "No operation succeeded"
                if every
                else f"{len(lost):,} of {_count(len(hit), 'operation')} failed"
            )
            if (
                gap
                and not every
                and gap[1] - gap[0] > 0.8 * ((incident.end or run.duration) - incident.start)
            ):
                return f"No operation succeeded for {seconds(gap[1] - gap[0])} {when}."
            failed = [run.operations.end[i] for i in lost]
            is_lasting = incident.end is None and incident.kind in _WHEN
            if is_lasting and not every and not self.blame.goes_on(incident, failed):
                # A share would shrink for as long as the run goes on.
                last = f", the last of them {seconds(max(failed) - incident.start)} later" if lost[1:] else ""
                return f"{_count(len(lost), 'operation')} failed {when}{last}."
            if is_lasting and not every and self.latest:
                return f"{share} {when}, and the failures continue.{self._besides(incident, gap)}"
            return f"{share} {when}."
        proved = [check for check in run.checks if check.promised]
        certain = bool(proved) and all(check.holds for check in proved)
        first = "Nothing was lost" if certain else "No operation failed"
        if gap and any(run.operations.begin[i] < gap[1] and run.operations.end[i] > gap[0] for i in own):
            return f"{first} {when}, but no operation succeeded for {seconds(gap[1] - gap[0])}."
        late = [i for i in own if self.took[i] > self.blame.slow]
        if late:
            longest = seconds(max(self.took[i] for i in late))
            if len(late) == 1:
                return f"{first} {when}, but one operation took {longest}."
            return f"{first} {when}, but {_count(len(late), 'operation')} took up to {longest}."
        return f"{first} {when}{self._slower(incident, own)}."

    def _besides(self, incident: Incident, gap: tuple[int, int] | None) -> str:
        """The sentences that follow a share of failures: an outage, and the failures before the fault."""
        o, text = self.run.operations, ""
        if gap and gap[1] in self.blame.ends:
            text += f" For {seconds(gap[1] - gap[0])}, none succeeded."
        before = [outcome for end, outcome in zip(o.end, o.outcome) if end <= incident.start]
        if failed := sum(outcome != 0 for outcome in before):
            text += f" Before, {failed:,} of {len(before):,} had failed."
        return text

    def _slower(self, incident: Incident, own: set[int]) -> str:
        """A comparison of the operations' durations before and after."""
        o = self.run.operations
        before = sorted(self.took[i] for i in self.blame.good if o.end[i] <= incident.start)
        after = sorted(self.took[i] for i in self.blame.hit(incident))
        a, b = median_between(before), median_between(after)
        if a is None or b is None:
            return ""
        if b[0] > a[1]:
            usual, now = before[len(before) // 2], after[len(after) // 2]
            return f"; operations took {seconds(now)} instead of {seconds(usual)}"
        if after[-1] <= before[-1]:
            return ", and no operation took longer than the slowest one before"
        if after[-1] < _ABOUT * before[-1]:
            return ", and operations took about as long as before"
        slowest = max((self.took[i] for i in own), default=0)
        if slowest < _ABOUT * before[-1]:
            return ", and most operations took about as long as before"
        which = "the slowest operation" if slowest == after[-1] else "one operation"
        return f"; {which} took {seconds(slowest)}, up from {seconds(before[-1])}"

    def _calm(self) -> str:
        """A description of a run without faults."""
        o, count = self.run.operations, len(self.run.operations.begin)
        kinds = {self.run.names[name] for name in o.name}
        thing = kinds.pop() if len(kinds) == 1 and kinds.issubset(_COUNTABLE) else "operation"
        if self.known_since and count > 1:
            share = f"{len(self.blame.bad):,} of the" if self.blame.bad else "The"
            return f"{share} last {_count(count, thing)} {'failed' if self.blame.bad else 'succeeded'}."
        if self.blame.bad:
            share = f"{len(self.blame.bad):,} of {_count(count, thing)}"
            why = f" ({reasons(self.run, self.blame.bad, explained=self.latest)})" if self.latest else ""
            return f"{share} failed, although no fault was injected{why}."
        costs = sorted(n for of, n in Counter(self.run.messages.operation).items() if of >= 0)
        if costs and costs[len(costs) // 2] >= 50:
            reached = len(self._reached(self.moment.dearest()))
            roles = [part.role for part in self.run.parts if part.role != "client"]
            peers, noun = (
                len(roles),
                "processes" if len(set(roles)) > 1 else _count(2, roles[0]).removeprefix("2 "),
            )
            share = f"all {peers:,}" if reached == peers else f"{reached:,} of {peers:,}"
            cost = _count(costs[len(costs) // 2], "message")
            return f"One {thing} costs {cost} and reaches {share} {noun}."
        median = seconds(self.blame.median)
        if count == 1:
            return f"The operation succeeded after {median}."
        return f"All {_count(count, thing)} succeeded; half of them took at most {median}."

    def _problem(self) -> str:
        """The violated promise, as a statement about the error."""
        run, violated = self.run, self.run.violated
        if violated is None:
            check = next(check for check in run.checks if check.broken)
            return broken(check.name, check.detail)
        if violated.headline:
            return violated.headline
        return error.told() if (error := claim(run)) else broken(violated.promise, violated.detail)

    def _note(self, headline: str, reactions: Reactions) -> str:
        """The settings of the run, and the counts that the headline lacks."""
        run = self.run
        roles = Counter(part.role for part in run.parts if part.role != "client")
        system = ", ".join(_count(n, role) if n > 1 else role for role, n in roles.items())
        if len(roles) > 4:
            system = _count(sum(roles.values()), "process")
        load = f"{run.rate:g} operations/s" if run.rate else _count(run.clients or 1, "client")
        place = "simulated" if run.runtime == "sim" else "on this machine"
        text = f"{run.architecture} ({system}), {run.job}, {load}, {place}, seed {run.seed}."
        late = {i for i in self.blame.good if self.took[i] > self.blame.slow}
        count = len(run.operations.begin)
        if run.violated is not None:
            named = self._problem().startswith("Broken: ")
            promise = "" if named else f" Broken promise: {run.violated.promise}."
            return f"{text}{promise} {run.violated.limits}".strip()
        failed = (
            0
            if re.match(rf"{len(self.blame.bad):,} (of|operations? failed) ", headline)
            else len(self.blame.bad)
        )
        if self.incidents and (late or failed):
            parts = []
            if late:
                parts.append(f"{len(late):,} took more than {seconds(self.blame.slow)}")
            if failed:
                parts.append(f"{failed:,} failed")
            which = f"the last {_count(count, 'operation')}"
            if not self.known_since:
                which = f"the {_count(count, 'operation')} that ended in the whole run"
            text += f" Of {which}, {' and '.join(parts)}."
            text += untied(self.blame, late, reactions)
        return text

    def _tell_happened(self, reactions: Reactions) -> None:
        """The events in order of time."""
        run, o = self.run, self.run.operations
        listed = self.incidents[-_FAULTS:] if self.latest else self.incidents[:_FAULTS]
        if omitted := len(self.incidents) - len(listed):
            at = self.incidents[0 if self.latest else _FAULTS].start
            self._add(at, f"{_count(omitted, 'more fault')} from here on, not listed")
        for incident in listed:
            self._tell_fault(incident)
            dead = incident.who if incident.kind == "crash" else ()
            for at, text in reactions.lines(dead, incident.start, incident.start + _TOGETHER, self._actor):
                self._add(at, text)
            if self.latest and incident.end is None:
                for at, text in reactions.persistence(dead, incident.start, self._actor):
                    self._add(at, text)
        self._tell_structure()
        violated = run.violated
        if violated is not None:
            for at, cause in violated.causes[-_NEEDED:]:
                self._add(min(at, violated.at), cause, "bad")
            # The few operations of a shrunk schedule are all needed for the violation.
            for i in violated.operations or range(len(o.begin))[-_NEEDED:]:
                got = run.texts[o.got[i]]
                result = (f"= {got}", f"failed ({got})", f"has an unknown outcome ({got})")[o.outcome[i]]
                who = "after the load" if o.client[i] < 0 else f"client {o.client[i]}"
                text = f"{who}: {run.names[o.name[i]]}({run.texts[o.asked[i]]}) {result}"
                self._add(o.end[i], text, "bad" if i in violated.operations[-1:] else "")
            detail = "these operations contradict each other" if violated.operations[1:] else violated.detail
            detail = (violated.headline and violated.detail) or detail
            self._add(violated.at, broken(violated.promise, detail).removesuffix("."), "bad")
        if not self.happened and o.begin and not self.latest:
            i = self.moment.dearest()
            own = run.messages.operation.count(i)
            cost = f" and {_count(own, 'message')}" if own else ""
            self._add(o.begin[i], f"a client asks: {run.names[o.name[i]]}({run.texts[o.asked[i]]})")
            self._add(o.end[i], f"answered after {seconds(self.took[i])}{cost}")

    def _tell_structure(self) -> None:
        """The changes of the nodes' roles and links."""
        changes, omitted = chosen_changes(self.run, latest=self.latest)
        parts = self.run.parts
        roles = Counter(part.role for part in parts)
        single = {part.name: self._named([i]) for i, part in enumerate(parts) if roles[part.role] == 1}
        routine = routine_lines(self.run) if self.latest else ()
        for at, text in (*lines_of(self.run, changes, latest=self.latest), *routine):
            self._add(at, re.sub(r"[^\s,;:]+", lambda word: single.get(word[0], word[0]), text))
        if omitted and not self.latest:
            at = self.run.duration if self.run.violated is None else self.run.violated.at
            others = f"{_count(omitted, 'more change')} of links and roles, not listed"
            self._add(at, f"{others}; select a node to see its own")

    def _tell_fault(self, incident: Incident) -> None:
        run, name = self.run, incident.name
        many = len(incident.who) > 1 and incident.kind != "partition"
        office = self._office(incident)
        whom = f"{name}, {with_article(office)}," if office and not many else name
        are = "are" if many else "is"
        begins = {
            "crash": f"{whom} {are} killed",
            "pause": f"{whom} {are} paused",
            "partition": f"{whom} is cut off from {self._named(self._sides(incident)[1])}",
            "skew": f"the clock of {name} is set wrong",
            "load": f"the load changes to {incident.amount:g} times the usual rate",
        }
        if present := FAULTS[incident.kind].traffic[0]:
            effect = present.format(amount=amount_in_words(incident), links=self._links(incident))
            begins[incident.kind] = f"from now on {effect}"
        if incident.kind == "partition" and self._is_one_way(incident):
            senders, receivers = self._named(incident.who), self._named(incident.to)
            begins["partition"] = f"a one-way partition drops messages from {senders} to {receivers}"
        self._add(incident.start, begins[incident.kind], "bad")
        if self.latest and incident is self.incidents[-1] and incident.end is None:
            self.happened[incident.start, begins[incident.kind]].pinned = True
        until = self.blame.until(incident)
        leads = next((x for x in run.leaders if incident.start < x.at < until and x.who >= 0), None)
        if incident.led and leads is not None:
            self._tell_election(incident.start, leads.at)
            is_new = role_at(run, leads.who, incident.start) != "superpeer"  # there are several at a time
            if is_new and not self._tells_new_role(leads.who, incident.start, until):
                self._add(leads.at, f"{run.parts[leads.who].name} leads")
        if incident.start >= self.known_since:
            self._tell_effects(incident)
        if incident.end is not None:
            ends = {
                "crash": f"{name} {'run' if many else 'runs'} again",
                "pause": f"{name} {'go' if many else 'goes'} on",
                "partition": f"{name} can be reached again",
                "skew": f"the clock of {name} is right again",
                "load": "the load returns to normal",
            }
            self._add(incident.end, ends.get(incident.kind, "the network is healed"))

    def _tells_new_role(self, part: int, after: int, until: int) -> bool:
        """Whether a node of a process tells its new role itself, in a line that is listed."""
        pictures = self.run.pictures
        changes, _ = chosen_changes(self.run, latest=self.latest)
        return any(
            pictures.parts[change.node] == part and after < change.at < until and " becomes " in change.says
            for change in changes
        )

    def _tell_effects(self, incident: Incident) -> None:
        run = self.run
        gap = self.blame.gap(incident)
        lost = [i for i in self.blame.hit(incident) if run.operations.outcome[i] != 0]
        if lost:
            failed = [run.operations.end[i] for i in lost]
            why = reasons(self.run, lost, explained=self.latest)
            last = f" until {max(failed) / 1e6:.2f} s" if len(lost) > 1 else ""
            text = f"{_count(len(lost), 'operation')} failed{last} ({why})"
            if self.blame.goes_on(incident, failed):
                count = _count(len(lost), "operation")
                text = f"{count} failed, and the failures lasted until the end ({why})"
                if self.latest:
                    so_far = f"{count} have failed so far, and the failures continue ({why})"
                    first = min(lost, key=lambda i: run.operations.end[i])
                    text = f"operations begin to fail ({reasons(self.run, [first], explained=self.latest)})"
                    self._add(min(failed), text, "bad", incident.start)
                    self._add(max(failed), so_far, "bad", incident.start)
            self._add(min(failed), text, "bad", incident.start)
        if not gap or gap[1] not in self.blame.ends:
            return
        if not any(run.operations.end[i] > gap[1] for i in lost):
            self._add(gap[1], "operations succeed again", "good", incident.start)
        elif self.latest:
            text = f"some operations succeed again, after {seconds(gap[1] - gap[0])} in which none did"
            self._add(gap[1], text, "good", incident.start)

    def _is_one_way(self, incident: Incident) -> bool:
        """Whether no link in the other direction was cut at about the same time."""
        together = _TOGETHER if self.run.runtime == "sim" else _BOTH_WAYS
        return not any(
            abs(d.start - incident.start) <= together
            for d in self.run.disturbances
            if d.kind == "partition" and {*d.who} & {*incident.to} and {*d.to} & {*incident.who}
        )

    def _tell_election(self, after: int, until: int) -> None:
        """The first candidate of an election."""
        m, run = self.run.messages, self.run
        names = {number for number, name in enumerate(run.names) if name in VOTES}
        for i, sent in enumerate(m.sent):
            if (
                after < sent <= until
                and m.name[i] in names
                and m.kind[i] in (CALL, ONEWAY)
                and m.cause[i] < 0
            ):
                self._add(sent, f"{run.parts[m.source[i]].name} times out, and asks for votes")
                return

    def _links(self, incident: Incident) -> str:
        """The affected links, unless all are."""
        if len({*incident.who, *incident.to}) >= len(self.run.parts) - 1:
            return ""
        one, other = self._named(incident.who), self._named(incident.to)
        return f" between {one} and {other}" if incident.both_ways else f" from {one} to {other}"

    def _add(self, at: int, text: str, tone: str = "", effect_of: int | None = None) -> None:
        self.happened.setdefault((at, text), Happened(at, text, tone, effect_of))

    def _reached(self, operation: int) -> set[int]:
        m = self.run.messages
        found = {m.target[i] for i, of in enumerate(m.operation) if of == operation and m.took[i] >= 0}
        return {i for i in found if self.run.parts[i].role != "client"}


def amount_in_words(incident: Incident) -> str:
    """In the unit of its kind."""
    unit = FAULTS[incident.kind].unit
    return seconds(incident.amount * 1e6) if unit is None or unit is SECONDS else unit.show(incident.amount)
