"""Decides which slow operations a death explains.

A process may stay dead for minutes, during which operations are also slow for other reasons: by chance, or
because other programs take the processors.
"""

import bisect

from polyarch.report.view.blame import Blame, Incident
from polyarch.report.view.reactions import Reactions


def tied(blame: Blame, incident: Incident, reactions: Reactions) -> set[int]:
    """The operations that evidence ties to a fault.  Those of a death were under way before the system had
    reacted to it, or when an operation met the dead process, or while another one was slow because of it."""
    o, hit = blame.run.operations, blame.hit(incident)
    if incident.kind != "crash":
        return set(hit)
    noticed, meetings = reactions.contacts(incident.who, incident.start, incident.end)
    successes = (o.end[i] for i in hit if o.begin[i] >= incident.start and not o.outcome[i])
    until = max(noticed, min(successes, default=blame.run.duration))
    found = set()
    for i in sorted(hit, key=o.begin.__getitem__):
        has_met = bisect.bisect_left(meetings, o.begin[i]) < bisect.bisect_right(meetings, o.end[i])
        if o.begin[i] <= until or has_met:
            found.add(i)
            if blame.took[i] > blame.slow:
                until = max(until, o.end[i])
    return found


def untied(blame: Blame, slow: set[int], reactions: Reactions) -> str:
    """A sentence that follows the count of slow operations, if no fault explains some of them."""
    rest = set(slow)
    for incident in blame.incidents:
        if rest:
            rest -= tied(blame, incident, reactions)
    if not rest:
        return ""
    if rest == slow:
        return " Nothing ties that slowness to a fault."
    return f" Nothing ties {len(rest):,} of the slow ones to a fault."
