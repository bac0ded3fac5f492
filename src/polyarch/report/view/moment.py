"""Chooses the moment of a recording that its page shows first."""

from collections import Counter

from polyarch.experiment.recording.format import FAILURE, Run, Violated
from polyarch.report.view.blame import Blame, Incident
from polyarch.report.view.structure import repairs

_GROUP = 8
"""The most nodes with pictures that are taken for a group of servers, and not for an overlay."""
_FOLLOWING = 24
"""Messages after the likely cause of a violation that the page shows, news or not."""
_BEFORE = 100_000
"""Microseconds between two checks of the invariants."""
_SPREAD = 300_000
"""Microseconds before and after the likely cause of a violation that the page shows at most."""


class FirstMoment:
    """Finds the most interesting time of a run, and the operation to follow."""

    def __init__(self, run: Run, blame: Blame, faults: list[Incident]) -> None:
        """``faults``: those that have struck a process."""
        self.run = run
        self.blame = blame
        self.faults = faults
        self.took = blame.took

    def dearest(self) -> int:
        """The operation with the most messages, among those whose messages are in the recording."""
        costs = Counter(self.run.messages.operation)
        costs.pop(-1, None)
        if costs:
            return max(costs, key=lambda i: (costs[i], self.took[i]))
        return max(range(len(self.took)), key=lambda i: self.took[i])

    def look_at(self, incident: Incident | None) -> tuple[int, int, int, int]:
        """The beginning and end of the time to show first, the moment, and an operation to highlight."""
        run, o = self.run, self.run.operations
        if run.violated is not None:
            return self._look_at_violation(run.violated)
        mended = [change.at for change in repairs(run) if incident and change.at >= incident.start]
        if incident is not None and mended and not incident.led:
            return max(0, mended[0] - 10_000), mended[0] + 10_000, mended[0], -1
        if incident is not None and len(run.parts) <= 40:
            gap = self.blame.gap(incident)
            leads = next((x.at for x in run.leaders if x.at > incident.start and x.who >= 0), None)
            if gap and leads is not None and incident.led and leads <= gap[1]:
                return leads - 10_000, max(gap[1], leads) + 12_000, leads + 300, -1
            return self._look_at_failure(incident)
        if not o.begin:
            return 0, run.duration, 0, -1
        hit = self.blame.hit(incident) if incident is not None else []
        recorded = {i for i in run.messages.operation if i >= 0}
        hit = [i for i in hit if i in recorded]
        chosen = max(hit, key=lambda i: self.took[i]) if hit else self.dearest()
        begin, end = o.begin[chosen], o.end[chosen]
        margin = max(100, (end - begin) // 20)
        # The path of one operation shows how an overlay works, unless it fetches a whole file.
        is_overlay = len(run.pictures.nodes) > _GROUP and len(o.begin) > 1
        follow = chosen if len(run.parts) > 40 or is_overlay else -1
        return max(0, begin - margin), end + margin, (begin + end) // 2, follow

    def _look_at_violation(self, violated: Violated) -> tuple[int, int, int, int]:
        """From the first contradicting operation to the end; the moment is that of the fault that caused the
        violation, or when it was noticed."""
        o, at = self.run.operations, violated.at
        if not violated.operations:
            return self._look_at_cause(at)
        faults = [i.start for i in self.faults if i.start < at]
        begin = min([*(o.begin[i] for i in violated.operations), *faults[-1:], at])
        return max(0, begin - 2000), at + 2000, min(faults[-1] + 3000, at) if faults else at, -1

    def _look_at_cause(self, noticed: int) -> tuple[int, int, int, int]:
        """The messages just before the violation was noticed, if they say anything new.  Otherwise an audit
        found it later: then the last operation or fault, and the messages that spread its effect."""
        run, o, m = self.run, self.run.operations, self.run.messages
        heard: dict[tuple[int, int, int], int] = {}
        for i, said in enumerate(zip(m.target, m.name, m.text)):
            if "client" not in (run.parts[m.source[i]].role, run.parts[m.target[i]].role):
                heard.setdefault(said, m.sent[i] + max(0, m.took[i]))
        news = [at for at in heard.values() if at <= noticed]
        causes = [(o.begin[i], o.end[i]) for i, client in enumerate(o.client) if client >= 0]
        causes += [(i.start, i.start) for i in self.faults]
        causes = sorted(cause for cause in causes if cause[0] <= noticed)
        recent = [at for at in news if at > noticed - _BEFORE]
        if causes and (not recent or causes[-1][0] > noticed - _SPREAD):
            start, end = causes[-1]
            begin = min(earlier for earlier, _ in causes if earlier >= start - _SPREAD)
            end = min(end, start + _SPREAD)
            following = [at for at in m.sent if at > start][:_FOLLOWING]  # a stale message is no news
            last = max([end, *(at for at in (*news, *following) if at <= start + _SPREAD)])
            moment = (start + end) // 2
        else:
            begin, last = min(recent, default=noticed - _BEFORE), noticed
            moment = max(recent, default=noticed)
        margin = max(5000, (last - begin) // 20)
        return max(0, begin - margin), last + margin, moment, -1

    def _look_at_failure(self, incident: Incident) -> tuple[int, int, int, int]:
        """The first operation that failed, or that ended after the fault began."""
        o, m = self.run.operations, self.run.messages
        hit = self.blame.hit(incident)
        if not hit:
            return max(0, incident.start - 15_000), incident.start + 25_000, incident.start + 1000, -1
        first = min(hit, key=lambda i: (o.outcome[i] == 0, o.end[i]))
        begin = max(o.begin[first], incident.start - 5000)  # it may have started long before
        end = min(o.end[first], begin + 60_000)
        refused = [i for i, of in enumerate(m.operation) if of == first and m.kind[i] == FAILURE]
        at = m.sent[refused[0]] - 200 if refused else (begin + end) // 2
        at = min(max(at, begin), end)
        begin = incident.start if begin - 40_000 < incident.start < begin else begin
        return max(0, begin - 12_000), end + 12_000, at, -1
