"""Turns what was observed into findings, each with the advice that follows from it."""

from __future__ import annotations

import statistics
from collections import Counter
from collections.abc import Callable, Iterator, Sequence

from polyarch.diagnosis.breaking import Observed
from polyarch.diagnosis.record import Finding, Kind
from polyarch.diagnosis.stores import counted, held
from polyarch.diagnosis.subject import Subject
from polyarch.faults.kinds import FAULTS, OF_PROGRAMS
from polyarch.own_systems.products.known import REMEDIES
from polyarch.own_systems.products.product import Contents

__all__ = ["NOT_TRIED", "PHRASES", "REPLACE", "Findings", "Repeat"]

Repeat = Callable[[str, str], str]
"""The command that repeats the experiment with a part and a fault."""
REPLACE = "replace"
"""In place of a fault: the removal of a container."""
NOT_TRIED = " (Not tried.)"
PHRASES = {name: (FAULTS[name].words.present, FAULTS[name].words.past) for name in OF_PROGRAMS}
"""For each way to break a part, in the present and in the past."""
_FEW = 3
"""Fewer failed, slow or changed answers are no finding: they were under way when the fault began."""
_LONG = 3.0
"""Seconds after a repair from which on its effects are unexpected."""
_ADVICE = {
    **{cause: remedy.advice for cause, remedy in REMEDIES.items()},
    "came-back-empty": "Keep the files of {service} in a volume, and do not reset them at its start.",
    "replication": "{service} may confirm writes that no replica has yet: let clients wait for one.",
    "job-taken": "{service} takes a job off the queue before it is done: acknowledge jobs only afterwards.",
    "confirmed-early": "Confirm a write only when a store has it on disk, not while it is only in memory.",
    "retry": "A retry repeats the work: give each write a key, and ignore a key that was seen before.",
    "no-restart-policy": "Nothing restarts {service}: set restart: unless-stopped, or let it reconnect.",
    "no-reconnect": "Let {service} reconnect and time out its reads, or exit under a restart policy.",
    "no-start": "See the log of {service} for what its start lacks after a kill, such as a stale lock file.",
    "crash-on-lost-connection": "{service} crashes when it loses a connection: let it reconnect.",
    "fail-timeout": (
        "By default nginx avoids a server for 10 s after one failure: set fail_timeout=1s for the servers "
        "of its upstream."
    ),
    "slow-recovery": "Let the clients of {service} reconnect sooner, and test pooled connections.",
    "no-failover": "Nothing took over from {service}: check that its clients turn to its replicas.",
    "failover": "Let the clients of {service} retry on another replica, where that is safe.",
    "single": "Nothing takes over from {service}: run a second one, or let its clients do without it.",
    "no-timeout": "Requests wait for {service}: give its clients a timeout, and something else to do then.",
    "slow-front": "Users wait for {service} itself: only a second one behind a balancer avoids that.",
    "round-trips": "Every round trip to {service} adds the delay: make fewer, or keep connections open.",
    "other-answers": "Check that users may get this answer, which looks like a success.",
    "no-volume": "Mount a named volume at {folder} of {service}.",
}


class Findings:
    """The findings about one system."""

    def __init__(
        self, subject: Subject, repeat: Repeat, fronts: Sequence[str], links: set[tuple[str, str]]
    ) -> None:
        self.subject, self.repeat, self.fronts, self.links = subject, repeat, fronts, links
        self.name = subject.name

    def _finding(
        self, kind: Kind, seen: Observed, evidence: str, cause: str, service: str = "", outlasts: bool = False
    ) -> Finding:
        service, subject, parts = service or seen.part, self.subject, [seen.part]
        if kind == "lost" and subject.is_cache(seen.part):  # an earlier kill may be the cause
            parts = [name for name in subject.parts if subject.services[name].what]
        return Finding(
            kind=kind, part=seen.part, fault=seen.way, evidence=evidence, cause=cause, service=service,
            advice=_ADVICE[cause].format(service=service) + NOT_TRIED, outlasts=outlasts,
            repeat=self.repeat(",".join(parts), seen.way),
        )  # fmt: skip

    def of(self, seen: Observed, work: Counter[str], checked: int) -> list[Finding]:
        """The findings of an experiment.  ``work``: what is wrong with the ``checked`` writes."""
        data, risks = self._data(seen, work, checked), self._risks(seen, work)
        return [*data, *self._stuck(seen), *self._felt(seen), *risks]

    def _clauses(self, seen: Observed) -> tuple[str, str]:
        """The faults in the present and in the past: ``Redis is down``, ``Redis was killed``."""
        now, then = (
            " and ".join(f"{self.name(one.part)} {PHRASES[one.way][tense]}" for one in seen.faults or [seen])
            for tense in (0, 1)
        )
        return now, then

    def _data(self, seen: Observed, work: Counter[str], checked: int) -> Iterator[Finding]:
        after = f"After {self._clauses(seen)[1]}"
        said = [seen.loss.words] if seen.loss else []
        if lost := work["lost"]:
            verb = "are" if lost > 1 else "is"
            said.insert(0, f"{lost} of {counted(checked, 'confirmed write')} {verb} lost")
        if said:
            yield self._finding("lost", seen, f"{after}, {': '.join(said)}.", *self._why_lost(seen))
        if work["twice"]:
            evidence = f"{after}, the work of {counted(work['twice'], 'request')} was done twice."
            yield self._finding("twice", seen, evidence, "retry")

    def _why_lost(self, seen: Observed) -> tuple[str, str]:
        forgets = seen.before.forgets.get("", "") if seen.before else ""
        if seen.peers and self.subject.services[seen.part].what and not (forgets and seen.loss):
            return "replication", seen.part
        if seen.loss or forgets:
            return seen.loss.cause if seen.loss else forgets, seen.part
        workers = [name for name in (seen.part, *seen.ended) if name in seen.consumers]
        return ("job-taken", workers[0]) if workers else ("confirmed-early", seen.part)

    def _stuck(self, seen: Observed) -> Iterator[Finding]:
        name, (now, then) = self.name(seen.part), self._clauses(seen)
        queues = ", ".join(f"{n} in {queue}" for queue, n in list(seen.waiting.items())[:3])
        waiting = f" Entries waiting: {queues}." if queues else ""
        down = seen.stay_down
        for service in down:
            cause = seen.ended[service].rstrip(".")
            evidence = f"{self.name(service)} crashes when {now}, and nothing starts it again: {cause}."
            evidence += waiting if service in seen.consumers else ""
            yield self._finding("stuck", seen, evidence, "no-restart-policy", service)
        for service in seen.idle:
            evidence = f"After {then}, {service} still runs, but no longer takes any work.{waiting}"
            yield self._finding("stuck", seen, evidence, "no-reconnect", service)
        if seen.not_back:
            yield self._finding("stuck", seen, f"{name} does not start again: {seen.not_back}", "no-start")
        elif not seen.recovered and not {*down} - {*seen.consumers}:
            outage = seen.outage
            late = [done for done in outage.bad if done.intended > outage.back] or outage.bad
            how = f"{late[-1].name} still fails ({late[-1].code})" if late else "requests still get no answer"
            evidence = f"After {then}, {how} {outage.end - outage.back:.0f} s after the repair."
            cause = seen.loss.cause if seen.loss else "slow-recovery"
            yield self._finding("stuck", seen, evidence, cause)

    def _felt(self, seen: Observed) -> Iterator[Finding]:
        """What users notice."""
        outage = seen.outage
        when = f"When {self.name(seen.part)} {PHRASES[seen.way][0]} for {seen.seconds:g} s"
        bad, recovery = outage.bad, outage.recovery if seen.recovered else None
        stopped = [kind for kind in outage.dead if any(done.name == kind for done in bad)]
        slow = [d.end - d.intended for d in outage.hit if d.intended < outage.back and outage.stalled(d)]
        if stopped or len(bad) >= _FEW:
            outlasts = recovery is None or recovery > outage.back - outage.kill + _LONG
            if not stopped:
                within = f" within {recovery:.2g} s" if recovery else ""
                effect = f"{len(bad)} of {len(outage.hit)} requests fail{within}"
            else:
                what = "the site" if len(outage.dead) == len(outage.kinds) else " and ".join(stopped[:2])
                verb = "are" if " and " in what else "is"
                seconds = outage.end - outage.kill
                length = (
                    f"still down {seconds:.2g} s later" if recovery is None else f"down for {recovery:.2g} s"
                )
                effect = f"{what} {verb} {length}"
            cause, service = self._why_down(seen, outlasts, bool(stopped))
            yield self._finding("down", seen, f"{when}, {effect}.", cause, service, outlasts)
        elif len(slow) >= _FEW or (slow and outage.dead):
            usual = statistics.median(outage.usual.values())
            effect = f"{counted(len(slow), 'request')} took up to {max(slow):.2g} s instead of {usual:.2g} s"
            cause = "round-trips" if FAULTS[seen.way].unit else "no-timeout"
            yield self._finding(
                "slow", seen, f"{when}, {effect}.", "slow-front" if seen.part in self.fronts else cause
            )

    def _why_down(self, seen: Observed, outlasts: bool, stopped: bool) -> tuple[str, str]:
        services = self.subject.services
        crashed = [name for name in seen.ended if name not in seen.consumers and name in seen.exercised]
        if crashed and crashed[0] in seen.stay_down:
            return "no-restart-policy", crashed[0]
        late = {done.code for done in seen.outage.bad if done.intended > seen.outage.back}
        proxies = [a for a, _ in sorted(self.links) if a in services and services[a].what == "nginx"]
        if outlasts and proxies and late == {"http-502"}:
            return "fail-timeout", proxies[0]
        if crashed:
            return "crash-on-lost-connection", crashed[0]
        if outlasts and late and (seen.loss or seen.part not in self.fronts):  # not merely a slow start
            return seen.loss.cause if seen.loss else "slow-recovery", seen.part
        if seen.peers:
            return "no-failover" if stopped and seen.way == "crash" else "failover", seen.part
        return "single", seen.part

    def _risks(self, seen: Observed, work: Counter[str]) -> Iterator[Finding]:
        name, (now, then) = self.name(seen.part), PHRASES[seen.way]
        changed = [(kind, n) for kind, n in seen.changed.items() if n >= _FEW or kind in seen.lasting]
        for kind, times in changed[:1] if not seen.loss else ():
            when = f"After {name} {then}" if kind in seen.lasting else f"While {name} {now}"
            often = "once" if times == 1 else f"{times} times"
            evidence = f"{when}, {kind} answers differently than before ({often})."
            yield self._finding("risk", seen, evidence, "other-answers")
        if (
            seen.compared
            and seen.before
            and not seen.loss
            and seen.before.forgets.get("") == "no-append-only-file"
        ):
            evidence = (
                f"{name} had changes that were not on disk when it was killed, though no key was missed."
            )
            yield self._finding("risk", seen, evidence, "no-append-only-file")
        if seen.careless and not work["lost"]:
            evidence = f"{seen.part} {seen.careless}, so a kill during a job can lose it."
            yield self._finding("risk", seen, evidence, "job-taken")
        if seen.retried and not work["twice"]:
            evidence = f"While the answers of {name} were lost, {seen.retried}, so work may be done twice."
            yield self._finding("risk", seen, evidence, "retry")

    def of_store(self, part: str, contents: Contents) -> Iterator[Finding]:
        """The risk of data that is in no volume."""
        inspection, folder = self.subject.system.inspections.get(part), (contents.folder or "").rstrip("/")
        target = inspection.missing_volume(folder) if inspection and folder else ""
        if target and contents.sizes and contents.primary:
            yield Finding(
                kind="risk", part=part, fault=REPLACE, repeat=self.repeat(part, "crash"), cause="no-volume",
                evidence=f"{self.name(part)} keeps {held(contents)} in {folder}, which is in no named volume:"
                " removing its container loses that data.",
                advice=_ADVICE["no-volume"].format(service=part, folder=target) + NOT_TRIED, service=part,
            )  # fmt: skip
