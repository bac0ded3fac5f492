"""The bugs of ``projects/everyday``: for each, the part and the fault that show it, and its finding."""

BUGS = {
    "never-reconnects": ("store", "crash", "no-reconnect"),
    "missing-timeout": ("tips", "pause", "no-timeout"),
    "all-threads-taken": ("tips", "pause", "shared-threads"),
    "dead-pool": ("store", "idle-restart", "dead-connections"),
    "dropped-on-sigterm": ("web", "deploy", "dropped-on-stop"),
    "dies-at-start": ("store", "late-start", "no-restart-policy"),
}


def alarms(found):
    """The findings that say more than that requests need a part."""
    return {(one.part, one.fault, one.cause) for one in found.findings if one.surprises}
