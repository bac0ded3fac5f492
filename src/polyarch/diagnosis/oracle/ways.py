"""The ways in which a diagnosis breaks a part: faults, and the events of everyday operation."""

from __future__ import annotations

from polyarch.diagnosis.oracle.aims import LATE, REFUSED
from polyarch.runtimes.faults.kinds import FAULTS, OF_PROGRAMS, USUAL_FOR_APPLICATIONS, Kind, Words

POWER = "power"
DEPLOY, IDLE_RESTART, LATE_START, BACKLOG = "deploy", "idle-restart", "late-start", "backlog"
EVENTS = {
    DEPLOY: Words("deployed", "deploying", "is deployed", "was deployed"),
    IDLE_RESTART: Words("restarted while idle", "restarting", "restarts while idle", "restarted while idle"),
    LATE_START: Words("started late", "delaying the start of", "starts late", "started late"),
    BACKLOG: Words(
        "restarted with a backlog",
        "filling and restarting",
        "restarts with a backlog",
        "restarted with a backlog",
    ),
}
REFUSALS = {
    f"http-{status}": Words(f"answers {status}", "refusing at", f"answers {status}", f"answered {status}")
    for status in (429, 503)
}
"""Only for the stand-ins of outside hosts.  A mail server answers 451 in both cases."""
OF_SINGLE_CALLS = {
    REFUSED: Words("refuses", "refusing at", "refuses", "refused"),
    LATE: Words("called late", "delaying calls to", "is called late", "was called late"),
}
"""These never strike a whole part."""
USUAL = (*USUAL_FOR_APPLICATIONS, *EVENTS)
"""Those that are tried unless the user names others, in their order."""
WAYS = {name: FAULTS[name] for name in (*USUAL_FOR_APPLICATIONS, *OF_PROGRAMS)} | {
    name: Kind(name, name, places=("programs",), random=False, words=words)
    for name, words in (EVENTS | REFUSALS | OF_SINGLE_CALLS).items()
}
"""All that ``--fault-kinds`` takes."""


def kills(way: str) -> bool:
    """Whether the process ends without any warning."""
    return WAYS[way].process == "kill"
